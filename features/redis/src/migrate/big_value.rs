//! Compares big values of two servers in pieces, so that no server is blocked and no memory is filled.

use bytes::Bytes;
use regrow_redis_client::resp::{Command, Value};

use crate::compare::check::{Checks, expiries, expiries_command};
use crate::compare::pages::{Pages, length_command};
use crate::rdb::Piece;

use super::client::ReliableClient;
use super::error::MigrateError;
use super::load::in_db;
use super::progress::shown;

/// Bytes of a string compared at once.
const STRING_STEP: u64 = 4 << 20;
/// Elements compared at once.
const STEP: u64 = 2000;

struct End<'a> {
    client: &'a mut ReliableClient,
    db: u32,
}

impl End<'_> {
    async fn ask(&mut self, key: &Bytes, command: Command) -> Result<Value, MigrateError> {
        let partition = self.client.partitions().of(key);
        let values = self.client.values(partition, in_db(self.db, vec![command])).await?;
        Ok(values.into_iter().nth(usize::from(self.db != 0)).unwrap_or(Value::Null))
    }
}

/// The first difference of a key's values; `None`: there is none.
pub(super) async fn difference(
    source: &mut ReliableClient,
    from: u32,
    target: &mut ReliableClient,
    to: u32,
    key: &Bytes,
) -> Result<Option<String>, MigrateError> {
    let (mut a, mut b) = (End { client: source, db: from }, End { client: target, db: to });
    let kind = Command::new("TYPE").arg(key);
    let (kind_a, kind_b) = (a.ask(key, kind.clone()).await?, b.ask(key, kind).await?);
    let (kind, other) = (kind_a.text().unwrap_or_default(), kind_b.text().unwrap_or_default());
    if kind != other {
        return Ok(Some(format!("{kind} on the source, {other} on the target")));
    }
    let Some(length) = length_command(kind) else {
        return Ok(Some(format!("a big value of type {kind} cannot be compared")));
    };
    let count = a.ask(key, Command::new(length).arg(key)).await?.int().unwrap_or(-1);
    let other = b.ask(key, Command::new(length).arg(key)).await?.int().unwrap_or(-1);
    if count != other {
        return Ok(Some(format!("{kind} of {count} on the source, {other} on the target")));
    }
    // The number of elements is the same, and the target has each of the source's: so the values are the same.
    match Pages::new(key.clone(), kind, if kind == "string" { STRING_STEP } else { STEP }) {
        Some(pages) => pieces(&mut a, &mut b, key, pages).await,
        None => stream(&mut a, &mut b, key).await,
    }
}

async fn pieces(
    a: &mut End<'_>,
    b: &mut End<'_>,
    key: &Bytes,
    mut pages: Pages,
) -> Result<Option<String>, MigrateError> {
    let fields_expire = a.client.deployment().field_expiries() && b.client.deployment().field_expiries();
    let mut checks = Checks::new(key.clone());
    while let Some(command) = pages.command() {
        let Some(piece) = pages.piece(&a.ask(key, command).await?) else { continue };
        let place = checks.count();
        let (command, expected) = checks.piece(&piece);
        if let Some(index) = expected.mismatch(&b.ask(key, command).await?) {
            return Ok(Some(match element(&piece, index) {
                Some(name) => format!("member \"{}\" is missing or different on the target", shown(name)),
                None => format!("another value from place {place} on"),
            }));
        }
        if let (true, Piece::Fields(fields)) = (fields_expire, &piece) {
            let command = expiries_command(key, fields.iter().map(|(name, _)| name));
            let (left, right) = (a.ask(key, command.clone()).await?, b.ask(key, command).await?);
            let (left, right) = (expiries(&left), expiries(&right));
            if let Some((name, _)) =
                fields.iter().enumerate().find(|(at, _)| left.get(*at) != right.get(*at)).map(|(_, field)| field)
            {
                return Ok(Some(format!("field \"{}\" expires at another time on the target", shown(name))));
            }
        }
    }
    Ok(None)
}

/// The name of an element; `None` where elements have places instead.
fn element(piece: &Piece, index: usize) -> Option<&Bytes> {
    match piece {
        Piece::Members(members) => members.get(index),
        Piece::Scores(scores) => scores.get(index).map(|(member, _)| member),
        Piece::Fields(fields) => fields.get(index).map(|(name, _)| name),
        Piece::Text(_) | Piece::Items(_) | Piece::Expiries(_) | Piece::Stream(_) => None,
    }
}

/// Streams are not checked entry by entry, as those of a file are: both servers give thousands of entries in one answer, which is many
/// times faster.
async fn stream(a: &mut End<'_>, b: &mut End<'_>, key: &Bytes) -> Result<Option<String>, MigrateError> {
    let mut from = Bytes::from_static(b"-");
    loop {
        let range = Command::new("XRANGE").arg(key).arg(&from).arg("+").arg("COUNT").number(STEP);
        let (left, right) = (a.ask(key, range.clone()).await?, b.ask(key, range).await?);
        if left != right {
            return Ok(Some("another entry in the stream".to_owned()));
        }
        let last = left
            .array()
            .unwrap_or_default()
            .last()
            .and_then(Value::array)
            .and_then(|entry| entry.first()?.bytes().cloned());
        match last {
            Some(last) if left.array().is_some_and(|entries| entries.len() as u64 == STEP) => {
                from = [&b"("[..], &last].concat().into();
            }
            _ => break,
        }
    }
    let groups = Command::new("XINFO GROUPS").arg(key);
    let (left, right) = (a.ask(key, groups.clone()).await?, b.ask(key, groups).await?);
    let (left, right) = (group_list(&left), group_list(&right));
    if left != right {
        return Ok(Some("other groups of the stream".to_owned()));
    }
    for (name, ..) in &left {
        let mut from = Bytes::from_static(b"-");
        loop {
            let range = Command::new("XPENDING").arg(key).arg(name).arg(&from).arg("+").number(STEP);
            let (left, right) = (a.ask(key, range.clone()).await?, b.ask(key, range).await?);
            let (left, right) = (pending(&left), pending(&right));
            if left != right {
                return Ok(Some(format!("other entries pending in group \"{}\"", shown(name))));
            }
            match left.last() {
                Some((id, ..)) if left.len() as u64 == STEP => from = [&b"("[..], id].concat().into(),
                _ => break,
            }
        }
    }
    Ok(None)
}

/// Groups: name, consumers, what is pending, the last entry given. How many were given is not told to replicas by every server.
fn group_list(answer: &Value) -> Vec<(Bytes, i64, i64, Bytes)> {
    let group = |group: &Value| {
        let parts = group.array()?;
        let field = |name: &str| {
            let at = parts.iter().step_by(2).position(|part| part.text() == Some(name))?;
            parts.get(at * 2 + 1)
        };
        let name = field("name")?.bytes()?.clone();
        Some((name, field("consumers")?.int()?, field("pending")?.int()?, field("last-delivered-id")?.bytes()?.clone()))
    };
    answer.array().unwrap_or_default().iter().filter_map(group).collect()
}

/// The pending entries: ID, consumer, delivery count. Idle time is omitted, as it grows between queries.
fn pending(answer: &Value) -> Vec<(Bytes, Bytes, i64)> {
    let entry = |entry: &Value| {
        let parts = entry.array()?;
        Some((parts.first()?.bytes()?.clone(), parts.get(1)?.bytes()?.clone(), parts.get(3)?.int()?))
    };
    answer.array().unwrap_or_default().iter().filter_map(entry).collect()
}

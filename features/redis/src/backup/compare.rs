//! Compares a target with the files that were restored to it, key by key.
//!
//! Short values are compared by what their `DUMP` says, whatever the encoding; long ones piece by piece with the commands
//! that read their type, and by their length. Assumes that nobody writes to the keys meanwhile.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use regrow_redis_client::resp::{Command, Value};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use crate::compare::check::{Checks, Expected};
use crate::compare::dump::unequal;
use crate::compare::{Difference, Extent, expiries_differ};
use crate::migrate::client::{Answer, ReliableClient, Request};
use crate::migrate::load::in_db;
use crate::migrate::partition::Partitions;
use crate::migrate::progress::shown;
use crate::rdb::Piece;

use super::error::BackupError;
use super::restore::{Restore, RestoreProgress};
use super::stream::{Dealer, Head, Item, Parcel};

/// The result of a comparison.
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Serialize)]
pub struct Compared {
    /// Keys compared.
    pub keys: u64,
    /// Differences.
    pub different: u64,
    /// The first of them.
    pub differences: Vec<Difference>,
}

/// Tasks that compare.
const TASKS: usize = 4;
/// Keys and bytes asked for at once by one task.
const BATCH_KEYS: usize = 400;
const BATCH_BYTES: usize = 4 << 20;
/// Questions about a long value that are asked at once.
const CHECKS_MAX: usize = 500;
/// Differences named, at most; the others are counted.
const NAMED_MAX: usize = 1000;

impl Restore {
    /// Compares the target with the files. Keys whose time has come are passed over.
    pub async fn compare(
        &self,
        extent: Extent,
        tell: &mut (dyn FnMut(RestoreProgress) + Send),
    ) -> Result<Compared, BackupError> {
        let (dealer, ends) = Dealer::new(TASKS);
        let found = Arc::new(Mutex::new(Compared::default()));
        let mut tasks = JoinSet::new();
        for items in ends {
            let task = Comparer {
                client: self.client(),
                partitions: Arc::clone(&self.partitions),
                found: Arc::clone(&found),
                keys: self.count(),
            };
            tasks.spawn(task.work(items));
        }
        let dealt = self.deal(dealer, move |key: &[u8]| extent.includes(key), tasks, tell).await?;
        let mut found = std::mem::take(&mut *found.lock().unwrap_or_else(PoisonError::into_inner));
        found.keys = dealt.keys;
        Ok(found)
    }
}

struct Comparer {
    client: ReliableClient,
    partitions: Arc<Partitions>,
    found: Arc<Mutex<Compared>>,
    keys: Arc<AtomicU64>,
}

/// A long value that is being compared.
struct Long {
    head: Head,
    checks: Checks,
    /// Commands not yet sent, with their expected replies.
    open: Vec<(Command, Expected)>,
    different: Option<String>,
}

impl Comparer {
    async fn work(mut self, mut items: mpsc::Receiver<Parcel>) -> Result<(), BackupError> {
        let (mut batch, mut bytes): (Vec<Parcel>, usize) = (Vec::new(), 0);
        let mut long: Option<Long> = None;
        loop {
            let parcel = match items.try_recv() {
                Ok(parcel) => parcel,
                Err(_) => {
                    self.flush(&mut batch).await?;
                    bytes = 0;
                    match items.recv().await {
                        Some(parcel) => parcel,
                        None => return Ok(()),
                    }
                }
            };
            if let (Item::Whole(_, dump), _) = &parcel {
                bytes += dump.len();
                batch.push(parcel);
                if batch.len() >= BATCH_KEYS || bytes >= BATCH_BYTES {
                    self.flush(&mut batch).await?;
                    bytes = 0;
                }
                continue;
            }
            match (parcel.0, &mut long) {
                (Item::Begin(head), _) => {
                    let checks = Checks::new(head.name.clone());
                    long = Some(Long { head, checks, open: Vec::new(), different: None });
                }
                (Item::Piece(piece), Some(long)) => {
                    long.open.push(long.checks.piece(&piece));
                    // A piece of a stream is one entry; those of other types are long enough to be asked for alone.
                    if long.open.len() >= CHECKS_MAX || !matches!(piece, Piece::Stream(_)) {
                        self.ask(long).await?;
                    }
                }
                (Item::End, _) => {
                    let Some(mut long) = long.take() else { continue };
                    let expires = long.head.expires_ms.map_or("-1".to_owned(), |at| at.to_string());
                    long.open.push(long.checks.length());
                    long.open.push((Command::new("PEXPIRETIME").arg(&long.head.name), Expected::Bytes(expires.into())));
                    self.ask(&mut long).await?;
                    if let Some(what) = long.different {
                        self.differ(&long.head, what);
                    }
                    self.keys.fetch_add(1, Ordering::Relaxed);
                }
                // The functions were taken in, or the restore would have ended there.
                _ => {}
            }
        }
    }

    async fn flush(&mut self, batch: &mut Vec<Parcel>) -> Result<(), BackupError> {
        if batch.is_empty() {
            return Ok(());
        }
        let ask = |head: &Head| {
            let look = vec![Command::new("DUMP").arg(&head.name), Command::new("PEXPIRETIME").arg(&head.name)];
            Request::plain(self.partitions.of(&head.name), in_db(head.db, look))
        };
        let whole =
            |item: &Item| if let Item::Whole(head, dump) = item { Some((head.clone(), dump.clone())) } else { None };
        let keys: Vec<(Head, Bytes)> = batch.iter().filter_map(|(item, _)| whole(item)).collect();
        let requests = keys.iter().map(|(head, _)| ask(head)).collect();
        let answers = self.client.execute(requests).await?;
        for ((head, dump), answer) in keys.iter().zip(&answers) {
            let at = usize::from(head.db != 0);
            let found = match answer {
                Answer::Values(values) => difference(dump, head.expires_ms, values.get(at), values.get(at + 1)),
                other => Some(unread(other)),
            };
            if let Some(what) = found {
                self.differ(head, what);
            }
        }
        self.keys.fetch_add(keys.len() as u64, Ordering::Relaxed);
        batch.clear();
        Ok(())
    }

    /// Asks what is to be asked about a long value.
    async fn ask(&mut self, long: &mut Long) -> Result<(), BackupError> {
        let (commands, expected): (Vec<Command>, Vec<Expected>) = std::mem::take(&mut long.open).into_iter().unzip();
        if commands.is_empty() || long.different.is_some() {
            return Ok(());
        }
        let names: Vec<&'static str> = commands.iter().map(Command::name).collect();
        let request = Request::plain(self.partitions.of(&long.head.name), in_db(long.head.db, commands));
        let answer = self.client.execute_one(request).await?;
        let Answer::Values(values) = &answer else {
            long.different = Some(unread(&answer));
            return Ok(());
        };
        let answers = values.iter().skip(usize::from(long.head.db != 0));
        let mut pairs = expected.iter().zip(answers).zip(names);
        let wrong = pairs.find(|((expected, answer), _)| expected.mismatch(answer).is_some());
        long.different = wrong.map(|((expected, answer), name)| match (expected, answer) {
            (Expected::Count(count), _) => {
                format!("{count} in the backup, {} on the target", answer.int().unwrap_or(0))
            }
            (_, Value::Error(message)) => String::from_utf8_lossy(message).into_owned(),
            _ => format!("another value on the target, by {name}"),
        });
        Ok(())
    }

    fn differ(&self, head: &Head, what: String) {
        if head.expired() {
            return;
        }
        let mut found = self.found.lock().unwrap_or_else(PoisonError::into_inner);
        found.different += 1;
        if found.differences.len() < NAMED_MAX {
            found.differences.push(Difference { key: shown(&head.name), db: head.db, what });
        }
    }
}

/// Why a key could not be read.
fn unread(answer: &Answer) -> String {
    match answer {
        Answer::Rejected { message, .. } => format!("it cannot be read from the target: {message}"),
        _ => "it cannot be read from the target".to_owned(),
    }
}

/// Where the values are that the target's are compared with.
const PLACE: &str = "in the backup";

/// The difference between a value in the backup and the target's reply; `None` if they match.
fn difference(dump: &Bytes, expires_ms: Option<u64>, target: Option<&Value>, expiry: Option<&Value>) -> Option<String> {
    if let Some(Value::Error(message)) = target {
        return Some(format!("it cannot be read from the target: {}", String::from_utf8_lossy(message)));
    }
    let Some(other) = target.and_then(|value| if let Value::Bulk(bytes) = value { Some(bytes) } else { None }) else {
        return Some("missing on the target".to_owned());
    };
    let also = expiry.and_then(Value::int).and_then(|at| u64::try_from(at).ok());
    if also != expires_ms {
        return Some(expiries_differ(expires_ms, PLACE, also));
    }
    unequal(dump, other).map(|unequal| unequal.text(PLACE))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A missing key and a different expiry, type, size or value are reported; a different encoding is not.
    #[test]
    fn differences() {
        let dump = |kind, bytes: &[u8]| crate::rdb::dump(kind, bytes, 10);
        use crate::rdb::Kind::{List, Set, String};
        let set = dump(Set, &[2, 1, b'a', 1, b'b']);
        let check = |other: Option<Bytes>, expiry: i64, expect: Option<&str>| {
            let other = other.map_or(Value::Null, Value::Bulk);
            let found = difference(&set, Some(7), Some(&other), Some(&Value::Int(expiry)));
            assert_eq!(found.as_deref(), expect);
        };
        check(Some(set.clone()), 7, None);
        check(Some(dump(Set, &[2, 1, b'b', 1, b'a'])), 7, None);
        check(None, -2, Some("missing on the target"));
        check(Some(set.clone()), 8, Some("expires at 7 ms in the backup, at 8 ms on the target"));
        check(Some(set.clone()), -1, Some("expires at 7 ms in the backup, never on the target"));
        check(Some(dump(List, &[1, 1, b'a'])), 7, Some("set in the backup, list on the target"));
        check(Some(dump(Set, &[1, 1, b'a'])), 7, Some("set of 2 elements in the backup, 1 on the target"));
        check(Some(dump(Set, &[2, 1, b'a', 1, b'c'])), 7, Some("another value of the same size (set of 2)"));
        check(Some(dump(String, &[1, b'a'])), 7, Some("set in the backup, string on the target"));
    }
}

//! Goes through all keys of the target: removes those that are gone from the source, and changes deferred expiries.

use regrow_sys::clock::now_ms;
use std::collections::HashSet;
use std::hash::{BuildHasher, RandomState};
use std::path::Path;

use bytes::Bytes;
use regrow_redis_client::resp::{Command, Value};

use crate::rdb::Record;
use crate::slot_set::SlotSet;

use super::client::{ReliableClient, Request};
use super::deferred_expiry::{DEFERRAL_MS, FIELD_DEFERRAL_MS, actual_expiry, defer, is_deferred};
use super::error::MigrateError;
use super::load::{in_db, value};
use super::options::{NEAR_MS, Shared};

use super::progress::shown;
use super::scan::Scan;
use super::snapshot;

/// Keys whose hashes are held at once: 16 bytes each, about 256 MiB. More keys are gone through in several passes.
const HASHES_MAX: u64 = 16 << 20;
/// Removes from the target what is not in a snapshot, of the keys that belong to a feed. `snapshot`: `None` stands for an empty
/// one. `db`: only of this database of the target. How many were removed.
pub(super) async fn sweep(
    shared: &Shared,
    client: &mut ReliableClient,
    slots: &SlotSet,
    snapshot: Option<&Path>,
    db: Option<u32>,
) -> Result<u64, MigrateError> {
    let hasher = RandomState::new();
    let databases: Vec<u32> =
        shared.options.databases.values().copied().filter(|to| db.is_none_or(|db| db == *to)).collect();
    let mut removed = 0;
    let (mut part, mut parts) = (0, 1);
    while part < parts {
        let mut kept = HashSet::new();
        if let Some(path) = snapshot {
            let (hashes, total) = hashes(shared, path, &hasher, part, parts).await?;
            if part == 0 && parts == 1 && total > HASHES_MAX {
                parts = total.div_ceil(HASHES_MAX);
                continue;
            }
            kept = hashes;
        }
        let mut scan = Scan::new(client, &databases).await?;
        while let Some((db, keys)) = scan.next(client).await? {
            let gone: Vec<Request> = keys
                .iter()
                .filter(|key| {
                    let hash = hasher.hash_one((db, key));
                    slots.contains(crate::slot::Slot::of_key(key)) && hash % parts == part && !kept.contains(&hash)
                })
                .map(|key| {
                    Request::plain(client.partitions().of(key), in_db(db, vec![Command::new("UNLINK").arg(key)]))
                })
                .collect();
            removed += gone.len() as u64;
            client.execute(gone).await?;
        }
        part += 1;
    }
    Ok(removed)
}

/// Hashes of a snapshot's keys in one of several parts, and how many keys there are. More than are wanted are not kept.
async fn hashes(
    shared: &Shared,
    path: &Path,
    hasher: &RandomState,
    part: u64,
    parts: u64,
) -> Result<(HashSet<u64>, u64), MigrateError> {
    let (path, hasher, databases) = (path.to_owned(), hasher.clone(), shared.options.databases.clone());
    let reading = tokio::task::spawn_blocking(move || {
        let mut reader = snapshot::open(&path)?;
        let (mut hashes, mut total) = (HashSet::new(), 0);
        while let Some(record) = reader.next_record()? {
            let Record::Key(key) = record else { continue };
            let Some(db) = databases.get(&key.db) else { continue };
            total += 1;
            let hash = hasher.hash_one((*db, &key.name));
            if hash % parts == part && (hashes.len() as u64) < 2 * HASHES_MAX {
                hashes.insert(hash);
            }
        }
        Ok((hashes, total))
    });
    reading
        .await
        .unwrap_or_else(|error| Err(MigrateError::refused(format!("a task ended early: {error}"), "try again")))
}

/// A change to the expiries on the target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ExpiryChange {
    /// Those that are not near are restored.
    RestoreFar,
    /// All are restored.
    RestoreAll,
    /// All are deferred.
    Defer,
}

impl ExpiryChange {
    /// The expiry that is to be written in the place of another.
    fn of(self, found: u64, now_ms: u64) -> Option<u64> {
        match self {
            Self::RestoreFar => (is_deferred(found) && actual_expiry(found) > now_ms.saturating_add(NEAR_MS))
                .then(|| actual_expiry(found)),
            Self::RestoreAll => is_deferred(found).then(|| actual_expiry(found)),
            Self::Defer => (!is_deferred(found)).then(|| defer(found)),
        }
    }
}

/// Goes through all expiries of the target, and remembers keys whose expiries stay deferred.
pub(super) async fn expiries(
    shared: &Shared,
    client: &mut ReliableClient,
    change: ExpiryChange,
    seen: &mut (dyn FnMut(u64) + Send),
) -> Result<(), MigrateError> {
    let databases: Vec<u32> = shared.options.databases.values().copied().collect();
    let fields = fields_expire(client).await?;
    let mut scan = Scan::new(client, &databases).await?;
    while let Some((db, keys)) = scan.next(client).await? {
        seen(keys.len() as u64);
        // Live writes stand still between the look and the change.
        let gate = shared.gate.write().await;
        let mut stay = change_some(client, change, db, &keys).await?;
        if fields {
            stay.extend(change_fields(client, change, db, &keys).await?);
        }
        shared.near(db, stay);
        drop(gate);
    }
    Ok(())
}

/// Whether there are hashes on a deployment of which some fields expire.
pub(super) async fn fields_expire(client: &mut ReliableClient) -> Result<bool, MigrateError> {
    if !client.deployment().field_expiries() {
        return Ok(false);
    }
    let infos = client.on_every_master(&[Command::new("INFO").arg("keyspace")]).await?;
    let text = |values: &[Value]| values.first().and_then(Value::text).map(fields_expire_in);
    Ok(infos.iter().any(|(_, values)| text(values) != Some(0)))
}

/// Hashes with fields that expire, of what `INFO keyspace` says. Redis and Valkey have a name each for it.
pub(super) fn fields_expire_in(keyspace: &str) -> u64 {
    let fields = keyspace.lines().flat_map(|line| line.split([',', ':']));
    let count = |field: &str| {
        let count = field.strip_prefix("subexpiry=").or(field.strip_prefix("keys_with_volatile_items="))?;
        count.parse::<u64>().ok()
    };
    fields.filter_map(count).sum()
}

/// Changes the expiries of a hash's fields, some hundred at a time: `far`, `all` or `hold`, as [`ExpiryChange`] has them. Answers
/// where to go on, and whether one stays held. In one step, as [`RESTORE_EXPIRY`].
const CHANGE_FIELDS: &str = "if redis.call('TYPE', KEYS[1]).ok ~= 'hash' then return {'0', 0} end \
local scan = redis.call('HSCAN', KEYS[1], ARGV[1], 'COUNT', 500, 'NOVALUES') \
local change, far, held, stay = ARGV[2], tonumber(ARGV[3]), tonumber(ARGV[4]), 0 \
for first = 1, #scan[2], 500 do \
local names = {unpack(scan[2], first, math.min(first + 499, #scan[2]))} \
local times = redis.call('HPEXPIRETIME', KEYS[1], 'FIELDS', #names, unpack(names)) \
for i, name in ipairs(names) do local at, to = times[i], nil \
if at >= held then if change == 'all' or (change == 'far' and at - held > far) then to = at - held else stay = 1 end \
elseif at >= 0 and change == 'hold' then to = at + held end \
if to then redis.call('HPEXPIREAT', KEYS[1], string.format('%.0f', to), 'FIELDS', 1, name) end end end \
return {scan[1], stay}";

/// Changes the expiries of fields of some keys, those that are hashes; the keys of which some stay deferred.
pub(super) async fn change_fields(
    client: &mut ReliableClient,
    change: ExpiryChange,
    db: u32,
    keys: &[Bytes],
) -> Result<Vec<Bytes>, MigrateError> {
    let word = match change {
        ExpiryChange::RestoreFar => "far",
        ExpiryChange::RestoreAll => "all",
        ExpiryChange::Defer => "hold",
    };
    let far = now_ms().saturating_add(NEAR_MS);
    let mut open: Vec<(Bytes, Bytes)> = keys.iter().map(|key| (key.clone(), Bytes::from_static(b"0"))).collect();
    let mut stay = Vec::new();
    while !open.is_empty() {
        let request = |(key, cursor): &(Bytes, Bytes)| {
            let run = Command::new("EVAL").arg(CHANGE_FIELDS).arg("1").arg(key).arg(cursor).arg(word);
            Request::plain(client.partitions().of(key), in_db(db, vec![run.number(far).number(FIELD_DEFERRAL_MS)]))
        };
        let answers = client.execute(open.iter().map(request).collect()).await?;
        let mut left = Vec::new();
        for ((key, _), answer) in open.into_iter().zip(answers) {
            let parts = match value(&answer, db) {
                Some(Value::Array(parts)) => parts.as_slice(),
                Some(Value::Error(message)) => {
                    return Err(client.refused(client.partitions().of(&key), "EVAL", message));
                }
                _ => &[],
            };
            if parts.get(1).and_then(Value::int) == Some(1) {
                stay.push(key.clone());
            }
            if let Some(cursor) = parts.first().and_then(Value::bytes).filter(|cursor| cursor.as_ref() != b"0") {
                left.push((key, cursor.clone()));
            }
        }
        open = left;
    }
    stay.dedup();
    Ok(stay)
}

/// Restores an expiry in one step, so that a client's change at the same time is not undone.
const RESTORE_EXPIRY: &str = "local at = redis.call('PEXPIRETIME', KEYS[1]) \
if at >= tonumber(ARGV[1]) and at < 2 * tonumber(ARGV[1]) then \
return redis.call('PEXPIREAT', KEYS[1], at - tonumber(ARGV[1])) end return 0";

/// Changes the expiries of some keys; those that stay deferred.
pub(super) async fn change_some(
    client: &mut ReliableClient,
    change: ExpiryChange,
    db: u32,
    keys: &[Bytes],
) -> Result<Vec<Bytes>, MigrateError> {
    let request = |client: &ReliableClient, key: &Bytes, command| {
        Request::plain(client.partitions().of(key), in_db(db, vec![command]))
    };
    let looks = keys.iter().map(|key| request(client, key, Command::new("PEXPIRETIME").arg(key))).collect();
    let (now, mut stay, mut changed, mut requests) = (now_ms(), Vec::new(), Vec::new(), Vec::new());
    for (key, answer) in keys.iter().zip(client.execute(looks).await?) {
        // Below zero: it does not expire, or is not there.
        let found = match value(&answer, db) {
            Some(Value::Int(found)) => u64::try_from(*found).ok(),
            Some(Value::Error(message)) => {
                return Err(client.refused(client.partitions().of(key), "PEXPIRETIME", message));
            }
            _ => {
                return Err(MigrateError::refused(
                    format!("the target does not tell when key \"{}\" expires", shown(key)),
                    "see what its log says",
                ));
            }
        };
        let Some(found) = found else { continue };
        match (change.of(found, now), change) {
            (Some(_), ExpiryChange::RestoreAll) => {
                let release = Command::new("EVAL").arg(RESTORE_EXPIRY).arg("1").arg(key).number(DEFERRAL_MS);
                requests.push(request(client, key, release));
                changed.push(key);
            }
            (Some(at), _) => {
                requests.push(request(client, key, Command::new("PEXPIREAT").arg(key).number(at)));
                changed.push(key);
            }
            (None, _) if is_deferred(found) => stay.push(key.clone()),
            (None, _) => {}
        }
    }
    for (key, answer) in changed.into_iter().zip(client.execute(requests).await?) {
        if let Some(Value::Error(message)) = value(&answer, db) {
            return Err(client.refused(client.partitions().of(key), "EVAL or PEXPIREAT", message));
        }
    }
    Ok(stay)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Both makes say how many hashes have fields that expire.
    #[test]
    fn fields_that_expire() {
        for (text, count) in [
            ("# Keyspace\r\ndb0:keys=5,expires=0,avg_ttl=0,keys_with_volatile_items=2\r\n", 2),
            ("db0:keys=5,expires=0,avg_ttl=0,subexpiry=1\r\ndb3:keys=5,expires=0,avg_ttl=0,subexpiry=4\r\n", 5),
            ("db0:keys=5,expires=0,avg_ttl=0\r\n", 0),
        ] {
            assert_eq!(fields_expire_in(text), count, "{text}");
        }
    }

    #[test]
    fn changes() {
        let now = 1_000_000;
        let (near, far) = (now + NEAR_MS, now + NEAR_MS + 1);
        for (change, found, wanted) in [
            (ExpiryChange::RestoreFar, defer(far), Some(far)),
            (ExpiryChange::RestoreFar, defer(near), None),
            (ExpiryChange::RestoreFar, far, None),
            (ExpiryChange::RestoreAll, defer(near), Some(near)),
            (ExpiryChange::RestoreAll, far, None),
            (ExpiryChange::Defer, far, Some(defer(far))),
            (ExpiryChange::Defer, defer(far), None),
        ] {
            assert_eq!(change.of(found, now), wanted, "{change:?} {found}");
        }
    }
}

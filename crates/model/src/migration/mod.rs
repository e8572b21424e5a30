//! Brings the records of an earlier release into today's form.
//!
//! A migration works on JSON, so that it stays the same when the types change. It plans from the records as they are, and
//! returns only the writes that are still missing. The number is written last, so one that is cut short is finished later.
//!
//! To change a stored form, raise [`crate::format::CURRENT`] and add a module to [`MIGRATIONS`].

mod previous_release;
mod v16;

pub use previous_release::announced_features;

use crate::Key;
use serde_json::Value;
use std::collections::BTreeMap;

/// The prefixes of all keys that migrations read.
pub const PREFIXES: [&str; 12] = [
    "/regrow/access/unconfirmed",
    "/regrow/desired/cluster",
    "/regrow/desired/deploy/",
    "/regrow/desired/edition",
    "/regrow/desired/group/",
    "/regrow/desired/machines/",
    "/regrow/desired/network",
    "/regrow/desired/route/",
    "/regrow/format",
    "/regrow/observed/data/",
    "/regrow/observed/deploy/",
    "/regrow/observed/release/",
];

/// The oldest first.
const MIGRATIONS: [Migration; 1] = [Migration { format: 16, plan: v16::plan, notices: v16::notices }];

/// The records below [`PREFIXES`], by their keys.
pub type Records = BTreeMap<String, Value>;

struct Migration {
    format: u32,
    plan: fn(&Records) -> Writes,
    notices: fn(&Records) -> Vec<String>,
}

/// The changes of one migration.
#[derive(Debug, Default, PartialEq)]
pub struct Writes {
    /// They are written one after the other, in this order.
    pub changed: Vec<(String, Value)>,
    /// They are removed in the transaction that writes the number.
    pub removed: Vec<String>,
}

/// The next format, and the way to it. `None`: the records need no migration.
pub fn next(records: &Records) -> Option<(u32, Writes)> {
    pending(records).next().map(|migration| (migration.format, (migration.plan)(records)))
}

/// A line for each change of behaviour that concerns the cluster with these records.
pub fn notices(records: &Records) -> Vec<String> {
    pending(records).flat_map(|migration| (migration.notices)(records)).collect()
}

/// The formats before 16 have no number, and the first migration takes all of them.
fn pending(records: &Records) -> impl Iterator<Item = Migration> {
    let stored = records.get(&Key::Format.to_string()).and_then(Value::as_u64).unwrap_or_default();
    MIGRATIONS.into_iter().filter(move |migration| u64::from(migration.format) > stored)
}

/// The records below a prefix, by the rest of their keys.
fn below<'a>(records: &'a Records, prefix: &str) -> Vec<(&'a str, &'a Value)> {
    let from_prefix = records.range(prefix.to_owned()..);
    from_prefix.map_while(|(key, record)| Some((key.strip_prefix(prefix)?, record))).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_last_migration_leads_to_the_current_format() {
        assert_eq!(super::MIGRATIONS.last().map(|migration| migration.format), Some(crate::format::CURRENT));
    }
}

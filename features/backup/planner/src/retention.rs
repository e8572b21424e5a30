//! The backups that stay. restic's own rules would trust the times that a worker writes into its snapshots.

use regrow_model::backup::{DataBackup, Integrity};
use regrow_model::spec::BackupRetention;
use std::collections::{BTreeMap, BTreeSet};

/// The backups before so many losses of each location stay, however old they are.
const LOSSES_KEPT: usize = 3;

/// The lengths of `2026-12-23T07`, `2026-12-23` and `2026-12`.
const HOUR_LENGTH: usize = 13;
const DAY_LENGTH: usize = 10;
const MONTH_LENGTH: usize = 7;

/// The ids of the backups that stay. `backups`: the oldest first.
pub(super) fn kept(backups: &[&DataBackup], keep: BackupRetention) -> BTreeSet<String> {
    let newest_first = || backups.iter().rev().copied();
    let usable = || newest_first().filter(|backup| backup.integrity() != Some(Integrity::Damaged));
    let mut kept: Vec<&DataBackup> = newest_first().take(keep.last as usize).collect();
    kept.extend(usable().filter(|backup| backup.is_manual).take(keep.last as usize));
    kept.extend(usable().find(|backup| backup.integrity() == Some(Integrity::Intact)));
    // Copies of a running database must not push out its last dumps.
    kept.extend(usable().filter(|backup| backup.copied_database.is_none()).take(keep.last as usize));
    for (length, count) in [(HOUR_LENGTH, keep.hourly), (DAY_LENGTH, keep.daily), (MONTH_LENGTH, keep.monthly)] {
        let mut periods = BTreeSet::new();
        let last_of_each = usable().filter(|backup| periods.insert(backup.at.utc()[..length].to_owned()));
        kept.extend(last_of_each.take(count as usize));
    }
    let mut losses: BTreeMap<&String, usize> = BTreeMap::new();
    for backup in usable() {
        for location in &backup.precedes_loss {
            let later_losses = losses.entry(location).or_default();
            if *later_losses < LOSSES_KEPT {
                kept.push(backup);
            }
            *later_losses += 1;
        }
    }
    kept.into_iter().map(|backup| backup.id.clone()).collect()
}

/// The locations that may have lost data between two backups: more than half is gone, or the slot is on another node.
pub(super) fn losses(before: &DataBackup, after: &DataBackup) -> BTreeSet<String> {
    let lost = before.contents.iter().filter(|(location, old)| {
        let Some(new) = after.contents.get(*location).filter(|_| after.node == before.node) else {
            return old.files > 0;
        };
        let has_shrunk = new.files < old.files.div_ceil(2) || new.bytes < old.bytes.div_ceil(2);
        // A dump is much smaller than the files of its server.
        has_shrunk && new.dumps.len() <= old.dumps.len()
    });
    lost.map(|(location, _)| location.clone()).collect()
}

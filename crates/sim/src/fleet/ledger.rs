//! The truth about a database's data: its last writes, and the losses that the operator has confirmed. It reads no record and
//! no marker.

use crate::volumes::Volume;
use regrow_model::Time;
use std::collections::{BTreeMap, BTreeSet};

/// An operator's consent for the next start. A later variant includes the earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Confirmation {
    /// It may be on empty data.
    Move,
    /// It may be on any data.
    Accept,
}

/// Data that lacks the last write.
#[derive(Clone, Copy, Debug)]
pub(super) enum DataLoss {
    Empty,
    Outdated,
}

/// All maps are by location, which has the slot in it and is the same on every node.
#[derive(Debug, Default)]
pub(super) struct WriteLedger {
    writes: u64,
    last_writes: BTreeMap<String, u64>,
    confirmations: BTreeMap<String, Confirmation>,
    /// The last write in each backup that was put in place since the last start. `None`: it was empty.
    restored: BTreeMap<String, BTreeSet<Option<u64>>>,
    orphans: BTreeSet<String>,
    /// The host that each slot was last moved to.
    destinations: BTreeMap<u32, usize>,
}

impl WriteLedger {
    /// A process starts on a volume and writes to it. That uses up a confirmation.
    pub(super) fn start(&mut self, location: &str, volume: &mut Volume, now: Time) -> Result<(), DataLoss> {
        let restored = self.restored.remove(location).unwrap_or_default();
        let loss = self.loss(location, volume).filter(|_| !restored.contains(&volume.last_write_number()));
        match (loss, self.confirmations.remove(location)) {
            (None, _) | (_, Some(Confirmation::Accept)) | (Some(DataLoss::Empty), Some(Confirmation::Move)) => {}
            (Some(loss), _) => return Err(loss),
        }
        self.writes += 1;
        self.last_writes.insert(location.to_owned(), self.writes);
        self.orphans.remove(location);
        volume.last_write = Some((self.writes, now));
        Ok(())
    }

    /// A restart without the store must find the last write too. It continues the same run, and no marker can tell a copy
    /// from within a run from its original.
    pub(super) fn restart(&mut self, location: &str, volume: &mut Volume, now: Time) -> Result<(), DataLoss> {
        let is_current = volume.last_write.is_some() && self.loss(location, volume).is_none();
        if is_current { Ok(()) } else { self.start(location, volume, now) }
    }

    pub(super) fn confirm(&mut self, location: String, confirmation: Confirmation) {
        let known = self.confirmations.entry(location).or_insert(confirmation);
        *known = confirmation.max(*known);
    }

    /// A restore confirms the next start on exactly this copy.
    pub(super) fn restored(&mut self, location: &str, copy: &Volume) {
        self.restored.entry(location.to_owned()).or_default().insert(copy.last_write_number());
    }

    pub(super) fn orphan(&mut self, location: String) {
        self.orphans.insert(location);
    }

    pub(super) fn moved(&mut self, slot: u32, host: usize) {
        self.destinations.insert(slot, host);
    }

    pub(super) fn has_left(&self, slot: u32, host: usize) -> bool {
        self.destinations.get(&slot).is_some_and(|destination| *destination != host)
    }

    pub(super) fn is_in_use(&self, location: &str) -> bool {
        self.last_writes.contains_key(location) && !self.orphans.contains(location)
    }

    /// Whether a node may refuse a volume. It may not refuse the last write, unless the operator has given that up.
    pub(super) fn is_in_doubt(&self, location: &str, volume: &Volume) -> bool {
        if let Some(restored) = self.restored.get(location) {
            return !volume.is_restored || volume.is_bypassed || !restored.contains(&volume.last_write_number());
        }
        volume.last_write.is_none()
            || volume.is_bypassed
            || self.loss(location, volume).is_some()
            || self.confirmations.contains_key(location)
    }

    fn loss(&self, location: &str, volume: &Volume) -> Option<DataLoss> {
        let last = self.last_writes.get(location)?;
        match volume.last_write {
            None => Some(DataLoss::Empty),
            Some((write, _)) => (write != *last).then_some(DataLoss::Outdated),
        }
    }
}

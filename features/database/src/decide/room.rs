//! The decisions that follow from the free space of a PostgreSQL's members.

use regrow_model::InstanceId;
use std::collections::BTreeMap;

/// A report changes only in such steps, so that it is rarely written.
const STEP_BYTES: u64 = 64 << 20;
/// With less, a new primary would soon hand its role on again.
const SUCCESSOR_BYTES_MIN: u64 = 4 * STEP_BYTES;

/// The free bytes that replicas have reported. `None`: it has not reported yet.
pub(crate) struct ReplicaRoom(pub(crate) BTreeMap<InstanceId, Option<u64>>);

/// The figure that a member reports.
pub(crate) fn rounded(free_bytes: u64) -> u64 {
    free_bytes / STEP_BYTES * STEP_BYTES
}

pub(crate) fn is_full(free_bytes: u64) -> bool {
    free_bytes < STEP_BYTES
}

/// The free space in which a replica copies data of this size without getting full.
pub(crate) fn needed_for(data_bytes: u64) -> u64 {
    data_bytes + STEP_BYTES
}

impl ReplicaRoom {
    /// The replica that takes over from a primary whose disk is full.
    pub(crate) fn successor(&self) -> Option<&InstanceId> {
        let (replica, free_bytes) = self.0.iter().max_by_key(|(_, free_bytes)| **free_bytes)?;
        (*free_bytes >= Some(SUCCESSOR_BYTES_MIN)).then_some(replica)
    }

    /// False only if every replica has said that it has less.
    pub(crate) fn may_have(&self, bytes: u64) -> bool {
        self.0.values().any(|free_bytes| free_bytes.is_none_or(|free_bytes| free_bytes >= bytes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn room(free_mib: [Option<u64>; 2]) -> ReplicaRoom {
        let replicas = ["db-1", "db-2"].map(|name| name.parse().expect("an instance"));
        ReplicaRoom(replicas.into_iter().zip(free_mib.map(|mib| Some(mib? << 20))).collect())
    }

    #[test]
    fn the_replica_with_most_room_takes_over_if_it_has_enough() {
        for (free_mib, expected) in [
            ([Some(512), Some(1_024)], Some(2)),
            ([Some(256), None], Some(1)),
            ([Some(192), Some(0)], None),
            ([None, None], None),
        ] {
            assert_eq!(room(free_mib).successor().map(|replica| replica.slot), expected, "{free_mib:?}");
        }
    }

    #[test]
    fn new_data_needs_one_replica_that_may_have_room() {
        let needed = needed_for(500 << 20);
        assert!(room([Some(0), Some(576)]).may_have(needed));
        assert!(room([Some(0), None]).may_have(needed));
        assert!(!room([Some(0), Some(512)]).may_have(needed));
    }
}

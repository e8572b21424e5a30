//! The settings that follow from the size of a node. The database shares it with its app, and with other databases.

use serde::{Deserialize, Serialize};

const MIB: u64 = 1 << 20;
/// A copy of an app is tuned as if its node had at most this.
const SMALL_MEMORY_BYTES: u64 = 512 * MIB;

/// The instances of one engine on a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Neighbours {
    pub(crate) full: u32,
    /// Those of copies of apps.
    pub(crate) small: u32,
}

/// The memory that one instance is tuned for, and the disk of its node, in MiB.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NodeSize {
    memory: u64,
    disk: u64,
}

impl NodeSize {
    /// All `neighbours` together, with this instance among them, take what one would take alone.
    pub(crate) fn new(memory_bytes: u64, disk_bytes: u64, is_small: bool, neighbours: Neighbours) -> NodeSize {
        let full = (memory_bytes / MIB).max(1);
        let small = full.min(SMALL_MEMORY_BYTES / MIB);
        let alone = if is_small { small } else { full };
        let demand = u64::from(neighbours.full) * full + u64::from(neighbours.small) * small;
        NodeSize { memory: alone * full / demand.max(full), disk: disk_bytes / MIB }
    }

    /// Parameters of PostgreSQL, each in MiB.
    pub(crate) fn postgres_parameters(self) -> [(&'static str, u64); 6] {
        [
            ("shared_buffers", (self.memory / 8).clamp(8, 16_384)),
            ("effective_cache_size", (self.memory / 2).max(128)),
            ("work_mem", (self.memory / 512).clamp(4, 64)),
            ("maintenance_work_mem", (self.memory / 32).clamp(32, 1_024)),
            ("max_wal_size", (self.disk / 20).clamp(128, 4_096)),
            // A replica that is away for longer copies all data again.
            ("max_slot_wal_keep_size", (self.disk / 10).max(128)),
        ]
    }

    /// Beyond so many MiB, the write-ahead log that waits for a broken archive is dropped.
    pub(crate) fn unarchived_max(self) -> u64 {
        (self.disk / 10).max(128)
    }

    /// In MiB. Saving the data can need as much again.
    pub(crate) fn valkey_memory(self) -> u64 {
        (self.memory / 4).max(16)
    }

    /// The limit in bytes of a Valkey that runs with the limit `current`. A new neighbour must not make it refuse writes.
    pub(crate) fn next_valkey_limit(self, current: u64, used: u64) -> u64 {
        let with_room_to_grow = used + used / 4;
        (self.valkey_memory() * MIB).max(current.min(with_room_to_grow))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_buffers_grow_with_the_node_but_not_in_a_copy() {
        let buffers = |gib: u64, is_small| {
            NodeSize::new(gib << 30, 20 << 30, is_small, Neighbours::default()).postgres_parameters()[0].1
        };
        assert_eq!([buffers(1, false), buffers(16, false), buffers(16, true)], [128, 2_048, 64]);
    }

    #[test]
    fn all_databases_of_a_node_share_what_one_would_take() {
        for (full, small) in [(1, 0), (2, 0), (10, 0), (1, 40), (0, 40), (2, 10), (5, 20)] {
            let size = |is_small| NodeSize::new(16 << 30, 20 << 30, is_small, Neighbours { full, small });
            let sum =
                |part: fn(NodeSize) -> u64| u64::from(full) * part(size(false)) + u64::from(small) * part(size(true));
            assert!((1_900..=2_048).contains(&sum(|size| size.postgres_parameters()[0].1)), "{full} {small}");
            assert!((3_900..=4_096).contains(&sum(NodeSize::valkey_memory)), "{full} {small}");
        }
    }

    #[test]
    fn a_valkey_gives_up_only_memory_that_it_does_not_need() {
        let one_of_four = NodeSize::new(16 << 30, 20 << 30, false, Neighbours { full: 4, small: 0 });
        let limit =
            |current_gib: u64, used_mib: u64| one_of_four.next_valkey_limit(current_gib << 30, used_mib * MIB) / MIB;
        assert_eq!([limit(4, 10), limit(4, 2_000), limit(2, 2_000), limit(0, 10)], [1_024, 2_500, 2_048, 1_024]);
    }
}

//! The settings that follow from the size of a node. The database shares it with its app.

const MIB: u64 = 1 << 20;
/// A copy of an app is tuned as if its node had at most this.
const SMALL_MEMORY_BYTES: u64 = 512 * MIB;

/// The memory and the disk of a node, in MiB.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NodeSize {
    memory: u64,
    disk: u64,
}

impl NodeSize {
    pub(crate) fn new(memory_bytes: u64, disk_bytes: u64, is_small: bool) -> NodeSize {
        let memory_bytes = if is_small { memory_bytes.min(SMALL_MEMORY_BYTES) } else { memory_bytes };
        NodeSize { memory: memory_bytes / MIB, disk: disk_bytes / MIB }
    }

    /// Parameters of PostgreSQL, each in MiB.
    pub(crate) fn postgres_parameters(self) -> [(&'static str, u64); 6] {
        [
            ("shared_buffers", (self.memory / 8).clamp(32, 16_384)),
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
        (self.memory / 4).max(64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_buffers_grow_with_the_node_but_not_in_a_copy() {
        let buffers = |gib: u64, is_small| NodeSize::new(gib << 30, 20 << 30, is_small).postgres_parameters()[0].1;
        assert_eq!([buffers(1, false), buffers(16, false), buffers(16, true)], [128, 2_048, 64]);
    }
}

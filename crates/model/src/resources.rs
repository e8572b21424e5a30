//! Amounts of memory and processors: the size of a node, and the needs of instances.

use serde::{Deserialize, Serialize};
use std::fmt;

/// An amount of memory and processors.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Resources {
    /// Memory in MiB.
    pub memory_mib: u64,
    /// Processors, in thousandths.
    pub millicpus: u64,
}

impl Resources {
    /// Nothing.
    pub const NONE: Resources = Resources { memory_mib: 0, millicpus: 0 };

    /// The sum.
    pub fn plus(self, other: Resources) -> Resources {
        Resources {
            memory_mib: self.memory_mib.saturating_add(other.memory_mib),
            millicpus: self.millicpus.saturating_add(other.millicpus),
        }
    }

    /// The difference, at least zero.
    pub fn minus(self, other: Resources) -> Resources {
        Resources {
            memory_mib: self.memory_mib.saturating_sub(other.memory_mib),
            millicpus: self.millicpus.saturating_sub(other.millicpus),
        }
    }
}

/// For people: `300 MiB and 0.5 CPUs`. A part that is zero is left out.
impl fmt::Display for Resources {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cpus = self.millicpus as f64 / 1_000.0;
        match (self.memory_mib, self.millicpus) {
            (memory, 0) => write!(f, "{memory} MiB"),
            (0, _) => write!(f, "{cpus} CPUs"),
            (memory, _) => write!(f, "{memory} MiB and {cpus} CPUs"),
        }
    }
}

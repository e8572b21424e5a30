//! `needs:` — the room that each instance of a group takes on its node.

use super::{Cpus, Group};
use crate::Resources;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Room that a node reserves for each instance. An instance that fits on no node waits. It does not limit the instance: `limits` does.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Needs {
    /// Memory in MiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = i64::MAX >> 20))]
    pub memory_mib: Option<u64>,
    /// Processors, such as 0.5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<f64>", range(min = 0.01, max = 4096.0))]
    pub cpu: Option<Cpus>,
}

impl Needs {
    /// Whether nothing is reserved.
    pub fn is_empty(&self) -> bool {
        *self == Needs::default()
    }
}

impl Group {
    /// The room that is reserved for each instance.
    pub fn reserved(&self) -> Resources {
        resources(self.needs.memory_mib, self.needs.cpu)
    }

    /// The room that each instance is expected to use: its needs, and where it has none, its limits.
    pub fn expected(&self) -> Resources {
        resources(self.needs.memory_mib.or(self.limits.memory_mib), self.needs.cpu.or(self.limits.cpu))
    }
}

fn resources(memory_mib: Option<u64>, cpu: Option<Cpus>) -> Resources {
    Resources { memory_mib: memory_mib.unwrap_or(0), millicpus: cpu.map_or(0, |cpu| cpu.thousandths.into()) }
}

//! What nodes and their instances use, as `regrow status --wide` and the API show it.

use regrow_model::{InstanceId, Name};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What nodes and their instances use.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Usage {
    /// The nodes that have answered, by name.
    pub nodes: Vec<NodeUsage>,
    /// The others.
    #[serde(default)]
    pub missing: Vec<MissingUsage>,
}

/// What a node uses.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct NodeUsage {
    /// The node.
    pub node: Name,
    /// Its processors.
    pub cpus: usize,
    /// Average number of processes that ran or waited for the disk in the last minute.
    pub load: f64,
    /// The same every 15 s of the last hour, the oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub load_history: Vec<f64>,
    /// Its memory, in bytes.
    pub memory_bytes: u64,
    /// Memory that programs can still get without swapping, in bytes.
    pub memory_available_bytes: u64,
    /// Size of the file system with the agent's data folder, in bytes.
    pub disk_bytes: u64,
    /// Free space there, in bytes.
    pub disk_available_bytes: u64,
    /// Its running instances, by name.
    pub instances: Vec<InstanceUsage>,
}

/// What an instance uses: all its processes together.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct InstanceUsage {
    /// The instance.
    pub id: InstanceId,
    /// Time on processors during a second, in percent of one processor: up to 100 times the number of processors.
    pub cpu_percent: f64,
    /// Resident memory, in bytes. Memory that its processes share counts for each of them.
    pub memory_bytes: u64,
    /// How many processes it has.
    pub processes: usize,
}

/// A node of which nothing is known.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MissingUsage {
    /// The node.
    pub node: Name,
    /// Why, and what to do.
    pub reason: String,
}

impl Usage {
    /// What an instance uses; `None`: it does not run, or its node has not answered.
    pub fn instance(&self, id: &InstanceId) -> Option<&InstanceUsage> {
        self.nodes.iter().flat_map(|node| &node.instances).find(|instance| instance.id == *id)
    }
}

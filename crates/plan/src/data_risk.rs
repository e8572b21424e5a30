//! The warnings about data in a plan.

use regrow_model::{InstanceId, Name};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// An effect of a change on data that its author may not intend.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error, JsonSchema)]
#[serde(tag = "risk", rename_all = "snake_case")]
#[expect(missing_docs, reason = "the messages say what the variants and their fields are")]
pub enum DataRisk {
    /// Its group is removed, and nothing takes its place.
    #[error("the data of {instance} in {location} stays on {node}, orphaned")]
    Orphaned { instance: InstanceId, node: Name, location: String },
    #[error("the data of {instance} in {location} on {node} is orphaned, and the next start can be on empty data")]
    Replaced { instance: InstanceId, node: Name, location: String },
    /// Right for another app whose group has the same name, and wrong for a renamed app.
    #[error("{instance} starts without the data that an earlier {instance} has left in {location} on {node}")]
    Unused { instance: InstanceId, node: Name, location: String },
    #[error(
        "{instance} stays with its data on {node}, although `placement` excludes that node; see `regrow group move --help`"
    )]
    Stays { instance: InstanceId, node: Name },
    #[error("{instance} leaves its files on {from}, and starts on the data that it has on {to}, which can be older")]
    Returns { instance: InstanceId, from: Name, to: Name },
    #[error(
        "{instance} has its other data on {home}, but {location} is on {node}; it starts only when that is copied, or after \
         `regrow data accept {instance}`"
    )]
    Elsewhere { instance: InstanceId, home: Name, node: Name, location: String },
    /// A stopped group gets its first data. No record says where it ran.
    #[error(
        "the group is stopped, so it can start on another node than before, without the files that it wrote there; name \
         that node with `placement: {{nodes: [NODE]}}`, or use `regrow group move` once it has started"
    )]
    UnknownNode,
    /// A new group names orphaned data. That is right for an app that is deployed again, and wrong for another one.
    #[error("{instance} starts on the data that a removed group has left on {node}; `regrow data ls` shows it")]
    Inherited { instance: InstanceId, node: Name },
    #[error(
        "the instances can each have their own {location}, and then do not see each other's writes; run one instance, or \
         share one path on one node with `placement: {{nodes: [NODE]}}`"
    )]
    Split { location: String },
    #[error(
        "group {other} uses {location} too, and has its own copy if it runs on another node; give both groups the same \
         `placement: {{nodes: [NODE]}}`"
    )]
    SplitBetweenGroups { location: String, other: Name },
    #[error("{instance} would see {location} at {to} instead of {from}, and starts empty if it still looks there")]
    Remounted { instance: InstanceId, location: String, from: String, to: String },
    #[error(
        "the journal of {location} stays in the container, so its last transactions are lost at a restart; mount a folder \
         that has the file"
    )]
    LoneDatabase { location: String },
    #[error(
        "group {other}, which is not of this app, writes to {location} too; unless that is intended, rename it here"
    )]
    SharedWithOther { location: String, other: Name },
    /// A split or a lone database that the change brings, and that no `placement` shows to be intended.
    #[error("{new}")]
    New { new: Box<DataRisk> },
}

impl DataRisk {
    /// Whether data is left behind.
    pub fn orphans_data(&self) -> bool {
        self.needs_confirmation() || matches!(self, DataRisk::Orphaned { .. })
    }

    /// Marks a risk as new, unless it is among the `known` ones.
    pub fn unless_known(self, known: &[DataRisk]) -> DataRisk {
        if known.contains(&self) { self } else { DataRisk::New { new: Box::new(self) } }
    }

    /// Whether a script must confirm it too. Scripts have always removed groups without a confirmation.
    pub(crate) fn needs_confirmation(&self) -> bool {
        match self {
            DataRisk::Replaced { .. }
            | DataRisk::Unused { .. }
            | DataRisk::Remounted { .. }
            | DataRisk::Returns { .. }
            | DataRisk::Elsewhere { .. }
            | DataRisk::New { .. } => true,
            DataRisk::Orphaned { .. }
            | DataRisk::Inherited { .. }
            | DataRisk::UnknownNode
            | DataRisk::Stays { .. }
            | DataRisk::LoneDatabase { .. }
            | DataRisk::SharedWithOther { .. }
            | DataRisk::Split { .. }
            | DataRisk::SplitBetweenGroups { .. } => false,
        }
    }
}

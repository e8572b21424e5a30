//! `replica:` — what `regrow up --as` does in its copy of the cluster. It is not stored in the cluster.

use crate::Name;
use crate::duration::Span;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// How a replica is prepared and tested.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Replica {
    /// Commands that run in the replica before its services start, each as program and arguments: they install packages,
    /// load images and set secrets.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub setup: Vec<Vec<String>>,
    /// The jobs that test it, when all its groups are healthy.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tests: Vec<Name>,
    /// How long its groups may take to become healthy. Default 2 min.
    pub health_within: Span,
}

impl Default for Replica {
    fn default() -> Replica {
        Replica { setup: Vec::new(), tests: Vec::new(), health_within: Span::secs(120) }
    }
}

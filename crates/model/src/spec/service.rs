//! `services:`.

use super::Check;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A name with healthy endpoints.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Service {
    /// What proves an endpoint's health: all must pass. Without any, a running process is healthy.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub checks: Vec<Check>,
    /// The instance that passes this check is the primary, and gets all connections by routes and by `${service.NAME}`.
    /// The others are replicas, and can be healthy too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub primary: Option<Box<Check>>,
    /// Labels that templates and DNS can select by.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tags: Vec<String>,
    /// `false`: DNS does not answer for this service. Default: true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dns: Option<bool>,
}

impl Service {
    /// The checks of health, and then that of the role.
    pub fn all_checks(&self) -> impl Iterator<Item = &Check> {
        self.checks.iter().chain(self.primary.as_deref())
    }

    /// The same, to change them.
    pub fn all_checks_mut(&mut self) -> impl Iterator<Item = &mut Check> {
        self.checks.iter_mut().chain(self.primary.as_deref_mut())
    }
}

//! The settings of an app that are in none of its files.

use super::BuildRecord;
use crate::database::{AppDatabase, DatabaseChange};
use crate::spec::{EnvironmentValue, Route};
use crate::{Domain, Name};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Variables by name. A value that may be confidential is a secret of its own, which never changes.
pub type Variables = BTreeMap<String, EnvironmentValue>;

/// Part of each release. The next release begins with those of the current one, so a failed change leaves no trace.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AppSettings {
    /// The default of the spec's `sandbox`.
    pub sandbox: SandboxChoice,
    /// The default of the spec's `builder.place` is `local`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub builds_locally: bool,
    /// Compose's override file is read only if `--file` names it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub skips_compose_override: bool,
    /// `None`: it has never had any.
    pub variables: Option<Variables>,
    /// The names of those that a deployer has set, who may change only this app.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub deployers_variables: BTreeSet<String>,
    /// For each secret that a Compose file has brought along, the stored one with this release's value.
    pub secrets: BTreeMap<Name, Name>,
    /// The domains from `regrow domain add`.
    pub domains: Vec<Domain>,
    /// The names that the app had before its names were local.
    pub kept_names: KeptNames,
    /// `None`: the nodes have not built this release.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub build: Option<BuildRecord>,
    /// The app's databases, by their names in the app.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub databases: BTreeMap<Name, AppDatabase>,
    /// The app depends on Socket.IO, which sends several requests to one instance before it opens a websocket.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub uses_socket_io: bool,
    /// The app gets no name below `proxy.apps_domain`, because it has had a route. One whose domain is removed stays private.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_had_route: bool,
}

/// Whether an app runs in a sandbox, unless its spec says so.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum SandboxChoice {
    /// It does.
    #[default]
    On,
    /// A person has turned it off.
    Off,
    /// It has run without one since before that was the default, and nobody has been asked.
    Undecided,
}

/// Names that stay as they are, so that nothing restarts and no volume starts empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct KeptNames {
    /// Those of groups, services, routes, templates, jobs and schedules.
    pub objects: BTreeSet<String>,
    /// Those of Docker's volumes and networks.
    pub in_docker: BTreeSet<String>,
    /// Those of objects outside the app, which its spec need not list in `external`.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub external: BTreeSet<String>,
}

/// A difference to whichever settings are current when its turn comes, so that concurrent changes add up.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct SettingsChange {
    /// Turns the sandbox on or off.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sandbox: Option<bool>,
    /// `None` removes a variable.
    pub variables: BTreeMap<String, Option<EnvironmentValue>>,
    /// Databases get the variables too, and restart for them.
    pub reaches_databases: bool,
    /// Replaces [`AppSettings::secrets`], unless it is empty.
    pub secrets: BTreeMap<Name, Name>,
    /// Domains to serve.
    pub added_domains: Vec<Domain>,
    /// Domains not to serve any more.
    pub removed_domains: Vec<Domain>,
    /// The tags of all images are looked up again.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub pulls_images: bool,
    /// By their names in the app.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub databases: BTreeMap<Name, DatabaseChange>,
    /// A new database may stay unused, because the app keeps its own variable for now.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub keeps_variable: bool,
    /// Its author may change only this app.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_of_deployer: bool,
}

impl AppSettings {
    /// Those of a new app.
    pub fn first() -> AppSettings {
        AppSettings { skips_compose_override: true, ..AppSettings::default() }
    }

    /// The first settings of a preview of this app.
    pub fn for_preview(&self) -> AppSettings {
        AppSettings {
            sandbox: self.sandbox,
            builds_locally: self.builds_locally,
            skips_compose_override: self.skips_compose_override,
            kept_names: KeptNames { external: self.kept_names.external.clone(), ..KeptNames::default() },
            ..AppSettings::default()
        }
    }

    /// Gives one of the app's routes the defaults that its spec leaves open.
    pub fn complete_route(&self, route: &mut Route) {
        route.apply_defaults();
        if self.uses_socket_io && route.port.is_none() && route.service.is_some() {
            route.sticky.get_or_insert(true);
        }
    }

    /// The stored secrets with its values.
    pub fn stored_secrets(&self) -> impl Iterator<Item = &Name> {
        self.variables.iter().flat_map(Variables::values).filter_map(secret_of).chain(self.secrets.values())
    }
}

impl SandboxChoice {
    /// The choice of a person.
    pub fn of(is_wanted: bool) -> SandboxChoice {
        if is_wanted { SandboxChoice::On } else { SandboxChoice::Off }
    }

    /// Whether groups and jobs get a sandbox by default.
    pub fn is_on(self) -> bool {
        self == SandboxChoice::On
    }
}

impl SettingsChange {
    /// Sets and removes its variables.
    pub fn applied_to(&self, mut variables: Variables) -> Variables {
        for (name, value) in &self.variables {
            match value {
                Some(value) => variables.insert(name.clone(), value.clone()),
                None => variables.remove(name),
            };
        }
        variables
    }

    /// The stored secrets with its values.
    pub fn stored_secrets(&self) -> impl Iterator<Item = &Name> {
        self.variables.values().flatten().filter_map(secret_of).chain(self.secrets.values())
    }
}

/// The secret that has the whole value of a variable.
pub fn secret_of(value: &EnvironmentValue) -> Option<&Name> {
    match value {
        EnvironmentValue::Secret(whole) => Some(&whole.secret),
        EnvironmentValue::Text(_) => None,
    }
}

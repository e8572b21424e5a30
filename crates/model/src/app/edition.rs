//! Editions: named sets of defaults, so that defaults can improve and no running app changes.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// Written as its number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "u32", into = "u32")]
pub enum Edition {
    /// The behaviour of release 0.2.0.
    #[default]
    First,
    /// All [`Rules`] apply.
    Second,
}

/// The settings that an edition stands for. A release stores them, and planners read only these.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Rules {
    /// The names in the app's spec mean its own objects, which get the app's name in front.
    pub local_names: bool,
    /// The values of `--env-file` and of a Compose file belong to the release.
    pub release_variables: bool,
    /// `regrow group scale` is no drift.
    pub keeps_scaling: bool,
    /// An open port is not enough for a new instance: see [`super::StartChecks`].
    pub start_checks: bool,
    /// The default of the spec's `sandbox`.
    pub sandbox: bool,
    /// The nodes build the app by default. A local build gets the variables of `--env-file`, and reuses Python's dependencies.
    pub server_builds: bool,
    /// Compose's override file is read, and a service with `restart: on-failure` runs.
    pub compose_defaults: bool,
    /// A larger group with a domain runs one additional instance during an update.
    pub surge: bool,
    /// The default of a group's `backup`.
    pub backups: bool,
    /// The defaults of a route's `buffer`, `forwarded_headers` and `sticky`.
    pub route_defaults: bool,
}

/// A number that names no edition.
#[derive(Debug, thiserror::Error)]
#[error("the editions are 1 and 2")]
pub struct UnknownEdition;

impl Edition {
    /// Its defaults.
    pub fn rules(self) -> Rules {
        match self {
            Edition::First => Rules::default(),
            Edition::Second => Rules {
                local_names: true,
                release_variables: true,
                keeps_scaling: true,
                start_checks: true,
                sandbox: true,
                server_builds: true,
                compose_defaults: true,
                surge: true,
                backups: true,
                route_defaults: true,
            },
        }
    }
}

impl From<Edition> for u32 {
    fn from(edition: Edition) -> u32 {
        match edition {
            Edition::First => 1,
            Edition::Second => 2,
        }
    }
}

impl TryFrom<u32> for Edition {
    type Error = UnknownEdition;

    fn try_from(number: u32) -> Result<Edition, UnknownEdition> {
        match number {
            1 => Ok(Edition::First),
            2 => Ok(Edition::Second),
            _ => Err(UnknownEdition),
        }
    }
}

impl FromStr for Edition {
    type Err = UnknownEdition;

    fn from_str(text: &str) -> Result<Edition, UnknownEdition> {
        text.parse::<u32>().map_err(|_| UnknownEdition)?.try_into()
    }
}

impl fmt::Display for Edition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        u32::from(*self).fmt(f)
    }
}

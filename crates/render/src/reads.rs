//! The record of what a rendering has read.

use regrow_model::Name;
use regrow_model::observed::Inputs;
use std::collections::BTreeSet;

/// Stands for the list of services as a whole in [`Reads::others`].
pub const ALL_SERVICES: &str = "/regrow/desired/service";

/// Begins a single key of the users in [`Reads::others`].
pub const ONE_KEY: &str = "key:";

/// Begins a lookup in [`Reads::others`]. JSON follows.
pub const LOOKUP: &str = "lookup:";

/// Begins the entry for the registered endpoints of a service in [`Inputs::keys`].
pub const REGISTERED: &str = "registered:";

/// The inputs that a rendering has read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reads {
    /// Services, also those that are not there.
    pub services: BTreeSet<Name>,
    /// Other records by key, [`ALL_SERVICES`], `env:NAME`, a user's key as `key:KEY`, and folders of users' keys.
    pub others: BTreeSet<String>,
    /// How many of these are lookups.
    pub lookups: usize,
}

impl Reads {
    /// The inputs that a recorded set had read.
    pub fn of(inputs: &Inputs) -> Reads {
        let others = inputs.keys.keys().filter(|key| !key.starts_with(REGISTERED)).cloned().collect();
        Reads { services: inputs.services.keys().cloned().collect(), others, ..Reads::default() }
    }
}

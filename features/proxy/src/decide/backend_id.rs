//! The names of HAProxy's backends.

use regrow_model::Name;
use std::fmt;

/// A backend with servers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum BackendId {
    /// That of a route.
    Route(Name),
    /// For the calls of this node's instances to a service: leads to its endpoints.
    Service(Name),
    /// The same for other ports: leads to the port that was called, inside the service's containers.
    Containers(Name),
}

impl BackendId {
    pub(crate) fn parse(text: &str) -> Option<BackendId> {
        let (kind, name) = text.split_once(':')?;
        let name = Name::new(name).ok()?;
        match kind {
            "route" => Some(BackendId::Route(name)),
            "service" => Some(BackendId::Service(name)),
            "containers" => Some(BackendId::Containers(name)),
            _ => None,
        }
    }

    pub(crate) fn route(&self) -> Option<&Name> {
        match self {
            BackendId::Route(name) => Some(name),
            BackendId::Service(_) | BackendId::Containers(_) => None,
        }
    }
}

impl fmt::Display for BackendId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            BackendId::Route(name) => write!(f, "route:{name}"),
            BackendId::Service(name) => write!(f, "service:{name}"),
            BackendId::Containers(name) => write!(f, "containers:{name}"),
        }
    }
}

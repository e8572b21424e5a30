//! The roles in a service that has a `primary` check. The program chooses them, and Regrow only observes them.
//!
//! Design: `docs/design/0079-roles.md`.

use crate::observed::{Endpoint, EndpointState, Role};
use crate::{InstanceId, Name, View};
use std::fmt;
use std::time::Duration;

/// The time that a program gets to choose a primary. Patroni needs 30 to 40 s with its default timers.
pub const ELECTION_TIME: Duration = Duration::from_secs(60);

/// The instance that gets a service's connections.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PrimaryState<'a> {
    /// It is the only healthy one that passes the check.
    Confirmed(&'a InstanceId),
    /// It was the primary when its node failed, and no other has taken over. Perhaps only its agent has failed.
    Unreachable(&'a InstanceId),
    /// No healthy instance passes the check.
    Missing,
    /// Several pass it. None gets connections, because the writes to all but one would be lost.
    Contested(Vec<&'a InstanceId>),
}

impl<'a> PrimaryState<'a> {
    /// `None`: the service has no roles.
    pub fn of(view: &'a View, service: &Name) -> Option<PrimaryState<'a>> {
        view.services.get(service)?.spec.primary.as_ref()?;
        let primaries = |state| {
            let endpoints = view.endpoints.get(service).into_iter().flatten();
            let found =
                endpoints.filter(|(_, endpoint)| endpoint.role == Some(Role::Primary) && endpoint.state == state);
            Vec::from_iter(found.map(|(id, _)| id))
        };
        Some(match (&primaries(EndpointState::Passing)[..], &primaries(EndpointState::Down)[..]) {
            ([only], _) => PrimaryState::Confirmed(only),
            ([], [last]) => PrimaryState::Unreachable(last),
            ([], _) => PrimaryState::Missing,
            (several, _) => PrimaryState::Contested(several.to_vec()),
        })
    }

    /// That of a group's service; `None`: it has no roles, or the group has the size 0.
    pub fn of_group(view: &'a View, group: &Name) -> Option<PrimaryState<'a>> {
        let group = view.groups.get(group).filter(|group| group.spec.size > 0)?;
        PrimaryState::of(view, group.spec.service.as_ref()?)
    }

    /// The state of a group's service, if that needs a primary and has no confirmed one.
    pub fn problem_of_group(view: &'a View, group: &Name) -> Option<PrimaryState<'a>> {
        PrimaryState::of_group(view, group).filter(|primary| !primary.is_confirmed())
    }

    /// Whether all is well.
    pub fn is_confirmed(&self) -> bool {
        matches!(self, PrimaryState::Confirmed(_))
    }

    /// The role that an endpoint's tags name. A contested claim is left out, so that no client follows it.
    pub fn published_role(&self, endpoint: &Endpoint) -> Option<Role> {
        endpoint.role.filter(|role| *role == Role::Replica || self.instance() == Some(&endpoint.instance))
    }

    /// `None`: new connections wait.
    pub fn instance(&self) -> Option<&'a InstanceId> {
        match self {
            PrimaryState::Confirmed(id) | PrimaryState::Unreachable(id) => Some(id),
            PrimaryState::Missing | PrimaryState::Contested(_) => None,
        }
    }
}

impl fmt::Display for PrimaryState<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            PrimaryState::Confirmed(id) => write!(f, "{id} is the primary"),
            PrimaryState::Unreachable(id) => {
                write!(f, "the node of the primary {id} has failed, and no replica has taken over")
            }
            PrimaryState::Missing => f.write_str(
                "there is no primary: no healthy instance passes the check `primary`; `regrow events` has its output",
            ),
            PrimaryState::Contested(ids) => {
                let names = Vec::from_iter(ids.iter().map(ToString::to_string)).join(" and ");
                write!(f, "{names} each claim to be the primary, so none gets connections")
            }
        }
    }
}

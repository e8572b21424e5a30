//! Records the results of a service's `primary` check. They never change an endpoint's health.

use super::endpoint;
use regrow_model::desired::Goal;
use regrow_model::event::{Draft, EventKind};
use regrow_model::limits::truncated_output;
use regrow_model::observed::{Endpoint, EndpointState, Role};
use regrow_model::{CauseId, InstanceId, Name, Recorded, Ref, Time, View};

/// The transaction for a role that has held for the check's `rise` or `fall`. `output`: that of the check.
pub(super) fn observed(
    service: &Name,
    current: &Endpoint,
    role: Role,
    output: &str,
    cause: &CauseId,
    now: Time,
) -> Recorded {
    let mut recorded = Recorded::default();
    let reason = truncated_output(output.lines().next().unwrap_or_default().trim());
    let message = match (current.role, role) {
        (Some(Role::Primary), Role::Primary) | (Some(Role::Replica), Role::Replica) => return recorded,
        (None | Some(Role::Replica), Role::Primary) => format!("is the primary of service {service}"),
        (Some(Role::Primary), Role::Replica) => format!("is no longer the primary of service {service}: {reason}"),
        (None, Role::Replica) => format!("is a replica in service {service}; the check `primary` says: {reason}"),
    };
    let id = &current.instance;
    endpoint::put(&mut recorded.changes, service, id, Endpoint { role: Some(role), ..current.clone() }, now);
    recorded.events.push(Draft::new(EventKind::RoleChanged, Ref::instance(id), message, cause));
    recorded
}

/// Whether a failure of the check with this label only confirms that an instance is a replica.
pub fn is_failed_by_replica(view: &View, service: &Name, id: &InstanceId, label: &str) -> bool {
    let check = view.services.get(service).and_then(|service| service.spec.primary.as_ref());
    let is_replica = view.endpoints.of(id).any(|(_, endpoint)| endpoint.role == Some(Role::Replica));
    is_replica && check.is_some_and(|check| check.label() == label)
}

/// The chain of a change of the role: the start of the instance, or the switchover or the failure that has led to it.
pub(super) fn cause<'a>(view: &'a View, service: &Name, current: &'a Endpoint) -> Option<&'a CauseId> {
    if current.role.is_none() || current.state != EndpointState::Passing {
        return Some(&current.cause);
    }
    let mut assignments = view.assignments_of(&current.instance.group).map(|(_, assignment)| assignment);
    if let Some(leaving) =
        assignments.find(|assignment| assignment.goal == Goal::Drain && assignment.successor.is_some())
    {
        return Some(&leaving.value.cause);
    }
    let unhealthy = view.endpoints.get(service)?.values().filter(|endpoint| endpoint.state != EndpointState::Passing);
    unhealthy.max_by_key(|endpoint| endpoint.since).map(|endpoint| &endpoint.value.cause)
}

//! An instance as the commands, the API and the web page show it.

use super::state::InstanceState;
use crate::exit::unasked;
use crate::image;
use crate::lifecycle::slow_loop;
use crate::release_files::awaited_by_instance;
use regrow_model::observed::{EndpointState, Phase};
use regrow_model::process::UNPRIVILEGED_USER;
use regrow_model::{Entry, Handle, InstanceId, Name, Standing, Time, View, Workload, desired, observed};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// An instance.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct InstanceStatus {
    /// Its id.
    pub id: InstanceId,
    /// Which life of the slot.
    pub incarnation: u64,
    /// Its starts since its last planned replacement, apart from the first.
    #[serde(default)]
    pub restarts: u64,
    /// The node that runs it.
    pub node: Name,
    /// Its desired state.
    pub goal: desired::Goal,
    /// Its lifecycle phase.
    pub phase: Option<Phase>,
    /// Whether it serves.
    pub healthy: bool,
    /// Its state.
    pub state: InstanceState,
    /// Its role while it is healthy, if its service has a primary.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<observed::Role>,
    /// It waits, because its node has no Docker that answers or cannot get its image.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub blocked: bool,
    /// Its process id.
    pub pid: Option<u32>,
    /// Its container while it runs, as `docker ps` shows it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub container: Option<String>,
    /// The start of the process that runs, for identity.
    pub start_ticks: Option<u64>,
    /// Where it serves.
    pub port: u16,
    /// Since when it is in this phase.
    pub since: Option<Time>,
    /// The version that it is of, short.
    pub version: String,
    /// Starts in a row that ended early.
    pub crashes: u32,
    /// Why it is not running, when it is not.
    pub reason: Option<String>,
}

/// Whether an instance serves, and its state.
pub fn instance_state(
    view: &View,
    id: &InstanceId,
    assignment: &desired::Assignment,
    now: Time,
) -> (bool, InstanceState) {
    let phase = seen(view, id, assignment).map(|seen| seen.phase);
    let endpoint = endpoint(view, id, assignment);
    let is_unreachable = view.is_unreachable(&assignment.node) || is_missing(view, &assignment.node);
    // Checks say whether an endpoint serves. Of others nobody knows while their node does not answer.
    let healthy =
        view.is_healthy(id) && !(is_unreachable && (endpoint.is_none() || is_missing(view, &assignment.node)));
    if healthy && slow_loop::is_looping(view, &id.group, assignment) {
        return (false, InstanceState::Failing);
    }
    let state = match (phase, endpoint.map(|endpoint| endpoint.state)) {
        (Some(_), _) if view.is_lost(&assignment.node) => InstanceState::Lost,
        (Some(_), _) if !healthy && is_unreachable => InstanceState::Unreachable,
        (Some(Phase::Running), Some(EndpointState::Draining)) => InstanceState::Draining,
        (Some(Phase::Running), Some(EndpointState::Failing)) => InstanceState::Failing,
        (Some(Phase::Running), _) if healthy => InstanceState::Healthy,
        (Some(Phase::Running | Phase::Starting), _) => InstanceState::Starting,
        (Some(Phase::Stopping), _) => InstanceState::Stopping,
        (Some(Phase::Exited), _) if assignment.goal != desired::Goal::Run => InstanceState::Stopped,
        (Some(Phase::Exited), _) => InstanceState::Exited,
        (None, _) if assignment.not_before > now => InstanceState::BackingOff,
        (None, _) => InstanceState::Waiting,
    };
    (healthy, state)
}

/// Nobody has chosen the unprivileged user, and a program's own error does not name it.
fn user_hint(workload: &Workload) -> &'static str {
    match workload {
        Workload::Process(process) if process.user.as_deref() == Some(UNPRIVILEGED_USER) => {
            "; it runs as `unprivileged`, unless you set `user`"
        }
        Workload::Process(_) | Workload::Docker(_) => "",
    }
}

/// The observed record of the assigned incarnation.
fn seen<'a>(
    view: &'a View,
    id: &InstanceId,
    assignment: &desired::Assignment,
) -> Option<&'a Entry<observed::Instance>> {
    view.instances.get(id).filter(|seen| seen.incarnation == assignment.incarnation)
}

/// Its endpoint in the service of its group.
fn endpoint<'a>(
    view: &'a View,
    id: &InstanceId,
    assignment: &desired::Assignment,
) -> Option<&'a Entry<observed::Endpoint>> {
    let service = view.groups.get(&id.group)?.spec.service.as_ref()?;
    let endpoint = view.endpoints.get(service)?.get(id)?;
    (endpoint.incarnation == assignment.incarnation).then_some(endpoint)
}

/// The status of an assigned slot.
pub fn instance(view: &View, id: &InstanceId, assignment: &desired::Assignment, now: Time) -> InstanceStatus {
    let (seen, endpoint) = (seen(view, id, assignment), endpoint(view, id, assignment));
    let phase = seen.map(|seen| seen.phase);
    let (healthy, state) = instance_state(view, id, assignment, now);
    let node = view.members.get(&assignment.node).filter(|node| node.standing != Standing::Alive && !healthy);
    let node =
        node.map(|member| format!("its node {} has {}: {}", assignment.node, member.standing.as_str(), member.why));
    let missing = is_missing(view, &assignment.node).then(|| format!("its node {} is not there", assignment.node));
    let last = view.instances.get(id);
    let ended = last.filter(|last| last.phase == Phase::Exited).map(|last| match (&last.error, &last.exit) {
        (Some(error), _) => error.text.clone(),
        (None, Some(exit)) if assignment.crashes > 0 => unasked(exit) + user_hint(&assignment.workload),
        (None, Some(exit)) => exit.to_string(),
        (None, None) => "ended".to_owned(),
    });
    let failing = endpoint
        .filter(|endpoint| endpoint.state != EndpointState::Passing)
        .and_then(|endpoint| endpoint.checks.iter().find(|(_, check)| !check.passing))
        .map(|(label, check)| format!("{label}: {}", check.output));
    let looping = slow_loop::is_looping(view, &id.group, assignment);
    let failing =
        failing.or_else(|| looping.then(|| format!("it exited after each of its last {} starts", assignment.crashes)));
    let awaited = phase
        .is_none()
        .then(|| image::awaited(view, assignment).or_else(|| awaited_by_instance(view, id, assignment)))
        .flatten();
    let process = seen.and_then(|seen| seen.handle).and_then(Handle::process);
    InstanceStatus {
        role: endpoint.and_then(|endpoint| endpoint.role).filter(|_| healthy),
        restarts: assignment.incarnation.saturating_sub(assignment.first_incarnation.unwrap_or(1)),
        id: id.clone(),
        incarnation: assignment.incarnation,
        node: assignment.node.clone(),
        goal: assignment.goal,
        phase,
        healthy,
        state,
        pid: process.filter(|_| phase == Some(Phase::Running)).map(|process| process.pid),
        container: match seen.and_then(|seen| seen.handle).filter(|_| phase == Some(Phase::Running)) {
            Some(Handle::Docker(container)) => Some(container.id.short()),
            Some(Handle::Process(_)) | None => None,
        },
        blocked: phase.is_none() && image::cannot_start(view, &assignment.node, assignment.workload.image()).is_some(),
        start_ticks: process.map(|process| process.start_ticks),
        port: assignment.port,
        since: seen.map(|seen| seen.since),
        version: assignment.version.short(),
        crashes: assignment.crashes,
        reason: if healthy { None } else { node.or(missing).or(awaited).or(ended).or(failing) },
    }
}

/// Whether neither the store nor gossip knows a node: it failed before this agent came, as after a restore of the store.
fn is_missing(view: &View, node: &Name) -> bool {
    let peers = &view.local.peers.by_name;
    !view.nodes.contains_key(node) && !peers.is_empty() && !peers.contains_key(node)
}

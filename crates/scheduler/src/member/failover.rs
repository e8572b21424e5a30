//! Which leases of failed nodes may be revoked, so that their work need not wait until they expire.
//!
//! The lease of a [`Candidate`] is revoked when, for [`SILENCE`], it was not renewed and none of the endpoints has accepted a
//! connection. A node that [`is_accused`] renews its lease often. So one that has the store, or still serves, keeps it.

use super::FailedShare;
use regrow_model::spec::CheckKind;
use regrow_model::{InstanceId, Name, Revision, Standing, Time, View};
use std::net::SocketAddr;
use std::time::Duration;

/// The time that a node has to show that its verdict is wrong.
pub const SILENCE: Duration = Duration::from_secs(2);

/// Most endpoints of a node that are probed.
const ENDPOINTS_MAX: usize = 8;

/// A node that is recorded as failed, and whose replacement waits only for its lease.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Candidate {
    /// Its name.
    pub node: Name,
    /// The revisions of its verdict and of its own record. [`SILENCE`] begins again when either changes.
    pub revisions: [Revision; 2],
    /// At least one.
    pub endpoints: Vec<SocketAddr>,
    /// A port of its agent, which shows whether the host is up.
    pub agent: Option<SocketAddr>,
}

/// The result of a connection to a port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PortState {
    /// It was accepted.
    Open,
    /// It was refused.
    Closed,
    /// There was no answer, or no route to the host.
    Unreachable,
    /// An error of the probing machine, such as a lack of file descriptors.
    Unknown,
}

/// Whether no instance of a candidate serves. If its host answers on any port, an unreachable endpoint is behind a firewall.
pub fn serves_nothing(endpoints: &[PortState], agent: Option<PortState>) -> bool {
    endpoints.iter().all(|it| *it == PortState::Closed)
        || endpoints.iter().chain(&agent).all(|it| *it == PortState::Unreachable)
}

/// Whether the node is recorded as failed.
pub fn is_accused(view: &View, node: &Name) -> bool {
    view.members.get(node).is_some_and(|member| member.standing == Standing::Failed)
}

/// The nodes that the control node `judge` should watch.
pub fn candidates(view: &View, judge: &Name, now: Time) -> Vec<Candidate> {
    let failed = view.members.iter().filter(|(_, member)| member.standing == Standing::Failed);
    let found: Vec<_> = failed.filter_map(|(node, member)| candidate(view, node, member.revision)).collect();
    if found.is_empty() || is_accused(view, judge) || FailedShare::of(view, now).why().is_some() {
        return Vec::new();
    }
    found
}

fn candidate(view: &View, node: &Name, verdict: Revision) -> Option<Candidate> {
    let record = view.nodes.get(node).filter(|record| !record.away)?;
    let peer = view.local.peers.by_name.get(node);
    let is_agreed = view.is_worker(node) || peer.is_some_and(|it| it.standing == Standing::Failed && !it.quarantined);
    // The watchdog of such an instance counts on the whole lease.
    let is_guarded = |id: &InstanceId| view.groups.get(&id.group).is_none_or(|group| group.spec.at_most_one);
    if !is_agreed || view.assignments.ids_on(node).any(is_guarded) {
        return None;
    }
    let address = record.address.parse().ok()?;
    let reachable =
        view.endpoints.on(node).filter(|(service, _, it)| it.address == record.address && listens(view, service));
    let endpoints: Vec<_> = reachable.map(|(_, _, it)| SocketAddr::new(address, it.port)).take(ENDPOINTS_MAX).collect();
    let agent = view.members.get(node)?.address.parse().ok();
    (!endpoints.is_empty()).then(|| Candidate {
        node: node.clone(),
        revisions: [verdict, record.revision],
        endpoints,
        agent,
    })
}

/// Whether a check shows that healthy endpoints of the service accept connections. Otherwise their silence means nothing.
fn listens(view: &View, service: &Name) -> bool {
    let checks = view.services.get(service).into_iter().flat_map(|service| &service.spec.checks);
    checks.filter(|check| check.port.is_none()).any(|check| match check.kind() {
        CheckKind::Tcp => true,
        CheckKind::Http(target) => target.starts_with('/'),
        CheckKind::Protocol(_)
        | CheckKind::Script(_)
        | CheckKind::Exec(_)
        | CheckKind::Health
        | CheckKind::Process
        | CheckKind::Clock(_) => false,
    })
}

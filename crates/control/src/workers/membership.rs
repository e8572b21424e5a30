//! Records that a worker has connected, has left or has failed.
//!
//! Workers are no members of gossip, but have the same records. So `member::confirm` replaces their instances by the same rules.

use super::{tags, writes};
use regrow_model::desired::NodeGoal;
use regrow_model::event::EventKind;
use regrow_model::key::{Change, Record};
use regrow_model::observed::{Member, Node};
use regrow_model::worker::{Session, WorkerSettings};
use regrow_model::{CauseId, Digest, Event, Key, Kind, Name, Ref, Revision, Standing, Time, View};
use regrow_plan::{Transaction, span};
use regrow_scheduler::member::{FailedShare, unlist, withdraw};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

/// Beyond so many workers, new leases are long. In etcd 3.4 a renewal copies the read buffer, and costs more than all else at rest.
const SMALL_FLEET_MAX: usize = 50;
pub(super) const SHORT_LEASE: Duration = Duration::from_secs(10);
const LONG_LEASE: Duration = Duration::from_secs(20);
/// The lease of a connected worker has at least so much time left.
const LEASE_RESERVE: Duration = Duration::from_secs(6);
/// Time beyond a lease that workers have to find a control node that has just started.
const RECONNECT_MAX: Duration = Duration::from_secs(5);
/// So many silent workers are no sign of a partition, whatever their share.
const FEW: usize = 2;

/// Why the agent of a worker ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Departure {
    /// Its instances keep running, and it will be back.
    Restart,
    /// Nothing runs there any more.
    Final,
}

/// The length of a worker's new lease.
pub fn lease(view: &View) -> Duration {
    if view.workers.len() > SMALL_FLEET_MAX { LONG_LEASE } else { SHORT_LEASE }
}

/// The longest lease that any worker may hold.
fn longest_lease(view: &View) -> Duration {
    if view.workers.values().any(|it| it.has_long_lease) { LONG_LEASE } else { lease(view) }
}

/// Why a worker is not admitted. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say what the variants and their fields are")]
pub enum AdmissionError {
    #[error("{0} is the name of a control node: choose another, or run `regrow node remove {0}`")]
    ControlNode(Name),
    #[error(transparent)]
    Tags(#[from] tags::TagRefusal),
}

/// The records of a worker that connects to `control`. `listener`: its HTTP API. `is_first`: its agent has just started.
///
/// A worker that only changes its control node gets one small write, which no other worker receives.
pub fn admit(
    view: &View,
    control: &Name,
    (worker, mut node): (&Name, Node),
    listener: SocketAddr,
    is_first: bool,
    now: Time,
) -> Result<Transaction, AdmissionError> {
    let before = view.members.get(worker);
    let is_there = view.nodes.contains_key(worker) || before.is_some_and(|it| it.standing != Standing::Left);
    if is_there && !view.is_worker(worker) {
        return Err(AdmissionError::ControlNode(worker.clone()));
    }
    let mut changes = vec![Change::Put(Record::Session(worker.clone(), Session { control: control.clone() }))];
    let settings = view.workers.get(worker);
    match settings {
        Some(settings) => node.tags = settings.tags.clone(),
        None => tags::check(&node.tags)?,
    }
    let has_long_lease = match settings.filter(|_| view.nodes.contains_key(worker)) {
        Some(with_lease) => with_lease.has_long_lease,
        None => lease(view) == LONG_LEASE,
    };
    if settings.is_none_or(|it| it.has_long_lease != has_long_lease) {
        let settings = WorkerSettings { tags: node.tags.clone(), has_long_lease };
        changes.push(Change::Put(Record::DesiredWorker(worker.clone(), settings)));
    }
    if is_first && view.node_goals.get(worker).is_some_and(|it| it.goal != NodeGoal::Drain) {
        changes.push(Change::Delete(Key::DesiredNode(worker.clone())));
    }
    let address = listener.to_string();
    let member = match before {
        Some(it) if it.standing == Standing::Alive => Member { address, tags: node.tags.clone(), ..Member::clone(it) },
        _ => {
            let member = alive(view, control, worker, address, node.tags.clone(), now);
            let kind = if before.is_some() { EventKind::MemberReturned } else { EventKind::MemberJoined };
            changes.push(event(view, worker, &member, kind, member.why.clone()));
            member
        }
    };
    if before.is_none_or(|before| **before != member) {
        changes.extend(writes::put_alive(worker, member));
    }
    if is_first || view.nodes.get(worker).is_none_or(|it| it.away) {
        let node = Node { worker: true, away: false, hosts_store: false, etcd: Vec::new(), ..node };
        changes.push(Change::Put(Record::Node(worker.clone(), Box::new(node))));
    }
    Ok(writes::transaction(view, changes, [Key::Node(worker.clone()), Key::Member(worker.clone())]))
}

/// The records of a worker whose agent ends in order. `None`: its session has ended already.
pub fn depart(view: &View, worker: &Name, session: Revision, departure: Departure, now: Time) -> Option<Transaction> {
    let node = view.nodes.get(worker).filter(|_| is_connected(view, worker, session))?;
    let changes = match departure {
        Departure::Restart => {
            vec![Change::Put(Record::Node(worker.clone(), Box::new(Node { away: true, ..Node::clone(node) })))]
        }
        Departure::Final => {
            gone(view, &view.sessions.get(worker)?.control, worker, Standing::Left, "its agent has ended", now)?
        }
    };
    Some(writes::transaction(view, changes, [Key::Session(worker.clone())]))
}

/// The workers that `control` must probe, each with the revision of its session.
///
/// These are its own that are `silent`. If most are, the cause is more likely here, and they get the time of their leases to
/// find another control node. The leader also probes the workers without a lease.
pub fn suspects(
    view: &View,
    control: &Name,
    leads: bool,
    silent: &[(Name, Revision)],
    now: Time,
) -> Vec<(Name, Revision)> {
    let is_suspect =
        |(worker, session): &&(Name, Revision)| is_connected(view, worker, *session) && !view.is_restarting(worker);
    let mut suspects: Vec<_> = silent.iter().filter(is_suspect).cloned().collect();
    if suspects.len() > FEW && suspects.len() * 2 > view.sessions.values().filter(|it| it.control == *control).count() {
        suspects.clear();
    }
    if leads && now >= view.local.started.after(longest_lease(view) + RECONNECT_MAX) {
        // The leases of workers that were cut off together end within this time, so all count for the freeze.
        let spread = longest_lease(view) - LEASE_RESERVE;
        let is_due = |worker: &Name| view.local.lease_ends.get(worker).is_none_or(|end| now >= end.after(spread));
        let alive = view.members.iter().filter(|(_, it)| it.worker && it.standing == Standing::Alive).map(|it| it.0);
        let lost = alive.filter(|worker| !view.nodes.contains_key(*worker) && is_due(worker));
        suspects.extend(lost.map(|worker| (worker.clone(), view.revision_of(&Key::Session(worker.clone())))));
    }
    suspects
}

/// The verdict on a suspect that has not answered its probe. `None`: it has connected again meanwhile.
pub fn fail(
    view: &View,
    control: &Name,
    worker: &Name,
    session: Revision,
    why: &str,
    now: Time,
) -> Option<Transaction> {
    let key = Key::Session(worker.clone());
    let changes =
        gone(view, control, worker, Standing::Failed, why, now).filter(|_| view.revision_of(&key) == session)?;
    Some(writes::transaction(view, changes, [key]))
}

/// Whether all that [`admit`] has written at the revision `session` still holds.
pub(super) fn is_connected(view: &View, worker: &Name, session: Revision) -> bool {
    view.sessions.get(worker).is_some_and(|it| it.revision == session)
        && view.nodes.contains_key(worker)
        && view.members.get(worker).is_some_and(|it| it.standing == Standing::Alive)
}

fn alive(
    view: &View,
    control: &Name,
    worker: &Name,
    address: String,
    tags: BTreeMap<String, String>,
    now: Time,
) -> Member {
    let before = view.members.get(worker);
    Member {
        standing: Standing::Alive,
        incarnation: before
            .filter(|it| it.standing == Standing::Failed)
            .map_or(1, |it| it.incarnation.saturating_add(1)),
        why: before
            .map_or_else(|| format!("a worker at {address}"), |it| format!("back after {}", span(now.since(it.since)))),
        address,
        tags,
        agent: true,
        worker: true,
        listing: view.local.peers.listed_under.as_ref().map(|prefix| format!("{prefix}{worker}")),
        by: control.clone(),
        since: now,
        confirmed: None,
        overruled: false,
        cause: before.map_or_else(|| CauseId::new(now, salt(worker)), |it| it.cause.clone()),
    }
}

fn gone(view: &View, control: &Name, worker: &Name, standing: Standing, why: &str, now: Time) -> Option<Vec<Change>> {
    let before = view.members.get(worker).filter(|it| it.standing == Standing::Alive)?;
    let (by, cause, mut changes) = (control.clone(), CauseId::new(now, salt(worker)), Vec::from_iter(unlist(before)));
    let member =
        Member { standing, by, why: why.to_owned(), since: now, cause, listing: None, ..Member::clone(before) };
    let (kind, message) = match (standing, FailedShare::of(view, now).why()) {
        (Standing::Failed, Some(doubt)) => {
            (EventKind::MemberFailed, format!("{why}; its endpoints stay in rotation: {doubt}"))
        }
        (Standing::Failed, None) => match withdraw(view, worker, &member.cause, now, &mut changes) {
            0 => (EventKind::MemberFailed, why.to_owned()),
            count => (EventKind::MemberFailed, format!("{why}; {count} of its endpoints are out of rotation")),
        },
        (Standing::Left | Standing::Alive, _) => (EventKind::MemberLeft, why.to_owned()),
    };
    changes.push(event(view, worker, &member, kind, message));
    changes.push(Change::Put(Record::Member(worker.clone(), Box::new(member))));
    Some(changes)
}

fn event(view: &View, worker: &Name, member: &Member, kind: EventKind, message: String) -> Change {
    let (at, node, object, cause) =
        (member.since, member.by.clone(), Ref::new(Kind::Node, worker), member.cause.clone());
    writes::event(view, Event { at, node, kind, object, message, detail: None, cause }, salt(worker) as u32, at)
}

/// Keeps the ids of events and causes apart that are about different workers in the same millisecond.
fn salt(worker: &Name) -> u64 {
    Digest::of([worker.as_str().as_bytes()]).number()
}

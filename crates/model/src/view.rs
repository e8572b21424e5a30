//! The whole cluster at one revision: all that a planner may know.

use crate::key::{BadRecord, Key, Record};
use crate::observed::{EndpointState, Phase};
use crate::records::Unknown;
use crate::{InstanceId, Name, Peers, Revision, Standing, Time, desired, observed};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub use crate::records::{TableVersions, View};

/// A record and the revision that wrote it.
#[derive(Clone, Debug, PartialEq)]
pub struct Entry<T> {
    /// The revision of its last change.
    pub revision: Revision,
    /// The record.
    pub value: Arc<T>,
}

impl<T> std::ops::Deref for Entry<T> {
    type Target = T;
    fn deref(&self) -> &T {
        &self.value
    }
}

/// Changes whenever a record of one table is written or removed. It means nothing to another agent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TableVersion {
    changes: u64,
    /// A view that is read again from the store counts its changes from zero.
    revision: Revision,
}

impl TableVersion {
    pub(crate) fn advance(&mut self, revision: Revision) {
        *self = TableVersion { changes: self.changes + 1, revision };
    }
}

/// A user's own key that a template reads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UserKey {
    /// The revision of its last change.
    pub revision: Revision,
    /// Its value.
    pub value: Arc<[u8]>,
}

/// What this node alone knows, and planners of this node may use. Not in the store.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Local {
    /// The agent's environment, for `getenv`.
    pub environment: BTreeMap<String, String>,
    /// In a preview, the last revision that is real. A newer template does not see the environment: whoever may ask for a
    /// preview need not be allowed to read it.
    pub previews_after: Option<Revision>,
    /// For each template the contents of the set that its reading program has loaded, in the order of its files.
    pub loaded: BTreeMap<Name, SetContents>,
    /// For each template the contents of the set that is in place on disk.
    pub written: BTreeMap<Name, SetContents>,
    /// For each template the servers that its running HAProxy knows beyond the loaded configuration, in maintenance
    /// since they were taken out through its socket: `backend/server` to the options that it was made with. None for a
    /// template of which this agent does not know what HAProxy runs with: it has just started, or an outcome was lost.
    pub parked: BTreeMap<Name, BTreeMap<String, String>>,
    /// The slots whose data is on this node. It outlives the store's records, which a restore from a backup can lose.
    pub data: BTreeMap<InstanceId, observed::Data>,
    /// The members as this node's gossip sees them.
    pub peers: Peers,
    /// Prefixes whose keys templates read and that are not in [`View::keys`] yet.
    pub unread: BTreeSet<String>,
    /// What DNS and the disk have answered to templates.
    pub lookups: Arc<crate::lookup::Answers>,
    /// When this agent started.
    pub started: Time,
    /// When this agent saw the leases of nodes end that are still absent.
    pub lease_ends: BTreeMap<Name, Time>,
    /// Changes of this node's registrations that the store does not have yet.
    pub unsaved: Arc<crate::registry::Unsaved>,
}

/// The contents of a rendered set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetContents {
    /// The set's digest.
    pub digest: crate::Digest,
    /// Contents in the order of the template's files.
    pub contents: Vec<Arc<str>>,
}

impl View {
    /// Takes in one change of the store: `value` is `None` for a removal. Keys outside [`crate::key::ROOT`] become
    /// [`View::keys`]; unknown ones inside it are passed over, so that an older agent lives with a newer one.
    ///
    /// Errors: a value that does not fit its key; the view then keeps what it had for that key, and notes it in
    /// [`View::unknown`].
    pub fn apply(&mut self, key: &str, value: Option<&[u8]>, revision: Revision) -> Result<(), BadRecord> {
        self.revision = self.revision.max(revision);
        if !key.starts_with(crate::key::ROOT) {
            // A range that was read later than the watch stands may have brought a newer value already.
            if self.keys.get(key).is_none_or(|known| known.revision <= revision) {
                let keys = Arc::make_mut(&mut self.keys);
                match value {
                    Some(value) => keys.insert(key.to_owned(), UserKey { revision, value: value.into() }),
                    None => keys.remove(key),
                };
            }
            return Ok(());
        }
        let Some(key) = Key::parse(key) else { return Ok(()) };
        self.unknown.remove(&key);
        match (key, value) {
            (Key::Event(id), Some(value)) => self.events.insert(id, serde_json::from_slice(value).ok().map(Arc::new)),
            (key, Some(value)) => match Record::from_newer_json(&key, value) {
                Ok((record, fields)) => {
                    self.put(record, revision);
                    if !fields.is_empty() && key.is_of_spec() {
                        self.unknown.insert(key, Unknown { revision, fields });
                    }
                }
                Err(error) => {
                    self.unknown.insert(key, Unknown { revision, fields: Vec::new() });
                    return Err(error);
                }
            },
            (key, None) => self.delete(&key),
        }
        Ok(())
    }

    /// Endpoints of a service that may be sent traffic, in the order of their ids.
    pub fn healthy<'a>(
        &'a self,
        service: &Name,
    ) -> impl Iterator<Item = (&'a InstanceId, &'a Entry<observed::Endpoint>)> + use<'a> {
        self.endpoints
            .get(service)
            .into_iter()
            .flatten()
            .filter(|(_, endpoint)| endpoint.state == EndpointState::Passing)
    }

    /// The tags of a node: those that gossip knows, or without gossip those that its agent started with.
    pub fn tags(&self, node: &Name) -> Option<&BTreeMap<String, String>> {
        let member = self.members.get(node).map(|member| &member.value.tags);
        member.or_else(|| self.nodes.get(node).map(|node| &node.value.tags))
    }

    /// Whether a node is a worker, also one that has failed.
    pub fn is_worker(&self, node: &Name) -> bool {
        self.nodes.get(node).map(|it| it.worker).or_else(|| self.members.get(node).map(|it| it.worker)) == Some(true)
    }

    /// See [`desired::Cluster::is_drill`].
    pub fn is_drill(&self) -> bool {
        self.cluster.as_ref().is_some_and(|cluster| cluster.is_drill)
    }

    /// The nodes that use the store themselves, and may lead.
    pub fn control_nodes(&self) -> impl Iterator<Item = (&Name, &Entry<observed::Node>)> {
        self.nodes.iter().filter(|(_, node)| !node.worker)
    }

    /// Whether gossip's verdict on a node is that it is gone.
    pub fn is_unreachable(&self, node: &Name) -> bool {
        self.members.get(node).is_some_and(|member| member.standing == Standing::Failed)
    }

    /// Whether a node's agent has ended in order, or has started again since gossip's verdict. That verdict is then about the
    /// agent alone, and the node's endpoints stay in rotation until its lease ends.
    pub fn is_restarting(&self, node: &Name) -> bool {
        let Some(agent) = self.nodes.get(node) else { return false };
        let is_outdated = |member: &Entry<observed::Member>| {
            member.standing == Standing::Failed && member.confirmed.is_none() && member.revision < agent.revision
        };
        agent.away || self.members.get(node).is_some_and(is_outdated)
    }

    /// Whether a node is failed: gossip's verdict, and the end of its lease. What it ran is not there any
    /// more, or is not to be.
    pub fn is_lost(&self, node: &Name) -> bool {
        let confirmed = |member: &observed::Member| member.standing != Standing::Alive && member.confirmed.is_some();
        self.members.get(node).is_some_and(|member| confirmed(member)) && !self.nodes.contains_key(node)
    }

    /// Whether a slot is parked: it belongs to a `per_node` group, and its node is lost. The node may only be cut off, with
    /// the process still serving there. So the records stay for its return, and until then count for nothing.
    pub fn is_parked(&self, id: &InstanceId, assignment: &desired::Assignment) -> bool {
        let node = &assignment.node;
        let is_running =
            |seen: &observed::Instance| seen.incarnation == assignment.incarnation && seen.phase != Phase::Exited;
        self.is_lost(node)
            && self.members.get(node).is_some_and(|member| member.standing == Standing::Failed)
            && self.node_goals.get(node).is_none_or(|wanted| wanted.goal == desired::NodeGoal::Drain)
            && self.groups.get(&id.group).is_some_and(|group| group.spec.placement.per_node.is_some())
            && assignment.goal == desired::Goal::Run
            && self.instances.get(id).is_some_and(|seen| is_running(seen))
    }

    /// All assignments that are not parked.
    pub fn active_assignments(&self) -> impl Iterator<Item = (&InstanceId, &Entry<desired::Assignment>)> {
        self.assignments.iter().filter(|(id, assignment)| !self.is_parked(id, assignment))
    }

    /// The assignments of one node that are not parked.
    pub fn active_assignments_on<'a>(
        &'a self,
        node: &Name,
    ) -> impl Iterator<Item = (&'a InstanceId, &'a Entry<desired::Assignment>)> + use<'a> {
        self.assignments.on(node).filter(|(id, assignment)| !self.is_parked(id, assignment))
    }

    /// The assignments of one group that are not parked, in the order of their slots.
    pub fn assignments_of<'a>(
        &'a self,
        group: &Name,
    ) -> impl Iterator<Item = (&'a InstanceId, &'a Entry<desired::Assignment>)> + use<'a> {
        let first = InstanceId { group: group.clone(), slot: 0 };
        let last = InstanceId { group: group.clone(), slot: u32::MAX };
        self.assignments.range(first..=last).filter(|(id, assignment)| !self.is_parked(id, assignment))
    }

    /// Whether an instance serves: its endpoint is healthy, or it runs, its boot is over and its group has no service. Only
    /// the life that is assigned counts.
    pub fn is_healthy(&self, id: &InstanceId) -> bool {
        let Some(assignment) = self.assignments.get(id) else { return false };
        let Some(instance) = self.instances.get(id) else { return false };
        if instance.incarnation != assignment.incarnation
            || instance.phase != Phase::Running
            || self.is_lost(&instance.node)
        {
            return false;
        }
        match self.groups.get(&id.group).and_then(|group| group.spec.service.as_ref()) {
            None => !instance.is_booting(),
            Some(service) => self.endpoints.get(service).and_then(|all| all.get(id)).is_some_and(|endpoint| {
                endpoint.incarnation == assignment.incarnation && endpoint.state == EndpointState::Passing
            }),
        }
    }
}

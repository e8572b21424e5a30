//! A working copy of one node's records, and the transaction that its changes make.

use super::error::RegistryError;
use regrow_model::event::{Draft, EventKind};
use regrow_model::key::{Change, Key, Record};
use regrow_model::registry::{Checks, ENTRIES_MAX, Health, Id, RECORD_BYTES_MAX, RegisteredNode, Registration};
use regrow_model::{CauseId, Kind, Recorded, Ref, View};
use std::collections::BTreeMap;

/// See the module.
pub(super) struct Edit<'a> {
    pub(super) view: &'a View,
    pub(super) name: &'a Id,
    pub(super) node: RegisteredNode,
    /// The endpoints that were touched; `None`: removed.
    endpoints: BTreeMap<Id, Option<Registration>>,
    /// Why endpoints were removed, if no user asked for it.
    pub(super) why: Option<String>,
}

impl<'a> Edit<'a> {
    pub(super) fn new(view: &'a View, name: &'a Id) -> Edit<'a> {
        let node = view.registered_nodes.get(name).map(|node| RegisteredNode::clone(node)).unwrap_or_default();
        Edit { view, name, node, endpoints: BTreeMap::new(), why: None }
    }

    /// The place of an endpoint: to read, replace or remove it.
    pub(super) fn endpoint(&mut self, id: &Id) -> &mut Option<Registration> {
        let stored = || self.view.registrations.get(self.name, id).map(|entry| Registration::clone(entry));
        self.endpoints.entry(id.clone()).or_insert_with(stored)
    }

    /// The checks of an endpoint, or of the node.
    pub(super) fn checks(&mut self, endpoint: Option<&Id>) -> Result<&mut Checks, RegistryError> {
        let Some(id) = endpoint else { return Ok(&mut self.node.checks) };
        let (view, node) = (self.view, self.name);
        self.endpoint(id).as_mut().map(|endpoint| &mut endpoint.checks).ok_or_else(|| no_endpoint(view, node, id))
    }

    /// The endpoint that a check belongs to; `None`: the node.
    pub(super) fn owner(&self, check: &Id) -> Result<Option<Id>, RegistryError> {
        if self.node.checks.contains_key(check) {
            return Ok(None);
        }
        let touched = self.endpoints.iter().filter_map(|(id, endpoint)| Some((id, endpoint.as_ref()?)));
        let others = self.view.registrations.on(self.name).filter(|(id, _)| !self.endpoints.contains_key(*id));
        let mut all = touched.chain(others.map(|(id, entry)| (id, &*entry.value)));
        match all.find(|(_, endpoint)| endpoint.checks.contains_key(check)) {
            Some((id, _)) => Ok(Some(id.clone())),
            // Clients look for these words, and then register again.
            None => Err(RegistryError::NotFound(format!("Unknown check ID \"{check}\" on node {}", self.name))),
        }
    }

    /// The writes and events for all that differs from the view. `is_routine`: only a change of health is an event.
    pub(super) fn finish(self, is_routine: bool, cause: &CauseId) -> Result<Recorded, RegistryError> {
        let changed = || (!is_routine).then(|| (EventKind::Registered, "its registration was changed".to_owned()));
        let Edit { view, name, node, endpoints, why } = self;
        let Recorded { mut changes, mut events } = Recorded::default();
        let empty = RegisteredNode::default();
        let before = view.registered_nodes.get(name).map_or(&empty, |entry| entry);
        if node != *before {
            let object = Ref::new(Kind::Node, &name.to_name());
            let change = match (&before.external, &node.external) {
                (Some(_), None) => Some((EventKind::Deregistered, "deregistered".to_owned())),
                (Some(old), Some(new)) if old.address != new.address => Some((
                    EventKind::Registered,
                    format!("moved from {} to {}, with all its endpoints", old.address, new.address),
                )),
                (old, Some(new)) if *old != node.external => {
                    Some((EventKind::Registered, format!("registered at {}", new.address)))
                }
                _ => health_change(&before.checks, &node.checks).or_else(changed),
            };
            events.extend(change.map(|(kind, text)| Draft::new(kind, object, text, cause)));
            changes.push(match node == empty {
                true => Change::Delete(Key::RegisteredNode(name.clone())),
                false => Change::Put(Record::RegisteredNode(name.clone(), Box::new(node))),
            });
        }
        let (stored, mut added) = (view.registrations.on(name).len(), 0);
        for (id, after) in endpoints {
            let before = view.registrations.get(name, &id).map(|entry| &*entry.value);
            let (endpoint, event) = match (before, &after) {
                (None, None) => continue,
                (Some(before), Some(after)) if before == after => continue,
                (Some(before), None) => {
                    let why = why.as_ref().map(|why| format!(": {why}")).unwrap_or_default();
                    (before, Some((EventKind::Deregistered, format!("deregistered{why}"))))
                }
                (None, Some(after)) => {
                    added += 1;
                    let from = after.file.as_ref().map(|file| format!(" from {file}")).unwrap_or_default();
                    (after, Some((EventKind::Registered, format!("registered{from}"))))
                }
                (Some(before), Some(after)) => (after, health_change(&before.checks, &after.checks).or_else(changed)),
            };
            let object = Ref::new(Kind::Service, &endpoint.service.to_name());
            events.extend(event.map(|(kind, text)| Draft::new(kind, object, format!("{id} on {name}: {text}"), cause)));
            changes.push(match after {
                Some(after) => Change::Put(Record::Registration(name.clone(), id, Box::new(after))),
                None => Change::Delete(Key::Registration(name.clone(), id)),
            });
        }
        if added > 0 && stored + added > ENTRIES_MAX {
            return Err(RegistryError::Refused(format!("node {name} may have {ENTRIES_MAX} registered endpoints")));
        }
        Ok(Recorded { changes, events })
    }
}

/// Refuses a transaction with a record that is too large.
pub(super) fn check_size(recorded: &Recorded) -> Result<(), RegistryError> {
    let is_large = |change: &Change| matches!(change, Change::Put(record) if record.to_json().len() > RECORD_BYTES_MAX);
    if recorded.changes.iter().any(is_large) {
        let text = format!("a service with its checks may have {} KiB", RECORD_BYTES_MAX >> 10);
        return Err(RegistryError::Refused(text));
    }
    Ok(())
}

/// Refuses the id of an instance on this node: the planners own its endpoint.
pub(super) fn check_not_instance(view: &View, node: &Id, id: &Id) -> Result<(), RegistryError> {
    let assignment = id.as_str().parse().ok().and_then(|instance| view.assignments.get(&instance));
    if assignment.is_some_and(|assignment| assignment.node.as_str() == node.as_str()) {
        return Err(RegistryError::Refused(format!("{id} is an instance of a group: change it with `regrow group`")));
    }
    Ok(())
}

fn no_endpoint(view: &View, node: &Id, id: &Id) -> RegistryError {
    let other = view.registrations.nodes().find(|other| view.registrations.get(other, id).is_some());
    let hint = other.map(|other| format!("; node {other} has one")).unwrap_or_default();
    let unknown = RegistryError::NotFound(format!("Unknown service ID \"{id}\" on node {node}{hint}"));
    check_not_instance(view, node, id).err().unwrap_or(unknown)
}

/// The event for checks whose worst status has changed, or has got its first reason.
fn health_change(before: &Checks, after: &Checks) -> Option<(EventKind, String)> {
    let [before, after] = [before, after].map(|checks| {
        checks.iter().filter(|(_, check)| check.status != Health::Passing).max_by_key(|(_, check)| check.status)
    });
    let [was, is] = [before, after].map(|worst| worst.map(|(_, check)| (check.status, check.output.is_empty())));
    if was == is {
        return None;
    }
    Some(after.map_or((EventKind::Passing, "all checks pass".to_owned()), |(id, check)| {
        (EventKind::Failing, check.summary(id))
    }))
}

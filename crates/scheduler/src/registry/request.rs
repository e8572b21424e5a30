//! Changes of the registry.

use super::edit::{Edit, check_not_instance, check_size};
use super::endpoint::{NODE_MAINTENANCE, SERVICE_MAINTENANCE};
use super::error::RegistryError;
use super::node::{AGENT_CHECK, Node, has_agent};
use super::{CheckRef, Streak};
use regrow_model::limits::truncated_output;
use regrow_model::registry::{Check, Checks, Definition, ENTRIES_MAX, Health, Host, Id, Probe, Registration, Unsaved};
use regrow_model::{CauseId, Recorded, View};
use std::collections::{BTreeMap, BTreeSet};

/// The store's output of a check is at most about so old. Source: Consul's `check_update_interval`.
const OUTPUT_INTERVAL: std::time::Duration = std::time::Duration::from_secs(300);

/// A change of what is registered on one node.
#[derive(Clone, Debug, PartialEq)]
pub struct Request {
    /// The node.
    pub node: Id,
    /// The change.
    pub operation: Operation,
}

/// What a request does.
#[derive(Clone, Debug, PartialEq)]
pub enum Operation {
    /// Adds or replaces endpoints and checks.
    Register {
        /// What is registered.
        definitions: Definitions,
        /// Where the node is, if it has no agent.
        host: Option<Host>,
        /// Remove the other checks of these endpoints.
        replace_checks: bool,
    },
    /// Registers what the service files define, and removes what they no longer do.
    Files {
        /// What they define.
        definitions: Definitions,
        /// Files that cannot be read. What came from them stays.
        unreadable: BTreeSet<String>,
    },
    /// Removes an endpoint with its checks.
    Deregister {
        /// The endpoint.
        id: Id,
        /// Why, if no user asked for it.
        why: Option<String>,
    },
    /// Removes a check.
    DeregisterCheck(Id),
    /// Removes everything that is registered on the node.
    DeregisterNode,
    /// Takes registered endpoints out of rotation, or ends that.
    Maintenance {
        /// The endpoint; `None`: all of the node.
        endpoint: Option<Id>,
        /// Why; `None` ends the maintenance.
        reason: Option<String>,
    },
    /// Sets the status of a TTL check.
    Heartbeat {
        /// The check.
        check: Id,
        /// Its status.
        status: Health,
        /// What the service said.
        output: String,
    },
    /// Records a result. It is ignored if the check has been changed or removed meanwhile.
    Checked {
        /// The check.
        check: CheckRef,
        /// How it ran.
        definition: Definition,
        /// Its last results.
        streak: Streak,
        /// What it said.
        output: String,
    },
    /// Sets the node's network coordinate.
    Coordinate(serde_json::Value),
    /// Writes the changes that a node took while the store did not answer.
    Save(Unsaved),
}

/// Endpoints and checks that are registered together.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Definitions {
    /// The endpoints by id, without their checks.
    pub endpoints: BTreeMap<Id, Registration>,
    /// The checks by id, each with its endpoint; without one it is for the whole node.
    pub checks: BTreeMap<Id, (Option<Id>, Check)>,
}

impl Request {
    /// Its transaction; empty if everything is so already.
    pub fn work_out(&self, view: &View, cause: &CauseId) -> Result<Recorded, RegistryError> {
        if let Operation::Register { definitions, .. } | Operation::Files { definitions, .. } = &self.operation
            && let Some(worker) = self.node.as_str().parse().ok().filter(|node| view.is_worker(node))
        {
            let check = |(id, endpoint)| super::may_register(view, &worker, id, endpoint);
            definitions.endpoints.iter().try_for_each(check)?;
        }
        let mut edit = Edit::new(view, &self.node);
        match &self.operation {
            Operation::Register { definitions, host, replace_checks } => {
                place(&mut edit, host.as_ref())?;
                register(&mut edit, definitions, *replace_checks)?;
            }
            Operation::Files { definitions, unreadable } => {
                remove_undefined(&mut edit, definitions, unreadable);
                register(&mut edit, definitions, false)?;
            }
            Operation::Deregister { id, why } => {
                edit.checks(Some(id))?;
                *edit.endpoint(id) = None;
                edit.why = why.clone();
            }
            Operation::DeregisterCheck(id) => drop(edit.checks(edit.owner(id)?.as_ref())?.remove(id)),
            Operation::DeregisterNode => {
                view.registrations.on(&self.node).for_each(|(id, _)| *edit.endpoint(id) = None);
                edit.node = Default::default();
            }
            Operation::Maintenance { endpoint, reason } => {
                maintenance(&mut edit, endpoint.as_ref(), reason.as_deref())?
            }
            Operation::Heartbeat { check: id, status, output } => {
                let is_ttl = |check: &&mut Check| check.definition.as_ref().is_some_and(|it| it.probe == Probe::Ttl);
                let check = edit.checks(edit.owner(id)?.as_ref())?.get_mut(id).map(Box::as_mut).filter(is_ttl);
                let check = check.ok_or_else(|| RegistryError::Refused(format!("check {id} is not a TTL check")))?;
                (check.status, check.output) = (*status, truncated_output(output));
            }
            Operation::Checked { check, definition, streak, output } => {
                let check = edit.checks(check.endpoint.as_ref()).ok().and_then(|checks| checks.get_mut(&check.id));
                if let Some(check) = check.filter(|check| check.definition.as_deref() == Some(definition)) {
                    checked(check, definition, *streak, output);
                }
            }
            Operation::Save(Unsaved { node, endpoints }) => {
                edit.node = node.clone().unwrap_or(edit.node);
                endpoints.iter().for_each(|(id, endpoint)| edit.endpoint(id).clone_from(endpoint));
            }
            Operation::Coordinate(coordinate) => {
                place(&mut edit, None)?;
                edit.node.coordinate = Some(coordinate.clone());
            }
        }
        let is_routine = matches!(
            self.operation,
            Operation::Heartbeat { .. } | Operation::Checked { .. } | Operation::Coordinate(_)
        );
        let recorded = edit.finish(is_routine, cause)?;
        // A result or a removal is never refused for the size of its record.
        if matches!(self.operation, Operation::Register { .. } | Operation::Files { .. }) {
            check_size(&recorded)?;
        }
        Ok(recorded)
    }
}

/// Makes sure that the node exists. An agent keeps its own address.
fn place(edit: &mut Edit<'_>, host: Option<&Host>) -> Result<(), RegistryError> {
    let is_known = Node::of(edit.view, edit.name).is_some();
    match host.filter(|_| !has_agent(edit.view, edit.name)) {
        Some(_) if !is_known && edit.view.registered_nodes.len() >= ENTRIES_MAX => {
            return Err(RegistryError::Refused(format!("there may be {ENTRIES_MAX} external nodes")));
        }
        Some(host) => edit.node.external = Some(host.clone()),
        None if !is_known => return Err(RegistryError::NotFound(format!("there is no node {}", edit.name))),
        None => {}
    }
    Ok(())
}

fn register(edit: &mut Edit<'_>, definitions: &Definitions, replace_checks: bool) -> Result<(), RegistryError> {
    let mut moved = BTreeSet::new();
    for (id, wanted) in &definitions.endpoints {
        let before = edit.endpoint(id).take();
        if before.is_none() {
            check_not_instance(edit.view, edit.name, id)?;
        }
        if before.as_ref().is_some_and(|before| (&before.address, before.port) != (&wanted.address, wanted.port)) {
            moved.insert(id);
        }
        let (mut checks, file) = before.map(|before| (before.checks, before.file)).unwrap_or_default();
        if replace_checks {
            checks.retain(|id, _| definitions.checks.contains_key(id) || id.as_str().starts_with(SERVICE_MAINTENANCE));
        }
        *edit.endpoint(id) = Some(Registration { checks, file: wanted.file.clone().or(file), ..wanted.clone() });
    }
    for (id, (endpoint, wanted)) in &definitions.checks {
        // Moving the check would leave its endpoint unchecked, and so in rotation for ever.
        let is_new = !edit.checks(endpoint.as_ref())?.contains_key(id);
        if is_new && edit.owner(id).is_ok() || id.as_str() == AGENT_CHECK && has_agent(edit.view, edit.name) {
            let text = format!("another check on node {} has the id \"{id}\": give each its own", edit.name);
            return Err(RegistryError::Refused(text));
        }
        let checks = edit.checks(endpoint.as_ref())?;
        // An edited check keeps its status, or one edit on all nodes would empty the service. Of a new address, nothing is known.
        let has_moved = endpoint.as_ref().is_some_and(|id| moved.contains(id));
        let still_holds = |before: &&Check| {
            let both = before.definition.as_ref().zip(wanted.definition.as_ref());
            both.is_some_and(|(old, new)| !has_moved || old.probe == new.probe)
        };
        let Check { status, output, .. } = checks.get(id).map(Box::as_ref).filter(still_holds).unwrap_or(wanted);
        let file = wanted.file.clone().or_else(|| checks.get(id)?.file.clone());
        let check = Check { status: *status, output: truncated_output(output), file, ..wanted.clone() };
        checks.insert(id.clone(), Box::new(check));
    }
    Ok(())
}

fn remove_undefined(edit: &mut Edit<'_>, definitions: &Definitions, unreadable: &BTreeSet<String>) {
    let was_read = |file: &Option<String>| file.as_ref().is_some_and(|file| !unreadable.contains(file));
    let remove_checks = |checks: &mut Checks, owner: Option<&Id>| {
        let is_defined = |id: &Id| definitions.checks.get(id).is_some_and(|(endpoint, _)| endpoint.as_ref() == owner);
        checks.retain(|id, check| !was_read(&check.file) || is_defined(id));
    };
    remove_checks(&mut edit.node.checks, None);
    for (id, _) in edit.view.registrations.on(edit.name) {
        let endpoint = edit.endpoint(id);
        endpoint.take_if(|endpoint| was_read(&endpoint.file) && !definitions.endpoints.contains_key(id));
        endpoint.iter_mut().for_each(|endpoint| remove_checks(&mut endpoint.checks, Some(id)));
    }
    edit.why = Some("no service file defines it any more".to_owned());
}

fn maintenance(edit: &mut Edit<'_>, endpoint: Option<&Id>, reason: Option<&str>) -> Result<(), RegistryError> {
    place(edit, None)?;
    let (id, name) = match endpoint {
        Some(id) => (Id::derived(format_args!("{SERVICE_MAINTENANCE}{id}")), "Service Maintenance Mode"),
        None => (Id::derived(NODE_MAINTENANCE), "Node Maintenance Mode"),
    };
    let checks = edit.checks(endpoint)?;
    match reason {
        Some(reason) => {
            let check = Check { notes: truncated_output(reason), ..Check::fixed(name, Health::Critical, "") };
            checks.insert(id, Box::new(check))
        }
        None => checks.remove(&id),
    };
    Ok(())
}

/// Output alone is recorded rarely, because each write wakes the watchers of the service.
fn checked(check: &mut Check, definition: &Definition, streak: Streak, output: &str) {
    let status = streak.status(definition, check.status);
    let explains = status == streak.result && (status != Health::Passing || check.output.is_empty());
    let runs_per_update = OUTPUT_INTERVAL.as_millis().div_ceil(definition.interval.0.as_millis().max(1));
    let is_update_due = status == streak.result && u128::from(streak.length).is_multiple_of(runs_per_update);
    if status != check.status || is_update_due || explains && streak.length.is_power_of_two() {
        (check.status, check.output) = (status, truncated_output(output));
    }
}

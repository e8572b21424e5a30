//! Checks the transactions of workers.

use super::writes;
use regrow_model::data::DataState;
use regrow_model::event::EventKind;
use regrow_model::key::{Change, Record};
use regrow_model::observed::{Data, Endpoint, EndpointState, Role};
use regrow_model::registry::{ENTRIES_MAX, Id};
use regrow_model::{Event, InstanceId, Key, Kind, Name, Revision, Time, View, desired};
use regrow_plan::Transaction;
use regrow_scheduler::image;
use regrow_scheduler::instance::{endpoint_address, of_version};
use regrow_scheduler::registry::may_register;

/// Slots whose data one worker may report without their assignments.
const CLAIMS_MAX: usize = 1_024;

/// Why a worker's transaction does not go to the store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Rejection {
    /// The worker may not write this record, or not with this content.
    Denied(Key),
    /// A record has changed since the worker read it.
    Conflict,
}

/// The transaction that carries out a worker's `changes`. It also compares the records that its rights follow from, so a
/// control node with an old view permits nothing.
pub fn permit(
    view: &View,
    worker: &Name,
    expect: Vec<(Key, Revision)>,
    mut changes: Vec<Change>,
    now: Time,
) -> Result<Transaction, Rejection> {
    // A report about an instance that has just moved away is late, and no offence.
    let is_of_slot = |key: &Key| matches!(key, Key::Assignment(_) | Key::Instance(_) | Key::Endpoint(..));
    if expect.iter().any(|(key, revision)| is_of_slot(key) && view.revision_of(key) != *revision) {
        return Err(Rejection::Conflict);
    }
    // Its session has written the node's record.
    changes.retain(|change| !matches!(change, Change::Put(Record::Node(node, _)) if node == worker));
    let mut rights = Rights { view, worker, written: changes.iter().map(Change::key).collect(), given: Vec::new() };
    // An event about an instance that has just moved away must not hold up the rest.
    changes.retain(|change| !matches!(change, Change::Put(Record::Event(_, event)) if !rights.allows_event(event)));
    if let Some(change) = changes.iter().find(|change| !rights.allows(change)) {
        return Err(Rejection::Denied(change.key()));
    }
    for (key, revision) in expect {
        let is_own = matches!(&key, Key::Assignment(id) if rights.assignment(id).is_some());
        if !is_own && !rights.written.contains(&key) {
            return Err(Rejection::Denied(key));
        }
        if view.revision_of(&key) != revision {
            return Err(Rejection::Conflict);
        }
    }
    let changes = changes.into_iter().map(|change| match change {
        Change::Put(Record::Event(id, event)) => writes::event(view, *event, id.counter(), now),
        Change::Put(Record::Data(id, mut data)) => {
            // An invented dataset on another node would keep the instances there from starting.
            let known = view.data.get(&id).map_or(&[][..], |known| &known.datasets);
            data.datasets.retain(|dataset| dataset.node == *worker || known.contains(dataset));
            let claimed = view.assignments.get(&id).is_none_or(|it| it.node != *worker);
            Change::Put(Record::Data(id, Data { claimed, ..data }))
        }
        // A failed pull entitles the worker to the registry's password.
        Change::Put(Record::Images(node, mut report)) => {
            image::drop_unasked_failures(view, worker, &mut report);
            Change::Put(Record::Images(node, report))
        }
        other => other,
    });
    Ok(writes::transaction(view, changes.collect(), rights.given))
}

/// The rights of a worker in one transaction.
struct Rights<'a> {
    view: &'a View,
    worker: &'a Name,
    written: Vec<Key>,
    /// The records that have granted a right.
    given: Vec<Key>,
}

impl<'a> Rights<'a> {
    fn allows(&mut self, change: &Change) -> bool {
        let (view, worker) = (self.view, self.worker);
        let is_own = |node: &Id| node.as_str() == worker.as_str();
        let record = match change {
            Change::Put(record) => record,
            Change::Delete(
                Key::Condition(node)
                | Key::Images(node)
                | Key::Proxy(node)
                | Key::Tunnel(node)
                | Key::Template(_, node),
            ) => {
                return node == worker;
            }
            Change::Delete(Key::Registration(node, _) | Key::RegisteredNode(node)) => return is_own(node),
            Change::Delete(Key::Data(id)) => {
                return view
                    .data
                    .get(id)
                    .is_some_and(|data| data.node == *worker && data.state == DataState::Forgotten);
            }
            Change::Delete(_) => return false,
        };
        match record {
            Record::Condition(node, _)
            | Record::Images(node, _)
            | Record::Notice(node, _)
            | Record::Proxy(node, _)
            | Record::Tunnel(node, _) => node == worker,
            Record::Template(name, node, _) => {
                node == worker
                    && (view.templates.contains_key(name) || view.revision_of(&record.key()) != Revision::ZERO)
            }
            Record::Checkout(deploy, node, _) => node == worker && view.apps.contains_key(deploy),
            Record::Instance(id, new) => {
                let life = (new.incarnation, new.version);
                let goes_on = view
                    .instances
                    .get(id)
                    .is_some_and(|old| old.node == *worker && (old.incarnation, old.version) == life);
                new.node == *worker
                    && (goes_on || self.assignment(id).is_some_and(|it| (it.incarnation, it.version) == life))
            }
            Record::Endpoint(service, id, new) => {
                new.node == *worker && new.instance == *id && self.allows_endpoint(service, new)
            }
            Record::Service(name, _) => {
                self.written.iter().any(|key| matches!(key, Key::Endpoint(of, _) if of == name))
            }
            Record::Data(id, data) => data.node == *worker && self.allows_data(id),
            Record::Registration(node, id, endpoint) => {
                let has_room =
                    view.registrations.get(node, id).is_some() || view.registrations.on(node).len() < ENTRIES_MAX;
                is_own(node) && has_room && may_register(view, worker, id, endpoint).is_ok()
            }
            // Other nodes would run the checks of an external one.
            Record::RegisteredNode(node, record) => is_own(node) && record.external.is_none(),
            Record::Event(_, event) => event.node == *worker,
            _ => false,
        }
    }

    /// The assignment of an instance, if it is to this worker.
    fn assignment(&mut self, id: &InstanceId) -> Option<&'a desired::Assignment> {
        self.given.push(Key::Assignment(id.clone()));
        self.view.assignments.get(id).map(|it| &**it).filter(|it| it.node == *self.worker)
    }

    /// A worker chooses the state of an endpoint, but not where its traffic goes.
    fn allows_endpoint(&mut self, service: &Name, new: &Endpoint) -> bool {
        let (view, id) = (self.view, &new.instance);
        let place = (new.incarnation, new.address.as_str(), new.port, new.canary);
        let old = view.endpoints.get(service).and_then(|all| all.get(id)).filter(|old| old.node == new.node);
        let is_here = view.assignments.get(id).is_some_and(|it| it.node == new.node);
        if old.is_some_and(|old| (old.incarnation, old.address.as_str(), old.port, old.canary) == place) {
            let draws_traffic = new.state == EndpointState::Passing || new.role == Some(Role::Primary);
            return is_here || !draws_traffic;
        }
        let Some(it) = self.assignment(id) else { return false };
        of_version(view, &id.group, it).is_some_and(|group| {
            let canary = it.canary.map(|share| (share, it.version));
            group.spec.service.as_ref() == Some(service)
                && (it.incarnation, endpoint_address(group, it).as_str(), it.port, canary) == place
        })
    }

    /// Data draws its instance to the node. So a worker claims none that is recorded or in use elsewhere.
    fn allows_data(&mut self, id: &InstanceId) -> bool {
        let (view, worker) = (self.view, self.worker);
        let claims = || view.data.values().filter(|data| data.claimed && data.node == *worker).count();
        match (self.assignment(id), regrow_scheduler::data::of(view, id)) {
            (_, Some(data)) => data.node == *worker,
            (Some(_), None) => true,
            (None, None) => view.instances.get(id).is_none_or(|it| it.node == *worker) && claims() < CLAIMS_MAX,
        }
    }

    /// An event is about the worker, its instances, or a record of the same transaction.
    fn allows_event(&self, Event { object, kind, .. }: &Event) -> bool {
        let (view, worker) = (self.view, self.worker);
        let writes = |is_it: fn(&Key) -> bool| self.written.iter().any(is_it);
        match object.kind {
            Kind::Node => object.name == *worker,
            // A process that was replaced elsewhere has no record here any more.
            Kind::Instance if matches!(kind, EventKind::Stopping | EventKind::Stopped) => true,
            Kind::Instance => object.instance_id().is_some_and(|id| {
                view.assignments.get(&id).is_some_and(|it| it.node == *worker)
                    || view.instances.get(&id).is_some_and(|it| it.node == *worker)
            }),
            Kind::Template => {
                view.templates.contains_key(&object.name) || writes(|key| matches!(key, Key::Template(..)))
            }
            Kind::Image => writes(|key| matches!(key, Key::Images(_))),
            Kind::Route => writes(|key| matches!(key, Key::Proxy(_))),
            Kind::Service => writes(|key| matches!(key, Key::Registration(..))),
            Kind::Cluster
            | Kind::Group
            | Kind::Job
            | Kind::Schedule
            | Kind::Deploy
            | Kind::Secret
            | Kind::Pool
            | Kind::Cache => false,
        }
    }
}

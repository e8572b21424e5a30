//! Takes a failed node's endpoints and records away.

use crate::service::endpoint;
use regrow_model::key::{Change, Key, Record};
use regrow_model::observed::{Endpoint, EndpointState};
use regrow_model::{CauseId, Kind, Name, Ref, Revision, Time, View};
use std::collections::BTreeSet;
use std::time::Duration;

/// How long a death counts as one of those that happen at once, if what the node ran has its place elsewhere since.
pub const FRESH: Duration = Duration::from_secs(600);

/// Endpoints taken out in one transaction: with their indexes, the record, the key and the event below etcd's 128
/// operations. What is over that follows.
pub const ENDPOINTS_AT_ONCE: usize = 60;

/// Takes endpoints of a node out of the catalog, as many as one transaction takes; how many.
pub fn withdraw(view: &View, node: &Name, cause: &CauseId, now: Time, changes: &mut Vec<Change>) -> usize {
    let mut services = BTreeSet::new();
    let mut count = 0;
    for (service, id, current) in serving(view, node).take(ENDPOINTS_AT_ONCE) {
        let state = EndpointState::Down;
        // Only a primary that has served until now stays the target of its service.
        let role = current.role.filter(|_| current.state == EndpointState::Passing);
        let next = Endpoint { state, role, since: now, cause: cause.clone(), ..current.clone() };
        changes.push(Change::Put(Record::Endpoint(service.clone(), id.clone(), Box::new(next))));
        services.insert(service);
        count += 1;
    }
    for service in services {
        changes.push(endpoint::index(service, cause, now));
    }
    count
}

/// Endpoints of a node that are not out of the catalog yet.
pub(crate) fn serving<'a>(
    view: &'a View,
    node: &'a Name,
) -> impl Iterator<Item = (&'a Name, &'a regrow_model::InstanceId, &'a Endpoint)> {
    view.endpoints.on(node).filter(|(_, _, endpoint)| endpoint.state != EndpointState::Down)
}

/// The records of a node that nobody needs once it has left the cluster.
pub fn leftovers(view: &View, node: &Name) -> Vec<Key> {
    let own = [
        Key::DesiredNode,
        Key::DesiredWorker,
        Key::Notice,
        Key::NodeKeys,
        Key::Images,
        Key::Backup,
        Key::Condition,
        Key::DesiredTunnel,
        Key::Tunnel,
    ]
    .map(|key| key(node.clone()));
    let templates = view.template_status.keys().filter(|(_, at)| at == node);
    let templates = templates.map(|(template, _)| Key::Template(template.clone(), node.clone()));
    let checkouts = view.checkouts.keys().map(|deploy| Key::Checkout(deploy.clone(), node.clone()));
    own.into_iter().chain(templates).chain(checkouts).filter(|key| view.revision_of(key) != Revision::ZERO).collect()
}

pub(crate) fn object(node: &Name) -> Ref {
    Ref::new(Kind::Node, node)
}

/// The removal of the key that lists a member.
pub fn unlist(member: &regrow_model::observed::Member) -> Option<Change> {
    member.listing.clone().map(|key| Change::Delete(Key::Listing(key)))
}

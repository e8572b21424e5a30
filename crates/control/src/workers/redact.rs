//! A record as a worker gets it: without the parts that only other nodes need.

use regrow_model::registry::Checks;
use regrow_model::spec::{Check, CheckKind, Spec};
use regrow_model::{Entry, Key, View, desired, observed};
use serde::Serialize;
use std::sync::Arc;

/// The JSON of a record that has a topic. `with_details`: see [`super::topic::Topic::with_details`].
pub(super) fn json(view: &View, key: &Key, with_details: bool) -> Option<Arc<[u8]>> {
    let hides = !with_details;
    match key {
        Key::Cluster => edited(view.cluster.as_ref(), true, for_workers),
        Key::DefaultNetwork => whole(view.default_network.as_ref()),
        Key::Format => whole(view.format.as_ref()),
        Key::Halt => whole(view.halt.as_ref()),
        Key::DesiredTemplate(name) => whole(view.templates.get(name)),
        Key::Query(id) => whole(view.queries.get(id)),
        Key::Node(node) => whole(view.nodes.get(node)),
        Key::Member(node) => whole(view.members.get(node)),
        Key::DesiredNode(node) => whole(view.node_goals.get(node)),
        Key::Session(node) => whole(view.sessions.get(node)),
        Key::Condition(node) => whole(view.conditions.get(node)),
        Key::Images(node) => whole(view.images.get(node)),
        Key::Notice(node) => whole(view.notices.get(node)),
        Key::Proxy(node) => whole(view.proxies.get(node)),
        Key::DesiredTunnel(node) => whole(view.tunnels.get(node)),
        Key::Tunnel(node) => whole(view.tunnel_states.get(node)),
        Key::Checkout(deploy, node) => whole(view.checkouts.get(deploy)?.get(node)),
        Key::Template(name, node) => whole(view.template_status.get(&(name.clone(), node.clone()))),
        Key::Assignment(id) => whole(view.assignments.get(id)),
        Key::Instance(id) => whole(view.instances.get(id)),
        Key::Data(id) => whole(view.data.get(id)),
        Key::DesiredGroup(name) => edited(view.groups.get(name), hides, without_settings),
        Key::Group(name) if hides => edited(view.group_status.get(name), true, versions_without_settings),
        Key::Group(name) => edited(view.group_status.get(name), true, without_jobs),
        Key::DesiredService(name) => edited(view.services.get(name), hides, without_checks),
        Key::Service(name) => whole(view.service_index.get(name)),
        Key::Endpoint(service, id) => edited(view.endpoints.get(service)?.get(id), hides, |it| it.checks.clear()),
        Key::Registration(node, id) => {
            edited(view.registrations.get(node, id), hides, |it| only_status(&mut it.checks))
        }
        Key::RegisteredNode(node) => edited(view.registered_nodes.get(node), hides, |it| only_status(&mut it.checks)),
        Key::DesiredRoute(name) => whole(view.routes.get(name)),
        Key::Certificate(domain) => whole(view.certificates.get(domain)),
        Key::ProxyKeys => whole(view.proxy_keys.as_ref()),
        Key::DesiredApp(name) => whole(view.apps.get(name)),
        Key::App(name) => whole(view.app_states.get(name)),
        Key::Release(deploy, id) => whole(view.releases.get(deploy)?.get(id)),
        Key::Secret(name) => whole(view.secrets.get(name)),
        _ => None,
    }
}

/// Only the sections that are named here reach workers.
fn for_workers(cluster: &mut desired::Cluster) {
    let empty = desired::Cluster::of(&Spec::empty(&cluster.name), &cluster.root, cluster.cause.clone(), cluster.at);
    let desired::Cluster { governor, logs, proxy, network, runtimes, registries, is_drill, .. } = cluster.clone();
    *cluster = desired::Cluster { governor, logs, proxy, network, runtimes, registries, is_drill, ..empty };
}

fn without_jobs(group: &mut observed::Group) {
    group.good.iter_mut().chain(&mut group.previous).for_each(|version| version.jobs.clear());
}

/// The proxy of a caller must still know that the service has a primary.
fn without_checks(service: &mut desired::Service) {
    service.spec.checks.clear();
    if let Some(check) = service.spec.primary.as_deref_mut() {
        *check = Check::new(CheckKind::Process);
    }
}

fn without_settings(group: &mut desired::Group) {
    group.spec.command.clear();
    group.spec.environment.clear();
    group.spec.labels.clear();
}

fn versions_without_settings(group: &mut observed::Group) {
    without_jobs(group);
    group.good.iter_mut().chain(&mut group.previous).for_each(|version| without_settings(&mut version.group));
}

fn only_status(checks: &mut Checks) {
    checks.values_mut().for_each(|check| (check.definition, check.output) = Default::default());
}

fn whole<T: Serialize + Clone>(entry: Option<&Entry<T>>) -> Option<Arc<[u8]>> {
    edited(entry, false, |_| {})
}

fn edited<T: Serialize + Clone>(entry: Option<&Entry<T>>, applies: bool, edit: fn(&mut T)) -> Option<Arc<[u8]>> {
    let mut record = entry?.value.clone();
    if applies {
        edit(Arc::make_mut(&mut record));
    }
    Some(serde_json::to_vec(&*record).expect("model types always serialise").into())
}

//! The topics and keys that a worker needs.

use super::interests::{Interests, Lookup};
use super::topic::Topic;
use crate::template;
use regrow_model::app::App;
use regrow_model::image::ImageName;
use regrow_model::key::{FILES, ROOT};
use regrow_model::registry::Id;
use regrow_model::{InstanceId, Key, Kind, Name, View, desired, spec};
use regrow_scheduler::{image, proxies};
use std::collections::BTreeSet;

/// The topics of a worker. `shared`: see [`shared`].
pub(super) fn topics(view: &View, worker: &Name, interests: &Interests, shared: &BTreeSet<Topic>) -> BTreeSet<Topic> {
    let mut topics = shared.clone();
    topics.extend([Topic::Cluster, Topic::Reports(worker.clone()), Topic::Host(worker.into())]);
    topics.extend(proxies::may_run_proxy(view, worker).then_some(Topic::Routes));
    for id in instances(view, worker) {
        topics.extend([Topic::Instance(id.clone()), Topic::Data(id.clone()), Topic::Group(id.group.clone())]);
        topics.extend(view.endpoints.of(id).map(|(service, _)| Topic::Checks(service.clone())));
        topics.extend(versions(view, &id.group).filter_map(|group| group.spec.service.clone()).map(Topic::Checks));
    }
    for (_, assignment) in view.assignments.on(worker) {
        topics.extend(assignment.workload.secrets().values().map(|it| Topic::Secret(it.secret.name.clone())));
        topics.extend(assignment.workload.connectivity().links.values().map(|it| Topic::service(it.service.as_str())));
        // Without the private network, the firewall of a sandbox knows the other nodes by their addresses.
        let is_private = assignment.workload.connectivity().private_address.is_some();
        topics.extend(assignment.workload.sandbox().filter(|_| !is_private).map(|_| Topic::AllNodes));
    }
    topics.extend(image::retried_groups(view, worker).into_iter().cloned().map(Topic::Pull));
    topics.extend(credentials(view, worker).filter_map(|it| it.secret.clone()).map(Topic::Secret));
    topics.extend(deploys(view, worker).map(|deploy| Topic::Deploy(deploy.name.clone())));
    for (name, template) in &view.templates {
        topics.extend(template.spec.wave.iter().flat_map(|_| [Topic::Wave(name.clone()), Topic::AllNodes]));
        let follows = view.template_status.get(&(name.clone(), worker.clone())).map(|status| &status.follows);
        let services = template.spec.guard.min.keys().chain(follows.into_iter().flat_map(|it| &it.names));
        topics.extend(services.map(|service| Topic::service(service.as_str())));
        topics.extend(follows.filter(|it| it.all).map(|_| Topic::AllServices));
    }
    topics.extend(interests.data.iter().cloned().map(Topic::Data));
    topics.extend(interests.lookups.iter().filter_map(|lookup| match lookup {
        Lookup::Service(name) => is_in_dns(view, name).then(|| Topic::service(name.as_str())),
        Lookup::Node(name) => Some(Topic::Host(host_in_any_case(view, name).clone())),
    }));
    // The state of its node counts for a registered endpoint.
    let hosts = topics.iter().flat_map(|topic| match topic {
        Topic::Service(name) => view.registrations.of(name).map(|((node, _), _)| node).collect(),
        Topic::AllServices => view.registrations.nodes().collect(),
        _ => Vec::new(),
    });
    let hosts: Vec<Topic> = hosts.cloned().map(Topic::Host).collect();
    topics.extend(hosts);
    topics
}

/// The services and secrets of the routes and templates. A worker keeps them when these change: requests to the old service
/// must drain, and a template may return to its last good files.
pub(super) fn shared(view: &View, worker: &Name) -> impl Iterator<Item = Topic> {
    let routes =
        proxies::may_run_proxy(view, worker).then_some(&view.routes).into_iter().flatten().map(|(_, it)| &it.spec);
    let secrets = view.templates.values().flat_map(|template| template.secrets.keys());
    let secrets = routes.clone().flat_map(spec::Route::secrets).chain(secrets).cloned().map(Topic::Secret);
    routes.filter_map(|route| Some(Topic::service(route.service.as_ref()?.as_str()))).chain(secrets)
}

/// The topics whose subscribers may need other topics after a change of this record, unless it is an assignment.
pub(super) fn reshaped_by(view: &View, key: &Key) -> Vec<Topic> {
    let on = |node: Option<&Name>| node.cloned().map(Topic::Reports).into_iter().collect();
    match key {
        // Most reports add nothing to the topics of their assignment.
        Key::Instance(id) => {
            let assigned = view.assignments.get(id).map(|it| &it.node);
            on(view.instances.get(id).map(|it| &it.node).filter(|node| assigned != Some(node)))
        }
        Key::Endpoint(service, id) if versions(view, &id.group).all(|it| it.spec.service.as_ref() != Some(service)) => {
            vec![Topic::Instance(id.clone())]
        }
        Key::Data(id) => on(view.data.get(id).map(|it| &it.node)),
        Key::Node(node) | Key::Member(node) | Key::Images(node) | Key::Template(_, node) => on(Some(node)),
        // A lookup may be waiting for a service that is hidden from DNS.
        Key::DesiredService(name) if !is_in_dns(view, &name.into()) => vec![Topic::Cluster],
        Key::RegisteredNode(node) => vec![Topic::Host(Id::derived(node.as_str().to_ascii_lowercase()))],
        Key::DesiredApp(name) | Key::App(name) | Key::Release(name, _) => {
            let objects = App::of(view, name).into_iter().flat_map(App::objects);
            let users = objects.filter_map(|object| match object.kind {
                Kind::Group => Some(Topic::Group(object.name.clone())),
                Kind::Service => Some(Topic::Checks(object.name.clone())),
                Kind::Template => Some(Topic::Cluster),
                _ => None,
            });
            users.chain([Topic::Deploy(name.clone())]).collect()
        }
        Key::Cluster
        | Key::DesiredTemplate(_)
        | Key::DesiredGroup(_)
        | Key::Group(_)
        | Key::DesiredRoute(_)
        | Key::Registration(..)
        | Key::Secret(_) => Topic::of(view, key),
        _ => Vec::new(),
    }
}

/// The same for an assignment. A restart needs no other topics.
pub(super) fn reshaped_by_assignment(
    before: Option<&desired::Assignment>,
    after: Option<&desired::Assignment>,
) -> Vec<Topic> {
    match before.zip(after) {
        Some((old, new))
            if old.node == new.node
                && old.version == new.version
                && old.workload.secrets() == new.workload.secrets()
                && old.workload.connectivity() == new.workload.connectivity() =>
        {
            Vec::new()
        }
        Some(_) | None => before.into_iter().chain(after).map(|it| Topic::Reports(it.node.clone())).collect(),
    }
}

/// Whether a worker may read a key that is no record, or with `is_prefix` all users' keys that begin with it.
pub fn may_read(view: &View, worker: &Name, key: &str, is_prefix: bool) -> bool {
    if let Some((name, _)) = key.strip_prefix(FILES).and_then(|rest| rest.split_once('/')) {
        return !is_prefix && deploys(view, worker).any(|deploy| deploy.name.as_str() == name);
    }
    match is_prefix {
        true => view.templates.values().flat_map(|it| template::watched(&it.spec)).any(|prefix| prefix == key),
        false => !key.starts_with(ROOT) && credentials(view, worker).any(|it| it.key.as_deref() == Some(key)),
    }
}

/// The credentials that the agent itself uses: for log servers, registries and encrypted files.
fn credentials<'a>(view: &'a View, worker: &'a Name) -> impl Iterator<Item = &'a spec::Secret> {
    let logs = view.cluster.iter().flat_map(|cluster| cluster.logs.values());
    let groups = view.assignments.ids_on(worker).map(|id| &id.group).chain(image::retried_groups(view, worker));
    let groups = groups.flat_map(|group| versions(view, group));
    let login = |group: &'a spec::Group| {
        let of_cluster = || view.cluster.as_ref()?.registries.get(ImageName::of(group.image.as_ref()?).host());
        group.registry.as_ref().or_else(of_cluster)
    };
    logs.flat_map(spec::LogTarget::secrets)
        .chain(groups.filter_map(move |group| Some(&login(&group.spec)?.password)))
        .chain(deploys(view, worker).filter_map(|deploy| deploy.wanted.git()?.age_key.as_ref()))
}

fn instances<'a>(view: &'a View, worker: &Name) -> BTreeSet<&'a InstanceId> {
    view.assignments.ids_on(worker).chain(view.instances.ids_on(worker)).collect()
}

fn deploys<'a>(view: &'a View, worker: &'a Name) -> impl Iterator<Item = App<'a>> {
    App::all(view).filter(|deploy| deploy.is_needed_on(worker))
}

/// The newest version of a group, and its last good one.
fn versions<'a>(view: &'a View, group: &Name) -> impl Iterator<Item = &'a desired::Group> + use<'a> {
    let good = view.group_status.get(group).and_then(|status| Some(&status.good.as_ref()?.group));
    view.groups.get(group).map(|group| &**group).into_iter().chain(good)
}

fn is_in_dns(view: &View, service: &Id) -> bool {
    let name = Name::new(&service.as_str().to_ascii_lowercase());
    name.ok().and_then(|name| view.services.get(&name)?.spec.dns).unwrap_or(true)
}

fn host_in_any_case<'a>(view: &'a View, name: &'a Id) -> &'a Id {
    view.registered_nodes.keys().find(|it| it.as_str().eq_ignore_ascii_case(name.as_str())).unwrap_or(name)
}

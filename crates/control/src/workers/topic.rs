//! Topics: the sets of records that workers subscribe to. [`Topic::of`] and [`Topic::keys`] are each other's inverse.

use regrow_model::registry::Id;
use regrow_model::{InstanceId, Key, Name, View};
use std::collections::BTreeSet;

/// A set of records.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Topic {
    /// The cluster's settings, the templates, the prepared queries, the tunnels and the control nodes.
    Cluster,
    /// The goal and the reports of a node.
    Reports(Name),
    /// The address and the state of a node.
    Host(Id),
    /// The state and the goal of all nodes.
    AllNodes,
    /// The assignment, the state and the endpoints of an instance.
    Instance(InstanceId),
    /// The node with an instance's data.
    Data(InstanceId),
    /// The versions of a group.
    Group(Name),
    /// The same without their commands and variables, to retry the pull of their image.
    Pull(Name),
    /// A service with its checks.
    Checks(Name),
    /// The endpoints of a service, by its name in lower case.
    Service(String),
    /// The endpoints of all services.
    AllServices,
    /// The routes and their certificates.
    Routes,
    /// The reports of all nodes about a template with `wave`.
    Wave(Name),
    /// A deploy with its releases.
    Deploy(Name),
    /// A secret.
    Secret(Name),
}

impl Topic {
    pub(super) fn service(name: &str) -> Topic {
        Topic::Service(name.to_ascii_lowercase())
    }

    /// The topics that have a record. One without a topic goes to no worker.
    pub(super) fn of(view: &View, key: &Key) -> Vec<Topic> {
        let mut topics = match key {
            Key::Cluster
            | Key::DefaultNetwork
            | Key::Format
            | Key::Halt
            | Key::DesiredTemplate(_)
            | Key::Query(_)
            | Key::DesiredTunnel(_) => {
                vec![Topic::Cluster]
            }
            Key::Node(node) | Key::Member(node) => {
                let of_control = is_of_control_node(view, key).then_some(Topic::Cluster);
                [Topic::Host(node.into()), Topic::AllNodes].into_iter().chain(of_control).collect()
            }
            Key::DesiredNode(node) => vec![Topic::Reports(node.clone()), Topic::AllNodes],
            Key::Session(node)
            | Key::Condition(node)
            | Key::Images(node)
            | Key::Notice(node)
            | Key::Proxy(node)
            | Key::Tunnel(node)
            | Key::Checkout(_, node) => vec![Topic::Reports(node.clone())],
            Key::Template(name, node) => vec![Topic::Reports(node.clone()), Topic::Wave(name.clone())],
            Key::Assignment(id) | Key::Instance(id) => vec![Topic::Instance(id.clone())],
            Key::Data(id) => vec![Topic::Data(id.clone())],
            Key::DesiredGroup(name) | Key::Group(name) => vec![Topic::Pull(name.clone())],
            Key::DesiredService(name) | Key::Service(name) | Key::Endpoint(name, _) => {
                vec![Topic::service(name.as_str()), Topic::AllServices]
            }
            Key::Registration(node, id) => {
                let service = view.registrations.get(node, id).map(|it| Topic::service(it.service.as_str()));
                service.into_iter().chain([Topic::AllServices]).collect()
            }
            Key::RegisteredNode(node) => vec![Topic::Host(node.clone())],
            Key::DesiredRoute(_) | Key::Certificate(_) | Key::ProxyKeys => vec![Topic::Routes],
            Key::DesiredApp(name) | Key::App(name) | Key::Release(name, _) => vec![Topic::Deploy(name.clone())],
            Key::Secret(name) => vec![Topic::Secret(name.clone())],
            _ => Vec::new(),
        };
        topics.extend(Topic::with_details(key));
        topics
    }

    /// The only topic that has a record with its checks, commands and variables. These can have credentials.
    pub(super) fn with_details(key: &Key) -> Option<Topic> {
        match key {
            Key::DesiredService(name) => Some(Topic::Checks(name.clone())),
            Key::DesiredGroup(name) | Key::Group(name) => Some(Topic::Group(name.clone())),
            Key::Endpoint(_, id) => Some(Topic::Instance(id.clone())),
            Key::Registration(node, _) | Key::RegisteredNode(node) => node.as_str().parse().ok().map(Topic::Reports),
            _ => None,
        }
    }

    /// Adds the keys of its records, and some that have none.
    pub(super) fn keys(&self, view: &View, keys: &mut BTreeSet<Key>) {
        let nodes = || view.nodes.keys().cloned().map(Key::Node).chain(view.members.keys().cloned().map(Key::Member));
        let reports = view.template_status.keys();
        let report = |(name, node): &(Name, Name)| Key::Template(name.clone(), node.clone());
        match self {
            Topic::Cluster => {
                keys.extend([Key::Cluster, Key::DefaultNetwork, Key::Format, Key::Halt]);
                keys.extend(view.templates.keys().cloned().map(Key::DesiredTemplate));
                keys.extend(view.tunnels.keys().cloned().map(Key::DesiredTunnel));
                keys.extend(view.queries.keys().cloned().map(Key::Query));
                keys.extend(view.control_nodes().map(|(name, _)| Key::Node(name.clone())));
                let members = view.members.iter().filter(|(_, member)| member.agent && !member.worker);
                keys.extend(members.map(|(name, _)| Key::Member(name.clone())));
            }
            Topic::Reports(node) => {
                let own =
                    [Key::DesiredNode, Key::Session, Key::Condition, Key::Images, Key::Notice, Key::Proxy, Key::Tunnel];
                keys.extend(own.map(|key| key(node.clone())));
                keys.extend(view.checkouts.keys().map(|deploy| Key::Checkout(deploy.clone(), node.clone())));
                keys.extend(reports.filter(|(_, at)| at == node).map(report));
                keys.insert(Key::RegisteredNode(node.into()));
                keys.extend(
                    view.registrations.on(&node.into()).map(|(id, _)| Key::Registration(node.into(), id.clone())),
                );
            }
            Topic::Host(node) => {
                keys.insert(Key::RegisteredNode(node.clone()));
                keys.extend(
                    Name::new(node.as_str()).into_iter().flat_map(|it| [Key::Node(it.clone()), Key::Member(it)]),
                );
            }
            Topic::AllNodes => keys.extend(nodes().chain(view.node_goals.keys().cloned().map(Key::DesiredNode))),
            Topic::Instance(id) => {
                keys.extend([Key::Assignment(id.clone()), Key::Instance(id.clone())]);
                keys.extend(view.endpoints.of(id).map(|(service, _)| Key::Endpoint(service.clone(), id.clone())));
            }
            Topic::Data(id) => keys.extend([Key::Data(id.clone())]),
            Topic::Group(name) | Topic::Pull(name) => {
                keys.extend([Key::DesiredGroup(name.clone()), Key::Group(name.clone())])
            }
            Topic::Checks(name) => keys.extend([Key::DesiredService(name.clone())]),
            Topic::Service(name) => service_keys(view, name, keys),
            Topic::AllServices => {
                let names = view.services.keys().chain(view.service_index.keys()).chain(view.endpoints.keys());
                let names: BTreeSet<&str> = names.map(Name::as_str).chain(view.registrations.services()).collect();
                names.into_iter().for_each(|name| service_keys(view, name, keys));
            }
            Topic::Routes => {
                keys.extend(view.routes.keys().cloned().map(Key::DesiredRoute));
                keys.extend(view.certificates.keys().cloned().map(Key::Certificate).chain([Key::ProxyKeys]));
            }
            Topic::Wave(template) => keys.extend(reports.filter(|(name, _)| name == template).map(report)),
            Topic::Deploy(name) => {
                keys.extend([Key::DesiredApp(name.clone()), Key::App(name.clone())]);
                keys.extend(
                    view.releases.get(name).into_iter().flatten().map(|(id, _)| Key::Release(name.clone(), *id)),
                );
            }
            Topic::Secret(name) => keys.extend([Key::Secret(name.clone())]),
        }
    }
}

fn is_of_control_node(view: &View, key: &Key) -> bool {
    match key {
        Key::Node(node) => view.nodes.get(node).is_some_and(|it| !it.worker),
        Key::Member(node) => view.members.get(node).is_some_and(|it| it.agent && !it.worker),
        _ => false,
    }
}

fn service_keys(view: &View, name: &str, keys: &mut BTreeSet<Key>) {
    keys.extend(view.registrations.of(name).map(|((node, id), _)| Key::Registration(node.clone(), id.clone())));
    let Ok(name) = Name::new(name) else { return };
    keys.extend(view.endpoints.get(&name).into_iter().flatten().map(|(id, _)| Key::Endpoint(name.clone(), id.clone())));
    keys.extend([Key::DesiredService(name.clone()), Key::Service(name)]);
}

//! A snapshot of all services for the listeners, which share it without a lock.

use super::{Endpoint, Node, Origin, Services};
use regrow_model::primary::PrimaryState;
use regrow_model::registry::{Id, PreparedQuery, Registration};
use regrow_model::{Entry, Key, Name, Revision, View};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The service of the agents that hold the store, or of all control nodes if the store is elsewhere. Consul's clients expect it.
pub const SERVERS: &str = "consul";

/// All nodes and services. Cloning shares them.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Catalog {
    /// The revision at which anything in it changed last.
    pub index: Revision,
    /// The nodes, by name.
    pub nodes: Arc<BTreeMap<Id, Arc<Node>>>,
    /// The services that have endpoints.
    pub services: Services,
    /// The prepared queries, by id.
    pub queries: Arc<BTreeMap<Id, Entry<PreparedQuery>>>,
    /// The revision at which a service disappeared last.
    removed: Revision,
}

/// A service with at least one endpoint.
#[derive(Clone, Debug, PartialEq)]
pub struct Service {
    /// The revision at which it changed last.
    pub index: Revision,
    /// Its endpoints, healthy or not, by node and id.
    pub endpoints: Vec<Endpoint>,
    /// Whether DNS answers for it.
    pub in_dns: bool,
    /// The endpoints that the proxy connects to.
    pub targets: ProxyTargets,
}

/// The endpoints of a service that the proxy connects to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProxyTargets {
    /// All that are in rotation.
    InRotation,
    /// Only this instance, also while its node counts as failed; `None`: connections wait for a primary.
    Primary(Option<Id>),
}

impl ProxyTargets {
    /// Whether an endpoint is among them.
    pub fn has(&self, endpoint: &Endpoint) -> bool {
        match self {
            ProxyTargets::InRotation => endpoint.is_in_rotation(),
            ProxyTargets::Primary(id) => endpoint.origin == Origin::Group && id.as_ref() == Some(&endpoint.id),
        }
    }
}

/// The parts of a catalog that changes of the view have outdated.
#[derive(Debug, Default)]
pub struct Stale {
    nodes: BTreeSet<Id>,
    services: BTreeSet<String>,
    queries: bool,
}

impl Stale {
    /// Notes a key that changes. Call it before and after the view takes the change in: a registration can move to
    /// another service.
    pub fn note(&mut self, view: &View, key: &Key) {
        self.queries |= matches!(key, Key::Query(_));
        let service = match key {
            Key::DesiredService(service) | Key::Endpoint(service, _) => service.as_str(),
            Key::Registration(node, id) => match view.registrations.get(node, id) {
                Some(registration) => registration.service.as_str(),
                None => return,
            },
            Key::Node(node) | Key::Member(node) | Key::StoreMember(node) => {
                self.nodes.insert(node.into());
                SERVERS
            }
            Key::RegisteredNode(node) => return self.nodes.extend([node.clone()]),
            _ => return,
        };
        self.services.insert(service.to_ascii_lowercase());
    }
}

impl Catalog {
    /// The catalog of a view. Everything counts as changed at the view's revision, which is not below any index that
    /// was given out before a restart.
    pub fn of(view: &View) -> Catalog {
        let agents = view.nodes.keys().chain(view.members.keys()).map(Id::from);
        let services = view.endpoints.keys().map(Name::as_str).chain(view.registrations.services()).chain([SERVERS]);
        let stale = Stale {
            nodes: agents.chain(view.registered_nodes.keys().cloned()).collect(),
            services: services.map(str::to_owned).collect(),
            queries: true,
        };
        let empty = Catalog { index: view.revision, removed: view.revision, ..Catalog::default() };
        empty.updated(view, stale).unwrap_or(empty)
    }

    /// The catalog with its stale parts built again; `None` if they come out the same.
    pub fn updated(&self, view: &View, Stale { nodes, mut services, queries }: Stale) -> Option<Catalog> {
        let mut next: Option<Catalog> = None;
        let copy = || Catalog { index: view.revision, ..self.clone() };
        if queries {
            next.get_or_insert_with(copy).queries = Arc::new(view.queries.clone());
        }
        let mut changed_nodes = BTreeSet::new();
        for name in nodes {
            let node = Node::of(view, &name).map(Arc::new);
            if node.as_ref() != self.nodes.get(&name) {
                set(Arc::make_mut(&mut next.get_or_insert_with(copy).nodes), name.clone(), node);
                changed_nodes.insert(name);
            }
        }
        services.extend(services_on(view, &changed_nodes));
        for name in services {
            let service = next.as_ref().unwrap_or(self).build(view, &name);
            if service.as_ref().map(Service::content) != self.services.get(name.as_str()).map(|old| old.content()) {
                let next = next.get_or_insert_with(copy);
                if service.is_none() {
                    next.removed = view.revision;
                }
                next.services.set(&name, service);
            }
        }
        next
    }

    /// The revision at which a service changed last, and its endpoints.
    pub fn service(&self, name: &str) -> (Revision, &[Endpoint]) {
        let service = self.services.get(name.to_ascii_lowercase().as_str());
        service.map_or((self.removed, &[]), |service| (service.index, &service.endpoints))
    }

    /// The endpoints of a service that the proxy connects to.
    pub fn targets(&self, service: &Name) -> &ProxyTargets {
        self.services.get(service.as_str()).map_or(&ProxyTargets::InRotation, |service| &service.targets)
    }

    /// A node, by its name in any case.
    pub fn node(&self, name: &str) -> Option<&Arc<Node>> {
        self.nodes.get(name).or_else(|| self.nodes.values().find(|node| node.name.as_str().eq_ignore_ascii_case(name)))
    }

    /// The endpoints of all services.
    pub fn endpoints(&self) -> impl Iterator<Item = &Endpoint> {
        self.services.values().flat_map(|service| &service.endpoints)
    }

    /// The endpoints on a node.
    pub fn endpoints_on<'a>(&'a self, node: &'a Id) -> impl Iterator<Item = &'a Endpoint> {
        self.endpoints().filter(move |endpoint| endpoint.node.name == *node)
    }

    fn build(&self, view: &View, name: &str) -> Option<Service> {
        let registered = view.registrations.of(name).filter_map(|((node, id), record)| {
            let node = self.nodes.get(node)?.clone();
            Some(Endpoint {
                node,
                id: id.clone(),
                record: record.clone().into(),
                origin: Origin::Registered,
                canary: None,
            })
        });
        let mut endpoints: Vec<Endpoint> = registered.collect();
        let mut in_dns = true;
        let mut targets = ProxyTargets::InRotation;
        if let Ok(name) = Name::new(name) {
            in_dns = view.services.get(&name).and_then(|service| service.spec.dns).unwrap_or(true);
            let primary = PrimaryState::of(view, &name);
            if let Some(primary) = &primary {
                targets = ProxyTargets::Primary(primary.instance().map(Id::derived));
            }
            let (_, known) = self.service(name.as_str());
            for endpoint in view.endpoints.get(&name).into_iter().flat_map(BTreeMap::values) {
                let node = self.nodes.get(endpoint.node.as_str()).cloned();
                let node = node.unwrap_or_else(|| Arc::new(Node::left(&Id::from(&endpoint.node))));
                let role = primary.as_ref().and_then(|primary| primary.published_role(endpoint));
                endpoints.push(Endpoint::of_instance(view, &name, endpoint, role, node, known));
            }
        }
        if name == SERVERS {
            endpoints.extend(self.servers(view));
        }
        endpoints.sort_by(|a, b| (&a.node.name, &a.id).cmp(&(&b.node.name, &b.id)));
        (!endpoints.is_empty()).then_some(Service { index: view.revision, endpoints, in_dns, targets })
    }

    fn servers(&self, view: &View) -> impl Iterator<Item = Endpoint> {
        let holds_store = |name: &Name| view.nodes[name].hosts_store || view.store_member_status.contains_key(name);
        let is_elsewhere = !view.control_nodes().any(|(name, _)| holds_store(name));
        view.control_nodes().filter(move |(name, _)| is_elsewhere || holds_store(name)).filter_map(|(name, agent)| {
            let port = agent.http.as_ref().and_then(|url| url.rsplit(':').next()?.parse().ok()).unwrap_or(0);
            let (id, node) = (Id::derived(SERVERS), self.nodes.get(name.as_str())?.clone());
            let value = Arc::new(Registration { port, ..Registration::new(id.clone()) });
            Some(Endpoint {
                node,
                id,
                record: Entry { revision: agent.revision, value }.into(),
                origin: Origin::Server,
                canary: None,
            })
        })
    }
}

impl Service {
    fn content(&self) -> (&[Endpoint], bool, &ProxyTargets) {
        (&self.endpoints, self.in_dns, &self.targets)
    }
}

/// The services that have endpoints on any of these nodes.
fn services_on(view: &View, nodes: &BTreeSet<Id>) -> Vec<String> {
    if nodes.is_empty() {
        return Vec::new();
    }
    let registered = nodes.iter().flat_map(|node| view.registrations.on(node)).map(|(_, it)| it.service.as_str());
    let of_groups = nodes.iter().flat_map(|node| Name::new(node.as_str())).flat_map(|node| view.endpoints.on(&node));
    registered.chain(of_groups.map(|(name, ..)| name.as_str())).chain([SERVERS]).map(str::to_ascii_lowercase).collect()
}

fn set<K: Ord, V>(map: &mut BTreeMap<K, V>, key: K, value: Option<V>) {
    match value {
        Some(value) => map.insert(key, value),
        None => map.remove(&key),
    };
}

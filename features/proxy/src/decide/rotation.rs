//! The commands that keep HAProxy's servers in step with the endpoints of the catalog.

use super::backend_id::BackendId;
use super::config::Config;
use super::stat::{Stat, Subject};
use regrow_model::proxy::DrainReport;
use regrow_model::registry::Health;
use regrow_model::spec::{Route, RouteProtocol};
use regrow_model::{Digest, InstanceId, Name, Revision, Time};
use regrow_scheduler::network::NodeRouting;
use regrow_scheduler::registry::{Catalog, Endpoint, Origin, ProxyTargets};
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

/// HAProxy's largest weight.
const WEIGHT_MAX: u32 = 256;
/// A server stays out of rotation for so long before it is deleted. Most come back under the same name.
const PARKED_FOR: Duration = Duration::from_secs(600);

/// One failed connection takes a server out until its port answers again. HAProxy can use up all retries of a request within a
/// millisecond, before the catalog knows of the failure.
const MARK_DOWN: &str =
    "observe layer4 error-limit 1 on-error mark-down check inter 1m fastinter 250ms downinter 250ms rise 1";

/// Idle connections are closed within about ten of these delays, and so before a server's own keep-alive of a second or more expires.
/// A `POST` that met a closing connection could not be sent again. HAProxy 2.6 gives an added server no pool by default.
const POOL: &str = "pool-max-conn -1 pool-purge-delay 50ms";

/// The option of a server for the certificate authorities of the node.
pub(crate) const TRUSTED_AUTHORITIES: &str = "ca-file @system-ca";

/// In the name of a canary's server, before its version.
pub(crate) const CANARY: &str = ":canary-";

/// By name: `ENDPOINT:ADDRESS:PORT`, so that a server never changes its address. A canary's name ends with
/// [`canary_suffix`], so that it inherits no figures of an earlier one.
pub(crate) type Servers = BTreeMap<String, Server>;

/// The addresses of a host name, or an address itself.
pub(crate) type Resolve<'a> = &'a dyn Fn(&str) -> Vec<IpAddr>;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Server {
    /// With port 0, it gets the port that the client has called.
    address: SocketAddr,
    weight: u16,
}

/// The settings that all servers of a backend share.
#[derive(Clone, Copy)]
pub(crate) struct ServerOptions {
    protocol: RouteProtocol,
    pub(crate) is_verified: bool,
    pub(crate) is_sticky: bool,
}

/// All that servers follow from.
pub(crate) struct Sources<'a> {
    pub(crate) catalog: Arc<Catalog>,
    pub(crate) routing: Arc<NodeRouting>,
    pub(crate) resolve: Resolve<'a>,
}

/// The servers of one worker.
pub(crate) struct Rotation {
    pub(crate) worker: u32,
    backends: BTreeMap<BackendId, Backend>,
    by_service: BTreeMap<Name, Vec<BackendId>>,
    /// The catalog that the servers are from; `None`: every backend must be compared.
    catalog: Option<Arc<Catalog>>,
    routing: Arc<NodeRouting>,
}

struct Backend {
    options: ServerOptions,
    servers: BTreeMap<String, State>,
}

#[derive(Clone, Copy, PartialEq)]
enum State {
    InRotation { weight: u16 },
    Parked { since: Time },
}

impl ServerOptions {
    pub(crate) const PLAIN: ServerOptions =
        ServerOptions { protocol: RouteProtocol::Http, is_verified: false, is_sticky: false };

    pub(crate) fn of(route: &Route) -> ServerOptions {
        ServerOptions {
            protocol: route.protocol,
            is_verified: route.verify == Some(true),
            is_sticky: route.sticky == Some(true),
        }
    }
}

impl Server {
    /// The words after its name, in a file and in `add server`.
    pub(crate) fn settings(&self, name: &str, options: ServerOptions) -> String {
        // One closed port says nothing about the others.
        if self.address.port() == 0 {
            return format!("{} weight {}", self.address.ip(), self.weight);
        }
        let id = if options.is_sticky { format!(" id {}", stable_id(name)) } else { String::new() };
        let protocol = protocol_option(options);
        format!("{} weight {} {POOL} {MARK_DOWN}{protocol}{id}", self.address, self.weight)
    }
}

impl Rotation {
    /// The servers that a worker with this configuration has reported.
    pub(crate) fn new(worker: u32, config: &Config, stats: &[Stat], now: Time) -> Rotation {
        let (mut backends, mut by_service) = (BTreeMap::new(), BTreeMap::<_, Vec<_>>::new());
        let routes = config.routes.iter();
        let routes = routes.filter_map(|(name, it)| {
            Some((BackendId::Route(name.clone()), it.spec.service.as_ref()?, ServerOptions::of(&it.spec)))
        });
        let links = config.links.backends().into_iter().map(|(id, service)| (id, service, ServerOptions::PLAIN));
        for (id, service, options) in routes.chain(links) {
            backends.insert(id.clone(), Backend { options, servers: BTreeMap::new() });
            by_service.entry(service.clone()).or_default().push(id);
        }
        for stat in stats {
            if let (Some(backend), Subject::Server(name)) = (backends.get_mut(&stat.backend), &stat.of) {
                let state = stat.weight.map_or(State::Parked { since: now }, |weight| State::InRotation { weight });
                backend.servers.insert(name.clone(), state);
            }
        }
        Rotation { worker, backends, by_service, catalog: None, routing: Arc::default() }
    }

    /// The commands for the services that have changed. They count as done: after a failure, start with [`Rotation::new`].
    pub(crate) fn follow(&mut self, sources: Sources<'_>, now: Time) -> Vec<String> {
        let catalog = &sources.catalog;
        let changed: Vec<_> = match self.catalog.as_ref().filter(|_| Arc::ptr_eq(&self.routing, &sources.routing)) {
            Some(old) => {
                let services = catalog.services.changed_since(&old.services).into_iter();
                services.filter_map(|service| self.by_service.get_key_value(&Name::new(service).ok()?)).collect()
            }
            None => self.by_service.iter().collect(),
        };
        let mut commands = Vec::new();
        for (service, ids) in changed {
            for id in ids {
                let backend = self.backends.get_mut(id).expect("each backend of a service is known");
                backend.follow(id, &sources.servers(id, service), now, &mut commands);
            }
        }
        (self.catalog, self.routing) = (Some(sources.catalog), sources.routing);
        commands
    }

    /// Makes the next [`Rotation::follow`] compare all backends, because host names can have new addresses.
    pub(crate) fn compare_all(&mut self) {
        self.catalog = None;
    }

    /// The servers that may be deleted, with their backends.
    pub(crate) fn expired(&self, now: Time) -> Vec<(BackendId, String)> {
        let old =
            self.all().filter(|(.., state)| matches!(state, State::Parked { since } if now.since(*since) > PARKED_FOR));
        old.map(|(route, server, _)| (route.clone(), server.clone())).collect()
    }

    /// The servers that are out of rotation, with their backends.
    pub(crate) fn parked(&self) -> impl Iterator<Item = (&BackendId, &String)> {
        let parked = self.all().filter(|(.., state)| matches!(state, State::Parked { .. }));
        parked.map(|(backend, server, _)| (backend, server))
    }

    pub(crate) fn forget(&mut self, route: &BackendId, server: &str) {
        self.backends.get_mut(route).map(|backend| backend.servers.remove(server));
    }

    /// The backends that have a server of this endpoint, or lead to its service.
    pub(crate) fn backends_of<'a>(
        &'a self,
        endpoint: &'a str,
        service: &Name,
    ) -> impl Iterator<Item = &'a BackendId> + use<'a> {
        let own = self.all().filter(move |(_, server, _)| endpoint_of(server) == endpoint).map(|(id, ..)| id);
        own.chain(self.by_service.get(service).into_iter().flatten())
    }

    /// Those of these routes that the worker has.
    pub(crate) fn loaded(&self, routes: &[Name]) -> Vec<BackendId> {
        routes.iter().cloned().map(BackendId::Route).filter(|id| self.backends.contains_key(id)).collect()
    }

    fn all(&self) -> impl Iterator<Item = (&BackendId, &String, State)> {
        self.backends.iter().flat_map(|(route, it)| it.servers.iter().map(move |(name, state)| (route, name, *state)))
    }
}

impl Backend {
    fn follow(&mut self, backend: &BackendId, wanted: &Servers, now: Time, commands: &mut Vec<String>) {
        // Weights rise first and fall last, so that a canary does not exceed its share in between.
        let (mut added, mut lowered) = (Vec::new(), Vec::new());
        // This command computes the cookie of an added server.
        let cookies =
            if self.options.is_sticky { format!("; enable dynamic-cookie backend {backend}") } else { String::new() };
        for (name, server @ &Server { weight, .. }) in wanted {
            let (id, new) = (server_id(backend, name), State::InRotation { weight });
            let reweigh = || format!("set weight {id} {weight}");
            let (turn, change) = match self.servers.insert(name.clone(), new) {
                Some(old) if old == new => continue,
                Some(State::InRotation { weight: old }) if old < weight => (&mut *commands, reweigh()),
                Some(State::InRotation { .. }) => (&mut lowered, reweigh()),
                Some(State::Parked { .. }) => (&mut added, reweigh()),
                None => {
                    let check =
                        if server.address.port() == 0 { String::new() } else { format!("; enable health {id}") };
                    (&mut added, format!("add server {id} {}{check}{cookies}", server.settings(name, self.options)))
                }
            };
            turn.push(format!("{change}; set server {id} state ready"));
        }
        commands.append(&mut added);
        for (name, state) in &mut self.servers {
            if matches!(state, State::InRotation { .. }) && !wanted.contains_key(name) {
                // Its requests go on, unless `failover` ends them.
                commands.push(format!("set server {} state maint", server_id(backend, name)));
                *state = State::Parked { since: now };
            }
        }
        commands.append(&mut lowered);
    }
}

impl Sources<'_> {
    /// The servers of a backend that leads to this service.
    pub(crate) fn servers(&self, backend: &BackendId, service: &Name) -> Servers {
        match backend {
            BackendId::Route(_) | BackendId::Service(_) => servers(&self.catalog, service, self.resolve),
            BackendId::Containers(_) => self.containers(service),
        }
    }

    /// A container has the weight of its endpoint.
    fn containers(&self, service: &Name) -> Servers {
        let endpoints = servers(&self.catalog, service, self.resolve);
        let weights: BTreeMap<&str, u16> = endpoints.iter().map(|(name, it)| (endpoint_of(name), it.weight)).collect();
        let server = |(id, ip): (&InstanceId, &Ipv4Addr)| {
            let weight = *weights.get(id.to_string().as_str())?;
            Some((format!("{id}:{ip}"), Server { address: (*ip, 0).into(), weight }))
        };
        self.routing.containers.get(service).into_iter().flatten().filter_map(server).collect()
    }
}

/// The servers for the endpoints of a service that are in rotation.
fn servers(catalog: &Catalog, service: &Name, resolve: Resolve<'_>) -> Servers {
    let targets = catalog.targets(service);
    let weight = |endpoint: &Endpoint| match endpoint.health() {
        _ if *targets != ProxyTargets::InRotation => u32::from(targets.has(endpoint)),
        Health::Passing => u32::from(endpoint.record.weights.passing),
        Health::Warning => u32::from(endpoint.record.weights.warning),
        Health::Critical => 0,
    };
    let endpoints = catalog.service(service.as_str()).1.iter().filter(|it| weight(it) > 0 && it.record.port != 0);
    // Beside a canary the others get the largest weights, so that its share can be fine.
    let has_canary = endpoints.clone().any(|it| it.canary.is_some());
    let heaviest = endpoints.clone().map(weight).fold(if has_canary { 1 } else { WEIGHT_MAX }, Ord::max);
    let (canaries, others): (Vec<_>, Vec<_>) = endpoints.partition(|it| it.canary.is_some());
    let (mut servers, mut total) = (Servers::new(), 0);
    for endpoint in others.into_iter().chain(canaries) {
        let name = endpoint_name(endpoint);
        let (own, port) = (weight(endpoint) * WEIGHT_MAX / heaviest, endpoint.record.port);
        let weight = endpoint.canary.map_or(own, |(share, _)| own.min(share.weight_beside(total))).max(1);
        let suffix = endpoint.canary.map(|(_, version)| canary_suffix(version)).unwrap_or_default();
        // To HAProxy, 0.0.0.0 means the address that the client has connected to.
        let addresses = resolve(endpoint.address()).into_iter().filter(|ip| !ip.is_unspecified());
        for ip in addresses.take(if endpoint.canary.is_some() { 1 } else { usize::MAX }) {
            total += if endpoint.canary.is_none() { weight } else { 0 };
            let server = Server { address: SocketAddr::new(ip, port), weight: weight as u16 };
            servers.insert(format!("{name}:{ip}:{port}{suffix}"), server);
        }
    }
    servers
}

/// The end of the name of a canary's server.
pub(crate) fn canary_suffix(version: Digest) -> String {
    format!("{CANARY}{}", version.short())
}

/// How far an endpoint has drained, by the figures of the current worker and of the old ones. `None`: it is still in rotation.
pub(crate) fn drain_progress(
    endpoint: &str,
    revision: Revision,
    current: &[Stat],
    old: &[Stat],
) -> Option<DrainReport> {
    let is_own = |stat: &&Stat| matches!(&stat.of, Subject::Server(name) if endpoint_of(name) == endpoint);
    if current.iter().filter(is_own).any(|stat| stat.weight.is_some()) {
        return None;
    }
    let has_endpoint = |backend: &BackendId| {
        current.iter().any(|it| it.backend == *backend && matches!(it.of, Subject::Server(_)) && it.weight.is_some())
    };
    let own = || current.iter().chain(old).filter(is_own);
    let mut waiting =
        current.iter().filter(|it| it.of == Subject::WaitingRoom && it.active > 0 && !has_endpoint(&it.backend));
    let is_awaited = waiting.any(|room| own().any(|it| it.backend == room.backend));
    let is_active = |of_route| own().any(|it| it.active > 0 && it.backend.route().is_some() == of_route);
    Some(DrainReport { endpoint: revision, is_busy: is_active(true), is_awaited, has_callers: is_active(false) })
}

pub(crate) fn server_id(backend: &BackendId, server: &str) -> String {
    format!("{backend}/{server}")
}

/// The start of the names of an endpoint's servers.
pub(crate) fn endpoint_name(endpoint: &Endpoint) -> String {
    if endpoint.origin == Origin::Group { endpoint.id.to_string() } else { endpoint.unique_name() }
}

pub(crate) fn endpoint_of(server: &str) -> &str {
    server.split_once(':').map_or(server, |(endpoint, _)| endpoint)
}

/// HAProxy hashes a server's id to find its clients, so the id must be the same in every worker of every node.
fn stable_id(server: &str) -> u64 {
    // The lower ones are those of the detours.
    const IDS: std::ops::Range<u64> = 16..i32::MAX as u64;
    IDS.start + Digest::of([server.as_bytes()]).number() % (IDS.end - IDS.start)
}

fn protocol_option(options: ServerOptions) -> String {
    match options.protocol {
        RouteProtocol::Http => String::new(),
        RouteProtocol::Https => {
            let verify =
                if options.is_verified { format!("required {TRUSTED_AUTHORITIES}") } else { "none".to_owned() };
            format!(" ssl verify {verify} sni req.hdr(host),field(1,:)")
        }
        RouteProtocol::Http2 | RouteProtocol::Grpc => " proto h2".to_owned(),
    }
}

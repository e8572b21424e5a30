//! The commands that keep HAProxy's servers in step with the endpoints of the catalog.

use super::config::{BACKEND_PREFIX, Config};
use super::stat::{Stat, Subject};
use regrow_control::features::registry::{Catalog, Endpoint, Origin};
use regrow_model::proxy::DrainReport;
use regrow_model::registry::Health;
use regrow_model::spec::RouteProtocol;
use regrow_model::{Digest, Name, Revision, Time};
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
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

/// In the name of a canary's server, before its version.
pub(crate) const CANARY: &str = ":canary-";

/// By name: `ENDPOINT:ADDRESS:PORT`, so that a server never changes its address. A canary's name ends with
/// [`canary_suffix`], so that it inherits no figures of an earlier one.
pub(crate) type Servers = BTreeMap<String, Server>;

/// The addresses of a host name, or an address itself.
pub(crate) type Resolve<'a> = &'a dyn Fn(&str) -> Vec<IpAddr>;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Server {
    address: SocketAddr,
    weight: u16,
}

/// The servers of one worker.
pub(crate) struct Rotation {
    pub(crate) worker: u32,
    backends: BTreeMap<Name, Backend>,
    routes_by_service: BTreeMap<Name, Vec<Name>>,
    /// The catalog that the servers are from; `None`: every backend must be compared.
    catalog: Option<Arc<Catalog>>,
}

struct Backend {
    protocol: RouteProtocol,
    servers: BTreeMap<String, State>,
}

#[derive(Clone, Copy, PartialEq)]
enum State {
    InRotation { weight: u16 },
    Parked { since: Time },
}

impl Server {
    /// The words after its name, in a file and in `add server`. HAProxy 2.6 gives an added server no connection pool by default.
    pub(crate) fn settings(&self, protocol: RouteProtocol) -> String {
        format!(
            "{} weight {} pool-max-conn -1 pool-purge-delay 5s {MARK_DOWN}{}",
            self.address,
            self.weight,
            protocol_option(protocol)
        )
    }
}

impl Rotation {
    /// The servers that a worker with this configuration has reported.
    pub(crate) fn new(worker: u32, config: &Config, stats: &[Stat], now: Time) -> Rotation {
        let (mut backends, mut routes_by_service) = (BTreeMap::new(), BTreeMap::<_, Vec<_>>::new());
        for (name, route) in &config.routes {
            let Some(service) = &route.spec.service else { continue };
            backends.insert(name.clone(), Backend { protocol: route.spec.protocol, servers: BTreeMap::new() });
            routes_by_service.entry(service.clone()).or_default().push(name.clone());
        }
        for stat in stats {
            if let (Some(backend), Subject::Server(name)) = (backends.get_mut(&stat.route), &stat.of) {
                let state = stat.weight.map_or(State::Parked { since: now }, |weight| State::InRotation { weight });
                backend.servers.insert(name.clone(), state);
            }
        }
        Rotation { worker, backends, routes_by_service, catalog: None }
    }

    /// The commands for the services that have changed. They count as done: after a failure, start with [`Rotation::new`].
    pub(crate) fn follow(&mut self, catalog: Arc<Catalog>, resolve: Resolve<'_>, now: Time) -> Vec<String> {
        let changed: Vec<_> = match &self.catalog {
            Some(old) => {
                let services = catalog.services.changed_since(&old.services).into_iter();
                services.filter_map(|service| self.routes_by_service.get_key_value(&Name::new(service).ok()?)).collect()
            }
            None => self.routes_by_service.iter().collect(),
        };
        let mut commands = Vec::new();
        for (service, routes) in changed {
            let wanted = servers(&catalog, service, resolve);
            for route in routes {
                let backend = self.backends.get_mut(route).expect("each route with a service has a backend");
                backend.follow(route, &wanted, now, &mut commands);
            }
        }
        self.catalog = Some(catalog);
        commands
    }

    /// Makes the next [`Rotation::follow`] compare all backends, because host names can have new addresses.
    pub(crate) fn compare_all(&mut self) {
        self.catalog = None;
    }

    /// The servers that may be deleted, with their routes.
    pub(crate) fn expired(&self, now: Time) -> Vec<(Name, String)> {
        let old =
            self.all().filter(|(.., state)| matches!(state, State::Parked { since } if now.since(*since) > PARKED_FOR));
        old.map(|(route, server, _)| (route.clone(), server.clone())).collect()
    }

    pub(crate) fn forget(&mut self, route: &Name, server: &str) {
        self.backends.get_mut(route).map(|backend| backend.servers.remove(server));
    }

    /// The loaded routes that have a server of this endpoint, or are among `wanted`.
    pub(crate) fn routes_of<'a>(&'a self, endpoint: &'a str, wanted: &'a [Name]) -> impl Iterator<Item = &'a Name> {
        let own = self.all().filter(move |(_, server, _)| endpoint_of(server) == endpoint).map(|(route, ..)| route);
        own.chain(self.loaded(wanted))
    }

    /// Those of these routes that the worker has.
    pub(crate) fn loaded<'a>(&'a self, routes: &'a [Name]) -> impl Iterator<Item = &'a Name> {
        routes.iter().filter(|route| self.backends.contains_key(*route))
    }

    fn all(&self) -> impl Iterator<Item = (&Name, &String, State)> {
        self.backends.iter().flat_map(|(route, it)| it.servers.iter().map(move |(name, state)| (route, name, *state)))
    }
}

impl Backend {
    fn follow(&mut self, route: &Name, wanted: &Servers, now: Time, commands: &mut Vec<String>) {
        // Weights rise first and fall last, so that a canary does not exceed its share in between.
        let (mut added, mut lowered) = (Vec::new(), Vec::new());
        for (name, server @ &Server { weight, .. }) in wanted {
            let (id, new) = (server_id(route, name), State::InRotation { weight });
            let reweigh = || format!("set weight {id} {weight}");
            let (turn, change) = match self.servers.insert(name.clone(), new) {
                Some(old) if old == new => continue,
                Some(State::InRotation { weight: old }) if old < weight => (&mut *commands, reweigh()),
                Some(State::InRotation { .. }) => (&mut lowered, reweigh()),
                Some(State::Parked { .. }) => (&mut added, reweigh()),
                None => (&mut added, format!("add server {id} {}; enable health {id}", server.settings(self.protocol))),
            };
            turn.push(format!("{change}; set server {id} state ready"));
        }
        commands.append(&mut added);
        for (name, state) in &mut self.servers {
            if matches!(state, State::InRotation { .. }) && !wanted.contains_key(name) {
                // Its requests go on.
                commands.push(format!("set server {} state maint", server_id(route, name)));
                *state = State::Parked { since: now };
            }
        }
        commands.append(&mut lowered);
    }
}

/// The servers for the endpoints of a service that are in rotation.
pub(crate) fn servers(catalog: &Catalog, service: &Name, resolve: Resolve<'_>) -> Servers {
    let weight = |endpoint: &Endpoint| match endpoint.health() {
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
        let name = if endpoint.origin == Origin::Group { endpoint.id.to_string() } else { endpoint.unique_name() };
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
    let has_endpoint = |route: &Name| {
        current.iter().any(|it| it.route == *route && matches!(it.of, Subject::Server(_)) && it.weight.is_some())
    };
    let own = || current.iter().chain(old).filter(is_own);
    let mut waiting =
        current.iter().filter(|it| it.of == Subject::WaitingRoom && it.active > 0 && !has_endpoint(&it.route));
    let is_awaited = waiting.any(|room| own().any(|it| it.route == room.route));
    Some(DrainReport { endpoint: revision, is_busy: own().any(|it| it.active > 0), is_awaited })
}

pub(crate) fn server_id(route: &Name, server: &str) -> String {
    format!("{BACKEND_PREFIX}{route}/{server}")
}

pub(crate) fn endpoint_of(server: &str) -> &str {
    server.split_once(':').map_or(server, |(endpoint, _)| endpoint)
}

fn protocol_option(protocol: RouteProtocol) -> &'static str {
    match protocol {
        RouteProtocol::Http => "",
        RouteProtocol::Http2 | RouteProtocol::Grpc => " proto h2",
    }
}

//! The calls of this node's instances to services. The address and the port that were called choose the backend.

use super::{Files, HANDOVER};
use crate::decide::backend_id::BackendId;
use crate::decide::rotation::{ServerOptions, Servers};
use regrow_model::Name;
use regrow_model::link::{LOOPBACK, LinkPorts, NAMED, PORT};
use regrow_scheduler::network::NodeRouting;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

/// Longest wait of a connection for an instance in rotation.
const WAIT_MS: u32 = 30_000;
/// A second apart if there is one server. A container without a check is in rotation before it listens.
const RETRIES: u32 = 15;
/// The kernel forgets the translation of a half-closed connection after a minute of silence.
const KEEPALIVE: &str = "30s";

/// The part of a [`NodeRouting`] that only a reload can change.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Links {
    listeners: BTreeSet<Ipv4Addr>,
    services: BTreeMap<Ipv4Addr, (Name, Option<LinkPorts>)>,
}

impl Links {
    pub(crate) fn of(routing: &NodeRouting) -> Links {
        let services = routing.links.iter().map(|(address, link)| (*address, (link.service.clone(), link.ports)));
        Links { listeners: routing.listeners.clone(), services: services.collect() }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.services.is_empty()
    }

    /// How many services are called.
    pub(crate) fn count(&self) -> usize {
        BTreeSet::from_iter(self.services.values().map(|(service, _)| service)).len()
    }

    /// The backends, each with its service.
    pub(crate) fn backends(&self) -> BTreeMap<BackendId, &Name> {
        let mut all = BTreeMap::new();
        for (service, ports) in self.services.values() {
            all.insert(BackendId::Service(service.clone()), service);
            all.extend(
                matches!(ports, Some(LinkPorts::Inside { .. }))
                    .then(|| (BackendId::Containers(service.clone()), service)),
            );
        }
        all
    }

    pub(super) fn render(&self, out: &mut Files, servers: &dyn Fn(&BackendId, &Name) -> Servers) {
        if self.is_empty() {
            return;
        }
        self.frontend(out);
        for (backend, service) in self.backends() {
            put!(out, "backend {backend}");
            put!(out, "  mode tcp");
            put!(out, "  option srvtcpka");
            put!(out, "  srvtcpka-idle {KEEPALIVE}");
            put!(out, "  retries {RETRIES}");
            put!(out, "  tcp-request inspect-delay {}", 2 * WAIT_MS);
            put!(out, "  tcp-request content lua.wait {backend} {WAIT_MS} if {{ nbsrv eq 0 }}");
            // An old worker learns of no new server.
            put!(out, "  server {HANDOVER} unix@run/links weight 0 send-proxy-v2");
            put!(out, "  use-server {HANDOVER} if {{ stopping }}");
            for (name, server) in servers(&backend, service) {
                put!(out, "  server {name} {}", server.settings(&name, ServerOptions::PLAIN));
            }
            put!(out, "");
        }
    }

    fn frontend(&self, out: &mut Files) {
        let (mut at_common_port, mut at_own_port, mut at_other_ports) = (Vec::new(), Vec::new(), Vec::new());
        for (address, (service, ports)) in &self.services {
            let endpoints = BackendId::Service(service.clone());
            let (port, others) = match *ports {
                None => (None, None),
                Some(LinkPorts::Drawn) => (None, Some(endpoints.clone())),
                Some(LinkPorts::Fixed(port)) => (Some(port), None),
                Some(LinkPorts::Inside { published }) => (published, Some(BackendId::Containers(service.clone()))),
            };
            at_common_port.push(format!("{address} {endpoints}"));
            at_own_port.extend(port.map(|port| format!("{endpoints} if {{ dst_port {port} }} {{ dst {address} }}")));
            at_other_ports.extend(others.map(|backend| format!("{address} {backend}")));
        }
        let at_common_port = out.list("services at their common port", at_common_port);
        let at_other_ports = out.list("services at other ports", at_other_ports);
        put!(out, "frontend links");
        put!(out, "  id 5");
        put!(out, "  mode tcp");
        put!(out, "  no option idle-close-on-response");
        put!(out, "  option clitcpka");
        put!(out, "  clitcpka-idle {KEEPALIVE}");
        put!(out, "  timeout client 8d");
        put!(out, "  timeout client-fin 8d");
        // It must load also when somebody has removed the routes to these addresses. With a socket for each thread,
        // a new connection need not wake a second one.
        self.listeners.iter().for_each(|address| put!(out, "  bind {address}:{PORT} transparent shards by-thread"));
        put!(out, "  bind unix@run/links accept-proxy");
        put!(out, "  tcp-request session reject unless {{ src {NAMED} {LOOPBACK} 127.0.0.1 }}");
        put!(out, "  use_backend %[dst,map_ip({at_common_port})] if {{ dst_port {PORT} }}");
        at_own_port.iter().for_each(|rule| put!(out, "  use_backend {rule}"));
        put!(out, "  use_backend %[dst,map_ip({at_other_ports})]\n");
    }
}

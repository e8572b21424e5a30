//! Keeps the firewall of the node's sandboxes and closed ports loaded, and notifies the starts that wait for it.

use super::loaded::Loaded;
use crate::client::iptables;
use crate::client::may_change;
use crate::decide::chains::Rules;
use crate::decide::family::IpFamily;
use crate::decide::sandbox::{KernelState, SandboxInputs, container_bridges, tunnel_ports};
use crate::error::NetworkError;
use futures_util::future::join_all;
use regrow_model::Name;
use regrow_model::sandbox::AppTraffic;
use regrow_node::port::is_taken;
use regrow_node::sandbox::{Leases, SandboxFirewall};
use regrow_scheduler::network::NodeSandboxes;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// The chains are apart from those for names, so that a kernel which lacks one of their modules still serves the other apps.
pub(super) struct SandboxRules {
    id: String,
    /// An empty folder that exists from the first sandbox on. The rules then stay, because a process can outlive its records.
    marker: PathBuf,
    loaded: Loaded<BTreeMap<IpFamily, Rules>>,
    /// Those that the last rules close.
    closed_ports: BTreeSet<u16>,
}

impl SandboxRules {
    pub(super) fn new(agent_id: &str, folder: &Path) -> SandboxRules {
        SandboxRules {
            id: format!("APP-{agent_id}"),
            marker: folder.join("sandboxes"),
            loaded: Loaded(None),
            closed_ports: BTreeSet::new(),
        }
    }

    pub(super) async fn load(
        &mut self,
        inputs: &SandboxInputs<'_>,
        firewall: &SandboxFirewall,
    ) -> Result<(), NetworkError> {
        let apps = inputs.sandboxes.apps();
        let closed_ports = inputs.sandboxes.closed_ports();
        let needs_rules = !apps.is_empty() || !closed_ports.is_empty();
        firewall.begin_load(&apps, &closed_ports);
        let mut result = Ok(());
        if needs_rules || self.marker.exists() {
            let facts = KernelState {
                tunnel_ports: tunnel_ports(&kernel_table("udp")),
                container_bridges: if closed_ports.is_empty() {
                    BTreeSet::new()
                } else {
                    container_bridges(&kernel_table("dev"))
                },
                taken_ports: self.taken_ports(inputs.sandboxes),
            };
            self.closed_ports = &closed_ports - &facts.taken_ports;
            let wanted = families().map(|family| (family, inputs.rules(&self.id, family, &facts)));
            result = self.load_if_due(wanted.collect()).await;
        }
        firewall.end_load(apps, closed_ports, result.as_ref().err().map(ToString::to_string));
        result
    }

    /// To close such a port would cut off its program, which can be sshd. The instance's start finds it taken too.
    fn taken_ports(&self, sandboxes: &NodeSandboxes) -> BTreeSet<u16> {
        let new = sandboxes.sockets_to_close().filter(|socket| !self.closed_ports.contains(&socket.port()));
        new.filter(|socket| is_taken(*socket)).map(|socket| socket.port()).collect()
    }

    /// Called when the node has stopped for good.
    pub(super) async fn remove(&self) -> Result<(), NetworkError> {
        if !self.marker.exists() {
            return Ok(());
        }
        for family in families() {
            iptables::remove(family, &self.id).await?;
        }
        std::fs::remove_dir(&self.marker).map_err(|error| NetworkError::file("remove", &self.marker, error))
    }

    async fn load_if_due(&mut self, wanted: BTreeMap<IpFamily, Rules>) -> Result<(), NetworkError> {
        may_change()?;
        if self.loaded.is_due(&wanted).is_none() {
            return self.loaded.result();
        }
        let loaded = |family| self.loaded.value()?.get(family);
        let loads = wanted.iter().map(|(family, rules)| iptables::load(*family, &self.id, rules, loaded(family)));
        let results = join_all(loads).await;
        // A full disk must not keep an app from restarting.
        if results.iter().any(Result::is_ok)
            && let Err(error) = std::fs::create_dir_all(&self.marker)
        {
            tracing::warn!("cannot create {}: {error}", self.marker.display());
        }
        self.loaded.set(wanted, results.into_iter().collect())
    }
}

pub(super) fn traffic_by_app(leases: &Leases) -> BTreeMap<Name, AppTraffic> {
    let mut apps = BTreeMap::<Name, AppTraffic>::new();
    for (app, traffic) in leases.values() {
        apps.entry(app.clone()).or_default().merge(traffic);
    }
    apps
}

fn kernel_table(name: &str) -> String {
    String::from_utf8_lossy(&std::fs::read(format!("/proc/net/{name}")).unwrap_or_default()).into_owned()
}

/// A kernel can be started without IPv6.
fn families() -> impl Iterator<Item = IpFamily> {
    let has_ipv6 = Path::new("/proc/net/if_inet6").exists();
    [IpFamily::V4].into_iter().chain(has_ipv6.then_some(IpFamily::V6))
}

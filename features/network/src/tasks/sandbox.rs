//! Keeps the firewall of the node's sandboxes and closed ports loaded, and notifies the starts that wait for it.

use super::loaded::Loaded;
use crate::client::iptables;
use crate::client::may_change;
use crate::decide::chains::Rules;
use crate::decide::family::IpFamily;
use crate::decide::sandbox::{SandboxInputs, tunnel_ports};
use crate::error::NetworkError;
use futures_util::future::join_all;
use regrow_model::Name;
use regrow_model::sandbox::AppTraffic;
use regrow_node::sandbox::{Leases, SandboxFirewall};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The chains are apart from those for names, so that a kernel which lacks one of their modules still serves the other apps.
pub(super) struct SandboxRules {
    id: String,
    /// An empty folder that exists from the first sandbox on. The rules then stay, because a process can outlive its records.
    marker: PathBuf,
    loaded: Loaded<BTreeMap<IpFamily, Rules>>,
}

impl SandboxRules {
    pub(super) fn new(agent_id: &str, folder: &Path) -> SandboxRules {
        SandboxRules { id: format!("APP-{agent_id}"), marker: folder.join("sandboxes"), loaded: Loaded(None) }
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
            let sockets = std::fs::read("/proc/net/udp").unwrap_or_default();
            let tunnel_ports = tunnel_ports(&String::from_utf8_lossy(&sockets));
            let wanted = families().map(|family| (family, inputs.rules(&self.id, family, &tunnel_ports)));
            result = self.load_if_due(wanted.collect()).await;
        }
        firewall.end_load(apps, closed_ports, result.as_ref().err().map(ToString::to_string));
        result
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

/// A kernel can be started without IPv6.
fn families() -> impl Iterator<Item = IpFamily> {
    let has_ipv6 = Path::new("/proc/net/if_inet6").exists();
    [IpFamily::V4].into_iter().chain(has_ipv6.then_some(IpFamily::V6))
}

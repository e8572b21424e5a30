//! A program with a sandbox or a closed port starts only when the node's firewall has its rules. The feature `network` loads them.

use super::error::{FirewallError, SandboxError};
use regrow_model::observed::WorldError;
use regrow_model::sandbox::AppTraffic;
use regrow_model::{Name, Workload};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;

/// Another program can hold the lock of iptables for some seconds.
const WAITS_MAX: u32 = 10;
/// A failed load is repeated within this time.
const WAIT: Duration = Duration::from_secs(2);

/// The app and the traffic of each lease, by its id.
pub type Leases = BTreeMap<u64, (Name, AppTraffic)>;

/// Between those who start sandboxed programs, and the task that loads their rules.
#[derive(Debug, Default)]
pub struct SandboxFirewall {
    next_id: AtomicU64,
    leases: watch::Sender<Leases>,
    state: watch::Sender<FirewallState>,
}

/// Keeps the rules of a program that has no assignment, until it is dropped.
#[derive(Debug)]
pub struct FirewallLease {
    id: u64,
    leases: watch::Sender<Leases>,
}

#[derive(Debug, Default)]
struct FirewallState {
    /// The traffic that the kernel allows to each app.
    loaded: BTreeMap<Name, AppTraffic>,
    /// The ports of instances without a sandbox that only nodes reach.
    closed_ports: BTreeSet<u16>,
    /// Why the last load has failed.
    problem: Option<String>,
}

impl SandboxFirewall {
    /// Waits until the kernel confines an app, and allows this traffic.
    pub async fn lease(&self, app: &Name, traffic: AppTraffic) -> Result<FirewallLease, WorldError> {
        if !rustix::process::geteuid().is_root() {
            return Err(SandboxError::NotRoot.into());
        }
        let lease = FirewallLease { id: self.next_id.fetch_add(1, Ordering::Relaxed), leases: self.leases.clone() };
        self.leases.send_modify(|leases| _ = leases.insert(lease.id, (app.clone(), traffic.clone())));

        let is_loaded = |state: &FirewallState| state.loaded.get(app).is_some_and(|loaded| loaded.contains(&traffic));
        self.wait_for(is_loaded).await.map_err(SandboxError::Firewall)?;
        Ok(lease)
    }

    /// The same for an instance or a command of a group; `None`: it has no sandbox.
    pub(crate) async fn lease_for(
        &self,
        group: &Name,
        workload: &Workload,
    ) -> Result<Option<FirewallLease>, WorldError> {
        let Some(sandbox) = workload.sandbox() else { return Ok(None) };
        self.lease(&sandbox.app.name, AppTraffic::of(group, workload, &sandbox.app)).await.map(Some)
    }

    /// Waits until only nodes reach the port of an instance without a sandbox.
    pub(crate) async fn wait_until_closed(&self, port: u16) -> Result<(), WorldError> {
        let is_closed = |state: &FirewallState| state.closed_ports.contains(&port);
        Ok(self.wait_for(is_closed).await.map_err(SandboxError::OpenPort)?)
    }

    async fn wait_for(&self, has_rules: impl Fn(&FirewallState) -> bool) -> Result<(), FirewallError> {
        let mut state = self.state.subscribe();
        for _ in 0..WAITS_MAX {
            if timeout(WAIT, state.wait_for(|state| state.problem.is_none() && has_rules(state))).await.is_ok() {
                return Ok(());
            }
            if let Some(why) = self.problem() {
                return Err(FirewallError::Load(why));
            }
        }
        Err(FirewallError::Timeout)
    }

    /// Changes when a lease begins or ends.
    pub fn leases(&self) -> watch::Receiver<Leases> {
        self.leases.subscribe()
    }

    /// Called before the rules of these apps and ports are loaded. No program may start on a rule that is about to be removed.
    pub fn begin_load(&self, apps: &BTreeMap<Name, AppTraffic>, closed_ports: &BTreeSet<u16>) {
        let stays = |app: &Name, loaded: &mut AppTraffic| apps.get(app).is_some_and(|next| next.contains(loaded));
        self.state.send_modify(|state| {
            state.loaded.retain(stays);
            state.closed_ports.retain(|port| closed_ports.contains(port));
        });
    }

    /// Called with the result of that load.
    pub fn end_load(&self, apps: BTreeMap<Name, AppTraffic>, closed_ports: BTreeSet<u16>, problem: Option<String>) {
        self.state.send_replace(FirewallState { loaded: apps, closed_ports, problem });
    }

    /// Why the last load has failed.
    pub fn problem(&self) -> Option<String> {
        self.state.borrow().problem.clone()
    }
}

impl Drop for FirewallLease {
    fn drop(&mut self) {
        self.leases.send_modify(|leases| _ = leases.remove(&self.id));
    }
}

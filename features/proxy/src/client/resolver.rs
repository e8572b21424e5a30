//! The addresses of endpoints that are registered by host name. A slow DNS server delays no other endpoint.

use regrow_sys::lock;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::sync::Notify;

const REFRESH: Duration = Duration::from_secs(30);
const LOOKUP_MAX: Duration = Duration::from_secs(10);

/// Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct Resolver {
    hosts: Arc<Mutex<BTreeMap<String, Host>>>,
    /// Notified when a host has other addresses.
    pub(crate) changed: Arc<Notify>,
}

#[derive(Default)]
struct Host {
    addresses: Vec<IpAddr>,
    asked: Option<Instant>,
}

/// Why the system's resolver has given no address.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LookupError {
    #[error("DNS does not answer")]
    Timeout,
    #[error("{}", resolver_reason(.0))]
    Failed(io::Error),
}

impl Resolver {
    /// The last known addresses. Looks them up in the background if they are old.
    pub(crate) fn addresses(&self, name: &str) -> Vec<IpAddr> {
        if let Ok(address) = name.parse() {
            return vec![address];
        }
        let mut hosts = lock(&self.hosts);
        let host = hosts.entry(name.to_owned()).or_default();
        if host.asked.is_none_or(|at| at.elapsed() > REFRESH) {
            host.asked = Some(Instant::now());
            regrow_agent::task::spawn(self.clone().refresh(name.to_owned()));
        }
        host.addresses.clone()
    }

    /// Forgets the hosts that no endpoint has any more. Returns whether any are left.
    pub(crate) fn prune(&self) -> bool {
        let mut hosts = lock(&self.hosts);
        hosts.retain(|_, host| host.asked.is_some_and(|at| at.elapsed() < 10 * REFRESH));
        !hosts.is_empty()
    }

    async fn refresh(self, name: String) {
        let Ok(mut addresses) = lookup(&name).await else { return };
        // Many servers do not listen on the IPv6 address of their host.
        if addresses.iter().any(IpAddr::is_ipv4) {
            addresses.retain(IpAddr::is_ipv4);
        }
        if let Some(host) = lock(&self.hosts).get_mut(&name).filter(|host| host.addresses != addresses) {
            host.addresses = addresses;
            self.changed.notify_one();
        }
    }
}

/// Asks the system's resolver.
pub(crate) async fn lookup(name: &str) -> Result<Vec<IpAddr>, LookupError> {
    let response = tokio::time::timeout(LOOKUP_MAX, tokio::net::lookup_host((name, 0))).await;
    let response = response.map_err(|_| LookupError::Timeout)?;
    let found = response.map_err(LookupError::Failed)?;
    Ok(found.map(|it| it.ip()).collect::<BTreeSet<_>>().into_iter().collect())
}

/// The resolver's own words, without the prefix that the standard library adds.
fn resolver_reason(error: &io::Error) -> String {
    error.to_string().rsplit(": ").next().unwrap_or_default().to_lowercase()
}

//! The addresses of containers, and the names in their `/etc/hosts`.

use super::engine::{self, refused};
use super::{Containers, create};
use crate::error::io_error;
use bollard::Docker;
use bollard::models::ContainerSummary;
use bollard::query_parameters::ListContainersOptionsBuilder;
use regrow_model::container::Container;
use regrow_model::observed::WorldError;
use regrow_model::{InstanceId, Name};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::io::{Read, Write};
use std::net::Ipv4Addr;
use std::path::Path;
use tokio::sync::watch;

const HOSTS: &str = "/etc/hosts";
/// A container can write to that file. More of it is not read.
const HOSTS_BYTES_MAX: u64 = 4 << 20;

/// A container of this agent that runs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ContainerAddress {
    /// Its group.
    pub group: Name,
    /// Its slot and incarnation; `None`: it runs a one-off command.
    pub instance: Option<(InstanceId, u64)>,
    /// One for each of its networks.
    pub addresses: BTreeSet<Ipv4Addr>,
}

impl Containers {
    /// Changes when a container starts or ends.
    pub fn changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    /// Those that the node reaches: a rootless engine hides its networks.
    pub async fn addresses(&self) -> Result<Vec<ContainerAddress>, WorldError> {
        let client = self.engine.client().await?;
        if self.is_rootless(&client).await? {
            return Ok(Vec::new());
        }
        let filters = HashMap::from([("label", vec![create::owner_filter(&self.data)])]);
        let all = engine::list(&client, Some(ListContainersOptionsBuilder::default().filters(&filters).build())).await;
        Ok(all.map_err(|source| refused("cannot list containers", &source))?.into_iter().filter_map(address).collect())
    }

    /// Adds the names that an instance's container lacks.
    pub async fn add_hosts(
        &self,
        instance: &InstanceId,
        incarnation: u64,
        container: &Container,
    ) -> Result<(), WorldError> {
        let Some(running) = self.container(instance, incarnation) else { return Ok(()) };
        let client = self.engine.client().await?;
        let hosts = self.usable_hosts(&client, container).await?;
        let found = engine::inspect(&client, &running.id.to_string()).await;
        let path = found.map_err(|source| refused("cannot inspect its container", &source))?.hosts_path;
        let Some(path) = path.filter(|path| !path.is_empty() && !hosts.is_empty()) else { return Ok(()) };
        crate::blocking(move || {
            append(&path, hosts).map_err(|source| io_error(format!("cannot add to {path}"), &source))
        })
        .await?
    }

    /// The names of a container, or none if it cannot reach the node's addresses. It then keeps those of Docker.
    pub(super) async fn usable_hosts(
        &self,
        client: &Docker,
        container: &Container,
    ) -> Result<BTreeMap<String, Ipv4Addr>, WorldError> {
        let has_own_file = container.mounts.iter().any(|mount| Path::new(HOSTS).starts_with(&mount.target));
        if container.connectivity.hosts.is_empty() || has_own_file || self.is_rootless(client).await? {
            return Ok(BTreeMap::new());
        }
        let all = client.list_networks(None).await.map_err(|source| refused("cannot list networks", &source))?;
        let own =
            all.iter().filter(|network| network.name.as_ref().is_some_and(|name| container.networks.contains(name)));
        let is_routed = container.networks.is_empty()
            || own.clone().all(|it| it.driver.as_deref() == Some("bridge"))
                && own.clone().any(|it| it.internal != Some(true));
        Ok(if is_routed { container.connectivity.hosts.clone() } else { BTreeMap::new() })
    }

    async fn is_rootless(&self, client: &Docker) -> Result<bool, WorldError> {
        let ask = || async {
            let info = client.info().await.map_err(|source| refused("cannot ask Docker about itself", &source))?;
            Ok(info.security_options.iter().flatten().any(|option| option == "name=rootless"))
        };
        self.is_rootless.get_or_try_init(ask).await.copied()
    }
}

/// The entries of `--add-host` for these names.
pub(super) fn entries(hosts: BTreeMap<String, Ipv4Addr>) -> impl Iterator<Item = (String, String)> {
    hosts.into_iter().map(|(name, address)| (name, address.to_string()))
}

fn address(container: ContainerSummary) -> Option<ContainerAddress> {
    let (labels, networks) = (container.labels?, container.network_settings?.networks?);
    let instance =
        || Some((labels.get(create::INSTANCE)?.parse().ok()?, labels.get(create::INCARNATION)?.parse().ok()?));
    Some(ContainerAddress {
        group: labels.get(create::GROUP)?.parse().ok()?,
        instance: instance(),
        addresses: networks.into_values().filter_map(|network| network.ip_address?.parse().ok()).collect(),
    })
}

/// The container has the file mounted, so it must not be replaced.
fn append(path: &str, mut hosts: BTreeMap<String, Ipv4Addr>) -> std::io::Result<()> {
    let (mut file, mut bytes) = (std::fs::File::options().read(true).append(true).open(path)?, Vec::new());
    (&file).take(HOSTS_BYTES_MAX).read_to_end(&mut bytes)?;
    for line in String::from_utf8_lossy(&bytes).lines() {
        line.split_whitespace().skip(1).for_each(|name| _ = hosts.remove(name));
    }
    file.write_all(String::from_iter(hosts.iter().map(|(name, address)| format!("{address}\t{name}\n"))).as_bytes())
}

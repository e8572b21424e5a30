//! The prerequisites for creating a container: networks, volumes, an address, and its image's declarations.

use super::{Containers, create, volume};
use crate::error::error;
use bollard::Docker;
use bollard::models::ImageInspect;
use regrow_model::container::{Container, Mount, escapes_backup};
use regrow_model::observed::{WorldError, WorldErrorKind};
use regrow_model::{Digest, InstanceId};
use std::path::Path;

impl Containers {
    /// Creates what is missing. Returns the container with all that depends on the node and the image filled in.
    pub async fn prepare(
        &self,
        client: &Docker,
        instance: &InstanceId,
        container: &Container,
        image: &ImageInspect,
    ) -> Result<Container, WorldError> {
        let mut container = Container { image: super::image::fixed_name(image), ..container.clone() };
        if let Some(publish) = &mut container.publish {
            publish.address = ip_address(&publish.address).await?;
        }
        self.create_networks(client, &container).await?;
        let hosts = self.usable_hosts(client, Some(instance), &container).await?;
        container.settings.extra_hosts.extend(super::network::entries(hosts));
        self.mounts(client, &container).await?;
        let config = image.config.clone().unwrap_or_default();
        for target in config.volumes.unwrap_or_default() {
            let in_memory = container.settings.tmpfs.iter().filter_map(|folder| folder.split(':').next());
            let mut mounted = container.mounts.iter().map(|mount| mount.target.as_str()).chain(in_memory);
            if !mounted.any(|mounted| Path::new(mounted) == Path::new(&target)) {
                let mount = self.image_volume(client, instance, &container, target).await?;
                container.mounts.push(mount);
            }
        }
        for (name, _) in config.env.iter().flatten().filter_map(|variable| variable.split_once('=')) {
            container.default_environment.remove(name);
        }
        Ok(container)
    }

    /// The same for a one-off command.
    pub(super) async fn prepare_one_off(&self, client: &Docker, container: &Container) -> Result<(), WorldError> {
        self.create_networks(client, container).await?;
        self.mounts(client, container).await
    }

    /// Creates the volumes that hold no data. All else must exist, because Docker would create it empty.
    async fn mounts(&self, client: &Docker, container: &Container) -> Result<(), WorldError> {
        for mount in &container.mounts {
            let source = &mount.source;
            let exists = if !mount.is_volume() {
                // Docker may see what the agent's user may not.
                Path::new(source).try_exists().unwrap_or(true)
            } else if mount.is_data {
                volume::inspect(client, source).await?.is_some()
            } else {
                volume::create_if_missing(client, source, create::owner(&self.data)).await?;
                true
            };
            if !exists {
                return Err(error(
                    WorldErrorKind::NotFound,
                    format!("cannot mount {source}: it does not exist on this node"),
                ));
            }
        }
        Ok(())
    }

    /// A volume of the slot for a `VOLUME` of the image. Docker would give each container a new, empty one, and a database
    /// would lose its data with each restart.
    async fn image_volume(
        &self,
        client: &Docker,
        instance: &InstanceId,
        container: &Container,
        target: String,
    ) -> Result<Mount, WorldError> {
        let digest = Digest::of([self.data.as_os_str().as_encoded_bytes(), target.as_bytes()]);
        let source = format!("regrow-{instance}-{}", digest.short());
        let data = Vec::from_iter(container.mounts.iter().filter(|it| it.is_data).map(|it| it.target.as_str()));
        let is_unwanted = container.refuses_unnamed_volumes && escapes_backup(&container.image_name, &target, &data);
        if is_unwanted && volume::inspect(client, &source).await?.is_none() {
            let text = format!(
                "its image has the volume {target}, which would have no backup; to keep its files, add \
                 `volumes: [\"{}-data:{target}\"]`; for a cache, `tmpfs: [{target}]`",
                instance.group
            );
            return Err(error(WorldErrorKind::Refused, text));
        }
        let mut labels = create::owner(&self.data);
        labels.insert(create::GROUP.to_owned(), instance.group.to_string());
        volume::create_if_missing(client, &source, labels).await?;
        Ok(Mount { source, target, read_only: false, is_data: false })
    }
}

/// A node's address can be a name, which Docker would take for `0.0.0.0`.
async fn ip_address(address: &str) -> Result<String, WorldError> {
    let all = tokio::net::lookup_host((address.trim_matches(['[', ']']), 0)).await;
    let first = all.ok().and_then(|all| all.min_by_key(std::net::SocketAddr::is_ipv6));
    let unknown = || error(WorldErrorKind::NotFound, format!("cannot publish its port: {address} has no IP address"));
    first.map(|first| first.ip().to_string()).ok_or_else(unknown)
}

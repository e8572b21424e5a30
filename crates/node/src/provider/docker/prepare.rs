//! The prerequisites for creating a container: networks, volumes, an address, and its image's declarations.

use super::engine::{self, found, refused};
use super::record::State;
use super::{Containers, create};
use crate::error::{error, io_error};
use bollard::Docker;
use bollard::models::{ImageInspect, NetworkCreateRequest, VolumeCreateRequest};
use regrow_model::container::{Container, Mount};
use regrow_model::observed::{WorldError, WorldErrorKind};
use regrow_model::{Digest, InstanceId};
use std::collections::HashMap;
use std::path::Path;

impl Containers {
    /// Creates what is missing. Returns the container with all that depends on the node and the image filled in.
    pub async fn prepare(
        &self,
        client: &Docker,
        instance: &InstanceId,
        container: &Container,
        image: &ImageInspect,
        state: &mut State,
    ) -> Result<Container, WorldError> {
        let mut container = Container { image: super::image::fixed_name(image), ..container.clone() };
        if let Some(publish) = &mut container.publish {
            publish.address = ip_address(&publish.address).await?;
        }
        for network in container.networks.iter().filter(|network| *network != "host") {
            self.network(client, network).await?;
        }
        let hosts = self.usable_hosts(client, Some(instance), &container).await?;
        container.settings.extra_hosts.extend(super::network::entries(hosts));
        for mount in &container.mounts {
            let has_had_data = mount.is_data && state.data.as_ref().is_none_or(|data| data.contains(&mount.source));
            if mount.is_data && !has_had_data {
                must_be_unused(client, instance, mount).await?;
            }
            match mount.is_volume() {
                true => volume(client, &mount.source, has_had_data, create::owner(&self.data)).await?,
                false => folder(mount, has_had_data, container.user.as_deref())?,
            }
        }
        let data = container.mounts.iter().filter(|mount| mount.is_data).map(|mount| mount.source.clone());
        state.data.get_or_insert_default().extend(data);
        let config = image.config.clone().unwrap_or_default();
        for target in config.volumes.unwrap_or_default() {
            let in_memory = container.settings.tmpfs.iter().filter_map(|folder| folder.split(':').next());
            let mut mounted = container.mounts.iter().map(|mount| mount.target.as_str()).chain(in_memory);
            if !mounted.any(|mounted| Path::new(mounted) == Path::new(&target)) {
                container.mounts.push(self.image_volume(client, instance, target).await?);
            }
        }
        for (name, _) in config.env.iter().flatten().filter_map(|variable| variable.split_once('=')) {
            container.default_environment.remove(name);
        }
        Ok(container)
    }

    /// The same for a one-off command. It creates no volume for data: an instance would take the empty one for its own.
    pub(super) async fn prepare_one_off(&self, client: &Docker, container: &Container) -> Result<(), WorldError> {
        for network in container.networks.iter().filter(|network| *network != "host") {
            self.network(client, network).await?;
        }
        for mount in &container.mounts {
            match mount.is_volume() {
                true => volume(client, &mount.source, mount.is_data, create::owner(&self.data)).await?,
                false => folder(mount, mount.is_data, None)?,
            }
        }
        Ok(())
    }

    async fn network(&self, client: &Docker, name: &str) -> Result<(), WorldError> {
        let _creating = self.networks.lock().await;
        let cannot = format!("cannot create the network {name}");
        // To inspect it would find the networks whose ids begin with a name such as `db`, and fail if there are two.
        let all = client.list_networks(None).await.map_err(|source| refused(&cannot, &source))?;
        if !all.iter().any(|known| known.name.as_deref() == Some(name)) {
            let labels = Some(create::owner(&self.data));
            let request = NetworkCreateRequest { name: name.to_owned(), labels, ..Default::default() };
            client.create_network(request).await.map_err(|source| refused(&cannot, &source))?;
        }
        Ok(())
    }

    /// A volume of the slot for a `VOLUME` of the image. Docker would give each container a new, empty one, and a database
    /// would lose its data with each restart.
    async fn image_volume(&self, client: &Docker, instance: &InstanceId, target: String) -> Result<Mount, WorldError> {
        let digest = Digest::of([self.data.as_os_str().as_encoded_bytes(), target.as_bytes()]);
        let source = format!("regrow-{instance}-{}", digest.short());
        let mut labels = create::owner(&self.data);
        labels.insert(create::GROUP.to_owned(), instance.group.to_string());
        volume(client, &source, false, labels).await?;
        Ok(Mount { source, target, read_only: false, is_data: false })
    }
}

/// Refuses to take over data that somebody else's container still writes to: two databases would damage it. Folders are often
/// shared on purpose, so for them only Compose's service of the same name counts.
async fn must_be_unused(client: &Docker, instance: &InstanceId, mount: &Mount) -> Result<(), WorldError> {
    for other in engine::list(client, None).await.map_err(|source| refused("cannot list containers", &source))? {
        let labels = other.labels.unwrap_or_default();
        let is_predecessor =
            labels.get("com.docker.compose.service").is_some_and(|name| name == instance.group.as_str());
        let mut written = other.mounts.into_iter().flatten().filter(|it| it.rw == Some(true));
        let writes = written.any(|it| it.name.or(it.source).as_ref() == Some(&mount.source));
        if writes && !labels.contains_key(create::INSTANCE) && (mount.is_volume() || is_predecessor) {
            let (name, data) = (other.names.unwrap_or_default().concat().replace('/', ""), &mount.source);
            return Err(error(
                WorldErrorKind::Refused,
                format!("container {name} still writes to {data}: stop it first"),
            ));
        }
    }
    Ok(())
}

/// Data that was there and is not any more is an error: the program would start as if it were new.
async fn volume(
    client: &Docker,
    name: &str,
    has_had_data: bool,
    labels: HashMap<String, String>,
) -> Result<(), WorldError> {
    if found(&format!("cannot inspect the volume {name}"), client.inspect_volume(name).await)?.is_some() {
        return Ok(());
    }
    if has_had_data {
        let text = format!(
            "its volume {name} is missing: restore it, or run `docker volume create {name}` to start without the data"
        );
        return Err(error(WorldErrorKind::NotFound, text));
    }
    let request = VolumeCreateRequest { name: Some(name.to_owned()), labels: Some(labels), ..Default::default() };
    match client.create_volume(request).await {
        // Podman refuses one that another instance has just created.
        Err(source) if client.inspect_volume(name).await.is_err() => {
            Err(refused(&format!("cannot create the volume {name}"), &source))
        }
        Ok(_) | Err(_) => Ok(()),
    }
}

fn folder(mount: &Mount, has_had_data: bool, user: Option<&str>) -> Result<(), WorldError> {
    let path = &mount.source;
    // Docker may see what the agent's user may not.
    if Path::new(path).try_exists().unwrap_or(true) {
        return Ok(());
    }
    let text = match (mount.is_data, has_had_data) {
        (true, false) => {
            std::fs::create_dir_all(path).map_err(|source| io_error(format!("cannot create {path}"), &source))?;
            // Names of users have a meaning only inside. An agent that is not root cannot give the folder away.
            let mut ids = user.unwrap_or_default().split(':').map(|id| id.parse().ok());
            let _ = std::os::unix::fs::chown(path, ids.next().flatten(), ids.next().flatten());
            return Ok(());
        }
        (true, true) => {
            format!("its data folder {path} is missing: mount its disk, or create the folder to start without the data")
        }
        (false, _) => format!("cannot mount {path}: it does not exist on this node"),
    };
    Err(error(WorldErrorKind::NotFound, text))
}

/// A node's address can be a name, which Docker would take for `0.0.0.0`.
async fn ip_address(address: &str) -> Result<String, WorldError> {
    let all = tokio::net::lookup_host((address.trim_matches(['[', ']']), 0)).await;
    let first = all.ok().and_then(|all| all.min_by_key(std::net::SocketAddr::is_ipv6));
    let unknown = || error(WorldErrorKind::NotFound, format!("cannot publish its port: {address} has no IP address"));
    first.map(|first| first.ip().to_string()).ok_or_else(unknown)
}

//! Docker's volumes.

use super::engine::{self, found, refused};
use super::{Containers, create};
use crate::data::BackingFiles;
use crate::error::error;
use bollard::Docker;
use bollard::models::{Volume, VolumeCreateRequest};
use regrow_model::InstanceId;
use regrow_model::data::{DataKind, DataLocation};
use regrow_model::observed::{WorldError, WorldErrorKind};
use std::collections::HashMap;
use std::path::PathBuf;

impl Containers {
    /// Where the files of a volume are.
    pub(crate) async fn volume_storage(&self, name: &str) -> Result<BackingFiles, WorldError> {
        let client = self.engine.client().await?;
        let Some(volume) = inspect(&client, name).await? else { return Ok(BackingFiles::NoVolume) };
        let path = PathBuf::from(volume.mountpoint);
        let is_plain_folder = volume.driver == "local" && volume.options.is_empty() && path.is_dir();
        Ok(if is_plain_folder { BackingFiles::Path(path) } else { BackingFiles::HiddenVolume })
    }

    /// Creates a volume, unless it exists.
    pub(crate) async fn create_volume(&self, name: &str) -> Result<(), WorldError> {
        let client = self.engine.client().await?;
        create_if_missing(&client, name, create::owner(&self.data)).await
    }

    /// Refuses to take over data that somebody else's container still writes to: two databases would damage it. Folders are
    /// often shared on purpose, so for them only Compose's service of the same name counts.
    pub(crate) async fn must_be_unused(
        &self,
        instance: &InstanceId,
        location: &DataLocation,
    ) -> Result<(), WorldError> {
        let client = self.engine.client().await?;
        for other in engine::list(&client, None).await.map_err(|source| refused("cannot list containers", &source))? {
            let labels = other.labels.unwrap_or_default();
            let is_predecessor =
                labels.get("com.docker.compose.service").is_some_and(|name| name == instance.group.as_str());
            let mut written = other.mounts.into_iter().flatten().filter(|mount| mount.rw == Some(true));
            let writes = written.any(|mount| mount.name.or(mount.source).as_ref() == Some(&location.name));
            if writes && !labels.contains_key(create::INSTANCE) && (location.kind == DataKind::Volume || is_predecessor)
            {
                let name = other.names.unwrap_or_default().concat().replace('/', "");
                let text = format!("container {name} still writes to {}: stop it first", location.name);
                return Err(error(WorldErrorKind::Refused, text));
            }
        }
        Ok(())
    }
}

pub(super) async fn inspect(client: &Docker, name: &str) -> Result<Option<Volume>, WorldError> {
    found(&format!("cannot inspect the volume {name}"), client.inspect_volume(name).await)
}

pub(super) async fn create_if_missing(
    client: &Docker,
    name: &str,
    labels: HashMap<String, String>,
) -> Result<(), WorldError> {
    if inspect(client, name).await?.is_some() {
        return Ok(());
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

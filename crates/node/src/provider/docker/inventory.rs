//! The images, volumes and networks that this agent has put on the node.
//!
//! Volumes and networks have the agent's label. A label would change an image, so `DATA/images.json` lists those.

use super::engine::{self, found, refused};
use super::{Containers, create, image};
use crate::durable;
use crate::error::error;
use bollard::Docker;
use bollard::models::ContainerSummary;
use bollard::query_parameters::{
    ListContainersOptionsBuilder, ListNetworksOptionsBuilder, ListVolumesOptionsBuilder, RemoveImageOptionsBuilder,
    RemoveVolumeOptions,
};
use regrow_control::doctor::DockerFacts;
use regrow_model::Name;
use regrow_model::app::BuiltImage;
use regrow_model::observed::{WorldError, WorldErrorKind};
use regrow_scheduler::image::unused::{Resource, ResourceKind};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::PoisonError;
use std::sync::atomic::Ordering;

const OWN_IMAGES: &str = "images.json";

/// An image that was pulled by this agent or pushed to it. The file has them by their ids.
#[derive(Default, Serialize, Deserialize)]
struct OwnImage {
    /// For people.
    name: String,
    /// The tags that came with it. With any other tag, somebody else uses it.
    tags: BTreeSet<String>,
}

impl Containers {
    /// The facts that `regrow doctor` and `regrow prune` evaluate.
    pub async fn facts(&self) -> Result<DockerFacts, WorldError> {
        let client = self.engine.client().await?;
        let info = client.info().await.map_err(|source| refused("cannot ask Docker about itself", &source))?;
        let root = info.docker_root_dir.unwrap_or_default();
        let all = engine::list(&client, Some(ListContainersOptionsBuilder::default().all(true).build())).await;
        let all = all.map_err(|source| refused("cannot list containers", &source))?;
        let mut idle = self.idle_images(&client, &all).await?;
        idle.extend(self.idle_volumes(&client).await?);
        idle.extend(self.idle_networks(&client, &all).await?);
        let watched = self.watched.lock().unwrap_or_else(PoisonError::into_inner);
        let paused = watched.iter().filter(|(_, watched)| watched.paused.load(Ordering::Relaxed));
        Ok(DockerFacts {
            version: info.server_version.unwrap_or_default(),
            free_bytes: super::image::free_bytes(&root),
            root,
            live_restore: info.live_restore_enabled == Some(true),
            paused: paused.map(|(instance, watched)| (instance.clone(), watched.container.id.short())).collect(),
            idle,
        })
    }

    /// Removes one of [`DockerFacts::idle`]. Docker refuses if a running container has begun to use it.
    pub async fn remove(&self, resource: &Resource) -> Result<(), WorldError> {
        let client = self.engine.client().await?;
        let removed = match resource.kind {
            ResourceKind::Image => {
                // `force`: with all of its tags.
                let options = RemoveImageOptionsBuilder::default().force(true).noprune(true).build();
                let removed = client.remove_image(&resource.id, Some(options), None).await;
                removed.map(|_| self.change_own_images(|own| drop(own.remove(&resource.id))))
            }
            ResourceKind::Volume => client.remove_volume(&resource.id, None::<RemoveVolumeOptions>).await,
            ResourceKind::Network => client.remove_network(&resource.id).await,
        };
        found(&format!("cannot remove {} {}", resource.kind.as_str(), resource.name), removed).map(drop)
    }

    /// Removes the tag of a release's image. Unless the image has another name, it goes too, with its aliases.
    ///
    /// Errors: a container still uses the image, or Docker fails.
    pub async fn remove_built(&self, built: &BuiltImage) -> Result<(), WorldError> {
        let cannot = format!("cannot remove image {}", built.name);
        let client = self.engine.client().await?;
        let Some(image) = image::inspect_pinned(&client, &built.id).await? else { return Ok(()) };
        let id = image.id.unwrap_or_default();
        // Podman puts a registry before each name.
        let is_name = |tag: &String| tag.ends_with(&built.name);
        let mut tags = image.repo_tags.unwrap_or_default();
        let is_last_name = tags.iter().all(|tag| is_name(tag) || tag.contains(image::ALIASES));
        if is_last_name {
            // Docker would refuse only the last tag, and an instance needs the alias to start again.
            let all = engine::list(&client, Some(ListContainersOptionsBuilder::default().all(true).build())).await;
            let all = all.map_err(|source| refused(&cannot, &source))?;
            if all.iter().any(|container| container.image_id.as_ref() == Some(&id)) {
                return Err(error(WorldErrorKind::Other, format!("{cannot}: a container uses it")));
            }
        } else {
            tags.retain(is_name);
        }
        // The name goes first, because another attempt finds the image by its alias.
        tags.sort_by_key(|tag| !is_name(tag));
        for tag in tags {
            tracing::debug!("removing image {tag}");
            found(&cannot, client.remove_image(&tag, Some(RemoveImageOptionsBuilder::default().build()), None).await)?;
        }
        if is_last_name {
            self.change_own_images(|own| drop(own.remove(&id)));
        }
        Ok(())
    }

    /// Whether this agent has put an image of this name on the node. It does not ask Docker.
    pub fn has_loaded(&self, name: &str) -> bool {
        let own: BTreeMap<String, OwnImage> = durable::read_json(&self.data.join(OWN_IMAGES)).unwrap_or_default();
        own.values().any(|image| image.name == name)
    }

    /// Records that this agent has put an image on the node.
    pub(super) fn own_image(&self, id: &str, name: &str, tag: Option<&str>) {
        self.change_own_images(|own| {
            let image = own.entry(id.to_owned()).or_default();
            name.clone_into(&mut image.name);
            image.tags.extend(tag.map(str::to_owned));
        });
    }

    fn change_own_images(&self, change: impl FnOnce(&mut BTreeMap<String, OwnImage>)) {
        let _writing = self.own_images.lock().unwrap_or_else(PoisonError::into_inner);
        let path = self.data.join(OWN_IMAGES);
        let changed = durable::try_read_json(&path).and_then(|own| {
            let mut own = own.unwrap_or_default();
            change(&mut own);
            durable::write_json(&path, &own)
        });
        if let Err(error) = changed {
            tracing::warn!("cannot update {}: {error}; `regrow prune` may miss an image", path.display());
        }
    }

    async fn idle_images(&self, client: &Docker, all: &[ContainerSummary]) -> Result<Vec<Resource>, WorldError> {
        let own: BTreeMap<String, OwnImage> = durable::read_json(&self.data.join(OWN_IMAGES)).unwrap_or_default();
        let mut idle = Vec::new();
        for (id, OwnImage { name, tags }) in own {
            let Some(image) = image::inspect(client, &id).await? else {
                self.change_own_images(|own| drop(own.remove(&id)));
                continue;
            };
            let is_ours = |tag: &String| tags.contains(tag) || tag.starts_with(image::ALIASES) || tag.contains('@');
            let is_used = all.iter().any(|container| container.image_id.as_ref() == Some(&id));
            if !is_used && image.repo_tags.iter().flatten().all(is_ours) {
                let (bytes, digests) = (image.size.map(i64::unsigned_abs), image::digests(&image));
                idle.push(Resource { bytes, digests, ..resource(ResourceKind::Image, id, name) });
            }
        }
        Ok(idle)
    }

    async fn idle_volumes(&self, client: &Docker) -> Result<Vec<Resource>, WorldError> {
        let filters = [("label", vec![create::owner_filter(&self.data)]), ("dangling", vec!["true".to_owned()])];
        let options = ListVolumesOptionsBuilder::default().filters(&HashMap::from(filters)).build();
        let listed =
            client.list_volumes(Some(options)).await.map_err(|source| refused("cannot list volumes", &source))?;
        let volumes = listed.volumes.into_iter().flatten().map(|volume| Resource {
            group: volume.labels.get(create::GROUP).and_then(|group| Name::new(group).ok()),
            ..resource(ResourceKind::Volume, volume.name.clone(), volume.name)
        });
        Ok(volumes.collect())
    }

    async fn idle_networks(&self, client: &Docker, all: &[ContainerSummary]) -> Result<Vec<Resource>, WorldError> {
        let filters = HashMap::from([("label", vec![create::owner_filter(&self.data)])]);
        let listed = client.list_networks(Some(ListNetworksOptionsBuilder::default().filters(&filters).build())).await;
        let listed = listed.map_err(|source| refused("cannot list networks", &source))?;
        let joined = all.iter().filter_map(|container| container.network_settings.as_ref()?.networks.as_ref());
        let used: BTreeSet<&String> = joined.flat_map(HashMap::keys).collect();
        let networks =
            listed.into_iter().filter_map(|network| Some(resource(ResourceKind::Network, network.id?, network.name?)));
        Ok(networks.filter(|network| !used.contains(&network.name)).collect())
    }
}

fn resource(kind: ResourceKind, id: String, name: String) -> Resource {
    Resource { kind, id, name, bytes: None, digests: Vec::new(), group: None }
}

//! Containers of this agent that it does not watch: Docker was stopped when they ended, the answer to their start was lost,
//! or the data folder was emptied.

use super::engine::{self, refused, status};
use super::{Containers, create};
use bollard::Docker;
use bollard::query_parameters::{ListContainersOptionsBuilder, RemoveContainerOptionsBuilder};
use regrow_model::InstanceId;
use regrow_model::observed::WorldError;
use std::collections::HashMap;

impl Containers {
    /// Stops and removes them. What fails now stays for the next time.
    pub async fn remove_leftovers(&self) {
        let Ok(client) = self.engine.client().await else { return };
        for (instance, id) in self.listed(&client, None).await.unwrap_or_default() {
            let is_watched = || self.in_slot(&instance).is_some_and(|watched| watched.container.id.to_string() == id);
            if is_watched() {
                continue;
            }
            let _slot = self.lock(&instance).await;
            if !is_watched()
                && let Err(error) = self.stop_and_remove(&client, &instance, &id).await
            {
                tracing::warn!("{instance}: {error}");
            }
        }
    }

    /// Stops and removes all containers of a slot. The caller has its lock.
    pub(super) async fn clear_slot(&self, client: &Docker, instance: &InstanceId) -> Result<(), WorldError> {
        for (_, id) in self.listed(client, Some(instance)).await? {
            self.stop_and_remove(client, instance, &id).await?;
        }
        Ok(())
    }

    async fn stop_and_remove(&self, client: &Docker, instance: &InstanceId, id: &str) -> Result<(), WorldError> {
        // With Docker's grace of 10 s. If that fails, the removal kills it.
        let stopped = client.stop_container(id, None).await;
        if !self.save_written(client, instance, id).await? {
            return Ok(());
        }
        match remove(client, id).await {
            // One that does not run is in nobody's way.
            Err(error) if stopped.is_ok() => tracing::warn!("{error}"),
            removed => removed?,
        }
        Ok(())
    }

    /// The slots and ids of this agent's containers, also of those that have ended.
    async fn listed(
        &self,
        client: &Docker,
        slot: Option<&InstanceId>,
    ) -> Result<Vec<(InstanceId, String)>, WorldError> {
        let mut labels = vec![create::owner_filter(&self.data)];
        labels.extend(slot.map(|instance| format!("{}={instance}", create::INSTANCE)));
        let options = ListContainersOptionsBuilder::default().all(true).filters(&HashMap::from([("label", labels)]));
        let all = engine::list(client, Some(options.build())).await;
        let all = all.map_err(|source| refused("cannot list containers", &source))?;
        let ours = |container: bollard::models::ContainerSummary| {
            let labels = container.labels?;
            let instance: InstanceId = labels.get(create::INSTANCE)?.parse().ok()?;
            // `docker commit` copies labels into an image, and so into containers of other people.
            let name = format!("/{}", self.name(&instance, labels.get(create::INCARNATION)?.parse().ok()?));
            container.names?.contains(&name).then_some((instance, container.id?))
        };
        Ok(all.into_iter().filter_map(ours).collect())
    }
}

/// Removes a container, and kills it if it runs. Its volumes stay.
pub(super) async fn remove(client: &Docker, container: &str) -> Result<(), WorldError> {
    let options = RemoveContainerOptionsBuilder::default().force(true).build();
    match client.remove_container(container, Some(options)).await {
        // 404: it is gone; 409: it is being removed.
        Err(source) if !matches!(status(&source), Some(404 | 409)) => {
            Err(refused("cannot remove an old container", &source))
        }
        _ => Ok(()),
    }
}

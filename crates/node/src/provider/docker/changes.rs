//! The files that a container has written over its image.

use super::Containers;
use super::engine::found;
use crate::blocking;
use bollard::models::ChangeType;
use bollard::query_parameters::InspectContainerOptions;
use regrow_model::Time;
use regrow_model::app::written::counts_in_container;
use regrow_model::container::RunningContainer;
use regrow_model::observed::WorldError;
use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;

/// The changes of a container, with absolute paths inside it.
#[derive(Debug, Default)]
pub struct ContainerChanges {
    /// The files and folders that its image does not have.
    pub added: BTreeSet<String>,
    /// The new or changed files that are not empty, each with the time of its last write.
    pub files: Vec<(String, Time)>,
}

impl Containers {
    /// The size of its changes. `None`: it has ended, or Docker does not say.
    pub async fn written_bytes(&self, container: RunningContainer) -> Option<u64> {
        let client = self.engine.client().await.ok()?;
        let options = InspectContainerOptions { size: true };
        let inspected = client.inspect_container(&container.id.to_string(), Some(options)).await.ok()?;
        inspected.size_rw?.try_into().ok()
    }

    /// A container that has ended has no changes.
    pub async fn written_files(&self, container: RunningContainer) -> Result<ContainerChanges, WorldError> {
        let client = self.engine.client().await?;
        let listed = client.container_changes(&container.id.to_string()).await;
        let mut listed = found("cannot list the files of a container", listed)?.flatten().unwrap_or_default();
        listed.retain(|change| change.kind != ChangeType::_2 && counts_in_container(&change.path));
        blocking(move || {
            let mut changes = ContainerChanges::default();
            for change in listed {
                let on_node = format!("/proc/{}/root{}", container.process.pid, change.path);
                let Ok(file) = std::fs::symlink_metadata(on_node) else { continue };
                if file.is_file() && file.len() > 0 {
                    let millis = file.mtime() * 1_000 + file.mtime_nsec() / 1_000_000;
                    changes.files.push((change.path.clone(), Time(millis.try_into().unwrap_or(0))));
                }
                if change.kind == ChangeType::_1 {
                    changes.added.insert(change.path);
                }
            }
            changes
        })
        .await
    }
}

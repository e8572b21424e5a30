//! Gives a new container the files that earlier ones have written.

use super::archive::{self, Archive};
use super::shelf::{Note, Shelf};
use crate::blocking;
use crate::data::BackingFiles;
use crate::error::io_error;
use crate::provider::docker::Containers;
use crate::provider::docker::engine::refused;
use bollard::Docker;
use bollard::query_parameters::UploadToContainerOptionsBuilder;
use bytes::BytesMut;
use futures_util::stream;
use regrow_model::InstanceId;
use regrow_model::container::{Container, Mount};
use regrow_model::observed::WorldError;
use std::io;
use std::path::{Path, PathBuf};
use tokio::io::AsyncReadExt;

const CHUNK_BYTES: usize = 256 << 10;

/// What a container has got of the files of one slot.
#[derive(Clone, Copy, Default)]
pub(crate) struct Given {
    has_all: bool,
    fills_volume: bool,
}

/// A mount of the new container.
struct MountedPath {
    target: PathBuf,
    /// The place of its files on this node, if they are data.
    on_node: Option<PathBuf>,
}

impl Containers {
    /// For a container that is not started yet. Its volumes also get the files of the group's slots that no longer run.
    pub(crate) async fn give_written(
        &self,
        client: &Docker,
        instance: &InstanceId,
        id: &str,
        container: &Container,
    ) -> Vec<(InstanceId, Given)> {
        let is_unmounted = |path: &Path| !container.mounts.iter().any(|mount| path.starts_with(&mount.target));
        let fits = |note: &Note| note.image == container.image && note.paths.all().all(is_unmounted);
        if let Err(error) = self.shelf(instance).take_back(fits) {
            tracing::warn!("{instance}: cannot read the files that it wrote before it had a volume: {error}");
        }
        let has_data = container.mounts.iter().any(|mount| mount.is_data);
        let others = if has_data { self.served_slots_of(&instance.group) } else { Vec::new() };
        let ended = others.into_iter().filter(|other| other.slot > instance.slot && self.in_slot(other).is_none());

        let mut all = Vec::new();
        for slot in [instance.clone()].into_iter().chain(ended) {
            let shelf = self.shelf(&slot);
            let Some(waiting) = shelf.waiting() else { continue };
            let takes_unmounted = slot == *instance && shelf.note().image == container.image;
            let given = self.upload(client, id, container, (&shelf, waiting), takes_unmounted).await;
            // The next use empties it otherwise.
            let _ = shelf.remove_work_folder();
            let given = given.inspect_err(|error| tracing::warn!("{instance}: {error}")).unwrap_or_default();
            all.extend((slot == *instance || given.fills_volume).then_some((slot, given)));
        }
        all
    }

    /// The container has started.
    pub(crate) fn note_given(&self, instance: &InstanceId, all: &[(InstanceId, Given)]) -> io::Result<()> {
        if all.iter().all(|(slot, _)| slot != instance) {
            self.shelf(instance).remove_note()?;
        }
        for (slot, given) in all {
            let shelf = self.shelf(slot);
            let rest = match given {
                Given { fills_volume: true, .. } => Some(shelf.lend()?),
                Given { has_all: true, .. } => shelf.take().map(|()| None)?,
                Given { has_all: false, .. } => shelf.remove_note().and_then(|()| shelf.leave())?,
            };
            if let Some(archive) = rest.filter(|_| !given.has_all) {
                self.tell(
                    instance,
                    &format!("{instance} starts without files that {slot} wrote; they are in {}", archive.display()),
                );
            }
        }
        Ok(())
    }

    async fn upload(
        &self,
        client: &Docker,
        id: &str,
        container: &Container,
        (shelf, waiting): (&Shelf, PathBuf),
        takes_unmounted: bool,
    ) -> Result<Given, WorldError> {
        let cannot = |source| io_error("cannot read the files of an earlier container", &source);
        let mut mounts = Vec::new();
        for mount in &container.mounts {
            mounts.push(MountedPath { target: PathBuf::from(&mount.target), on_node: self.data_path(mount).await? });
        }
        let selected = shelf.new_work_folder().map_err(cannot)?.join("selected.tar");
        let to = selected.clone();
        let select = move || select_files(Archive::of_root(waiting), &mounts, takes_unmounted, &to);
        let given = blocking(select).await?.map_err(cannot)?;
        if !given.fills_volume && !takes_unmounted {
            return Ok(given);
        }

        let file = tokio::fs::File::open(selected).await.map_err(cannot)?;
        let chunks = stream::try_unfold(file, async |mut file| {
            let mut chunk = BytesMut::with_capacity(CHUNK_BYTES);
            let length = file.read_buf(&mut chunk).await?;
            io::Result::Ok((length > 0).then(|| (chunk.freeze(), file)))
        });
        let options = UploadToContainerOptionsBuilder::default().path("/").build();
        let uploaded = client.upload_to_container(id, Some(options), bollard::body_try_stream(chunks)).await;
        uploaded.map_err(|source| refused("cannot give it the files of an earlier container", &source))?;
        Ok(given)
    }

    async fn data_path(&self, mount: &Mount) -> Result<Option<PathBuf>, WorldError> {
        if !mount.is_data || !mount.is_volume() {
            return Ok(mount.is_data.then(|| PathBuf::from(&mount.source)));
        }
        Ok(match self.volume_storage(&mount.source).await? {
            BackingFiles::Path(path) => Some(path),
            _ => None,
        })
    }
}

impl MountedPath {
    /// It takes its files only if it has none of them, so that no data is replaced or mixed with them.
    fn takes(&self, files: &[PathBuf]) -> bool {
        let Some(top) = self.on_node.as_ref().filter(|top| top.is_dir()) else { return false };
        let mut inside = files.iter().filter_map(|file| file.strip_prefix(&self.target).ok());
        !inside.any(|file| top.join(file).symlink_metadata().is_ok())
    }
}

/// Writes an archive with the files that the container may get.
fn select_files(waiting: Archive, mounts: &[MountedPath], takes_unmounted: bool, to: &Path) -> io::Result<Given> {
    let files = waiting.files()?;
    let verdicts = Vec::from_iter(mounts.iter().map(|mount| (&mount.target, mount.takes(&files))));
    let is_taken_by_mount = |path: &Path| {
        let innermost = verdicts.iter().filter(|(target, _)| path.starts_with(target)).max();
        innermost.map(|(_, takes)| *takes)
    };
    let is_wanted = |path: &Path| is_taken_by_mount(path).unwrap_or(takes_unmounted);
    archive::select(&[waiting], is_wanted, to)?;
    Ok(Given {
        has_all: files.iter().all(|file| is_wanted(file)),
        fills_volume: files.iter().any(|file| is_taken_by_mount(file) == Some(true)),
    })
}

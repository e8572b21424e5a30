//! Keeps the files that an app's container has written outside its volumes, because each start creates a new container.
//!
//! **Flow.** The app's feature says when a container has begun to serve. If the container has written files since, they are saved
//! before it is removed, and the slot's next container gets them: all of them with the same image, else those of a new volume.
//!
//! | in `DATA/container-files/INSTANCE` | |
//! |---|---|
//! | `note.json` | a [`Note`] |
//! | `waiting.tar` | the files for the next container |
//! | `left-INCARNATION.tar` | files that this incarnation could not take |

use super::engine::{self, found, refused};
use super::record::State;
use super::written_archive::{self, ArchiveWriter};
use super::{Containers, output};
use crate::data::BackingFiles;
use crate::error::{error, io_error};
use crate::{blocking, durable};
use bollard::Docker;
use bollard::models::{ChangeType, FilesystemChange};
use bollard::query_parameters::{DownloadFromContainerOptionsBuilder, UploadToContainerOptionsBuilder};
use futures_util::{StreamExt, stream};
use regrow_model::app::written::counts_in_container;
use regrow_model::container::{Container, Mount};
use regrow_model::observed::{WorldError, WorldErrorKind};
use regrow_model::{InstanceId, Name, Time};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

const FOLDER: &str = "container-files";
const NOTE: &str = "note.json";
const WAITING: &str = "waiting.tar";
const PART: &str = "part.tar";
const DOWNLOAD: &str = "download.tar";
const LEFT_MAX: usize = 3;
/// The files are on the disk three times for a moment.
const FREE_BYTES_PER_BYTE: u64 = 4;
const CHUNK_BYTES: usize = 256 << 10;

/// What is known of the files of one slot.
#[derive(Default, Serialize, Deserialize)]
struct Note {
    /// Since when its container has served. Earlier files are those of its start.
    serving_since: Option<Time>,
    /// The image of the container that has written `paths`.
    image: String,
    /// The paths that have later files.
    paths: BTreeSet<String>,
}

impl Containers {
    /// From now on, the files of a running container outlast it. Blocks.
    pub fn keep_written_files(&self, instance: &InstanceId, incarnation: u64, serving_since: Time) -> io::Result<()> {
        let folder = self.files_folder(instance);
        let note = read_note(&folder);
        if note.serving_since.is_some() || self.watched(instance, incarnation).is_none() {
            return Ok(());
        }
        durable::create_folder(&folder)?;
        durable::write_json(&folder.join(NOTE), &Note { serving_since: Some(serving_since), ..note })
    }

    /// The paths that the ended containers of a slot have written, and whether those still wait for a container. Blocks.
    pub fn earlier_paths(&self, instance: &InstanceId) -> (BTreeSet<String>, bool) {
        let folder = self.files_folder(instance);
        (read_note(&folder).paths, folder.join(WAITING).exists())
    }

    /// The slots of a group that have served on this node. Blocks.
    pub fn served_slots(&self, group: &Name) -> Vec<InstanceId> {
        let all = crate::provider::process::ids(&self.data.join(FOLDER)).unwrap_or_default();
        all.into_iter().filter(|instance| instance.group == *group).collect()
    }

    /// Saves the files of a container that has ended. It must not be removed after an error.
    pub(super) async fn save_written(
        &self,
        client: &Docker,
        instance: &InstanceId,
        id: &str,
    ) -> Result<(), WorldError> {
        let folder = self.files_folder(instance);
        let note = read_note(&folder);
        if note.serving_since.is_none() && note.paths.is_empty() {
            return Ok(());
        }
        let Some(inspected) = found("cannot inspect an old container", engine::inspect(client, id).await)? else {
            return Ok(());
        };
        let changes = found("cannot list the files of an old container", client.container_changes(id).await)?;
        let mounts = Vec::from_iter(inspected.mounts.into_iter().flatten().filter_map(|mount| mount.destination));
        let tops = top_paths(&changes.flatten().unwrap_or_default(), &mounts);
        if tops.is_empty() {
            return Ok(());
        }

        let cannot = |source| io_error(format!("cannot save the files of container {id:.12}"), &source);
        let since = note.serving_since.unwrap_or(Time(u64::MAX));
        let mut room = crate::doctor::read_disk(&folder).map_err(cannot)?.bytes.free / FREE_BYTES_PER_BYTE;
        let mut archive = ArchiveWriter::create(&folder.join(PART)).map_err(cannot)?;
        let mut paths = BTreeSet::new();
        for path in tops {
            let download = folder.join(DOWNLOAD);
            download_path(client, id, &path, &download, &mut room).await?;
            let top = path.clone();
            let has_later_file;
            (has_later_file, archive) =
                blocking(move || (archive.add_download(&top, &download, since), archive)).await?;
            if has_later_file.map_err(cannot)? || note.paths.contains(&path) {
                paths.insert(path);
            }
        }
        let image = inspected.config.and_then(|config| config.image).unwrap_or_default();
        blocking(move || commit(&folder, archive, &Note { image, paths, ..note })).await?.map_err(cannot)
    }

    /// Gives a container that is not started yet the files of the slot's last one. Returns whether it has all of them.
    pub(super) async fn give_written(
        &self,
        client: &Docker,
        instance: &InstanceId,
        id: &str,
        container: &Container,
    ) -> bool {
        let folder = self.files_folder(instance);
        if !folder.join(WAITING).exists() {
            return true;
        }
        let given = self.upload_waiting(client, &folder, id, container).await;
        given.inspect_err(|error| tracing::warn!("{instance}: {error}")).unwrap_or(false)
    }

    /// The container has started, so its own layer has the files now. `has_all`: see [`Containers::give_written`].
    pub(super) fn forget_written(&self, instance: &InstanceId, state: &State, has_all: bool) -> io::Result<()> {
        let folder = self.files_folder(instance);
        let waiting = folder.join(WAITING);
        if !waiting.exists() {
            return durable::remove(&folder.join(NOTE));
        }
        durable::remove(&folder.join(PART))?;
        if has_all {
            durable::write_json(&folder.join(NOTE), &Note { serving_since: None, ..read_note(&folder) })?;
            return durable::remove(&waiting);
        }
        let left = folder.join(format!("left-{:010}.tar", state.incarnation));
        fs::rename(&waiting, &left)?;
        let text = format!("{instance} starts without files that it wrote earlier; they are in {}", left.display());
        output::note(&self.folder(instance), state, &text);
        durable::remove(&folder.join(NOTE))?;
        remove_oldest_left(&folder)
    }

    async fn upload_waiting(
        &self,
        client: &Docker,
        folder: &Path,
        id: &str,
        container: &Container,
    ) -> Result<bool, WorldError> {
        let cannot = |source| io_error("cannot read the files of its last container", &source);
        let mut mounts = Vec::new();
        for mount in &container.mounts {
            mounts.push((PathBuf::from(&mount.target), self.data_path(mount).await?));
        }
        let is_same_image = read_note(folder).image == container.image;
        let (waiting, part) = (folder.join(WAITING), folder.join(PART));
        let has_all = blocking(move || choose_files(&waiting, &part, &mounts, is_same_image)).await?.map_err(cannot)?;

        let file = tokio::fs::File::open(folder.join(PART)).await.map_err(cannot)?;
        let chunks = stream::try_unfold(file, async |mut file| {
            let mut chunk = bytes::BytesMut::with_capacity(CHUNK_BYTES);
            let length = file.read_buf(&mut chunk).await?;
            io::Result::Ok((length > 0).then(|| (chunk.freeze(), file)))
        });
        let options = UploadToContainerOptionsBuilder::default().path("/").build();
        let uploaded = client.upload_to_container(id, Some(options), bollard::body_try_stream(chunks)).await;
        uploaded.map_err(|source| refused("cannot give it the files of its last container", &source))?;
        Ok(has_all)
    }

    /// The place of a mount's files on this node, if they are data.
    async fn data_path(&self, mount: &Mount) -> Result<Option<PathBuf>, WorldError> {
        if !mount.is_data || !mount.is_volume() {
            return Ok(mount.is_data.then(|| PathBuf::from(&mount.source)));
        }
        Ok(match self.volume_storage(&mount.source).await? {
            BackingFiles::Path(path) => Some(path),
            _ => None,
        })
    }

    fn files_folder(&self, instance: &InstanceId) -> PathBuf {
        self.data.join(FOLDER).join(instance.to_string())
    }
}

fn read_note(folder: &Path) -> Note {
    durable::read_json(&folder.join(NOTE)).unwrap_or_default()
}

/// The added folders, and the changed files outside of those. An archive of a path with a mount would have that mount's files.
fn top_paths(changes: &[FilesystemChange], mounts: &[String]) -> BTreeSet<String> {
    let touches_mount =
        |path: &Path| mounts.iter().any(|mount| path.starts_with(mount) || Path::new(mount).starts_with(path));
    let parents: BTreeSet<&Path> = changes.iter().filter_map(|change| Path::new(&change.path).parent()).collect();
    let is_whole = |change: &&FilesystemChange| match change.kind {
        ChangeType::_0 => !parents.contains(Path::new(&change.path)),
        ChangeType::_1 => true,
        ChangeType::_2 => false,
    };
    let whole = changes.iter().filter(is_whole).filter(|change| counts_in_container(&change.path));
    let whole: BTreeSet<&Path> =
        whole.map(|change| Path::new(&change.path)).filter(|path| !touches_mount(path)).collect();
    let tops = whole.iter().filter(|path| !path.ancestors().skip(1).any(|above| whole.contains(above)));
    tops.map(|path| path.display().to_string()).collect()
}

/// `room`: the bytes that all downloads may still take.
async fn download_path(client: &Docker, id: &str, path: &str, to: &Path, room: &mut u64) -> Result<(), WorldError> {
    let cannot = |source| io_error(format!("cannot save {path} of container {id:.12}"), &source);
    let mut file = tokio::fs::File::from_std(durable::create_private(to).map_err(cannot)?);
    let options = DownloadFromContainerOptionsBuilder::default().path(path).build();
    let mut chunks = client.download_from_container(id, Some(options)).boxed();
    while let Some(chunk) = chunks.next().await {
        let chunk = chunk.map_err(|source| refused(&format!("cannot read {path} of an old container"), &source))?;
        let Some(rest) = room.checked_sub(chunk.len() as u64) else {
            durable::remove(to).map_err(cannot)?;
            let text = format!("the disk has no room to keep {path}: free some, or drop it with `docker rm {id:.12}`");
            return Err(error(WorldErrorKind::DiskFull, text));
        };
        *room = rest;
        file.write_all(&chunk).await.map_err(cannot)?;
    }
    file.flush().await.map_err(cannot)
}

fn commit(folder: &Path, archive: ArchiveWriter, note: &Note) -> io::Result<()> {
    durable::remove(&folder.join(DOWNLOAD))?;
    if note.paths.is_empty() {
        return durable::remove(&folder.join(PART));
    }
    archive.finish()?;
    fs::rename(folder.join(PART), folder.join(WAITING))?;
    durable::write_json(&folder.join(NOTE), note)
}

/// Writes the files that a container may get to `part`, and returns whether those are all. `mounts`: each with its place on this node.
///
/// A mount takes its files only if it has none of them, so that no older data is replaced or mixed with them.
fn choose_files(
    waiting: &Path,
    part: &Path,
    mounts: &[(PathBuf, Option<PathBuf>)],
    is_same_image: bool,
) -> io::Result<bool> {
    let files = written_archive::files(waiting)?;
    let takes_files = |(target, on_node): &(PathBuf, Option<PathBuf>)| {
        let mut inside = files.iter().filter_map(|file| file.strip_prefix(target).ok());
        on_node
            .as_ref()
            .is_some_and(|top| top.is_dir() && !inside.any(|file| top.join(file).symlink_metadata().is_ok()))
    };
    let verdicts = Vec::from_iter(mounts.iter().map(|mount| (&mount.0, takes_files(mount))));
    let is_wanted = |path: &Path| {
        let innermost = verdicts.iter().filter(|(target, _)| path.starts_with(target)).max();
        innermost.map_or(is_same_image, |(_, takes_files)| *takes_files)
    };
    let mut chosen = ArchiveWriter::create(part)?;
    chosen.add_some(waiting, is_wanted)?;
    chosen.finish()?;
    Ok(files.iter().all(|file| is_wanted(file)))
}

fn remove_oldest_left(folder: &Path) -> io::Result<()> {
    let entries =
        fs::read_dir(folder)?.flatten().filter(|entry| entry.file_name().to_string_lossy().starts_with("left-"));
    let left: BTreeSet<PathBuf> = entries.map(|entry| entry.path()).collect();
    left.iter().rev().skip(LEFT_MAX).try_for_each(fs::remove_file)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_tops_of_changes_are_saved_and_no_mount() {
        let listed = "C/app A/app/scans A/app/scans/a.png C/app/db.json D/app/old C/tmp A/tmp/x A/data A/data/volume A/data/loose";
        let change = |text: &str| {
            let kind = [ChangeType::_0, ChangeType::_1, ChangeType::_2]["CAD".find(&text[..1]).expect("a kind")];
            FilesystemChange { path: text[1..].to_owned(), kind }
        };
        let tops = top_paths(&Vec::from_iter(listed.split(' ').map(change)), &["/data/volume".to_owned()]);
        assert_eq!(Vec::from_iter(tops), ["/app/db.json", "/app/scans", "/data/loose"]);
    }
}

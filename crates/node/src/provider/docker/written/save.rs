//! Saves the files of a container that has ended.

use super::archive::{self, Archive};
use super::shelf::{Note, Shelf, WrittenPaths};
use crate::error::{error, io_error};
use crate::provider::docker::Containers;
use crate::provider::docker::engine::{self, found, refused};
use crate::{blocking, durable};
use bollard::Docker;
use bollard::models::{ChangeType, ContainerStateStatusEnum, FilesystemChange};
use bollard::query_parameters::{DownloadFromContainerOptionsBuilder, RenameContainerOptionsBuilder};
use futures_util::StreamExt;
use regrow_model::app::written::counts_in_container;
use regrow_model::observed::{WorldError, WorldErrorKind};
use regrow_model::{InstanceId, Time};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use tokio::io::AsyncWriteExt;

/// The files are on the disk three times for a moment.
const FREE_BYTES_PER_BYTE: u64 = 4;
/// Docker mounts the container for each download. So a folder with more changes is read at once.
const DOWNLOADS_PER_FOLDER_MAX: usize = 8;

/// The changes of a container that can have state.
pub(crate) struct Changes {
    /// The added folders, and the changed files outside of those.
    tops: BTreeSet<PathBuf>,
    mounts: Vec<PathBuf>,
    image: String,
}

impl Containers {
    /// `None`: the container can be removed at once.
    pub(crate) async fn unsaved_changes(
        &self,
        client: &Docker,
        instance: &InstanceId,
        id: &str,
    ) -> Result<Option<Changes>, WorldError> {
        let note = self.shelf(instance).note();
        if note.serving_since.is_none() && note.paths.is_empty() {
            return Ok(None);
        }
        let inspected = found("cannot inspect an old container", engine::inspect(client, id).await)?;
        // One that has never started has at most a part of the waiting files.
        let has_run = |state: Option<ContainerStateStatusEnum>| state != Some(ContainerStateStatusEnum::CREATED);
        let Some(inspected) = inspected.filter(|it| has_run(it.state.as_ref().and_then(|state| state.status))) else {
            return Ok(None);
        };
        let listed = found("cannot list the files of an old container", client.container_changes(id).await)?;
        let targets = inspected.mounts.into_iter().flatten().filter_map(|mount| mount.destination);
        let image = inspected.config.and_then(|config| config.image).unwrap_or_default();
        let changes = Changes::of(&listed.flatten().unwrap_or_default(), targets.map(PathBuf::from).collect(), image);
        Ok(Some(changes).filter(|changes| !changes.tops.is_empty()))
    }

    /// Returns whether the container may be removed. Otherwise it has left its slot, under another name.
    pub(crate) async fn save_written(
        &self,
        client: &Docker,
        instance: &InstanceId,
        id: &str,
    ) -> Result<bool, WorldError> {
        let shelf = self.shelf(instance);
        let saved = match self.unsaved_changes(client, instance, id).await {
            Ok(None) => return Ok(true),
            Ok(Some(changes)) => save(client, id, &shelf, changes).await,
            Err(failure) => Err(failure),
        };
        // The next save empties it otherwise.
        let _ = shelf.remove_work_folder();
        let failure = match saved {
            Ok(None) => return Ok(true),
            Ok(Some(archive)) => {
                self.tell(
                    instance,
                    &format!("the files that {instance} wrote outside its volumes wait in {}", archive.display()),
                );
                return Ok(true);
            }
            Err(failure) => failure,
        };
        let name = format!("regrow-kept-{instance}-{id:.12}");
        let renamed = client.rename_container(id, RenameContainerOptionsBuilder::default().name(&name).build()).await;
        found("cannot rename an old container", renamed)?;
        let text = format!(
            "the files that {instance} wrote outside its volumes stay in the stopped container {name}: {failure}"
        );
        tracing::warn!("{text}");
        self.tell(instance, &text);
        Ok(false)
    }
}

impl Changes {
    fn of(listed: &[FilesystemChange], mounts: Vec<PathBuf>, image: String) -> Changes {
        let mut changes = Changes { tops: BTreeSet::new(), mounts, image };
        let parents: BTreeSet<&Path> = listed.iter().filter_map(|change| Path::new(&change.path).parent()).collect();
        let is_whole = |change: &&FilesystemChange| match change.kind {
            ChangeType::_0 => !parents.contains(Path::new(&change.path)),
            ChangeType::_1 => true,
            ChangeType::_2 => false,
        };
        let counted = listed.iter().filter(is_whole).filter(|change| counts_in_container(&change.path));
        let whole = counted.map(|change| Path::new(&change.path)).filter(|path| !changes.touches_mount(path));
        let whole = BTreeSet::from_iter(whole);
        let tops = whole.iter().filter(|path| !path.ancestors().skip(1).any(|above| whole.contains(above)));
        changes.tops = tops.map(PathBuf::from).collect();
        changes
    }

    /// The archive of such a path would have the mount's files.
    fn touches_mount(&self, path: &Path) -> bool {
        self.mounts.iter().any(|mount| path.starts_with(mount) || mount.starts_with(path))
    }

    /// The paths whose archives have all tops.
    fn downloads(&self) -> Vec<&Path> {
        let mut by_folder = BTreeMap::<&Path, Vec<&Path>>::new();
        for top in &self.tops {
            by_folder.entry(top.parent().unwrap_or(top)).or_default().push(top);
        }
        let of_folder =
            |(folder, tops): (_, Vec<_>)| if self.is_read_whole(folder, &tops) { vec![folder] } else { tops };
        by_folder.into_iter().flat_map(of_folder).collect()
    }

    fn is_read_whole(&self, folder: &Path, tops: &[&Path]) -> bool {
        // Docker lists a name that is no UTF-8 in a form that it does not find again.
        let has_unusable_name = tops.iter().any(|top| top.to_string_lossy().contains(char::REPLACEMENT_CHARACTER));
        let can_be_read = folder.parent().is_some() && !self.touches_mount(folder);
        can_be_read && (has_unusable_name || tops.len() > DOWNLOADS_PER_FOLDER_MAX)
    }

    /// The tops that the container has written since it served, or has got from an earlier one.
    ///
    /// A file comes with the other files of its folder, because it may be a journal. A dot file is a marker of the start.
    fn worth_keeping(&self, downloads: &[Archive], note: &Note) -> io::Result<WrittenPaths> {
        // An archive has whole seconds.
        let last_second_of_start = note.serving_since.unwrap_or(Time(u64::MAX)).0 / 1_000;
        let (mut later, mut folders) = (BTreeSet::new(), BTreeSet::new());
        for download in downloads {
            download.visit(|path, entry| {
                let listed = PathBuf::from(path.to_string_lossy().into_owned());
                let Some(top) = listed.ancestors().find_map(|above| self.tops.get(above)) else { return Ok(()) };
                let kind = entry.header().entry_type();
                let is_later = kind.is_file() && entry.size() > 0 && entry.header().mtime()? > last_second_of_start;
                let is_kept = is_later && counts_in_container(&listed.to_string_lossy()) || note.paths.cover(&listed);
                later.extend(is_kept.then_some(top));
                folders.extend((kind.is_dir() && *top == listed).then_some(top));
                Ok(())
            })?;
        }
        let places = BTreeSet::from_iter(later.difference(&folders).map(|file| file.parent()));
        let is_hidden = |file: &Path| file.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."));
        let files = self.tops.iter().filter(|top| !folders.contains(top));
        let files = files.filter(|file| later.contains(file) || places.contains(&file.parent()) && !is_hidden(file));
        Ok(WrittenPaths {
            folders: later.intersection(&folders).map(|folder| folder.display().to_string()).collect(),
            files: files.map(|file| file.display().to_string()).collect(),
        })
    }
}

/// Returns the archive. `None`: all files are those of the container's start.
async fn save(client: &Docker, id: &str, shelf: &Shelf, changes: Changes) -> Result<Option<PathBuf>, WorldError> {
    let cannot = |source| io_error("cannot save them", &source);
    let work = shelf.new_work_folder().map_err(cannot)?;
    let mut room = crate::doctor::read_disk(&work).map_err(cannot)?.bytes.free / FREE_BYTES_PER_BYTE;
    let mut downloads = Vec::new();
    for path in changes.downloads() {
        let file = work.join(format!("{}.tar", downloads.len()));
        download(client, id, &path.to_string_lossy(), &file, &mut room).await?;
        downloads.push(Archive { file, base: path.parent().unwrap_or(path).to_owned() });
    }
    let shelf = shelf.clone();
    let put = move || {
        let note = shelf.note();
        let paths = changes.worth_keeping(&downloads, &note)?;
        if paths.is_empty() {
            return Ok(None);
        }
        let selected = work.join("selected.tar");
        archive::select(&downloads, |path| paths.cover(path), &selected)?;
        shelf.put(&selected, &Note { image: changes.image, paths, ..note }).map(Some)
    };
    blocking(put).await?.map_err(cannot)
}

/// `room`: the bytes that all downloads may still take.
async fn download(client: &Docker, id: &str, path: &str, to: &Path, room: &mut u64) -> Result<(), WorldError> {
    let cannot = |source| io_error(format!("cannot save {path}"), &source);
    let mut file = tokio::fs::File::from_std(durable::create_private(to).map_err(cannot)?);
    let options = DownloadFromContainerOptionsBuilder::default().path(path).build();
    let mut chunks = client.download_from_container(id, Some(options)).boxed();
    while let Some(chunk) = chunks.next().await {
        let chunk = chunk.map_err(|source| refused(&format!("cannot read {path}"), &source))?;
        let no_room = || error(WorldErrorKind::DiskFull, format!("the disk has no room for a copy of {path}"));
        *room = room.checked_sub(chunk.len() as u64).ok_or_else(no_room)?;
        file.write_all(&chunk).await.map_err(cannot)?;
    }
    file.flush().await.map_err(cannot)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn changes(listed: &str) -> Changes {
        let change = |text: &str| {
            let kind = [ChangeType::_0, ChangeType::_1, ChangeType::_2]["CAD".find(&text[..1]).expect("a kind")];
            FilesystemChange { path: text[1..].to_owned(), kind }
        };
        Changes::of(&Vec::from_iter(listed.split(' ').map(change)), vec!["/data/volume".into()], String::new())
    }

    #[test]
    fn only_the_tops_of_changes_are_read_and_no_mount() {
        let listed =
            "C/app A/app/scans A/app/scans/a C/app/db.json D/app/old C/tmp A/tmp/x A/data A/data/volume A/data/loose";
        assert_eq!(changes(listed).downloads(), ["/app/db.json", "/app/scans", "/data/loose"].map(Path::new));
    }

    #[test]
    fn a_folder_with_many_new_files_is_read_at_once() {
        let many = |folder| Vec::from_iter((0..100).map(|number| format!("A{folder}/{number}.png"))).join(" ");
        assert_eq!(changes(&many("/www")).downloads(), [Path::new("/www")]);
        assert_eq!(changes(&many("/data")).downloads().len(), 100);
    }
}

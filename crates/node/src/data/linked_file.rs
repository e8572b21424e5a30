//! A file of an app's `data`, to which each release has a link.
//!
//! Many programs save by renaming a new file over the old one, and so replace the link. The newest content is then in the
//! release, and is collected from there before each start and each backup. All functions block.

use super::marker::{ATTRIBUTE, MARKER_BYTES_MAX};
use crate::release::Stamps;
use crate::sandbox::{Layer, LinkPolicy};
use regrow_model::data::{JOURNAL_SUFFIXES, names_file};
use regrow_sys::file::if_exists;
use rustix::fs::{FileType, OFlags, XattrFlags, fsetxattr, lgetxattr};
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, fchown, symlink};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

/// In the folder of the file that it is about to replace.
const TEMPORARY: &str = ".regrow-collected";

/// A file in the folder `shared` of an app.
#[derive(Debug)]
pub struct LinkedFile<'a> {
    location: &'a Path,
    app: &'a Path,
    /// Its path in each release.
    relative: &'a Path,
    name: &'a OsStr,
}

/// A file that has taken the place of the link.
struct Replacement {
    /// In a layer, this is the path through its overlay while that is mounted.
    path: PathBuf,
    /// See [`saved_at`].
    modified: SystemTime,
}

impl<'a> LinkedFile<'a> {
    /// `None`: it is a folder, a volume, or no data of an app.
    pub fn at(location: &'a str) -> Option<LinkedFile<'a>> {
        let location = Path::new(Some(location).filter(|location| names_file(location))?);
        let is_shared = |folder: &&Path| folder.ends_with("shared") && folder.with_file_name("releases").is_dir();
        let shared = location.ancestors().filter(is_shared).last()?;
        let relative = location.strip_prefix(shared).ok()?;
        Some(LinkedFile { location, app: shared.parent()?, relative, name: location.file_name()? })
    }

    /// Copies the newest content to the location, and restores the links that older content has replaced.
    pub fn collect(&self) -> io::Result<()> {
        let replacements = self.replacements();
        let Some(newest) = replacements.iter().max_by_key(|replacement| replacement.modified) else { return Ok(()) };
        let kept = if_exists(self.location.metadata())?.map(|file| file.modified()).transpose()?;
        if kept < Some(newest.modified) {
            self.copy(&newest.path)?;
        }
        let current = kept.max(Some(newest.modified));
        let mut outdated = replacements.iter().filter(|replacement| Some(replacement.modified) < current);
        outdated.try_for_each(|replacement| self.link(&replacement.path))
    }

    /// The same before a start. A database with a journal stays in its release, where the app finds it again.
    pub fn collect_if_idle(&self) -> io::Result<()> {
        self.collect().or_else(|error| if error.kind() == io::ErrorKind::ResourceBusy { Ok(()) } else { Err(error) })
    }

    /// The same for all links, so that the app sees a restored file. No process of the app may run.
    pub fn collect_and_relink(&self) -> io::Result<()> {
        self.collect()?;
        self.replacements().iter().try_for_each(|replacement| self.link(&replacement.path))
    }

    fn replacements(&self) -> Vec<Replacement> {
        let releases = fs::read_dir(self.app.join("releases")).into_iter().flatten().flatten();
        releases.filter_map(|release| self.replacement_in(&release.path())).collect()
    }

    fn replacement_in(&self, release: &Path) -> Option<Replacement> {
        let saved_in = |top: &Path| {
            let file = top.join(self.relative).symlink_metadata().ok()?;
            file.is_file().then(|| saved_at(&file))
        };
        if fs::read_link(release.join(self.relative)).is_ok_and(|target| target == self.location) {
            let layer = Layer::over(release);
            let modified = saved_in(&layer.files())?;
            return Some(Replacement { path: layer.changeable_files().join(self.relative), modified });
        }
        let modified = saved_in(release)?;
        let stamps: Stamps = serde_json::from_slice(&fs::read(release.with_extension("json")).ok()?).ok()?;
        let (_, mode, ..) = stamps.get(self.relative.to_str()?)?;
        let was_link = FileType::from_raw_mode(*mode) == FileType::Symlink;
        was_link.then(|| Replacement { path: release.join(self.relative), modified })
    }

    fn copy(&self, from: &Path) -> io::Result<()> {
        let source_folder = LinkPolicy::RootOwned.pin(from.parent().unwrap_or(from))?;
        let flags = (OFlags::NOFOLLOW | OFlags::NONBLOCK).bits().cast_signed();
        let mut source = File::options().read(true).custom_flags(flags).open(source_folder.path().join(self.name))?;
        let before = source.metadata()?;

        let folder = LinkPolicy::RootOwned.pin(self.location.parent().unwrap_or(self.location))?;
        let temporary = folder.path().join(TEMPORARY);
        let target = folder.path().join(self.name);
        if_exists(fs::remove_file(&temporary))?;
        let mut copy = crate::durable::create_private(&temporary)?;
        io::copy(&mut source, &mut copy)?;
        let has_journal = |suffix| Path::new(&format!("{}{suffix}", from.display())).exists();
        if JOURNAL_SUFFIXES.into_iter().any(has_journal) || saved_at(&source.metadata()?) != saved_at(&before) {
            fs::remove_file(&temporary)?;
            let why = "the app has replaced its link by a file that is in use; name a folder in `data` for that file";
            return Err(io::Error::new(io::ErrorKind::ResourceBusy, why));
        }
        let mut marker = [0; MARKER_BYTES_MAX];
        if let Ok(length) = lgetxattr(&target, ATTRIBUTE, &mut marker) {
            fsetxattr(&copy, ATTRIBUTE, &marker[..length], XattrFlags::empty())?;
        }
        fchown(&copy, Some(before.uid()), Some(before.gid()))?;
        copy.set_permissions(before.permissions())?;
        copy.set_modified(saved_at(&before))?;
        copy.sync_all()?;
        fs::rename(&temporary, &target)?;
        File::open(folder.path())?.sync_all()
    }

    fn link(&self, path: &Path) -> io::Result<()> {
        let folder = LinkPolicy::RootOwned.pin(path.parent().unwrap_or(path))?;
        let temporary = folder.path().join(TEMPORARY);
        if_exists(fs::remove_file(&temporary))?;
        symlink(self.location, &temporary)?;
        fs::rename(&temporary, folder.path().join(self.name))
    }
}

/// The time of its last write or rename. A file that is moved into place keeps its earlier time of modification.
fn saved_at(file: &fs::Metadata) -> SystemTime {
    let seconds = Duration::from_secs(file.ctime().try_into().unwrap_or(0));
    SystemTime::UNIX_EPOCH + seconds + Duration::from_nanos(file.ctime_nsec().try_into().unwrap_or(0))
}

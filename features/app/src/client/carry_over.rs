//! Moves the folders that an app has written into its release to `shared`, when a new release first names them as data.
//!
//! The old release is still running, and may be rolled back to. So a link takes the place of a folder in one step, and open
//! files stay valid. All functions block.

use super::DeployFolder;
use super::folder::{create_shared, stamp};
use crate::decide::carry_over::{CarryOver, FileState, WrittenFiles, decide};
use regrow_model::Digest;
use regrow_node::release::Stamp;
use regrow_node::sandbox::{Layer, LinkPolicy};
use regrow_sys::file::{if_exists, sync_folder_of};
use regrow_text::shell::quoted;
use rustix::fs::{CWD, FileType, RenameFlags, renameat_with};
use std::collections::BTreeSet;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};
use std::{fs, io};

/// The files are still in the old release, and the new one must not start.
#[derive(Debug, thiserror::Error)]
pub enum CarryOverError {
    #[error(
        "the new release would start without a file that the app has written, or on an older copy; stop its group, so \
         that no write stays behind, tie it to this node with `placement`, copy the file with its journals, and deploy \
         again\ncp -p {}* {}",
        quoted(&from.to_string_lossy()),
        quoted(&to.with_file_name("").to_string_lossy())
    )]
    SingleFile { from: PathBuf, to: PathBuf },
    #[error(
        "the app has replaced the link {} by a file, which the new release would lack; name a folder in `data` for that \
         file, and copy it there",
        .0.display()
    )]
    ReplacedLink(PathBuf),
    #[error(
        "the new release would start without the files that the app has written in its sandbox; stop its group, so that no \
         write stays behind, tie it to this node with `placement`, copy the folder, and deploy again\ncp -aT {} {}",
        quoted(&from.to_string_lossy()),
        quoted(&to.to_string_lossy())
    )]
    InSandbox { from: PathBuf, to: PathBuf },
    #[error("cannot move the app's files from {} to {}: {error}; copy them, and deploy again", from.display(), to.display())]
    Move { from: PathBuf, to: PathBuf, error: io::Error },
}

/// One path in the tree of the running release.
struct WrittenPath<'a> {
    folder: &'a DeployFolder<'a>,
    tree: Digest,
    relative: &'a str,
    /// The tree's checkout, or the files of its layer.
    root: PathBuf,
    in_tree: PathBuf,
    in_shared: PathBuf,
    /// Another tree of the running release links to `in_shared` already.
    is_shared_in_use: bool,
}

/// A path and everything below it.
#[derive(Default)]
struct Listing {
    /// Parents come first.
    folders: Vec<PathBuf>,
    files: Vec<PathBuf>,
}

/// Moves each path that the tree `new` links to `shared` out of the `running` trees. Files in `shared` are never replaced.
pub(crate) fn carry_over(
    folder: &DeployFolder<'_>,
    new: Digest,
    running: &BTreeSet<Digest>,
) -> Result<(), CarryOverError> {
    for relative in &links_to_shared(folder, new) {
        let in_shared = folder.shared(relative);
        let is_shared_in_use = running.iter().any(|tree| is_link_to(&folder.tree(*tree).join(relative), &in_shared));
        for &tree in running {
            let checkout = folder.tree(tree);
            for root in [Layer::over(&checkout).files(), checkout] {
                let in_tree = root.join(relative);
                let in_shared = in_shared.clone();
                WrittenPath { folder, tree, relative, root, in_tree, in_shared, is_shared_in_use }.carry_over()?;
            }
        }
    }
    Ok(())
}

/// The paths of a tree that lead to its data.
pub(super) fn links_to_shared(folder: &DeployFolder<'_>, tree: Digest) -> Vec<String> {
    let stamps = folder.stamps(tree).into_iter().flatten();
    let links = stamps.filter(|(_, known)| is_link(known));
    let paths = links.map(|(path, _)| path);
    paths.filter(|path| is_link_to(&folder.tree(tree).join(path), &folder.shared(path))).collect()
}

impl WrittenPath<'_> {
    fn carry_over(&self) -> Result<(), CarryOverError> {
        let failed = |error| CarryOverError::Move { from: self.in_tree.clone(), to: self.in_shared.clone(), error };
        if !self.has_written_files().map_err(failed)? {
            return Ok(());
        }
        self.remove_unused_link().map_err(failed)?;
        let is_in_sandbox = self.root != self.folder.tree(self.tree);
        let links = if is_in_sandbox { LinkPolicy::RootOwned } else { LinkPolicy::Any };
        self.in_shared.parent().map(|parent| create_shared(parent, links)).transpose().map_err(failed)?;
        let existing = Listing::of(&self.in_shared).map_err(failed)?;
        let written = self.inspect(&existing).map_err(failed)?;
        match decide(written) {
            CarryOver::KeepShared => {
                tracing::info!(
                    "{} has files, so {} stays where it is",
                    self.in_shared.display(),
                    self.in_tree.display()
                );
                Ok(())
            }
            // The folders below a mounted overlay must not change.
            CarryOver::MoveFolder if is_in_sandbox => {
                Err(CarryOverError::InSandbox { from: self.in_tree.clone(), to: self.in_shared.clone() })
            }
            CarryOver::MoveFolder => self.move_folder(&existing.folders).map_err(failed),
            CarryOver::AskForCopy => {
                Err(CarryOverError::SingleFile { from: self.in_tree.clone(), to: self.in_shared.clone() })
            }
            CarryOver::AskForFolder => Err(CarryOverError::ReplacedLink(self.in_tree.clone())),
        }
    }

    fn has_written_files(&self) -> io::Result<bool> {
        let Ok(real_path) = self.in_tree.canonicalize() else { return Ok(false) };
        let is_linked = real_path != self.root.canonicalize()?.join(self.relative);
        if is_linked {
            return Ok(false);
        }
        let stamps = self.folder.stamps(self.tree).unwrap_or_default();
        let is_as_shipped = |file: &Path| {
            let known = file.strip_prefix(&self.root).ok().and_then(|path| stamps.get(path.to_str()?));
            known.is_some_and(|known| stamp(file).ok() == Some(*known))
        };
        Ok(Listing::of(&self.in_tree)?.files.iter().any(|file| file.is_file() && !is_as_shipped(file)))
    }

    fn inspect(&self, shared: &Listing) -> io::Result<WrittenFiles> {
        if self.in_tree.is_dir() {
            return Ok(WrittenFiles::Folder { shared_has_files: !shared.files.is_empty() });
        }
        let stamps = self.folder.stamps(self.tree).unwrap_or_default();
        Ok(WrittenFiles::File {
            was_link: stamps.get(self.relative).is_some_and(is_link),
            is_copy_in_use: self.is_shared_in_use,
            original: file_state(&self.in_tree)?,
            copy: if_exists(file_state(&self.in_shared))?,
        })
    }

    /// `empty_folders`: those that the new release has created in `shared`.
    fn move_folder(&self, empty_folders: &[PathBuf]) -> io::Result<()> {
        empty_folders.iter().rev().try_for_each(fs::remove_dir)?;

        // Otherwise a change of the data would count as an edit of the release, and be reverted.
        let mut stamps = self.folder.stamps(self.tree).unwrap_or_default();
        stamps.retain(|path, _| !Path::new(path).starts_with(self.relative));
        self.folder.write_stamps(self.tree, &stamps)?;
        self.exchange_with_link()?;
        stamps.insert(self.relative.to_owned(), stamp(&self.in_tree)?);
        self.folder.write_stamps(self.tree, &stamps)?;

        tracing::info!("moved {} to {}", self.in_tree.display(), self.in_shared.display());
        empty_folders.iter().try_for_each(|folder| create_shared(folder, LinkPolicy::Any))
    }

    fn exchange_with_link(&self) -> io::Result<()> {
        // The link points to itself until the exchange.
        symlink(&self.in_shared, &self.in_shared)?;
        let exchanged = renameat_with(CWD, &self.in_tree, CWD, &self.in_shared, RenameFlags::EXCHANGE);
        self.remove_unused_link()?;
        exchanged?;
        sync_folder_of(&self.in_shared)?;
        sync_folder_of(&self.in_tree)
    }

    /// A failed or interrupted exchange leaves it.
    fn remove_unused_link(&self) -> io::Result<()> {
        if is_link_to(&self.in_shared, &self.in_shared) { fs::remove_file(&self.in_shared) } else { Ok(()) }
    }
}

impl Listing {
    fn of(top: &Path) -> io::Result<Listing> {
        let mut listing = Listing::default();
        let mut pending = vec![top.to_owned()];
        while let Some(path) = pending.pop() {
            let Some(metadata) = if_exists(path.symlink_metadata())? else { continue };
            if !metadata.is_dir() {
                listing.files.push(path);
                continue;
            }
            for entry in if_exists(fs::read_dir(&path))?.into_iter().flatten() {
                pending.push(entry?.path());
            }
            listing.folders.push(path);
        }
        Ok(listing)
    }
}

fn file_state(file: &Path) -> io::Result<FileState> {
    let mut state = FileState { modified: modified(&file.metadata()?)?, has_journal: false };
    for suffix in ["-journal", "-wal"] {
        let journal = if_exists(fs::metadata(format!("{}{suffix}", file.display())))?;
        if let Some(journal) = journal.filter(|journal| journal.len() > 0) {
            state = FileState { modified: state.modified.max(modified(&journal)?), has_journal: true };
        }
    }
    Ok(state)
}

fn modified(file: &fs::Metadata) -> io::Result<Duration> {
    Ok(file.modified()?.duration_since(UNIX_EPOCH).unwrap_or_default())
}

fn is_link((_, mode, ..): &Stamp) -> bool {
    FileType::from_raw_mode(*mode) == FileType::Symlink
}

fn is_link_to(link: &Path, target: &Path) -> bool {
    fs::read_link(link).is_ok_and(|found| found == target)
}

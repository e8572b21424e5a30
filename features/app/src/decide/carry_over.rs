//! The fate of files that an app has written into its release, when a new release first names their path as data.

use std::time::Duration;

/// A path of the running release that has written files, and the same path in `shared`.
#[derive(Clone, Copy, Debug)]
pub(crate) enum WrittenFiles {
    Folder {
        shared_has_files: bool,
    },
    File {
        /// The release came with a link here. Many programs save by renaming a new file over the old one.
        was_link: bool,
        /// The original is a leftover in the tree of a group that has not changed since.
        is_copy_in_use: bool,
        original: FileState,
        /// `None`: `shared` has no such file.
        copy: Option<FileState>,
    },
}

/// A file together with SQLite's journals, which can have its latest transactions.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FileState {
    /// Since 1970.
    pub(crate) modified: Duration,
    pub(crate) has_journal: bool,
}

/// The step before the new release starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CarryOver {
    /// The new release uses the files that `shared` has.
    KeepShared,
    MoveFolder,
    /// SQLite would go on writing its journal at the old place of a moved file. Source: sqlite.org/howtocorrupt.html.
    AskForCopy,
    /// A database has replaced its link, and cannot be copied while it is in use.
    AskForFolder,
}

pub(crate) fn decide(written: WrittenFiles) -> CarryOver {
    match written {
        WrittenFiles::Folder { shared_has_files: true } => CarryOver::KeepShared,
        WrittenFiles::Folder { shared_has_files: false } => CarryOver::MoveFolder,
        WrittenFiles::File { original, copy: Some(copy), .. } if is_current(copy, original) => CarryOver::KeepShared,
        WrittenFiles::File { was_link: true, original, .. } if original.has_journal => CarryOver::AskForFolder,
        // The next start collects it.
        WrittenFiles::File { was_link: true, .. } => CarryOver::KeepShared,
        WrittenFiles::File { is_copy_in_use: true, .. } => CarryOver::KeepShared,
        WrittenFiles::File { is_copy_in_use: false, .. } => CarryOver::AskForCopy,
    }
}

fn is_current(copy: FileState, original: FileState) -> bool {
    let lacks_journal = original.has_journal && !copy.has_journal;
    copy.modified >= original.modified && !lacks_journal
}

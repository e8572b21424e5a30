//! The fate of files that an app has written into its release, when a new release first names their path as data.

use std::time::SystemTime;

/// A path of the running release that has written files, and the same path in `shared`.
#[derive(Clone, Copy, Debug)]
pub(crate) enum WrittenFiles {
    Folder {
        shared_has_files: bool,
    },
    File {
        /// The release came with a link here. Many programs save by renaming a new file over the old one.
        was_link: bool,
        modified: SystemTime,
        /// `None`: `shared` has no such file.
        copy_modified: Option<SystemTime>,
    },
}

/// The step before the new release starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CarryOver {
    /// The new release uses the files that `shared` has.
    KeepShared,
    MoveFolder,
    /// SQLite would go on writing its journal at the old place of a moved file. Source: sqlite.org/howtocorrupt.html.
    AskForCopy,
    /// A copy would help only until the program saves again.
    AskForFolder,
}

pub(crate) fn decide(written: WrittenFiles) -> CarryOver {
    match written {
        WrittenFiles::Folder { shared_has_files: true } => CarryOver::KeepShared,
        WrittenFiles::Folder { shared_has_files: false } => CarryOver::MoveFolder,
        WrittenFiles::File { modified, copy_modified: Some(copied), .. } if copied >= modified => CarryOver::KeepShared,
        WrittenFiles::File { was_link: true, .. } => CarryOver::AskForFolder,
        WrittenFiles::File { was_link: false, .. } => CarryOver::AskForCopy,
    }
}

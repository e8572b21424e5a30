//! The files of an app's folder that are deployed.

use super::{Language, NEVER};
use crate::error::{Cannot, Error, Result};
use crate::program;
use crate::tree::{self, Entry, Listing};
use regrow_model::limits::UPLOAD_FILES_MAX;
use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

/// These count beside those of git, and before them.
const IGNORE_FILES: [&str; 2] = [".slugignore", ".regrowignore"];
const ACCESS_RULES: &str = ".htaccess";
/// A larger file is no manifest and no source code.
const TEXT_BYTES_MAX: u64 = 16 << 20;

/// The files of a folder as the detection of its language reads them.
pub struct SourceFiles<'a> {
    /// The top of the app.
    pub folder: &'a Path,
    /// Without folders.
    pub paths: BTreeSet<String>,
}

impl<'a> SourceFiles<'a> {
    pub(super) fn new(folder: &'a Path, listing: &Listing) -> SourceFiles<'a> {
        let files = listing.iter().filter(|(_, entry)| **entry != Entry::Folder);
        SourceFiles { folder, paths: files.filter_map(|(path, _)| Some(path.to_str()?.to_owned())).collect() }
    }

    /// `member`: the folder of a workspace's package, or empty.
    pub fn detect<T>(&self, member: &str, detect: impl FnOnce(&regrow_detect::Source<'_>) -> T) -> T {
        detect(&regrow_detect::Source::new(&self.paths, &|path| self.read(path), member))
    }

    /// A node also reads commits with this, so a link must not lead to its own files.
    fn read(&self, path: &str) -> io::Result<String> {
        let file = self.folder.join(path).canonicalize()?;
        if !file.starts_with(self.folder) {
            return Err(io::Error::other("it is a link that leads out of the app"));
        }
        if file.metadata()?.len() > TEXT_BYTES_MAX {
            return Err(io::Error::other(format!("it is larger than {}", regrow_text::size(TEXT_BYTES_MAX))));
        }
        regrow_text::decode(std::fs::read(&file)?).map_err(io::Error::other)
    }
}

/// The files that no ignore file names, without the `cache`, and without what a developer has installed for these languages.
pub(super) fn list(top: &Path, cache: &Path, languages: &[Language]) -> Result<Listing> {
    let patterns: Vec<&str> = languages.iter().flat_map(|it| it.installed()).copied().chain(NEVER).collect();
    let folder = top.to_owned();
    let cache = cache.canonicalize().unwrap_or_default();
    // Outside a repository, an ignore file further up is somebody else's.
    let is_in_git = top.ancestors().any(|folder| folder.join(".git").exists());
    let mut walk = ignore::WalkBuilder::new(top);
    walk.hidden(false).ignore(false).parents(is_in_git).require_git(is_in_git).filter_entry(move |entry| {
        let path = entry.path().strip_prefix(&folder).unwrap_or(entry.path());
        entry.path() != cache && !patterns.iter().any(|pattern| tree::matches(pattern, path))
    });
    IGNORE_FILES.iter().for_each(|name| _ = walk.add_custom_ignore_filename(name));
    let mut listing = Listing::new();
    for entry in walk.build() {
        let entry = entry.map_err(|error| Error::Failed(format!("cannot read the app's folder: {error}")))?;
        let Ok(path) = entry.path().strip_prefix(top) else { continue };
        if entry.file_type().is_some_and(|kind| kind.is_dir()) {
            check_ignore_files(entry.path())?;
            // Whatever ignores it, the folder's other files must not be served without it.
            if entry.path().join(ACCESS_RULES).is_file() {
                listing.extend(tree::list(top, &path.join(ACCESS_RULES), &|_| false)?);
            }
            // A build may need an empty one.
            listing.extend((entry.depth() > 0).then(|| (path.to_owned(), Entry::Folder)));
        } else {
            listing.extend(tree::list(top, path, &|_| false)?);
        }
    }
    for path in if is_in_git { committed_access_rules(top) } else { Vec::new() } {
        let folders = path.ancestors().skip(1).filter(|folder| !folder.is_empty());
        listing.extend(folders.map(|folder| (folder.to_owned(), Entry::Folder)));
        listing.extend(tree::list(top, &path, &|_| false)?);
    }
    Ok(listing)
}

/// The committed `.htaccess` files that git's ignore files name. An app can create an ignored folder, and rely on its rules.
fn committed_access_rules(top: &Path) -> Vec<PathBuf> {
    let mut git = Command::new("git");
    git.current_dir(top).args(["ls-files", "-z", "--cached", "--ignored", "--exclude-standard", ":(glob)**/.htaccess"]);
    let listed = program::output(&mut git, "").unwrap_or_default();
    listed.split_terminator('\0').map(PathBuf::from).filter(|path| top.join(path).is_file()).collect()
}

/// Refuses an app with too many files, before any of them is read.
pub(super) fn check_count(listing: &Listing) -> Result<()> {
    match listing.values().filter(|entry| **entry != Entry::Folder).count() {
        0..=UPLOAD_FILES_MAX => Ok(()),
        count => Err(Error::Input(format!(
            "the app has {count} files, and the limit is {UPLOAD_FILES_MAX}: name some in .regrowignore"
        ))),
    }
}

/// The walk passes over an ignore file that it cannot read, and the files that it names would be shipped.
fn check_ignore_files(folder: &Path) -> Result<()> {
    for path in IGNORE_FILES.iter().chain([&".gitignore"]).map(|name| folder.join(name)).filter(|path| path.is_file()) {
        let bytes = std::fs::read(&path).cannot("read", &path)?;
        if !str::from_utf8(&bytes).is_ok_and(|text| !text.replace("\r\n", "").contains(['\0', '\r'])) {
            return Err(Error::Input(format!(
                "cannot read {}: save it as UTF-8, with LF or CRLF line ends",
                path.display()
            )));
        }
    }
    Ok(())
}

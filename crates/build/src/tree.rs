//! Trees of files without what differs between machines: no times, no owners, two modes, and a fixed order.

use crate::error::{Cannot, Error, Result};
use regrow_render::matches_pattern;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

/// The time of all packed files: 2000-01-01. Zip files and some build tools refuse earlier ones.
pub const EPOCH: u64 = 946_684_800;

/// Entries by their paths from a root. A folder comes before what is in it.
pub type Listing = BTreeMap<PathBuf, Entry>;

/// The kind of a listed path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Entry {
    /// A folder.
    Folder,
    /// A regular file.
    File {
        /// Whether its mode is 755.
        is_executable: bool,
    },
    /// A symbolic link, with its target.
    Link(PathBuf),
}

impl Entry {
    /// The permissions that it is packed with.
    pub fn mode(&self) -> u32 {
        match self {
            Entry::File { is_executable: false } => 0o644,
            Entry::Folder | Entry::File { is_executable: true } => 0o755,
            Entry::Link(_) => 0o777,
        }
    }
}

/// Lists `start` and all below it, except for what `skip` names. Links are not followed; sockets and devices are left out.
pub fn list(root: &Path, start: &Path, skip: &dyn Fn(&Path) -> bool) -> Result<Listing> {
    let mut listing = Listing::new();
    let mut open = vec![start.to_owned()];
    while let Some(path) = open.pop() {
        let whole = root.join(&path);
        let metadata = whole.symlink_metadata().cannot("read", &whole)?;
        let entry = if metadata.is_dir() {
            for child in fs::read_dir(&whole).cannot("read", &whole)? {
                open.extend(Some(path.join(child.cannot("read", &whole)?.file_name())).filter(|child| !skip(child)));
            }
            Entry::Folder
        } else if metadata.is_symlink() {
            Entry::Link(whole.read_link().cannot("read", &whole)?)
        } else if metadata.is_file() {
            Entry::File { is_executable: metadata.permissions().mode() & 0o100 != 0 }
        } else {
            continue;
        };
        listing.insert(path, entry);
    }
    listing.remove(Path::new(""));
    Ok(listing)
}

/// Lists all that is below `root`.
pub fn list_all(root: &Path) -> Result<Listing> {
    list(root, Path::new(""), &|_| false)
}

/// Copies the listed entries into another folder.
pub fn copy(from: &Path, listing: &Listing, to: &Path) -> Result<()> {
    for (path, entry) in listing {
        let source = from.join(path);
        let target = place(to, path)?;
        match entry {
            Entry::Folder => fs::create_dir_all(&target),
            Entry::File { .. } => fs::copy(&source, &target).map(drop),
            Entry::Link(to) => std::os::unix::fs::symlink(to, &target),
        }
        .cannot("copy", &source)?;
        set_mode(&target, entry)?;
    }
    Ok(())
}

/// Moves a file, a link or a folder, also to another file system.
pub fn rename(from: &Path, to: &Path) -> Result<()> {
    match fs::rename(from, to) {
        Err(error) if error.kind() == io::ErrorKind::CrossesDevices => {
            crate::program::output(std::process::Command::new("mv").arg("-T").args([from, to]), "").map(drop)
        }
        moved => moved.cannot("create", to),
    }
}

/// Gives a path the permissions of its entry.
pub fn set_mode(path: &Path, entry: &Entry) -> Result<()> {
    match entry {
        Entry::Link(_) => Ok(()),
        _ => fs::set_permissions(path, PermissionsExt::from_mode(entry.mode())).cannot("change the mode of", path),
    }
}

/// `path` below `root`, with the folders that lead to it. None of them may be a link, which could lead elsewhere.
pub fn place(root: &Path, path: &Path) -> Result<PathBuf> {
    let mut folder = root.to_owned();
    for part in path.parent().into_iter().flatten() {
        folder.push(part);
        if folder.is_symlink() {
            let path = path.display();
            let link = part.display();
            return Err(Error::Input(format!("`{path}` is behind the link `{link}`: name its real path")));
        }
    }
    fs::create_dir_all(&folder).cannot("create", &folder)?;
    Ok(root.join(path))
}

/// Writes a text file below `root`.
pub fn write(root: &Path, path: &str, text: &str, is_executable: bool) -> Result<()> {
    let path = place(root, Path::new(path))?;
    fs::write(&path, text).cannot("write", &path)?;
    set_mode(&path, &Entry::File { is_executable })
}

/// Writes a tar archive. The same content gives the same bytes.
pub fn pack(root: &Path, listing: &Listing, time: u64, archive: &Path) -> Result<()> {
    pack_with_open_folders(root, listing, &[], time, archive)
}

/// The same with folders in which every user may create files.
pub(crate) fn pack_with_open_folders(
    root: &Path,
    listing: &Listing,
    open: &[PathBuf],
    time: u64,
    archive: &Path,
) -> Result<()> {
    let mut tar = tar::Builder::new(BufWriter::new(File::create(archive).cannot("create", archive)?));
    for (path, entry) in listing {
        let mut header = tar::Header::new_gnu();
        header.set_mode(if open.contains(path) { 0o1777 } else { entry.mode() });
        header.set_mtime(time);
        header.set_uid(0);
        header.set_gid(0);
        header.set_size(0);
        let appended = match entry {
            Entry::Folder => {
                header.set_entry_type(tar::EntryType::Directory);
                tar.append_data(&mut header, path, io::empty())
            }
            Entry::Link(target) => {
                header.set_entry_type(tar::EntryType::Symlink);
                tar.append_link(&mut header, path, target)
            }
            Entry::File { .. } => File::open(root.join(path)).and_then(|file| {
                header.set_entry_type(tar::EntryType::Regular);
                header.set_size(file.metadata()?.len());
                tar.append_data(&mut header, path, file)
            }),
        };
        appended.cannot("pack", path)?;
    }
    tar.into_inner().and_then(|mut file| file.flush()).cannot("write", archive)
}

/// Unpacks a tar archive. Nothing is written outside `folder`.
pub fn unpack(archive: &Path, folder: &Path) -> Result<()> {
    let mut tar = tar::Archive::new(File::open(archive).cannot("read", archive)?);
    tar.set_preserve_mtime(false);
    tar.unpack(folder).cannot("unpack", archive)
}

/// Removes a file, a link or a folder, if it is there.
pub fn remove(path: &Path) -> Result<()> {
    let Ok(metadata) = path.symlink_metadata() else { return Ok(()) };
    if !metadata.is_dir() {
        return fs::remove_file(path).cannot("remove", path);
    }
    if fs::remove_dir_all(path).is_ok() {
        return Ok(());
    }
    // Go and some archives make folders read-only.
    let _ = fs::set_permissions(path, PermissionsExt::from_mode(0o700));
    fs::read_dir(path).cannot("remove", path)?.flatten().try_for_each(|child| remove(&child.path()))?;
    fs::remove_dir(path).cannot("remove", path)
}

/// Whether a pattern covers a path, as in `.gitignore`. One without a slash inside is for names at any depth.
pub fn matches(pattern: &str, path: &Path) -> bool {
    let pattern = pattern.trim_end_matches('/');
    let names: Vec<_> = path.iter().map(|name| name.to_string_lossy()).collect();
    if !pattern.contains('/') {
        return names.last().is_some_and(|name| name_matches(pattern, name));
    }
    // `reached[n]`: the parts so far cover the first n names.
    let mut reached = vec![false; names.len() + 1];
    reached[0] = true;
    for part in pattern.split('/').filter(|part| !matches!(*part, "" | ".")) {
        let covers = |count: usize| match part {
            "**" => reached[..=count].contains(&true),
            _ => count > 0 && reached[count - 1] && name_matches(part, &names[count - 1]),
        };
        reached = (0..=names.len()).map(covers).collect();
    }
    reached[names.len()]
}

/// Web frameworks name files like `[id].js`, so a pattern also stands for itself.
fn name_matches(pattern: &str, name: &str) -> bool {
    pattern == name || pattern.contains(['*', '?', '[']) && matches_pattern(&pattern.replace("[!", "[^"), name)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Shows what patterns cover.
    #[test]
    fn patterns() {
        for (pattern, path, expect) in [
            ("*.pyc", "a/b/c.pyc", true),
            ("**/*.pyc", "c.pyc", true),
            ("tmp/", "web/tmp", true),
            ("/tmp", "web/tmp", false),
            ("./web/*", "web/tmp", true),
            ("a*b*c", "aXbYc", true),
            ("a*b*c", "ac", false),
            ("ab*ba", "aba", false),
            ("docs/**/*.psd", "docs/a.psd", true),
            ("docs/**/*.psd", "docs/a/b/c.psd", true),
            ("docs/**/*.psd", "web/docs/a.psd", false),
            ("**/docs/*.psd", "web/docs/a.psd", true),
            ("k?.[!x]ey", "k1.key", true),
            ("[id].js", "pages/[id].js", true),
        ] {
            assert_eq!(matches(pattern, Path::new(path)), expect, "{pattern} {path}");
        }
    }
}

//! Tar archives of a container's files. All functions block.

use crate::durable;
use std::fs::File;
use std::io::{self, BufReader, BufWriter};
use std::path::{Path, PathBuf};

type Entry<'a> = tar::Entry<'a, BufReader<File>>;

/// An archive on this node.
#[derive(Clone)]
pub(super) struct Archive {
    pub(super) file: PathBuf,
    /// The folder of the container that its paths start from.
    pub(super) base: PathBuf,
}

impl Archive {
    /// One that was written by [`select`].
    pub(super) fn of_root(file: PathBuf) -> Archive {
        Archive { file, base: PathBuf::from("/") }
    }

    /// Visits each entry with its absolute path.
    pub(super) fn visit(&self, mut visit: impl FnMut(&Path, Entry<'_>) -> io::Result<()>) -> io::Result<()> {
        let mut archive = tar::Archive::new(BufReader::new(File::open(&self.file)?));
        for entry in archive.entries_with_seek()? {
            let entry = entry?;
            let path: PathBuf = self.base.join(entry.path()?).components().collect();
            visit(&path, entry)?;
        }
        Ok(())
    }

    /// The absolute paths of all but its folders.
    pub(super) fn files(&self) -> io::Result<Vec<PathBuf>> {
        let mut files = Vec::new();
        self.visit(|path, entry| {
            files.extend((!entry.header().entry_type().is_dir()).then(|| path.to_owned()));
            Ok(())
        })?;
        Ok(files)
    }
}

/// Writes the wanted entries of some archives into a new one, whose paths start from the container's root.
pub(super) fn select(sources: &[Archive], is_wanted: impl Fn(&Path) -> bool, to: &Path) -> io::Result<()> {
    let relative = |path: &Path| path.strip_prefix("/").unwrap_or(path).to_owned();
    let mut selected = tar::Builder::new(BufWriter::new(durable::create_private(to)?));
    for source in sources {
        source.visit(|path, entry| {
            let mut header = entry.header().clone();
            match entry.link_name()?.map(|target| target.into_owned()) {
                _ if !is_wanted(path) => Ok(()),
                Some(target) if header.entry_type().is_hard_link() => match source.base.join(target) {
                    // Docker would refuse the whole archive.
                    target if !is_wanted(&target) => Ok(()),
                    target => selected.append_link(&mut header, relative(path), relative(&target)),
                },
                Some(target) => selected.append_link(&mut header, relative(path), target),
                None => selected.append_data(&mut header, relative(path), entry),
            }
        })?;
    }
    selected.into_inner()?.into_inner()?.sync_all()
}

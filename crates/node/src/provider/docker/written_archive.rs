//! The tar archive of the files that a container has written. Its paths are relative to the container's root. All functions block.

use crate::durable;
use regrow_model::Time;
use regrow_model::app::written::counts_in_container;
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read};
use std::path::{Path, PathBuf};

pub(super) struct ArchiveWriter(tar::Builder<BufWriter<File>>);

impl ArchiveWriter {
    pub(super) fn create(path: &Path) -> io::Result<ArchiveWriter> {
        Ok(ArchiveWriter(tar::Builder::new(BufWriter::new(durable::create_private(path)?))))
    }

    /// Adds Docker's archive of one absolute path, without caches. Returns whether it has a file from after `since`.
    pub(super) fn add_download(&mut self, path: &str, download: &Path, since: Time) -> io::Result<bool> {
        let parent = Path::new(path).parent().unwrap_or(Path::new("/"));
        let mut has_later_file = false;
        for entry in open(download)?.entries()? {
            let entry = entry?;
            let inside = parent.join(entry.path()?);
            if counts_in_container(inside.to_string_lossy().trim_end_matches('/')) {
                // An archive has whole seconds.
                let is_later = entry.header().mtime()? > since.0 / 1_000;
                has_later_file |= is_later && entry.header().entry_type().is_file() && entry.size() > 0;
                self.add(entry, parent)?;
            }
        }
        Ok(has_later_file)
    }

    /// Adds the entries of another such archive whose absolute paths are wanted.
    pub(super) fn add_some(&mut self, archive: &Path, is_wanted: impl Fn(&Path) -> bool) -> io::Result<()> {
        let root = Path::new("/");
        for entry in open(archive)?.entries()? {
            let entry = entry?;
            if is_wanted(&root.join(entry.path()?)) {
                self.add(entry, root)?;
            }
        }
        Ok(())
    }

    pub(super) fn finish(self) -> io::Result<()> {
        self.0.into_inner()?.into_inner()?.sync_all()
    }

    fn add(&mut self, entry: tar::Entry<'_, impl Read>, parent: &Path) -> io::Result<()> {
        let parent = parent.strip_prefix("/").unwrap_or(parent);
        let path = parent.join(entry.path()?);
        let mut header = entry.header().clone();
        match entry.link_name()? {
            Some(target) if header.entry_type().is_hard_link() => {
                self.0.append_link(&mut header, path, parent.join(target))
            }
            Some(target) => self.0.append_link(&mut header, path, target),
            None => self.0.append_data(&mut header, path, entry),
        }
    }
}

/// The absolute paths of all but its folders.
pub(super) fn files(archive: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in open(archive)?.entries()? {
        let entry = entry?;
        if !entry.header().entry_type().is_dir() {
            files.push(Path::new("/").join(entry.path()?));
        }
    }
    Ok(files)
}

fn open(archive: &Path) -> io::Result<tar::Archive<BufReader<File>>> {
    Ok(tar::Archive::new(BufReader::new(File::open(archive)?)))
}

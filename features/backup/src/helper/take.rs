//! Makes one backup. restic reads a tree of mounts, in which each SQLite database is hidden behind a consistent copy.

use super::{scan, sqlite};
use crate::client::restic::{Restic, literal_pattern};
use crate::client::room::Reserve;
use crate::client::staging::with_journals;
use crate::error::{OrderError, cannot};
use crate::order::{Contents, DataPaths, Outcome};
use regrow_control::features::data_backup::DataSource;
use regrow_model::Name;
use regrow_model::backup::BackupContent;
use regrow_node::sandbox::DataTree;
use regrow_sys::file::if_exists;
use std::collections::BTreeSet;
use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::{Path, PathBuf};

/// The folders in the tree of mounts: the snapshot, the copies of databases, and the folders around single files.
const SNAPSHOT: &str = "snapshot";
const COPIES: &str = "copies";
const PARENTS: &str = "parents";

/// The files that restic is to read.
pub(super) struct Snapshot<'a> {
    tree: &'a DataTree,
    copies: PathBuf,
    contents: Contents,
    /// The databases that are hidden behind a copy.
    copied: Vec<String>,
}

impl<'a> Snapshot<'a> {
    pub(super) fn new(tree: &'a DataTree, scratch: &Path) -> Result<Snapshot<'a>, OrderError> {
        let on_disk = scratch.join(COPIES);
        let copies = fs::create_dir(&on_disk).and_then(|()| tree.add(&on_disk, COPIES));
        let copies = copies.map_err(cannot("prepare", &on_disk))?;
        Ok(Snapshot { tree, copies, contents: Contents::new(), copied: Vec::new() })
    }

    pub(super) fn take(
        mut self,
        restic: &Restic,
        sources: &[DataSource],
        paths: &DataPaths,
        host: &Name,
        parent: Option<&str>,
    ) -> Result<Outcome, OrderError> {
        let began = scan::file_time_now();
        let top = self.tree.root().join(SNAPSHOT);
        // restic refuses a snapshot without any entry.
        fs::create_dir_all(top.join(kind_of(&sources[0]))).map_err(cannot("create", &top))?;
        for source in sources {
            self.add(source, &paths[&source.location])?;
        }

        let mut command = restic.command(["backup", "--json", "--quiet", "--no-scan", "--host", host.as_str()]);
        command.args(parent.map(|parent| format!("--parent={parent}")));
        let journals = self.copied.iter().flat_map(|database| with_journals(database).skip(1));
        command.args(journals.map(|journal| format!("--exclude={}", literal_pattern(&journal))));
        let kinds = BTreeSet::from_iter(sources.iter().map(kind_of).filter(|kind| top.join(kind).exists()));
        let finished = restic.run(command.args(kinds).current_dir(&top))?;

        let summary: serde_json::Value = serde_json::from_str(&finished.last_line).unwrap_or_default();
        let id = summary["snapshot_id"].as_str().ok_or_else(|| OrderError::Restic("it names no snapshot".into()))?;
        let mut changed_meanwhile = finished.has_missed_files;
        for (location, content) in &self.contents {
            let has_changed = scan::has_changed(&top.join(&content.path), began, &self.copied);
            changed_meanwhile |= has_changed.map_err(cannot("read", location))?;
        }
        Ok(Outcome::Taken { id: id.to_owned(), contents: self.contents, changed_meanwhile })
    }

    fn add(&mut self, source: &DataSource, path: &Path) -> Result<(), OrderError> {
        let Some(metadata) = if_exists(path.symlink_metadata()).map_err(cannot("read", path))? else {
            return if source.must_exist { Err(OrderError::DataMissing(source.location.clone())) } else { Ok(()) };
        };
        let in_snapshot = self.tree.add(path, Path::new(SNAPSHOT).join(&source.path)).map_err(cannot("mount", path))?;
        let inventory = scan::inventory(&in_snapshot).map_err(cannot("read", path))?;
        let mut bytes = inventory.bytes;
        for (database, found) in &inventory.databases {
            Reserve::Working.check(&self.copies, found.len())?;
            if metadata.is_dir() {
                self.cover(database, database, found).map_err(cannot("copy a database in", path))?;
            } else {
                self.add_database_file(path, database, found).map_err(cannot("copy", path))?;
            }
            // The copy also has the transactions from the journal.
            bytes = bytes - found.len() + database.metadata().map_or(found.len(), |copy| copy.len());
        }
        let content = BackupContent { path: source.path.clone(), files: inventory.files, bytes, user: source.user };
        self.contents.insert(source.location.clone(), content);
        Ok(())
    }

    /// SQLite needs the folder with the journals, which is no part of the snapshot.
    fn add_database_file(&mut self, path: &Path, in_snapshot: &Path, metadata: &Metadata) -> io::Result<()> {
        let (parent, name) = path.parent().zip(path.file_name()).ok_or(io::ErrorKind::InvalidInput)?;
        let live = self.tree.add(parent, format!("{PARENTS}/{}", self.contents.len()))?.join(name);
        if self.cover(in_snapshot, &live, metadata)? {
            return Ok(());
        }
        let journals = with_journals(&live.to_string_lossy()).zip(with_journals(&in_snapshot.to_string_lossy()));
        for (journal, target) in journals.skip(1).filter(|(journal, _)| Path::new(journal).is_file()) {
            self.tree.add(journal.as_ref(), target)?;
        }
        Ok(())
    }

    /// Hides `in_snapshot` behind a copy of `live`. `false`: SQLite cannot copy it, so it is backed up like any file.
    fn cover(&mut self, in_snapshot: &Path, live: &Path, metadata: &Metadata) -> io::Result<bool> {
        let copy = self.copies.join(self.copied.len().to_string());
        let file = File::create_new(&copy)?;
        fchown(&file, Some(metadata.uid()), Some(metadata.gid()))?;
        if sqlite::copy(self.tree, live, metadata, &copy).is_err() {
            fs::remove_file(&copy)?;
            return Ok(false);
        }
        file.set_permissions(metadata.permissions())?;
        self.tree.cover(in_snapshot, &copy)?;
        self.copied.push(in_snapshot.to_string_lossy().into_owned());
        Ok(true)
    }
}

/// The top folder of its path: `files`, `volumes` or `node`.
fn kind_of(source: &DataSource) -> &str {
    source.path.split('/').next().unwrap_or_default()
}

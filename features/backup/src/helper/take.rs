//! Makes one backup. restic reads a tree of mounts, in which each SQLite database is hidden behind a consistent copy,
//! and the folder of each dumped server behind an empty one.

use super::{passes, scan, sqlite};
use crate::client::restic::{Restic, lacks_snapshot, literal_pattern};
use crate::client::room::DiskReserve;
use crate::client::staging::with_journals;
use crate::database::dump::DumpFile;
use crate::database::{DUMP_FILE, DUMPS, SETTINGS};
use crate::error::{OrderError, cannot};
use crate::order::{Contents, CopyMode, DataPaths, Outcome, TakenSnapshot};
use regrow_control::features::data_backup::DataSource;
use regrow_model::Name;
use regrow_model::backup::BackupContent;
use regrow_node::sandbox::DataTree;
use regrow_sys::file::if_exists;
use std::collections::BTreeSet;
use std::fs::{self, File, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown, fchown};
use std::path::{Path, PathBuf};

/// The folders in the tree of mounts: the snapshot, the copies of databases, and the folders around single files.
const SNAPSHOT: &str = "snapshot";
const COPIES: &str = "copies";
const PARENTS: &str = "parents";

/// The files in a server's folder that no dump has: its settings and its certificates.
const SETTINGS_EXTENSIONS: [&str; 5] = ["cnf", "conf", "crt", "key", "pem"];

/// The files that restic is to read.
pub(super) struct Snapshot<'a> {
    tree: &'a DataTree,
    mode: &'a CopyMode,
    dumps: &'a [DumpFile],
    copies: PathBuf,
    contents: Contents,
    /// The databases that are hidden behind a copy.
    copied: Vec<String>,
    /// The servers' folders that are hidden behind an empty one.
    emptied: Vec<String>,
}

impl<'a> Snapshot<'a> {
    pub(super) fn new(
        tree: &'a DataTree,
        scratch: &Path,
        mode: &'a CopyMode,
        dumps: &'a [DumpFile],
    ) -> Result<Snapshot<'a>, OrderError> {
        let on_disk = scratch.join(COPIES);
        let copies = fs::create_dir(&on_disk).and_then(|()| tree.add(&on_disk, COPIES));
        let copies = copies.map_err(cannot("prepare", &on_disk))?;
        Ok(Snapshot { tree, mode, dumps, copies, contents: Contents::new(), copied: Vec::new(), emptied: Vec::new() })
    }

    pub(super) fn take(
        mut self,
        restic: &Restic,
        sources: &[DataSource],
        paths: &DataPaths,
        host: &Name,
        parent: Option<&str>,
    ) -> Result<Outcome, OrderError> {
        let mut began = scan::file_time_now();
        let top = self.tree.root().join(SNAPSHOT);
        // restic refuses a snapshot without any entry.
        fs::create_dir_all(top.join(kind_of(&sources[0]))).map_err(cannot("create", &top))?;
        for source in sources {
            self.add(source, &paths[&source.location])?;
        }
        match self.mode {
            CopyMode::Live(_) | CopyMode::Immutable => {}
            CopyMode::Plain { first_pass: None } => {
                for (location, content) in &self.contents {
                    passes::flush(&top.join(&content.path)).map_err(cannot("flush", location))?;
                }
            }
            CopyMode::Plain { first_pass: Some(since) } => {
                passes::mark_recent_sources(&top, *since).map_err(cannot("mark", "the changed files"))?;
                // The marks must not count as changes during this pass.
                std::thread::sleep(passes::TICK_MAX);
                began = scan::file_time_now();
            }
        }

        let kinds =
            BTreeSet::from_iter(sources.iter().map(kind_of).chain([DUMPS]).filter(|kind| top.join(kind).exists()));
        let back_up = |parent: Option<&str>| {
            let mut command = restic.command(["backup", "--json", "--quiet", "--no-scan", "--host", host.as_str()]);
            command.arg(parent.map_or("--force".to_owned(), |parent| format!("--parent={parent}")));
            let journals = self.copied.iter().flat_map(|database| with_journals(database).skip(1));
            command.args(journals.map(|journal| format!("--exclude={}", literal_pattern(&journal))));
            restic.run(command.args(&kinds).current_dir(&top))
        };
        let finished = match back_up(parent) {
            // The catalog in a restored store can name a snapshot that has expired since.
            Err(error) if lacks_snapshot(&error) => back_up(None)?,
            result => result?,
        };

        let summary: serde_json::Value = serde_json::from_str(&finished.text).unwrap_or_default();
        let id = summary["snapshot_id"].as_str().ok_or_else(|| OrderError::Restic("it names no snapshot".into()))?;
        let mut changed_meanwhile = finished.has_missed_files;
        let mut has_backdated_files = false;
        let covered = [self.copied, self.emptied].concat();
        for (location, content) in &self.contents {
            let files = top.join(&content.path);
            changed_meanwhile |= scan::has_changed(&files, began, &covered).map_err(cannot("read", location))?;
            if let CopyMode::Plain { first_pass: Some(since) } = self.mode {
                has_backdated_files |= scan::has_backdated_files(&files, *since).map_err(cannot("read", location))?;
            }
        }
        let id = id.to_owned();
        let contents = self.contents;
        Ok(Outcome::Taken(TakenSnapshot {
            id,
            contents,
            began,
            changed_meanwhile,
            has_backdated_files,
            undumped: None,
        }))
    }

    fn add(&mut self, source: &DataSource, path: &Path) -> Result<(), OrderError> {
        let Some(metadata) = if_exists(path.symlink_metadata()).map_err(cannot("read", path))? else {
            return if source.must_exist { Err(OrderError::DataMissing(source.location.clone())) } else { Ok(()) };
        };
        let in_snapshot = self.tree.add(path, Path::new(SNAPSHOT).join(&source.path)).map_err(cannot("mount", path))?;
        let mut content =
            BackupContent { path: source.path.clone(), files: 0, bytes: 0, user: source.user, dumps: Vec::new() };
        for dump in self.dumps.iter().filter(|dump| dump.location == source.location) {
            content.bytes += self.add_dump(source, dump).map_err(cannot("add the dump of", path))?;
            content.files += 1;
            content.dumps.push(dump.database.clone());
        }
        let inventory = scan::inventory(&in_snapshot).map_err(cannot("read", path))?;
        content.files += inventory.files;
        content.bytes += inventory.bytes;
        for (database, found) in &inventory.databases {
            if !matches!(self.mode, CopyMode::Live(_)) {
                if !metadata.is_dir() {
                    self.add_journals(path, database).map_err(cannot("copy", path))?;
                }
                continue;
            }
            DiskReserve::Working.check(&self.copies, found.len())?;
            if metadata.is_dir() {
                self.cover(database, database, found).map_err(cannot("copy a database in", path))?;
            } else {
                self.add_database_file(path, database, found).map_err(cannot("copy", path))?;
            }
            // The copy also has the transactions from the journal.
            content.bytes = content.bytes - found.len() + database.metadata().map_or(found.len(), |copy| copy.len());
        }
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
        self.add_journals(&live, in_snapshot)
    }

    fn add_journals(&self, database: &Path, in_snapshot: &Path) -> io::Result<()> {
        let journals = with_journals(&database.to_string_lossy()).zip(with_journals(&in_snapshot.to_string_lossy()));
        for (journal, target) in journals.skip(1).filter(|(journal, _)| Path::new(journal).is_file()) {
            self.tree.add(journal.as_ref(), target)?;
        }
        Ok(())
    }

    /// Adds a dump with its server's settings, and hides that server's files. Returns the size of the dump.
    fn add_dump(&mut self, source: &DataSource, dump: &DumpFile) -> io::Result<u64> {
        let relative: PathBuf = Path::new(&source.path).join(&dump.database.folder).components().collect();
        let folder = self.tree.root().join(SNAPSHOT).join(&relative);
        let owner = folder.symlink_metadata()?;
        let target = Path::new(SNAPSHOT).join(DUMPS).join(&relative);
        for entry in fs::read_dir(&folder)? {
            let entry = entry?;
            let path = entry.path();
            let is_setting = SETTINGS_EXTENSIONS.iter().any(|own| path.extension().is_some_and(|found| found == *own));
            if is_setting && entry.file_type()?.is_file() {
                self.tree.add(&path, target.join(SETTINGS).join(entry.file_name()))?;
            }
        }
        fs::set_permissions(&dump.path, Permissions::from_mode(0o600))?;
        chown(&dump.path, Some(owner.uid()), Some(owner.gid()))?;
        self.tree.add(&dump.path, target.join(DUMP_FILE))?;

        let empty = self.copies.join(format!("empty-{}", self.emptied.len()));
        fs::create_dir(&empty)?;
        chown(&empty, Some(owner.uid()), Some(owner.gid()))?;
        fs::set_permissions(&empty, owner.permissions())?;
        self.tree.cover(&folder, &empty)?;
        self.emptied.push(folder.to_string_lossy().into_owned());
        Ok(dump.path.metadata()?.len())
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

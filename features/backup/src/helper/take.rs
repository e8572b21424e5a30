//! Makes one backup. restic reads a tree of mounts, in which each SQLite database is hidden behind a consistent copy,
//! and the folder of each dumped server behind an empty one.

use super::{passes, scan, sizes, sqlite};
use crate::client::restic::{Restic, lacks_snapshot, literal_pattern};
use crate::client::room::DiskReserve;
use crate::client::staging::with_journals;
use crate::database::dump::{FoundServer, FoundServers, Handling, running_database};
use crate::database::{DUMP_FILE, DUMPS, SETTINGS};
use crate::error::{OrderError, cannot};
use crate::order::{Contents, CopyMode, DataPaths, FileTime, Outcome, TakenSnapshot};
use regrow_model::backup::BackupContent;
use regrow_node::sandbox::DataTree;
use regrow_scheduler::data_slot::DataSource;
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
    found: &'a FoundServers,
    copies: PathBuf,
    contents: Contents,
    /// The databases that are hidden behind a copy.
    copied: Vec<String>,
    /// The servers' folders that are hidden behind an empty one.
    emptied: Vec<String>,
    /// The databases that SQLite could not copy, so that restic reads their bytes.
    uncopied: Vec<PathBuf>,
}

impl<'a> Snapshot<'a> {
    pub(super) fn new(
        tree: &'a DataTree,
        scratch: &Path,
        mode: &'a CopyMode,
        found: &'a FoundServers,
    ) -> Result<Snapshot<'a>, OrderError> {
        let on_disk = scratch.join(COPIES);
        let copies = fs::create_dir(&on_disk).and_then(|()| tree.add(&on_disk, COPIES));
        let copies = copies.map_err(cannot("prepare", &on_disk))?;
        Ok(Snapshot {
            tree,
            mode,
            found,
            copies,
            contents: Contents::new(),
            copied: Vec::new(),
            emptied: Vec::new(),
            uncopied: Vec::new(),
        })
    }

    /// `labels`: restic's flags for the host and the tags.
    pub(super) fn take(
        mut self,
        restic: &Restic,
        sources: &[DataSource],
        paths: &DataPaths,
        labels: &[String],
        parent: Option<&str>,
    ) -> Result<Outcome, OrderError> {
        let mut began = scan::file_time_now();
        let top = self.tree.root().join(SNAPSHOT);
        // restic refuses a snapshot without any entry.
        fs::create_dir_all(top.join(kind_of(&sources[0]))).map_err(cannot("create", &top))?;
        for source in sources {
            self.add(source, &paths[&source.location])?;
        }
        self.check_own_dump(&top)?;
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
            let mut command = restic.command(["backup", "--json", "--quiet", "--no-scan"]);
            command.args(labels);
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
        let covered = [&self.copied[..], &self.emptied].concat();
        for (location, content) in &self.contents {
            let files = top.join(&content.path);
            changed_meanwhile |= scan::has_changed(&files, began, &covered).map_err(cannot("read", location))?;
            if let CopyMode::Plain { first_pass: Some(since) } = self.mode {
                has_backdated_files |= scan::has_backdated_files(&files, *since).map_err(cannot("read", location))?;
            }
        }
        // A first pass is never restored as it is.
        let is_final = !matches!(self.mode, CopyMode::Plain { first_pass: None });
        let torn = if is_final { self.torn_database(&top, began) } else { Ok(None) };
        let flaw = torn.map_err(cannot("read", "its databases"))?;
        let corrected = if changed_meanwhile && is_final { sizes::correct(restic, id)? } else { None };
        Ok(Outcome::Taken(TakenSnapshot {
            replaces: corrected.is_some().then(|| id.to_owned()),
            id: corrected.unwrap_or_else(|| id.to_owned()),
            contents: self.contents,
            began,
            changed_meanwhile,
            has_backdated_files,
            flaw,
        }))
    }

    /// A backup with neither the files of a server nor a dump would be of no use.
    fn check_own_dump(&self, top: &Path) -> Result<(), OrderError> {
        let Some(database) = self.contents.values().flat_map(|content| &content.left_out).next() else { return Ok(()) };
        let has_dump = scan::has_written_file(top, self.found.commands_began).map_err(cannot("read", "its data"))?;
        if has_dump { Ok(()) } else { Err(OrderError::NoOwnDump(database.engine)) }
    }

    /// The error for a database that has changed while its files were read.
    fn torn_database(&self, top: &Path, began: FileTime) -> io::Result<Option<OrderError>> {
        for FoundServer { location, database, handling } in &self.found.servers {
            let Some(content) = self.contents.get(location) else { continue };
            let folder = top.join(&content.path).join(&database.folder);
            if matches!(handling, Handling::Stopped) && scan::has_changed(&folder, began, &[])? {
                return Ok(Some(running_database(location, database)));
            }
        }
        if self.contents.values().any(|content| scan::has_changed_archive(&top.join(&content.path), began)) {
            return Ok(Some(OrderError::ChangingArchive));
        }
        for database in &self.uncopied {
            for file in with_journals(&database.to_string_lossy()) {
                if if_exists(scan::has_changed(file.as_ref(), began, &[]))? == Some(true) {
                    let shown = database.strip_prefix(top).unwrap_or(database);
                    return Ok(Some(OrderError::ChangingSqlite(shown.display().to_string())));
                }
            }
        }
        Ok(None)
    }

    fn add(&mut self, source: &DataSource, path: &Path) -> Result<(), OrderError> {
        let Some(metadata) = if_exists(path.symlink_metadata()).map_err(cannot("read", path))? else {
            return if source.must_exist { Err(OrderError::DataMissing(source.location.clone())) } else { Ok(()) };
        };
        let in_snapshot = self.tree.add(path, Path::new(SNAPSHOT).join(&source.path)).map_err(cannot("mount", path))?;
        let mut content = BackupContent {
            path: source.path.clone(),
            files: 0,
            bytes: 0,
            user: source.user,
            dumps: Vec::new(),
            left_out: Vec::new(),
        };
        for server in self.found.servers.iter().filter(|server| server.location == source.location) {
            let folder: PathBuf = Path::new(&source.path).join(&server.database.folder).components().collect();
            match &server.handling {
                Handling::Dumped(dump) => {
                    content.bytes += self.add_dump(&folder, dump).map_err(cannot("add the dump of", path))?;
                    content.files += 1;
                    content.dumps.push(server.database.clone());
                }
                Handling::LeftOut => content.left_out.push(server.database.clone()),
                Handling::Stopped => continue,
            }
            self.hide(&folder).map_err(cannot("leave out the server in", path))?;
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

    /// Adds a dump with its server's settings, and returns its size. `relative`: the server's folder in the snapshot.
    fn add_dump(&self, relative: &Path, dump: &Path) -> io::Result<u64> {
        let folder = self.tree.root().join(SNAPSHOT).join(relative);
        let owner = folder.symlink_metadata()?;
        let target = Path::new(SNAPSHOT).join(DUMPS).join(relative);
        for entry in fs::read_dir(&folder)? {
            let entry = entry?;
            let path = entry.path();
            let is_setting = SETTINGS_EXTENSIONS.iter().any(|own| path.extension().is_some_and(|found| found == *own));
            if is_setting && entry.file_type()?.is_file() {
                self.tree.add(&path, target.join(SETTINGS).join(entry.file_name()))?;
            }
        }
        fs::set_permissions(dump, Permissions::from_mode(0o600))?;
        chown(dump, Some(owner.uid()), Some(owner.gid()))?;
        self.tree.add(dump, target.join(DUMP_FILE))?;
        Ok(dump.metadata()?.len())
    }

    /// Covers the files of a server with an empty folder.
    fn hide(&mut self, relative: &Path) -> io::Result<()> {
        let folder = self.tree.root().join(SNAPSHOT).join(relative);
        let owner = folder.symlink_metadata()?;
        let empty = self.copies.join(format!("empty-{}", self.emptied.len()));
        fs::create_dir(&empty)?;
        chown(&empty, Some(owner.uid()), Some(owner.gid()))?;
        fs::set_permissions(&empty, owner.permissions())?;
        self.tree.cover(&folder, &empty)?;
        self.emptied.push(folder.to_string_lossy().into_owned());
        Ok(())
    }

    /// Hides `in_snapshot` behind a copy of `live`. `false`: SQLite cannot copy it, so it is backed up like any file.
    fn cover(&mut self, in_snapshot: &Path, live: &Path, metadata: &Metadata) -> io::Result<bool> {
        let copy = self.copies.join(self.copied.len().to_string());
        let file = File::create_new(&copy)?;
        fchown(&file, Some(metadata.uid()), Some(metadata.gid()))?;
        if sqlite::copy(self.tree, live, metadata, &copy).is_err() {
            fs::remove_file(&copy)?;
            self.uncopied.push(in_snapshot.to_owned());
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

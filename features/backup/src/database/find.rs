//! Recognises the folders of database servers by their content. It reads no file.

use regrow_model::backup::{DatabaseEngine, DatabaseFolder};
use std::fs;
use std::path::Path;

/// PostgreSQL's image has its folder at `18/docker` in the volume.
const DEPTH_MAX: usize = 2;
/// The entries of a folder that are looked at. One with more has uploads, and no server.
const ENTRIES_MAX: usize = 64;

/// The servers' folders in a location, or the location itself. It blocks.
pub(super) fn databases(location: &Path) -> Vec<DatabaseFolder> {
    let mut found = Vec::new();
    search(location, Path::new(""), &mut found);
    found.sort_by(|left, right| left.folder.cmp(&right.folder));
    found
}

fn search(location: &Path, relative: &Path, found: &mut Vec<DatabaseFolder>) {
    let folder = location.join(relative);
    if let Some(engine) = engine_of(&folder) {
        found.extend(relative.to_str().map(|folder| DatabaseFolder { engine, folder: folder.to_owned() }));
        return;
    }
    if relative.components().count() == DEPTH_MAX {
        return;
    }
    for entry in fs::read_dir(folder).into_iter().flatten().flatten().take(ENTRIES_MAX) {
        // Regrow's own folders, of a restore and of the data that it has replaced, have no server.
        let is_own =
            [".regrow-restore-", ".replaced-"].iter().any(|mark| entry.file_name().to_string_lossy().contains(mark));
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) && !is_own {
            search(location, &relative.join(entry.file_name()), found);
        }
    }
}

/// PostgreSQL has the second file only while it runs, or after a crash. So the folder of an older version does not count.
fn engine_of(folder: &Path) -> Option<DatabaseEngine> {
    let has = |name: &str| folder.join(name).symlink_metadata().is_ok_and(|found| found.is_file());
    if has("PG_VERSION") && has("postmaster.pid") {
        return Some(DatabaseEngine::Postgres);
    }
    // MongoDB empties its lock file when it stops.
    if has("WiredTiger") && folder.join("mongod.lock").symlink_metadata().is_ok_and(|lock| lock.len() > 0) {
        return Some(DatabaseEngine::Mongodb);
    }
    if has("node.lock") && folder.join("_state").symlink_metadata().is_ok_and(|found| found.is_dir()) {
        return Some(DatabaseEngine::Elasticsearch);
    }
    // InnoDB deletes its temporary tablespace when it stops.
    (has("ibdata1") && has("ibtmp1")).then_some(DatabaseEngine::Mysql)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_folders_of_running_servers_are_found_and_no_link_is_followed() -> std::io::Result<()> {
        let top = tempfile::tempdir()?;
        let running = ["PG_VERSION", "postmaster.pid"];
        for (folder, files) in [
            ("18/docker", &running[..]),
            ("17/docker", &running[..1]),
            ("18/docker.replaced-2026", &running[..]),
            ("a/b/too-deep", &running[..]),
            ("mysql", &["ibdata1", "ibtmp1"][..]),
        ] {
            fs::create_dir_all(top.path().join(folder))?;
            files.iter().try_for_each(|file| fs::write(top.path().join(folder).join(file), ""))?;
        }
        std::os::unix::fs::symlink("mysql", top.path().join("link"))?;

        let folder = |engine, folder: &str| DatabaseFolder { engine, folder: folder.to_owned() };
        let expected = [folder(DatabaseEngine::Postgres, "18/docker"), folder(DatabaseEngine::Mysql, "mysql")];
        assert_eq!(databases(top.path()), expected);
        assert_eq!(databases(&top.path().join("mysql")), [folder(DatabaseEngine::Mysql, "")]);

        let mongo = top.path().join("mongo");
        fs::create_dir(&mongo)?;
        fs::write(mongo.join("WiredTiger"), "")?;
        for (lock, expected) in [("", None), ("1\n", Some(DatabaseEngine::Mongodb))] {
            fs::write(mongo.join("mongod.lock"), lock)?;
            assert_eq!(engine_of(&mongo), expected);
        }
        Ok(())
    }
}

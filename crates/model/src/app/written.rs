//! Which of the files that an app has written outside its `data` may be uploads or rows, going by their names.

use crate::data::{JOURNAL_SUFFIXES, names_database};

/// Files and folders with such a name, or one that ends in `cache`, are made again, or are only for debugging.
const SCRATCH_NAMES: [&str; 15] = [
    ".bundle",
    ".next",
    ".nuxt",
    ".turbo",
    ".venv",
    ".vite",
    "flask_session",
    "node_modules",
    "nohup.out",
    "pids",
    "site-packages",
    "temp",
    "templates_c",
    "tmp",
    "venv",
];
/// Folders with these names are scratch only at the top of an app or in one of [`WORKING_FOLDERS`]. Elsewhere they can be uploads.
const AMBIGUOUS_NAMES: [&str; 3] = ["log", "logs", "sessions"];
/// The last two are the usual places of an app in an image.
const WORKING_FOLDERS: [&str; 7] = ["", "runtime", "storage", "var", "writable", "app", "code"];
/// Visitors choose the names in these.
const UPLOAD_FOLDERS: [&str; 3] = ["attachments", "upload", "uploads"];
const SCRATCH_ENDINGS: [&str; 7] = ["-shm", ".lock", ".log", ".pid", ".pyc", ".swp", ".tmp"];
/// Laravel's compiled views.
const SCRATCH_PATH: &str = "storage/framework";
/// An app keeps no state in these folders of an image.
const SYSTEM_FOLDERS: [&str; 10] = [
    "/dev/",
    "/etc/",
    "/lib/",
    "/run/",
    "/usr/lib/",
    "/usr/local/lib/",
    "/var/lib/nginx/",
    "/var/lock/",
    "/var/run/",
    "/var/spool/",
];

/// Whether a file, or all in a folder, can be lost without harm. Whether a folder above it can is not judged.
pub fn is_scratch(path: &str) -> bool {
    if path.split('/').any(|folder| UPLOAD_FOLDERS.contains(&folder)) {
        return false;
    }
    let mut names = path.rsplit('/');
    let name = names.next().unwrap_or(path).to_ascii_lowercase();
    let parent = names.next().unwrap_or_default();
    let is_cache =
        name.starts_with("cache.") || ["cache", "caches", "cache__"].iter().any(|ending| name.ends_with(ending));
    // LevelDB and RocksDB keep their newest rows in files such as `000003.log`.
    let is_journal = name.strip_suffix(".log").is_some_and(|stem| stem.len() == 6 && stem.parse::<u32>().is_ok());
    is_cache
        || AMBIGUOUS_NAMES.contains(&name.as_str()) && WORKING_FOLDERS.contains(&parent)
        || SCRATCH_NAMES.contains(&name.as_str())
        || !is_journal && SCRATCH_ENDINGS.iter().any(|ending| name.ends_with(ending))
        || name.contains(".log.")
        || name.starts_with("celerybeat-schedule")
        || path.ends_with(SCRATCH_PATH)
}

/// Whether a file in a home folder can have state. Shells and tools keep their own files there, behind a dot.
pub fn counts_in_home(path: &str) -> bool {
    !path.starts_with('.') || names_database(without_journal(path))
}

/// Whether an absolute path in a container can have state.
pub fn counts_in_container(path: &str) -> bool {
    let of_user = path.strip_prefix("/home/").and_then(|rest| Some(rest.split_once('/')?.1));
    let in_home = path.strip_prefix("/root/").or(of_user);
    let is_in_scratch = path.match_indices('/').map(|(slash, _)| &path[..slash]).chain([path]).any(is_scratch);
    let is_of_system = SYSTEM_FOLDERS.iter().any(|folder| path.starts_with(folder));
    !is_of_system && !is_in_scratch && in_home.is_none_or(counts_in_home)
}

/// The database of one of SQLite's journals, or the file itself.
pub fn without_journal(file: &str) -> &str {
    JOURNAL_SUFFIXES.iter().find_map(|suffix| file.strip_suffix(suffix)).unwrap_or(file)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_caches_and_logs_are_scratch() {
        let scratch = "app/__pycache__ .cache static/CACHE .sass-cache log/a.log.1 server.pid db.sqlite-shm storage/framework logs var/log";
        scratch.split(' ').for_each(|path| assert!(is_scratch(path), "{path}"));
        let state = "uploads uploads/report.log db/000003.log files/logs Geocache.jpg media/cachet.png blog catalog.json db.sqlite-wal storage/app .data templates";
        state.split(' ').for_each(|path| assert!(!is_scratch(path), "{path}"));
    }

    #[test]
    fn a_container_has_state_outside_the_folders_of_its_system() {
        for (path, counts) in [
            ("/app/uploads/a.png", true),
            ("/usr/src/app/notes.db", true),
            ("/home/node/.n8n/database.sqlite-wal", true),
            ("/home/node/app/files/a", true),
            ("/root/.bash_history", false),
            ("/etc/nginx/conf.d/default.conf", false),
            ("/var/cache/nginx/proxy_temp/1", false),
            ("/tmp/a", false),
        ] {
            assert_eq!(counts_in_container(path), counts, "{path}");
        }
    }
}

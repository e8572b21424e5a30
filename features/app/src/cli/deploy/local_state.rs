//! Looks in an app's folder for signs that it keeps state in files: an SQLite database, or uploads.

use crate::decide::state_warnings::{LocalState, sqlite_files_in};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};

/// Source: sqlite.org/fileformat.html, "The Database Header".
const SQLITE_HEADER: &[u8; 16] = b"SQLite format 3\0";
const UPLOAD_FOLDERS: [&str; 7] =
    ["uploads", "upload", "media", "public/uploads", "static/uploads", "storage/app", "wp-content/uploads"];
/// Folders with dependencies or tests, whose databases are not the app's.
const SKIPPED: [&str; 9] =
    ["node_modules", "vendor", "venv", "target", "test", "tests", "spec", "fixtures", "testdata"];
const CODE_EXTENSIONS: [&str; 16] =
    ["py", "rb", "js", "mjs", "cjs", "ts", "php", "pl", "go", "rs", "exs", "sh", "yml", "toml", "prisma", "properties"];
/// The search is part of each deploy, so it ends after this many entries, those nearest to the top first.
const ENTRIES_MAX: usize = 2_000;
const CODE_BYTES_MAX: u64 = 64 << 10;

/// Ignored files count too: a developer's own database shows where the app creates one.
pub(super) fn find(folder: &Path) -> BTreeSet<LocalState> {
    let files = files(folder);
    let databases = files.iter().filter(|path| is_database(path)).filter_map(|path| path.strip_prefix(folder).ok());
    let existing = Vec::from_iter(databases);
    let mut found = BTreeSet::from_iter(existing.iter().map(|path| LocalState::Sqlite(path.display().to_string())));
    // A shipped file, such as an index, need not be the database that the settings name.
    for code in files.iter().filter(|path| is_code(path)).filter_map(|path| read_start(path, CODE_BYTES_MAX)) {
        let code = String::from_utf8_lossy(&code);
        let is_known = |name: &str| existing.iter().any(|path| path.ends_with(name.trim_start_matches("./")));
        let further = sqlite_files_in(&code).filter(|name| !is_known(name));
        found.extend(further.map(|name| LocalState::Sqlite(name.to_owned())));
    }
    let has_code = |uploads: &Path| files.iter().any(|path| path.starts_with(uploads) && is_code(path));
    let uploads = UPLOAD_FOLDERS.into_iter().filter(|name| folder.join(name).is_dir() && !has_code(&folder.join(name)));
    found.extend(uploads.map(|name| LocalState::Uploads(name.to_owned())));
    found
}

/// The SQLite file that the app opens only if it has no `DATABASE_URL`: the code that names the file also reads that variable.
pub(super) fn fallback_database(folder: &Path) -> Option<String> {
    files(folder).iter().filter(|path| is_code(path)).find_map(|path| {
        let code = String::from_utf8_lossy(&read_start(path, CODE_BYTES_MAX)?).into_owned();
        let first = sqlite_files_in(&code).next().map(str::to_owned);
        first.filter(|_| code.contains("DATABASE_URL"))
    })
}

fn files(top: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    let mut folders = vec![top.to_owned()];
    let mut left = ENTRIES_MAX;
    while !folders.is_empty() {
        let level = std::mem::take(&mut folders);
        for entry in level.iter().flat_map(fs::read_dir).flatten().flatten().take(left) {
            left -= 1;
            let is_skipped =
                entry.file_name().to_str().is_none_or(|name| name.starts_with('.') || SKIPPED.contains(&name));
            match entry.file_type() {
                Ok(kind) if kind.is_dir() && !is_skipped => folders.push(entry.path()),
                Ok(kind) if kind.is_file() && !is_skipped => files.push(entry.path()),
                Ok(_) | Err(_) => {}
            }
        }
    }
    files.sort();
    files
}

pub(super) fn is_database(path: &Path) -> bool {
    let has_header = || read_start(path, SQLITE_HEADER.len() as u64).is_some_and(|start| start == SQLITE_HEADER);
    has_extension(path, &["sqlite", "sqlite3"]) || !is_code(path) && has_header()
}

fn is_code(path: &Path) -> bool {
    has_extension(path, &CODE_EXTENSIONS) || path.ends_with("Procfile") || path.ends_with("Dockerfile")
}

fn has_extension(path: &Path, extensions: &[&str]) -> bool {
    path.extension().is_some_and(|found| extensions.iter().any(|extension| found == *extension))
}

pub(super) fn read_start(path: &Path, bytes: u64) -> Option<Vec<u8>> {
    let mut start = Vec::new();
    File::open(path).ok()?.take(bytes).read_to_end(&mut start).ok()?;
    Some(start)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_file_beside_the_variable_is_a_fallback() {
        let folder = tempfile::tempdir().expect("a folder");
        fs::write(folder.path().join("cache.py"), "sqlite3.connect('cache.db')").expect("written");
        assert_eq!(fallback_database(folder.path()), None);
        fs::write(folder.path().join("config.py"), "environ.get('DATABASE_URL') or 'sqlite:///app.db'")
            .expect("written");
        assert_eq!(fallback_database(folder.path()).as_deref(), Some("app.db"));
    }
}

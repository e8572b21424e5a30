//! An app without a spec keeps its SQLite files and its uploads, on one node.

use super::local_state;
use crate::decide::state_warnings::{LocalState, sqlite_file_of_url};
use regrow_build::app::{Process, Slug, SlugFile, SourceFiles};
use regrow_client::exit::{Failure, plain, say};
use regrow_detect::SEED_FOLDER;
use regrow_model::app::join;
use regrow_model::data::names_file;
use regrow_model::spec::Spec;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The `data` of a new app. One with a database server has no use for the SQLite files that its code names.
pub(super) fn find(
    files: &SourceFiles<'_>,
    member: &str,
    variables: &BTreeMap<String, String>,
    has_database_url: bool,
) -> Vec<String> {
    // A database among the files of a static site is a download.
    if files.detect(member, regrow_detect::is_static_site) {
        return Vec::new();
    }
    let of_urls = variables.values().filter_map(|url| sqlite_file_of_url(url));
    let mut databases = Vec::from_iter(of_urls.filter_map(|path| join(member, path)));
    let mut uploads = files.detect(member, regrow_detect::uploads::folders);
    for state in local_state::find(&files.folder.join(member)) {
        match state {
            LocalState::Sqlite(path) => databases.extend(join(member, &path)),
            LocalState::Uploads(path) => uploads.extend(join(member, &path)),
            LocalState::SqliteUrl(_) => {}
        }
    }
    let mut kept = Vec::new();
    if !has_database_url {
        let found = Vec::from_iter(databases.iter().map(String::as_str).filter(|path| names_file(path)));
        for path in files.detect(member, |source| regrow_detect::sqlite::kept_paths(source, &found)) {
            keep(&mut kept, path);
        }
    }
    for folder in uploads {
        let prefix = format!("{folder}/");
        if files.paths.iter().any(|path| path.starts_with(&prefix) && !path.contains("/.")) {
            say(format!(
                "warning: {folder} has shipped files, so the next release is refused if the app writes there\n  to keep such files, name {folder} in .regrowignore, and in `data`"
            ));
        } else {
            keep(&mut kept, folder);
        }
    }
    if !kept.is_empty() {
        say(format!(
            "The app writes files, so it gets one instance, which keeps {}. It is down for a moment at each release.",
            plain(&kept.join(", "))
        ));
    }
    kept
}

/// A folder stands for all paths in it.
fn keep(kept: &mut Vec<String>, path: String) {
    if !kept.iter().any(|other| Path::new(&path).starts_with(other)) {
        kept.retain(|other| !Path::new(other).starts_with(&path));
        kept.push(path);
    }
}

/// The build does not see the kept database, so its migration must run again with the release.
pub(super) fn migration_of_build(files: &SourceFiles<'_>, data: &[String], processes: &[Process]) -> Option<Process> {
    let has_database = data.iter().any(|path| names_file(path));
    if !has_database || processes.iter().any(|process| process.name == "release") {
        return None;
    }
    let command = files.detect("", regrow_detect::sqlite::migration_in_build)?;
    say(format!(
        "The build cannot reach the app's database, so `{}` runs again before the app starts.",
        plain(&command)
    ));
    Some(Process { name: "release".to_owned(), command })
}

/// Moves each shipped database that is also `data` out of the way, and returns their paths.
pub(super) fn move_to_seeds(slug: &mut Slug<'_>, spec: &Spec) -> Result<Vec<String>, Failure> {
    let mut seeded = Vec::new();
    for group in spec.groups.values() {
        for path in group.data.iter().filter_map(|path| join(group.directory.as_deref().unwrap_or_default(), path)) {
            let is_database =
                matches!(slug.files.get(&path), Some(SlugFile::File { path, .. }) if local_state::is_database(path));
            if is_database && let Some(file) = slug.files.remove(&path) {
                if has_journal(&file) {
                    return Err(Failure::usage(format!("{} is in use, so its copy would be incomplete", plain(&path)))
                        .with_hint("stop the program that has it open, or name it in .regrowignore"));
                }
                say(format!("The shipped {} is used only if the app has none yet.", plain(&path)));
                slug.files.insert(format!("{SEED_FOLDER}/{path}"), file);
                seeded.push(path);
            }
        }
    }
    Ok(seeded)
}

/// Whether some of a database's content is in a file beside it. Source: sqlite.org/howtocorrupt.html, 1.3.
fn has_journal(database: &SlugFile) -> bool {
    let SlugFile::File { path, .. } = database else { return false };
    ["-wal", "-journal"].iter().any(|ending| {
        let journal = PathBuf::from(format!("{}{ending}", path.display()));
        // SQLite can end a transaction by zeroing the journal's header. Prisma leaves such files.
        let is_finished = local_state::read_start(&journal, 1).is_some_and(|start| start == [0]);
        journal.metadata().is_ok_and(|file| file.len() > 0) && !is_finished
    })
}

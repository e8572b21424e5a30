//! An app with SQLite and without a spec gets one instance, which keeps its database and its uploads.

use super::local_state;
use crate::decide::state_warnings::LocalState;
use regrow_build::app::{Slug, SlugFile, SourceFiles};
use regrow_client::exit::{Failure, plain, say};
use regrow_detect::SEED_FOLDER;
use regrow_model::app::join;
use regrow_model::spec::Spec;
use std::collections::BTreeSet;
use std::path::PathBuf;

/// The `data` of a new app; empty if it has no database.
pub(super) fn find(files: &SourceFiles<'_>, member: &str) -> Vec<String> {
    let mut databases = Vec::new();
    let mut uploads = BTreeSet::from_iter(files.detect(member, regrow_detect::sqlite::upload_folder));
    for state in local_state::find(&files.folder.join(member)) {
        match state {
            LocalState::Sqlite(path) => databases.extend(join(member, &path)),
            LocalState::Uploads(path) => uploads.extend(join(member, &path)),
            LocalState::SqliteUrl(_) => {}
        }
    }
    let found =
        Vec::from_iter(databases.iter().map(String::as_str).filter(|path| regrow_model::data::names_file(path)));
    let mut kept = files.detect(member, |source| regrow_detect::sqlite::kept_paths(source, &found));
    if kept.is_empty() {
        return kept;
    }
    for folder in uploads {
        let prefix = format!("{folder}/");
        if files.paths.iter().any(|path| path.starts_with(&prefix) && !path.contains("/.")) {
            say(format!(
                "warning: {folder} has shipped files, so the next release loses what the app writes there\n  to keep that, name {folder} in .regrowignore, and in `data`"
            ));
        } else if !kept.iter().any(|path| path.starts_with(&prefix)) {
            kept.push(folder);
        }
    }
    say(format!(
        "The app uses SQLite, so it gets one instance, which keeps {}. It is down for a moment at each release.",
        plain(&kept.join(", "))
    ));
    kept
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
                    return Err(Failure::usage(format!(
                        "{} is in use, so its copy would be incomplete\n  stop the program that has it open, or name it in .regrowignore",
                        plain(&path)
                    )));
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

//! When a PostgreSQL gets the programs of this release of Regrow by itself.

use regrow_control::apply::require;
use regrow_model::app::{App, Commit};
use regrow_model::database::{AppDatabase, DatabaseChange, DatabaseRecord};
use regrow_model::feature::Feature;
use regrow_model::primary::PrimaryState;
use regrow_model::spec::Engine;
use regrow_model::{Digest, Name, Time, View};
use std::time::Duration;

/// The pause after an update that has failed, as when the mirror lacks its files.
const RETRY_PAUSE: Duration = Duration::from_secs(6 * 3_600);

/// A database, by its app and its name there.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct DueUpdate {
    pub(crate) app: Name,
    pub(crate) database: Name,
}

/// One at a time, and only while the cluster and that database are whole. `recipe`: the one that a database would get now.
pub(crate) fn next(
    view: &View,
    now: Time,
    recipe: impl Fn(&AppDatabase, &DatabaseRecord) -> Digest,
) -> Option<DueUpdate> {
    let is_updating = |app: App<'_>| updates(app).any(|commit| commit.verdict.is_pending());
    if !has_one_release(view) || App::all(view).any(is_updating) {
        return None;
    }
    for app in App::all(view).filter(|app| is_ready(*app, now)) {
        for (name, database) in &app.current().settings.databases {
            let Some(record) = view.databases.get(&database.name) else { continue };
            let is_postgres = database.engine() == Engine::Postgres;
            if is_postgres && is_whole(view, database) && database.recipe != Some(recipe(database, record)) {
                return Some(DueUpdate { app: app.name.clone(), database: name.clone() });
            }
        }
    }
    None
}

/// Otherwise each new leader could replace the programs of the last one.
fn has_one_release(view: &View) -> bool {
    let mut versions = view.nodes.values().map(|node| &node.version);
    let first = versions.next();
    versions.all(|version| Some(version) == first) && require(view, Feature::PinnedPrograms).is_ok()
}

fn updates(app: App<'_>) -> impl Iterator<Item = &Commit> {
    let is_update = |commit: &&Commit| {
        let mut changes = commit.info.amendment().into_iter().flat_map(|change| change.databases.values());
        changes.any(|change| matches!(change, DatabaseChange::Install(_)))
    };
    app.state.commits.iter().filter(is_update)
}

fn is_ready(app: App<'_>, now: Time) -> bool {
    let state = app.state;
    let is_busy =
        state.rollout.is_some() || state.back.is_some() || state.commits.iter().any(|it| it.verdict.is_pending());
    let has_just_failed = updates(app).any(|commit| commit.verdict.is_bad() && now.since(commit.at) < RETRY_PAUSE);
    !is_busy && !has_just_failed && state.paused.is_none() && !app.is_held(now)
}

fn is_whole(view: &View, database: &AppDatabase) -> bool {
    let healthy = view.assignments_of(&database.name).filter(|(id, _)| view.is_healthy(id)).count();
    let has_primary = PrimaryState::of(view, &database.name).is_some_and(|primary| primary.is_confirmed());
    has_primary && healthy == database.size as usize
}

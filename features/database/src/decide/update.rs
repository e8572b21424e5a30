//! When a database gets the programs of this release of Regrow by itself.

use regrow_model::app::{App, Commit};
use regrow_model::database::{AppDatabase, DatabaseChange, DatabaseRecord};
use regrow_model::primary::PrimaryState;
use regrow_model::{Digest, Name, Time, View, format};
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
            if is_whole(view, database) && database.recipe != Some(recipe(database, record)) {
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
    versions.all(|version| Some(version) == first) && format::is_current(view)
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

#[cfg(test)]
mod tests {
    use super::*;
    use regrow_model::app::WantedApp;
    use regrow_model::app::{AppState, CommitInfo, Current, Release, ReleaseId, SettingsChange, Verdict};
    use regrow_model::key::Record;
    use regrow_model::observed;
    use regrow_scheduler::world::{World, id, name};
    use serde_json::json;

    const SECOND: Duration = Duration::from_secs(1);

    fn recipe(text: &str) -> Digest {
        Digest::of([text.as_bytes()])
    }

    /// The app of the first database that is due to get this recipe.
    fn due(world: &World, wanted: &str) -> Option<String> {
        next(&world.view, world.now, |_, _| recipe(wanted)).map(|due| due.app.to_string())
    }

    fn set_release(world: &mut World, node: &str, version: &str) {
        let known = observed::Node::clone(&world.view.nodes[&name(node)]);
        let node_record = observed::Node { version: version.into(), ..known };
        world.put(Record::Node(name(node), Box::new(node_record)));
    }

    /// `blog` with a Valkey and `shop` with a PostgreSQL, each healthy, of the recipe `old` and on two nodes.
    fn cluster() -> World {
        let mut world = World::new();
        world.nodes(2);
        set_release(&mut world, "n1", "1.0.0");
        set_release(&mut world, "n2", "1.0.0");
        add_app(&mut world, "blog", "valkey");
        add_app(&mut world, "shop", "postgres");
        world.pass(SECOND);
        world
    }

    fn add_app(world: &mut World, app: &str, engine: &str) {
        let group = format!("{app}-db");
        let primary = json!({"http": "/primary", "fall": 1});
        world.service(&group, json!({"checks": [{"tcp": true, "fall": 1}], "primary": primary}));
        world.group(&group, json!({"size": 2}));
        world.primaries.insert(id(&format!("{group}-0")));
        let record = json!({"app": app, "engine": engine, "port": 15432, "login": 1});
        world.put(Record::Database(name(&group), serde_json::from_value(record).expect("a record")));

        let database = json!({
            "name": group, "declared": {"engine": engine}, "origin": "spec", "size": 2, "login": 1,
            "versions": [17], "recipe": recipe("old"),
        });
        let mut release = Release::default();
        release.settings.databases.insert(name("db"), serde_json::from_value(database).expect("a database"));
        let cause = world.cause();
        let current = Current { commit: ReleaseId::of_upload(release.id(), &cause), release: release.id() };
        let state = AppState { current: Some(current), ..AppState::default() };
        world.put(Record::Release(name(app), release.id(), Box::new(release)));
        world.put(Record::App(name(app), Box::new(state)));
        world.put(Record::DesiredApp(name(app), Box::new(WantedApp::of_folder("/srv", cause))));
    }

    fn record_update(world: &mut World, app: &str, verdict: Verdict) {
        let databases = [(name("db"), DatabaseChange::Install(None))].into();
        let change = SettingsChange { databases, ..SettingsChange::default() };
        let cause = world.cause();
        let info = CommitInfo {
            id: ReleaseId::of_amendment(&change, &cause),
            author: "regrow".to_owned(),
            subject: "update".to_owned(),
            upload: None,
            change: Some(Box::new(change)),
        };
        let mut commit = serde_json::to_value(info).expect("JSON");
        commit["verdict"] = json!(verdict);
        commit["reason"] = json!("");
        commit["at"] = json!(world.now);
        commit["cause"] = json!(cause);
        let mut state = AppState::clone(&world.view.app_states[&name(app)]);
        state.commits = vec![serde_json::from_value(commit).expect("a commit")];
        world.put(Record::App(name(app), Box::new(state)));
    }

    #[test]
    fn outdated_databases_are_updated_one_at_a_time() {
        let mut world = cluster();
        assert_eq!(due(&world, "old"), None);
        assert_eq!(due(&world, "new").as_deref(), Some("blog"));
        record_update(&mut world, "blog", Verdict::Deploying);
        assert_eq!(due(&world, "new"), None);
    }

    #[test]
    fn a_failed_update_waits_and_lets_the_others_pass() {
        let mut world = cluster();
        record_update(&mut world, "blog", Verdict::RolledBack);
        assert_eq!(due(&world, "new").as_deref(), Some("shop"));
        world.now = world.now.after(RETRY_PAUSE);
        assert_eq!(due(&world, "new").as_deref(), Some("blog"));
    }

    #[test]
    fn a_database_without_a_replica_or_a_primary_is_left_alone() {
        let mut world = cluster();
        world.sick.insert(id("blog-db-1"));
        world.pass(SECOND);
        assert_eq!(due(&world, "new").as_deref(), Some("shop"));
        world.primaries.remove(&id("shop-db-0"));
        world.pass(SECOND);
        assert_eq!(due(&world, "new"), None);
    }

    #[test]
    fn nothing_is_updated_during_an_upgrade_or_a_pause() {
        let mut world = cluster();
        set_release(&mut world, "n1", "1.1.0");
        assert_eq!(due(&world, "new"), None);
        set_release(&mut world, "n2", "1.1.0");
        assert_eq!(due(&world, "new").as_deref(), Some("blog"));
        world.pause(None);
        assert_eq!(due(&world, "new"), None);
    }
}

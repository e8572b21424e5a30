//! The releases that are more often a mistake than a decision. A person confirms one by a retry.

use super::deploy::Deploy;
use regrow_database_planner as database;
use regrow_model::app::{Privilege, Release, Source};
use regrow_model::database::DatabaseOrigin;
use regrow_model::{Kind, Name, Ref, Time};

/// The reason why a release waits for a confirmation.
pub(super) struct Doubt {
    /// It follows "it would".
    pub(super) effect: String,
    /// Further lines, each behind a line break.
    pub(super) details: String,
}

/// The first one.
pub(super) fn of(deploy: Deploy<'_>, release: &Release, now: Time) -> Option<Doubt> {
    if let Err(risks) = deploy.keeps_data(release, now) {
        return Some(Doubt { effect: risks.effect().to_owned(), details: risks.to_string() });
    }
    let effect = if let Some(database) = dropped_database(deploy, release) {
        format!("stop the database {database}")
    } else if let Some((old, new)) = renamed_database(deploy, release) {
        format!("start the database {new} empty, although the removed app has left the data of {old}")
    } else if removes_all_groups(deploy, release) {
        "remove all groups".to_owned()
    } else {
        let privilege = privilege_for_deployers(deploy, release)?;
        let names = Vec::from_iter(release.settings.deployers_variables.iter().map(String::as_str)).join(", ");
        format!("use the privilege `{privilege}` with variables that a deployer has set: {names}")
    };
    Some(Doubt { effect, details: String::new() })
}

/// One that the spec no longer has. `regrow db rm` has asked already, and the data of a preview is not kept.
fn dropped_database<'a>(deploy: Deploy<'a>, release: &Release) -> Option<&'a Name> {
    let of_spec = deploy.current().settings.databases.iter().filter(|(_, known)| known.origin == DatabaseOrigin::Spec);
    let dropped = of_spec.map(|(name, _)| name).find(|name| !release.settings.databases.contains_key(*name));
    dropped.filter(|_| deploy.wanted.preview_of.is_none())
}

/// The full names of a database that is left from before `regrow app rm`, and of a new one with its engine.
fn renamed_database<'a>(deploy: Deploy<'a>, release: &'a Release) -> Option<(&'a Name, &'a Name)> {
    if deploy.state.current.is_some() || deploy.wanted.preview_of.is_some() {
        return None;
    }
    let databases = || release.settings.databases.values();
    let has_data = |name: &Name| deploy.view.data.keys().any(|id| id.group == *name);
    let own = deploy.view.databases.iter().filter(|(name, record)| record.app == *deploy.name && has_data(name));
    own.filter(|(name, _)| databases().all(|database| database.name != **name)).find_map(|(old, record)| {
        let new = databases().find(|database| database.engine() == record.engine && !has_data(&database.name))?;
        Some((old, &new.name))
    })
}

/// More often a file in the wrong folder than the end of an app.
fn removes_all_groups(deploy: Deploy<'_>, release: &Release) -> bool {
    let goes_on = match deploy.wanted.source {
        Source::Git => own_groups(release).next().is_some(),
        // Another app can be in a folder of the same name.
        Source::Upload => own_groups(release).any(|object| deploy.owns(object)),
    };
    own_groups(deploy.current()).next().is_some() && !goes_on
}

/// The groups of a release's spec, also those of machines.
fn own_groups(release: &Release) -> impl Iterator<Item = &Ref> {
    release.objects.keys().filter(|object| object.kind == Kind::Group && !database::is_part(release, object))
}

/// A new privilege that a variable such as `LD_PRELOAD` would give to the deployer who has set it.
fn privilege_for_deployers(deploy: Deploy<'_>, release: &Release) -> Option<Privilege> {
    let set_earlier = &deploy.current().settings.deployers_variables;
    if set_earlier.is_disjoint(&release.settings.deployers_variables) {
        return None;
    }
    let added = &deploy.privileges(release) - &deploy.privileges(deploy.current());
    added.into_iter().find(|privilege| privilege.gives_control())
}

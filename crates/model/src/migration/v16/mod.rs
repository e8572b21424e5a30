//! From the formats of the releases 0.1.0 to 0.3.0 to format 16, which has one set of defaults in place of two editions.
//!
//! No object changes, so nothing restarts. The behaviour of an app of edition 1 moves into its settings.

mod names;
mod notices;
#[cfg(test)]
mod tests;

pub(super) use notices::notices;

use super::{Records, Writes, below};
use names::UsedNames;
use serde_json::{Value, json};

const CLUSTER: &str = "/regrow/desired/cluster";
const EDITION: &str = "/regrow/desired/edition";
const DEPLOYS: &str = "/regrow/desired/deploy/";
const STATES: &str = "/regrow/observed/deploy/";
const RELEASES: &str = "/regrow/observed/release/";
const DATA: &str = "/regrow/observed/data/";
/// The permissions that 0.1.0 did not grant, and that nobody has confirmed. Stores before 0.3.0 have no such list.
const UNCONFIRMED: &str = "/regrow/access/unconfirmed";

/// The form of an app's settings.
#[derive(Clone, Copy, PartialEq)]
enum Form {
    FirstEdition,
    SecondEdition,
    Migrated,
}

impl Form {
    /// Releases of edition 1 could leave their settings out.
    fn of(settings: &Value) -> Form {
        match settings["edition"].as_u64() {
            Some(1) => Form::FirstEdition,
            Some(_) => Form::SecondEdition,
            None if settings.is_null() => Form::FirstEdition,
            None => Form::Migrated,
        }
    }
}

pub(super) fn plan(records: &Records) -> Writes {
    let mut changed = Vec::new();
    for (app, deploy) in below(records, DEPLOYS) {
        changed.extend(migrate_app(records, app, deploy));
    }
    for (slot, data) in below(records, DATA).into_iter().filter(|(_, data)| data["removed_app"].is_object()) {
        let mut data = data.clone();
        migrate_settings(&mut data["removed_app"]["settings"]);
        changed.push((format!("{DATA}{slot}"), data));
    }
    if ignores_primary_groups(records) {
        let mut cluster = records[CLUSTER].clone();
        cluster["access"]["ldap"]["primary_groups"] = json!(false);
        changed.push((CLUSTER.to_owned(), cluster));
    }
    changed.retain(|(key, record)| records[key] != *record);
    Writes { changed, removed: vec![EDITION.to_owned(), UNCONFIRMED.to_owned()] }
}

/// The variables of an `--env-file` were in the deploy's own record. It comes last, because the others are made from it.
fn migrate_app(records: &Records, app: &str, deploy: &Value) -> Vec<(String, Value)> {
    let is_upload = deploy["source"] == "folder";
    let of_file = &deploy["spec"]["environment"];
    let file_variables = if is_upload && has_entries(of_file) { of_file } else { &Value::Null };

    let prefix = format!("{RELEASES}{app}/");
    let mut releases = below(records, &prefix);
    releases.retain(|(_, release)| release.is_object());
    let names = UsedNames::of(releases.iter().map(|(_, release)| *release));
    let mut changed = Vec::new();
    for (id, release) in releases {
        changed.push((format!("{prefix}{id}"), migrate_release(release, &names, file_variables)));
    }

    let state_key = format!("{STATES}{app}");
    if let Some(state) = records.get(&state_key).filter(|state| state.is_object()) {
        changed.push((state_key, migrate_state(state, file_variables)));
    }
    if is_upload {
        changed.push((format!("{DEPLOYS}{app}"), without_git(deploy)));
    }
    changed
}

/// An app from a folder had the settings of one from git, with an empty URL. Only those of a copy were its own.
fn without_git(deploy: &Value) -> Value {
    let mut deploy = deploy.clone();
    let mut settings = remove(&mut deploy, "spec").unwrap_or_default();
    for field in ["as", "domain"] {
        if let Some(value) = remove(&mut settings, field) {
            deploy[field] = value;
        }
    }
    deploy
}

fn migrate_release(release: &Value, names: &UsedNames, file_variables: &Value) -> Value {
    let form = Form::of(&release["settings"]);
    let mut release = release.clone();
    if form == Form::Migrated {
        return release;
    }
    let own_variables = remove(&mut release, "file_variables");
    let settings = &mut release["settings"];
    migrate_settings(settings);
    if form == Form::FirstEdition {
        settings["kept_names"] = json!(names);
    }
    if settings["variables"].is_null() {
        settings["variables"] = own_variables.unwrap_or_else(|| file_variables.clone());
    }
    release
}

/// An app without a healthy release has its settings in its state.
fn migrate_state(state: &Value, file_variables: &Value) -> Value {
    let mut state = state.clone();
    if state["first_settings"].is_object() {
        migrate_settings(&mut state["first_settings"]);
    }
    if state["current"].is_null() && state["first_settings"]["variables"].is_null() && !file_variables.is_null() {
        state["first_settings"]["variables"] = file_variables.clone();
    }
    state
}

/// The other rules of edition 2 hold for all apps from their next release on.
fn migrate_settings(settings: &mut Value) {
    if Form::of(settings) == Form::FirstEdition {
        settings["sandbox"] = json!("undecided");
        settings["builds_locally"] = json!(true);
        settings["skips_compose_override"] = json!(true);
    }
    remove(settings, "edition");
    remove(settings, "rules");
}

fn ignores_primary_groups(records: &Records) -> bool {
    let has_directory = records.get(CLUSTER).is_some_and(|cluster| cluster["access"]["ldap"].is_object());
    has_directory && is_unconfirmed(records, "primary-groups")
}

fn is_unconfirmed(records: &Records, permission: &str) -> bool {
    let listed = records.get(UNCONFIRMED).and_then(Value::as_array);
    listed.is_none_or(|listed| listed.iter().any(|name| name == permission))
}

fn has_entries(map: &Value) -> bool {
    map.as_object().is_some_and(|map| !map.is_empty())
}

fn remove(record: &mut Value, field: &str) -> Option<Value> {
    record.as_object_mut()?.shift_remove(field).filter(|value| !value.is_null())
}

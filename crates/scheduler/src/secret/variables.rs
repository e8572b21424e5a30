//! The secrets that hold the values of apps' variables.
//!
//! Each value is a secret of its own. So a release names exactly its values, and a rollback needs no step for them.

use super::error::SecretError;
use super::uses::{running, users};
use regrow_model::app::{App, AppSettings};
use regrow_model::database::{key_secret, login_secret};
use regrow_model::key::{Change, Record};
use regrow_model::limits::OBJECTS_MAX;
use regrow_model::secret::{SealedValue, StoredSecret};
use regrow_model::{Key, Name, Recorded, Time, View};
use std::collections::{BTreeMap, BTreeSet};

/// Secrets that one transaction removes. etcd takes 128 operations.
const PRUNED_MAX: usize = 100;

/// Creates the secrets. The same transaction must name them in the app, or they count as [`unused`].
pub fn store(
    view: &View,
    app: &Name,
    values: &BTreeMap<Name, SealedValue>,
    now: Time,
) -> Result<Recorded, SecretError> {
    if values.is_empty() {
        return Ok(Recorded::default());
    }
    if view.secrets.len() + values.len() > OBJECTS_MAX {
        return Err(SecretError::TooMany);
    }
    let keyring = view.keyring.as_deref().ok_or(SecretError::NoKeyring)?;
    let secrets = values.iter().map(|(name, value)| {
        let secret = StoredSecret { versions: [(1, value.clone())].into(), at: now, app: Some(app.clone()) };
        Record::Secret(name.clone(), secret)
    });
    let changes = secrets.chain([Record::Keyring(keyring.clone())]).map(Change::Put).collect();
    Ok(Recorded { changes, events: Vec::new() })
}

/// The values that no kept release, queued change, instance, database or data of a removed app needs.
pub fn unused(view: &View) -> BTreeSet<Name> {
    let of_apps = view.secrets.iter().filter(|(_, secret)| secret.app.is_some());
    let mut unused: BTreeSet<Name> = of_apps.map(|(name, _)| name.clone()).collect();
    // A record that this agent cannot read may name any of them.
    if unused.is_empty() || !view.unknown.is_empty() {
        return BTreeSet::new();
    }
    let removed = crate::data::removed_apps(view).flat_map(|app| app.settings.stored_secrets().cloned());
    let of_databases =
        view.databases.iter().flat_map(|(name, record)| [key_secret(name), login_secret(name, record.login)]);
    for needed in App::all(view).flat_map(needed_by).chain(removed).chain(of_databases) {
        unused.remove(&needed);
    }
    if !unused.is_empty() {
        for needed in users(view).keys().chain(running(view).map(|(_, secret, _)| secret)) {
            unused.remove(needed);
        }
    }
    unused
}

pub(super) fn prune(view: &View) -> Recorded {
    let changes = unused(view).into_iter().take(PRUNED_MAX).map(|name| Change::Delete(Key::Secret(name)));
    Recorded { changes: changes.collect(), events: Vec::new() }
}

fn needed_by(app: App<'_>) -> Vec<Name> {
    let mut needed = Vec::from_iter(app.state.first_settings.iter().flat_map(AppSettings::stored_secrets).cloned());
    for (_, release) in app.releases() {
        needed.extend(release.settings.stored_secrets().cloned());
        needed.extend(release.all().flat_map(|(_, object)| object.definition.secrets()));
    }
    for commit in &app.state.commits {
        // `regrow deploy retry` queues the head again.
        if commit.verdict.is_pending() || app.state.head.as_ref() == Some(&commit.info.id) {
            needed.extend(commit.info.change.iter().flat_map(|change| change.stored_secrets()).cloned());
        }
    }
    needed
}

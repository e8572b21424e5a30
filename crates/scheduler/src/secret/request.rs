//! Changes of secrets and of the keyring.

use super::error::SecretError;
use super::uses::{running, users};
use regrow_model::app::owner;
use regrow_model::event::{Draft, EventKind};
use regrow_model::key::{Change, Record};
use regrow_model::limits::{OBJECTS_MAX, SECRET_VERSIONS_KEPT};
use regrow_model::secret::{Keyring, NodeKeys, Pins, SealedValue, StoredSecret};
use regrow_model::{CauseId, Key, Kind, Name, Recorded, Ref, Time, View, desired};
use regrow_plan::cluster_ref;
use std::collections::{BTreeMap, BTreeSet};

/// A change. What is sealed in it was sealed by the agent that took the request.
#[derive(Clone, Debug, PartialEq)]
pub enum Request {
    /// Add a version to each of these secrets, and roll it out to the groups and templates that use them.
    Set(BTreeMap<Name, SealedValue>),
    /// Remove a secret that nothing uses.
    Remove(Name),
    /// Remove the values of apps' variables that nothing needs.
    PruneVariables,
    /// Write the first keyring, unless there is one.
    CreateKeyring(Keyring),
    /// Replace the keyring, if it still has the data keys of `old`.
    Rotate {
        /// The keyring that was opened.
        old: Keyring,
        /// Its keys under another master key.
        new: Keyring,
    },
    /// Ask all nodes to read their master keys again.
    Reread,
    /// What a node has found.
    Report(Name, NodeKeys),
}

impl Request {
    /// The transaction that carries it out.
    pub fn work_out(&self, view: &View, cause: &CauseId, now: Time) -> Result<Recorded, SecretError> {
        let only = |record| Ok(Recorded { changes: vec![Change::Put(record)], events: Vec::new() });
        let mut keyring = match (self, view.keyring.as_deref()) {
            (Request::CreateKeyring(first), None) => return only(Record::Keyring(first.clone())),
            (Request::Remove(name), None) => return Err(SecretError::NotFound(name.clone())),
            (_, keyring) => keyring.ok_or(SecretError::NoKeyring)?.clone(),
        };
        let mut recorded = Recorded::default();
        match self {
            Request::CreateKeyring(_) => {}
            Request::Report(node, keys) => return only(Record::NodeKeys(node.clone(), keys.clone())),
            Request::Set(values) => recorded = set(view, values, cause, now)?,
            Request::Remove(name) => recorded = remove(view, name, cause)?,
            Request::PruneVariables => recorded = super::variables::prune(view),
            Request::Reread => {
                keyring.rereads += 1;
                let gone =
                    view.node_keys.keys().filter(|node| !view.nodes.contains_key(*node) && !view.is_unreachable(node));
                recorded.changes.extend(gone.map(|node| Change::Delete(Key::NodeKeys(node.clone()))));
            }
            Request::Rotate { old, .. } if old.data_keys != keyring.data_keys => return Err(SecretError::Raced),
            Request::Rotate { old, new } => {
                keyring = Keyring { rereads: keyring.rereads, ..new.clone() };
                let message = format!("data keys sealed with master key {}, before with {}", new.master, old.master);
                recorded.events.push(Draft::new(EventKind::KeyRotated, cluster_ref(view), message, cause));
            }
        }
        recorded.changes.push(Change::Put(Record::Keyring(keyring)));
        Ok(recorded)
    }
}

fn set(view: &View, values: &BTreeMap<Name, SealedValue>, cause: &CauseId, now: Time) -> Result<Recorded, SecretError> {
    if view.secrets.len() + values.keys().filter(|name| !view.secrets.contains_key(*name)).count() > OBJECTS_MAX {
        return Err(SecretError::TooMany);
    }
    let (mut recorded, mut numbers) = (Recorded::default(), Pins::new());
    let in_use: BTreeSet<(&Name, u64)> = running(view).map(|(_, name, number)| (name, number)).collect();
    for (name, value) in values {
        check_no_variable(view, name)?;
        let mut secret = view.secrets.get(name).map(|old| StoredSecret::clone(old)).unwrap_or_default();
        let number = secret.newest() + 1;
        secret.versions.retain(|old, _| number - old < SECRET_VERSIONS_KEPT as u64 || in_use.contains(&(name, *old)));
        secret.versions.insert(number, value.clone());
        numbers.insert(name.clone(), number);
        recorded.changes.push(Change::Put(Record::Secret(name.clone(), StoredSecret { at: now, ..secret })));
        recorded.events.push(Draft::new(
            EventKind::SecretSet,
            Ref::new(Kind::Secret, name),
            format!("version {number} set"),
            cause,
        ));
    }
    let repinned = |old: &Pins| {
        let new: Pins = old.iter().map(|(name, number)| (name.clone(), *numbers.get(name).unwrap_or(number))).collect();
        (new != *old).then_some(new)
    };
    // A new version would stop a release command, and start it again.
    let is_command = |name: &Name| view.groups[name].spec.once && owner(view, &Ref::new(Kind::Group, name)).is_some();
    let groups = view.groups.iter().filter(|(name, _)| !is_command(name)).filter_map(|(name, old)| {
        let new =
            desired::Group { secrets: repinned(&old.secrets)?, cause: cause.clone(), ..desired::Group::clone(old) };
        Some(Record::DesiredGroup(name.clone(), Box::new(new)))
    });
    let templates = view.templates.iter().filter_map(|(name, old)| {
        let new = desired::Template {
            secrets: repinned(&old.secrets)?,
            cause: cause.clone(),
            ..desired::Template::clone(old)
        };
        Some(Record::DesiredTemplate(name.clone(), Box::new(new)))
    });
    recorded.changes.extend(groups.chain(templates).map(Change::Put));
    Ok(recorded)
}

fn remove(view: &View, name: &Name, cause: &CauseId) -> Result<Recorded, SecretError> {
    view.secrets.get(name).ok_or_else(|| SecretError::NotFound(name.clone()))?;
    check_no_variable(view, name)?;
    let still_running =
        running(view).filter(|(_, used, _)| *used == name).map(|(group, ..)| Ref::new(Kind::Group, group));
    if let Some(object) = users(view).remove(name).into_iter().flatten().chain(still_running).next() {
        return Err(SecretError::InUse { secret: name.clone(), object });
    }
    let event = Draft::new(EventKind::Removed, Ref::new(Kind::Secret, name), "removed with all its versions", cause);
    Ok(Recorded { changes: vec![Change::Delete(Key::Secret(name.clone()))], events: vec![event] })
}

fn check_no_variable(view: &View, name: &Name) -> Result<(), SecretError> {
    match view.secrets.get(name).and_then(|secret| secret.app.clone()) {
        Some(app) => Err(SecretError::Variable { secret: name.clone(), app }),
        None => Ok(()),
    }
}

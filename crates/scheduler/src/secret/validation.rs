//! Whether a spec fits the secrets of the cluster.

use super::error::SecretError;
use super::status::encrypts_store;
use super::uses::{named_in, of_settings};
use regrow_model::spec::Encrypt;
use regrow_model::{Definition, Ref, View};
use regrow_plan::Resolved;

/// Refuses a spec that names a secret that does not exist, or that asks for an encryption that cannot be done.
pub fn check(view: &View, resolved: &Resolved) -> Result<(), SecretError> {
    let is_embedded = view.store_members.is_none() && view.nodes.values().any(|node| node.hosts_store);
    if resolved.spec.store.encrypt == Encrypt::All && !encrypts_store(view) && !is_embedded {
        return Err(SecretError::NotEmbedded);
    }
    resolved.definitions().iter().try_for_each(|(object, definition)| check_object(view, object, definition))?;
    match of_settings(resolved).into_iter().find(|(_, secret)| !view.secrets.contains_key(secret)) {
        Some((object, secret)) => Err(SecretError::Missing { object, secret }),
        None => Ok(()),
    }
}

/// Refuses a definition that names a secret which it cannot get.
pub fn check_object(view: &View, object: &Ref, definition: &Definition) -> Result<(), SecretError> {
    if let Definition::Template { spec, .. } = definition
        && let Some(secret) = spec.vars.values().flat_map(named_in).find(|name| view.secrets.contains_key(name))
    {
        return Err(SecretError::InVars { object: object.clone(), secret });
    }
    match definition.secrets().into_iter().find(|name| !view.secrets.contains_key(name)) {
        Some(secret) => Err(SecretError::Missing { object: object.clone(), secret }),
        None => Ok(()),
    }
}

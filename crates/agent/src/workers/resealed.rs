//! Seals the secrets in a feed for the worker's own key. Workers have neither the master key nor the data keys.

use crate::Agent;
use regrow_model::Key;
use regrow_model::key::Record;
use regrow_model::proxy::key_label;
use regrow_plan::StoreChange;

/// Returns why a value could not be opened. That one stays as it is, and fails only what uses it.
pub(super) async fn reseal(agent: &Agent, key: &regrow_encryption::Key, changes: &mut [StoreChange]) -> Option<String> {
    let mut failure = None;
    for change in changes {
        let has_secrets = |key: &Key| matches!(key, Key::Secret(_) | Key::Certificate(_));
        let found = Key::parse(&change.key).filter(has_secrets).zip(change.value.as_deref());
        let Some(mut record) = found.and_then(|(key, value)| Record::from_json(&key, value).ok()) else { continue };
        let (label, values): (_, Vec<_>) = match &mut record {
            Record::Secret(name, secret) => (name.to_string(), secret.versions.values_mut().collect()),
            Record::Certificate(domain, it) => {
                (key_label(domain), it.issued.iter_mut().map(|it| &mut it.key).collect())
            }
            _ => continue,
        };
        for value in values {
            match agent.unseal(&label, value).await {
                Ok(plain) => value.sealed = key.seal(&label, plain.expose().as_bytes()),
                Err(why) => failure = Some(format!("it cannot open the secret `{label}`: {why}")),
            }
        }
        change.value = Some(record.to_json().into());
    }
    failure
}

//! The variables that a job has from its app. Their secrets are read and masked with the job's own.

use regrow_model::run::Order;
use regrow_model::spec::command::expand;
use regrow_model::spec::{self, inline_secret};
use regrow_node::secrets::encoded;
use regrow_text::Secret;
use std::collections::BTreeMap;

/// The order's own secrets, and those in its variables as `secret.NAME`.
pub(crate) fn with_secrets(order: &Order) -> BTreeMap<String, spec::Secret> {
    let inline = order.environment.values().flat_map(|text| inline_secret::all(text)).map(|(name, _)| {
        (format!("secret.{name}"), spec::Secret { secret: Some(name), file: None, env: None, key: None })
    });
    inline.chain(order.secrets.clone()).collect()
}

/// Whether one of [`with_secrets`] is no variable of its own.
pub(super) fn is_only_part(order: &Order, name: &str) -> bool {
    inline_secret::named(name).is_some() && !order.secrets.contains_key(name)
}

/// `secrets`: the values of [`with_secrets`].
pub(super) fn filled_in(order: &Order, secrets: &BTreeMap<String, Secret>) -> BTreeMap<String, String> {
    let value = |name, encoding| {
        encoded(secrets.get(&format!("secret.{name}")).map_or("", Secret::expose), encoding).replace('$', "$$")
    };
    let filled = |text| expand(&inline_secret::replace(text, value), |_| None).ok();
    order.environment.iter().filter_map(|(name, text)| Some((name.clone(), filled(text)?))).collect()
}

//! `${NAME}` in commands and environments.

use regrow_model::desired;
use regrow_model::secret::{Placeholder, SecretVersion};
use regrow_model::spec::{Group, Provider, inline_secret};
use std::collections::BTreeMap;

/// Replaces `${NAME}` by what `lookup` knows and `$$` by a dollar sign. What it does not know stays as it is written:
/// applying a spec has refused it before.
pub(crate) fn substitute(text: &str, lookup: impl Fn(&str) -> Option<String>) -> String {
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find('$') {
        out.push_str(&rest[..at]);
        rest = &rest[at..];
        if let Some(after) = rest.strip_prefix("$$") {
            out.push('$');
            rest = after;
            continue;
        }
        let name = rest.strip_prefix("${").and_then(|inner| inner.split_once('}'));
        match name.and_then(|(name, after)| Some((lookup(name)?, after))) {
            Some((value, after)) => {
                out.push_str(&value);
                rest = after;
            }
            None => {
                out.push('$');
                rest = &rest[1..];
            }
        }
    }
    out.push_str(rest);
    out
}

/// A group's text variables, with what Regrow gives in their values, and with placeholders for secrets.
pub(crate) fn variables(group: &desired::Group, given: impl Fn(&str) -> Option<String>) -> BTreeMap<String, String> {
    let placeholder =
        |name, encoding| Placeholder { secret: SecretVersion::pinned(&name, &group.secrets), encoding }.to_string();
    let value = |text| substitute(&inline_secret::replace(text, placeholder), &given);
    group.spec.text_variables().map(|(name, text)| (name.clone(), value(text))).collect()
}

/// Whether a group's instances are to listen on the port that Regrow draws: its command or environment asks for it, or it
/// is published.
pub(crate) fn uses_port(spec: &Group) -> bool {
    if spec.provider == Provider::Docker && !spec.is_on_host_network() {
        return spec.port.fixed().is_some();
    }
    let asks = |text: &String| {
        let asked = std::cell::Cell::new(false);
        substitute(text, |name| {
            asked.set(asked.get() || name == "PORT");
            Some(String::new())
        });
        asked.get()
    };
    spec.command.iter().any(asks) || spec.text_variables().any(|(_, text)| asks(text))
}

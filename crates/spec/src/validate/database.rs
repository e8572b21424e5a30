//! Rules of `databases`.

use super::super::diagnostic::Wrongs;
use super::super::near;
use super::super::tree::At;
use regrow_model::spec::command::{ExpandError, expand};
use regrow_model::spec::{Database, Spec, UnsupportedValue};

pub(super) fn check(spec: &Spec, root: &At<'_>, wrong: &mut Wrongs) {
    if spec.app.is_none() {
        refuse_urls(spec, root, wrong);
    }
    let written = root.get("databases").entries();
    for (name, database) in &spec.databases {
        let Some(at) = written.get(name.as_str()) else { continue };
        if spec.groups.contains_key(name) || spec.services.contains_key(name) {
            wrong.key(at, format!("a group or a service is called `{name}` too"), "rename one of them");
        }
        for value in database.unsupported_values() {
            let (key, help) = match &value {
                UnsupportedValue::Engine(_) => ("engine", "for example `db: postgres`".to_owned()),
                UnsupportedValue::Version { .. } => ("version", "a new database gets the newest without it".to_owned()),
                UnsupportedValue::Size(_) => ("size", "without it, the size follows from the nodes".to_owned()),
                UnsupportedValue::Extension { engine, .. } if engine.extensions().is_empty() => {
                    ("extensions", "remove `extensions`".to_owned())
                }
                UnsupportedValue::Extension { engine, extension } => {
                    ("extensions", near::help(extension, engine.extensions().iter().copied(), "it has"))
                }
            };
            wrong.value(&at.get(key), value.to_string(), help);
        }
    }
}

/// Only a release replaces `${database.NAME}`.
fn refuse_urls(spec: &Spec, root: &At<'_>, wrong: &mut Wrongs) {
    let written = root.get("groups").entries();
    for (name, group) in &spec.groups {
        let Some(at) = written.get(name.as_str()) else { continue };
        for (variable, text) in group.text_variables() {
            let expanded = expand(text, |name| Database::named(name).is_none().then_some(""));
            if matches!(expanded, Err(ExpandError::Unknown { .. })) {
                let at = at.get("environment").get(variable);
                wrong.value(&at, "`${database.NAME}` is for the spec of an app", "add the app's name: `app: shop`");
            }
        }
    }
}

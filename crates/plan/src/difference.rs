//! What a change of the spec changes, field by field, for people.

use crate::data_risk::DataRisk;
use crate::protection::Protection;
use regrow_model::Ref;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::fmt;

/// One object that a change of the spec touches.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Difference {
    /// Which.
    pub object: Ref,
    /// What happens to it.
    pub verb: Verb,
    /// For an update the fields that differ, as `size: 3 → 6`.
    pub fields: Vec<String>,
    /// Of a group, the warnings about its data.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub data_risks: Vec<DataRisk>,
    /// Of one group of an app, the keys of `firewall` that lose an exception. The release's checks cannot notice the loss.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub narrowed_firewall: Vec<String>,
    /// Of the cluster, the protections that end.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dropped_protections: Vec<Protection>,
}

/// What happens to an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Verb {
    /// It is new.
    Create,
    /// It changes.
    Update,
    /// It goes.
    Remove,
}

impl Difference {
    /// A difference without warnings.
    pub fn new(object: Ref, verb: Verb, fields: Vec<String>) -> Difference {
        Difference {
            object,
            verb,
            fields,
            data_risks: Vec::new(),
            narrowed_firewall: Vec::new(),
            dropped_protections: Vec::new(),
        }
    }

    /// Compares the JSON forms of what is there and what is wanted.
    pub fn between<T: Serialize>(object: Ref, old: Option<&T>, new: &T) -> Difference {
        let Some(old) = old else { return Difference::new(object, Verb::Create, Vec::new()) };
        let json = |value: &T| serde_json::to_value(value).expect("model types always serialise");
        let mut fields = Vec::new();
        walk(&mut Vec::new(), &json(old), &json(new), &mut fields);
        Difference::new(object, Verb::Update, fields)
    }

    /// The same with a field that is not in the spec, if it changes.
    pub fn with(mut self, field: &str, old: Option<&str>, new: &str) -> Difference {
        if let Some(old) = old.filter(|old| *old != new) {
            self.fields.push(format!("{field}: {old} → {new}"));
        }
        self
    }
}

/// `~ group/web`, and below it a line for each field.
impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = match self.verb {
            Verb::Create => '+',
            Verb::Update => '~',
            Verb::Remove => '-',
        };
        writeln!(f, "{sign} {}", self.object)?;
        self.fields.iter().try_for_each(|field| writeln!(f, "    {field}"))?;
        for key in &self.narrowed_firewall {
            writeln!(
                f,
                "    warning: the removed exception of `firewall.{key}` holds until the old instances have stopped, so this release can pass and then fail"
            )?;
            writeln!(f, "      check the app afterwards; `regrow rollback` restores the exception")?;
        }
        self.dropped_protections
            .iter()
            .try_for_each(|protection| writeln!(f, "    warning: this ends {protection}"))?;
        self.data_risks.iter().try_for_each(|risk| writeln!(f, "    warning: {risk}"))
    }
}

fn walk(path: &mut Vec<String>, old: &Value, new: &Value, fields: &mut Vec<String>) {
    let (Value::Object(a), Value::Object(b)) = (old, new) else {
        if let (Value::Array(a), Value::Array(b)) = (old, new)
            && path.is_empty()
            && a.len() == b.len()
        {
            return a.iter().zip(b).for_each(|(a, b)| walk(path, a, b, fields));
        }
        // The spec has only `sandbox: true` for it.
        if old != new && *path == ["app_sandbox"] {
            fields.push(format!("sandbox: {} → {}", !old.is_null(), !new.is_null()));
        } else if old != new {
            let name = path.join(".").replace("app_sandbox.firewall", "firewall");
            // Values of an environment are often secrets, and what is told here is read aloud: logs, chats, reviews.
            let secret = path.iter().any(|field| field == "environment")
                || [old, new].iter().any(|value| value.get("environment").is_some());
            fields.push(match (secret, old, new) {
                (false, ..) => format!("{name}: {} → {}", shown(old), shown(new)),
                (true, Value::Null, _) => format!("{name}: (added)"),
                (true, _, Value::Null) => format!("{name}: (removed)"),
                (true, ..) => format!("{name}: (changed)"),
            });
        }
        return;
    };
    let keys = a.keys().chain(b.keys().filter(|key| !a.contains_key(*key)));
    for key in keys {
        path.push(key.clone());
        walk(path, a.get(key).unwrap_or(&Value::Null), b.get(key).unwrap_or(&Value::Null), fields);
        path.pop();
    }
}

fn shown(value: &Value) -> String {
    match value {
        Value::Null => "(default)".to_owned(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

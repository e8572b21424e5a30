//! The keys of an object in a template. As in Packer, `"true"` is true, `"22"` is a number, and one text is a list of one.

use regrow_build::error::{Error, Result};
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::time::Duration;

/// Each key is taken once. [`Fields::end`] refuses those that are left.
pub(super) struct Fields(Map<String, Value>);

impl Fields {
    pub(super) fn of(value: Value) -> Result<Fields> {
        match value {
            Value::Object(map) => Ok(Fields(map)),
            _ => Err(Error::Input("it is not an object: write `{…}`".to_owned())),
        }
    }

    /// An empty text counts as missing: it is what an unset variable gives.
    pub(super) fn take(&mut self, key: &str) -> Option<Value> {
        self.0.shift_remove(key).filter(|value| !value.is_null() && *value != "")
    }

    pub(super) fn text(&mut self, key: &str) -> Result<Option<String>> {
        self.take(key).map(|value| scalar(key, value)).transpose()
    }

    /// Whether a key has this value. It is not taken.
    pub(super) fn has(&self, key: &str, value: &str) -> bool {
        self.0.get(key).cloned().is_some_and(|given| scalar(key, given).is_ok_and(|it| it == value))
    }

    /// Takes keys that are supported with one value only.
    pub(super) fn allow_only(&mut self, values: &[(&str, &str)]) -> Result<()> {
        for (key, value) in values {
            if let (false, Some(_)) = (self.has(key, value), self.take(key)) {
                return Err(Error::Unsupported(format!("this value of `{key}` is not supported by Regrow")));
            }
        }
        Ok(())
    }

    /// A missing one is empty.
    pub(super) fn object(&mut self, key: &str) -> Result<Fields> {
        self.take(key).map_or(Ok(Fields(Map::new())), Fields::of).map_err(|error| error.of(format!("`{key}`")))
    }

    /// Applies the settings that `override` has for a builder.
    pub(super) fn override_for(&mut self, builder: &str) -> Result<()> {
        let own = self.object("override")?.object(builder)?;
        self.0.extend(own.0);
        Ok(())
    }

    pub(super) fn required(&mut self, key: &str) -> Result<String> {
        self.text(key)?.ok_or_else(|| Error::Input(format!("`{key}` is missing or empty")))
    }

    /// `form`: what the value must be, for the error.
    pub(super) fn parsed<T>(&mut self, key: &str, form: &str, parse: fn(&str) -> Option<T>) -> Result<Option<T>> {
        let parse =
            |text: String| parse(&text).ok_or_else(|| Error::Input(format!("`{key}` is `{text}`: write {form}")));
        self.text(key)?.map(parse).transpose()
    }

    pub(super) fn flag(&mut self, key: &str) -> Result<Option<bool>> {
        self.parsed(key, "true or false", |text| text.to_lowercase().parse().ok())
    }

    pub(super) fn duration(&mut self, key: &str) -> Result<Option<Duration>> {
        self.parsed(key, "a time with its unit, as 10s or 5m", |text| humantime::parse_duration(text).ok())
    }

    pub(super) fn values(&mut self, key: &str) -> Vec<Value> {
        match self.take(key) {
            Some(Value::Array(values)) => values,
            other => other.into_iter().collect(),
        }
    }

    pub(super) fn list(&mut self, key: &str) -> Result<Vec<String>> {
        self.values(key).into_iter().map(|value| scalar(key, value)).collect()
    }

    /// A list of ids, which a variable gives with commas between them.
    pub(super) fn ids(&mut self, key: &str) -> Result<Vec<String>> {
        let joined = self.list(key)?.join(",");
        Ok(joined.split(',').map(str::trim).filter(|id| !id.is_empty()).map(str::to_owned).collect())
    }

    pub(super) fn map(&mut self, key: &str) -> Result<BTreeMap<String, String>> {
        self.object(key)?.0.into_iter().map(|(name, value)| Ok((name, scalar(key, value)?))).collect()
    }

    /// Keys that begin with `_` are comments.
    pub(super) fn end(self) -> Result<()> {
        let left: Vec<String> = self
            .0
            .iter()
            .filter(|(key, value)| !key.starts_with('_') && *value != "")
            .map(|(key, _)| format!("`{key}`"))
            .collect();
        if left.is_empty() {
            return Ok(());
        }
        Err(Error::Unsupported(format!(
            "{} is unknown, or not supported by Regrow: correct or remove it",
            left.join(", ")
        )))
    }
}

pub(super) fn scalar(key: &str, value: Value) -> Result<String> {
    match value {
        Value::String(text) => Ok(text),
        Value::Bool(_) | Value::Number(_) => Ok(value.to_string()),
        _ => Err(Error::Input(format!("`{key}` has a list, an object or null where a text belongs"))),
    }
}

//! The keys and values of a backend.

use regrow_render::absolute;
use serde_json::Value;
use std::collections::BTreeMap;

/// Values by their keys, which begin with `/`.
pub(crate) type Values = BTreeMap<String, Vec<u8>>;

/// `DATABASE_HOST` is `/database/host`.
pub(crate) fn of_environment(variables: &BTreeMap<String, String>, prefixes: &[String]) -> Values {
    let starts: Vec<String> =
        prefixes.iter().map(|it| it.trim_start_matches('/').replace('/', "_").to_uppercase()).collect();
    let wanted = variables.iter().filter(|(name, _)| starts.iter().any(|start| name.starts_with(start)));
    wanted.map(|(name, value)| (format!("/{}", name.to_lowercase().replace('_', "/")), value.clone().into())).collect()
}

/// Adds a file of YAML or JSON. Maps are folders, and so are lists, with the names 0, 1 and so on.
pub(crate) fn add_file(values: &mut Values, text: &str) -> Result<(), String> {
    let root: Value = serde_json::from_str(text).or_else(|_| serde_saphyr::from_str(text)).map_err(|error| {
        format!(
            "it is not valid YAML{}",
            error.location().map(|at| format!(" in line {}", at.line())).unwrap_or_default()
        )
    })?;
    match root {
        Value::Object(_) => add(values, String::new(), root),
        // A file that is being written would otherwise remove all its keys.
        _ if text.is_empty() => return Err("it is empty; write `{}` if it has no keys".to_owned()),
        Value::Null => {}
        _ => return Err("it must be a map of keys".to_owned()),
    }
    Ok(())
}

/// The prefixes that do not begin with another one.
pub(crate) fn outermost(prefixes: impl Iterator<Item = String>) -> Vec<String> {
    let mut all: Vec<String> = prefixes.collect();
    all.sort();
    all.dedup_by(|inner, outer| inner.starts_with(outer.as_str()));
    all
}

/// A clean key of two parts, with or without their slashes.
pub(crate) fn join(folder: &str, name: &str) -> String {
    absolute("", &format!("/{folder}/{name}"))
}

fn add(values: &mut Values, key: String, value: Value) {
    let text = match value {
        Value::Null => return,
        Value::Object(map) => return map.into_iter().for_each(|(name, it)| add(values, join(&key, &name), it)),
        Value::Array(list) => {
            return list.into_iter().enumerate().for_each(|(at, it)| add(values, format!("{key}/{at}"), it));
        }
        Value::String(text) => text,
        Value::Number(number) if number.is_f64() => number.as_f64().unwrap_or_default().to_string(),
        Value::Number(_) | Value::Bool(_) => value.to_string(),
    };
    values.insert(key, text.into());
}

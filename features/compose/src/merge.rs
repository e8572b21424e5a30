//! Override files and `extends`. Source: the Compose Specification, "Merge" and "extends".

use crate::yaml::{self, OVERRIDE, RESET};
use crate::{Error, Input, first_format};
use regrow_model::limits::SPEC_BYTES_MAX;
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet};

const EXTENDS_MAX: usize = 16;
/// Keys whose lists replace those of the base.
const REPLACED: [&str; 3] = ["command", "entrypoint", "test"];
/// Keys that are a map, or a list of `NAME` or `NAME=value`.
const MAPS: [&str; 6] = ["environment", "labels", "args", "sysctls", "depends_on", "networks"];
/// Keys that are a list, or its only item.
const LISTS: [&str; 4] = ["env_file", "tmpfs", "dns", "dns_search"];

/// The files that were read, by their paths. The main one has the empty path.
struct Documents<'a> {
    input: &'a Input<'a>,
    parsed: BTreeMap<String, Value>,
    /// Of all services that were copied.
    bytes: usize,
}

/// The main file with all `overrides`, and without `extends`.
pub(crate) fn load(input: &Input<'_>, overrides: &[&str]) -> Result<Value, Error> {
    let main = first_format::upgrade(yaml::parse(input.text)?);
    let mut documents = Documents { input, parsed: [(String::new(), main)].into(), bytes: 0 };
    let mut merged = Value::Null;
    for file in [""].iter().chain(overrides) {
        let mut document = documents.get(file)?.clone();
        for (name, service) in document.get_mut("services").and_then(Value::as_object_mut).into_iter().flatten() {
            *service = documents.extended(file, "", name, 0)?;
        }
        merged = merge(&mut Vec::new(), merged, document);
    }
    Ok(merged)
}

impl Documents<'_> {
    fn get(&mut self, file: &str) -> Result<&Value, Error> {
        if !self.parsed.contains_key(file) {
            let text = (self.input.read)(file)
                .map_err(Error::Read)?
                .ok_or_else(|| Error::invalid(file, "there is no such file"))?;
            let document = yaml::parse(&text).map_err(|error| Error::invalid(file, error.to_string()))?;
            self.parsed.insert(file.to_owned(), first_format::upgrade(document));
        }
        Ok(&self.parsed[file])
    }

    /// `folder`: where the relative paths of `file` begin, with a slash at the end; empty for the project's folder.
    fn extended(&mut self, file: &str, folder: &str, name: &str, depth: usize) -> Result<Value, Error> {
        let invalid = |why: &str| Error::invalid(format!("services.{}", name.escape_debug()), why);
        let service = self.get(file)?["services"].get(name).cloned();
        let mut service = service.ok_or_else(|| invalid("`extends` names this service, which does not exist"))?;
        self.bytes += if depth > 0 { service.to_string().len() } else { 0 };
        if depth > EXTENDS_MAX || self.bytes > SPEC_BYTES_MAX {
            return Err(invalid("`extends` leads in a circle, or repeats too much"));
        }
        move_paths(&mut service, folder);
        let Some(extends) = service.as_object_mut().and_then(|keys| keys.shift_remove("extends")) else {
            return Ok(service);
        };
        let base_name =
            extends.as_str().or(extends["service"].as_str()).ok_or_else(|| invalid("`extends` needs a `service`"))?;
        let base = match extends["file"].as_str() {
            Some(other) => {
                let other = if other.starts_with('/') { other.to_owned() } else { format!("{folder}{other}") };
                self.extended(&other, other.trim_end_matches(|c| c != '/'), base_name, depth + 1)?
            }
            None => self.extended(file, folder, base_name, depth + 1)?,
        };
        Ok(merge(&mut vec!["services".to_owned(), name.to_owned()], base, service))
    }
}

/// `path`: the keys that lead to both values.
fn merge(path: &mut Vec<String>, base: Value, own: Value) -> Value {
    if let Some(replacement) = own.get(OVERRIDE) {
        return merge(path, Value::Null, replacement.clone());
    }
    // Anywhere else, a key is a name that the user has chosen.
    let key = match &Vec::from_iter(path.iter().map(String::as_str))[..] {
        ["services", _, key] | ["services", _, "build" | "healthcheck", key] if !base.is_null() => (*key).to_owned(),
        _ => String::new(),
    };
    match (long_form(&key, base), long_form(&key, own)) {
        (base, Value::Object(entries)) => {
            let mut merged = if let Value::Object(known) = base { known } else { Map::new() };
            for (name, value) in entries {
                if value.get(RESET).is_some() {
                    merged.shift_remove(&name);
                    continue;
                }
                path.push(name.clone());
                let entry = merged.entry(name).or_insert(Value::Null);
                *entry = merge(path, entry.take(), value);
                path.pop();
            }
            merged.into()
        }
        (Value::Array(mut items), Value::Array(added)) if !REPLACED.contains(&key.as_str()) => {
            let repeated: BTreeSet<String> = added.iter().map(Value::to_string).collect();
            items.retain(|item| !repeated.contains(&item.to_string()));
            items.into_iter().chain(added).collect()
        }
        (base @ (Value::Object(_) | Value::Array(_)), Value::Null) => base,
        (_, own) => own,
    }
}

fn long_form(key: &str, value: Value) -> Value {
    let entry = |item: &str| {
        item.split_once('=').map_or((item.to_owned(), Value::Null), |(name, text)| (name.to_owned(), text.into()))
    };
    match value {
        Value::String(context) if key == "build" => serde_json::json!({"context": context}),
        Value::String(only) if LISTS.contains(&key) => vec![only].into(),
        Value::Array(items) if MAPS.contains(&key) => items.iter().filter_map(Value::as_str).map(entry).collect(),
        other => other,
    }
}

/// Makes the paths of a service in another folder begin in the project's.
fn move_paths(service: &mut Value, folder: &str) {
    if folder.is_empty() {
        return;
    }
    let prefix = if folder.starts_with(['.', '/']) { folder.to_owned() } else { format!("./{folder}") };
    for (key, inner) in [("build", "context"), ("env_file", "path"), ("volumes", "source")] {
        let items = match service.get_mut(key) {
            Some(Value::Array(items)) => items.as_mut_slice(),
            Some(only) => std::slice::from_mut(only),
            None => continue,
        };
        for item in items {
            let path = if item.is_object() { item.get_mut(inner) } else { Some(item) };
            let is_relative =
                |path: &str| path.starts_with('.') || key != "volumes" && !path.starts_with(['/', '~', '$']);
            if let Some(Value::String(path)) = path
                && is_relative(path)
            {
                path.insert_str(0, &prefix);
            }
        }
    }
}

//! The states of Terraform 0.11 and earlier. They have a list of modules, and flat attributes such as `network.0.address`.

use super::items;
use serde_json::{Map, Value, json};

/// Deeper than the attributes of any machine.
const DEPTH_MAX: usize = 16;

/// The same in version 4. `None`: it only says where the real state is.
pub(super) fn upgraded(state: &Value) -> Option<Value> {
    let (mut resources, mut outputs) = (Vec::new(), Map::new());
    for module in items(&state["modules"]) {
        let path = Vec::from_iter(items(&module["path"]).iter().skip(1).filter_map(Value::as_str)).join(".");
        let mut own =
            Vec::from_iter(members(&module["resources"]).filter_map(|(address, it)| resource(&path, address, it)));
        // As text, 10 comes before 2.
        own.sort_by_cached_key(|it| {
            (it["type"].to_string(), it["name"].to_string(), it["instances"][0]["index_key"].as_u64())
        });
        resources.extend(own);
        for (name, output) in members(&module["outputs"]).filter(|_| path.is_empty()) {
            outputs.insert(name.clone(), if output.is_object() { output.clone() } else { json!({"value": output}) });
        }
    }
    (state["backend"].is_null() || !resources.is_empty())
        .then(|| json!({"version": 4, "resources": resources, "outputs": outputs}))
}

/// `address`: `TYPE.NAME`, with `.INDEX` if it has a count.
fn resource(module: &str, address: &str, resource: &Value) -> Option<Value> {
    let mut parts = address.split('.');
    let (kind, name, index) = (parts.next().filter(|kind| *kind != "data")?, parts.next()?, parts.next());
    let flat = members(&resource["primary"]["attributes"]).map(|(key, value)| (key.as_str(), value));
    let instance =
        json!({"index_key": index.and_then(|it| it.parse::<u64>().ok()), "attributes": nested(flat.collect(), 0)});
    Some(json!({"mode": "managed", "module": module, "type": kind, "name": name, "instances": [instance]}))
}

/// A list has its length in `#`. A map has it in `%`, or before 0.7 also in `#`, and its keys may have dots.
fn nested(mut flat: Vec<(&str, &Value)>, depth: usize) -> Value {
    let length = flat.extract_if(.., |(key, _)| matches!(*key, "#" | "%")).last().map(|(key, _)| key);
    let is_list = length == Some("#") && flat.iter().all(|(key, _)| key.starts_with(|c: char| c.is_ascii_digit()));
    if length.is_some() && !is_list || depth == DEPTH_MAX {
        return flat.into_iter().map(|(key, value)| (key, value.clone())).collect();
    }
    let mut parts = indexmap::IndexMap::<&str, Vec<_>>::new();
    for (key, value) in flat {
        let (first, rest) = key.split_once('.').unwrap_or((key, ""));
        parts.entry(first).or_default().push((rest, value));
    }
    let parts = parts.into_iter().map(|(key, inner)| {
        (key, if let [("", value)] = inner[..] { value.clone() } else { nested(inner, depth + 1) })
    });
    if is_list { parts.map(|(_, value)| value).collect() } else { parts.collect() }
}

fn members(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}

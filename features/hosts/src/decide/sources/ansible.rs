//! An inventory as Ansible reads it from a script. Source: Ansible, "Developing dynamic inventory".

use super::Inventory;
use serde_json::{Map, Value, json};
use std::fmt::Write;

/// The answer to `--list`.
pub fn list(inventory: Inventory) -> Value {
    let groups = groups(&inventory);
    let mut all = Map::new();
    all.insert("all".to_owned(), json!({"children": groups.iter().map(|(name, _)| name).collect::<Vec<_>>()}));
    all.extend(groups.iter().map(|(name, hosts)| (name.to_string(), json!({"hosts": hosts}))));
    let variables = inventory.hosts.into_iter().map(|(name, host)| (name, literal(host.vars.into())));
    all.insert("_meta".to_owned(), Value::from_iter([("hostvars", Value::from_iter(variables))]));
    all.into()
}

/// The answer to `--host`; `None`: there is no such host.
pub fn host(inventory: &Inventory, name: &str) -> Option<Value> {
    Some(literal(inventory.hosts.get(name)?.vars.clone().into()))
}

/// The groups with their hosts, as `ansible-inventory --graph` draws them.
pub fn graph(inventory: &Inventory) -> String {
    let mut text = "@all:\n".to_owned();
    for (group, hosts) in groups(inventory) {
        let _ = writeln!(text, "  |--@{group}:");
        hosts.iter().for_each(|host| _ = writeln!(text, "  |  |--{host}"));
    }
    text
}

fn groups(Inventory { hosts, groups }: &Inventory) -> Vec<(&str, Vec<&String>)> {
    let mut ungrouped: Vec<_> = hosts.keys().map(Some).collect();
    groups.values().flatten().for_each(|at| ungrouped[*at] = None);
    let named =
        groups.iter().map(|(name, members)| (name.as_str(), members.iter().map(|at| &hosts[*at].name).collect()));
    std::iter::once(("ungrouped", ungrouped.into_iter().flatten().collect())).chain(named).collect()
}

fn literal(mut value: Value) -> Value {
    mark_templates(&mut value);
    value
}

/// Ansible would run `{{ lookup('pipe', …) }}` in a tag or a cell on the operator's machine.
fn mark_templates(value: &mut Value) {
    let is_template = |text: &str| ["{{", "{%", "{#", "#jinja2"].iter().any(|start| text.contains(start));
    match value {
        Value::String(text) if is_template(text) => *value = json!({"__ansible_unsafe": text}),
        Value::Array(list) => list.iter_mut().for_each(mark_templates),
        Value::Object(map) => {
            map.retain(|key, _| !key.starts_with("__ansible") && !is_template(key));
            map.values_mut().for_each(mark_templates);
        }
        _ => {}
    }
}

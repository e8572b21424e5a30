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

/// A file of INI. A host has its variables where it first appears.
///
/// Errors: a value that Ansible would evaluate, because this format cannot mark it as plain text.
pub fn ini(inventory: &Inventory) -> Result<String, String> {
    let (mut sections, mut written) = (Vec::new(), std::collections::BTreeSet::new());
    for (group, hosts) in
        groups(inventory).into_iter().filter(|(name, hosts)| *name != "ungrouped" || !hosts.is_empty())
    {
        let mut text = format!("[{group}]\n");
        for host in hosts {
            text += host;
            for (name, value) in written.insert(host).then(|| &inventory.hosts[host].vars).into_iter().flatten() {
                if literal(value.clone()) != *value {
                    return Err(format!(
                        "Ansible would evaluate the variable {name:?} of {host} as a template: use --list"
                    ));
                }
                let _ = write!(text, " {}={}", super::identifier(name), ini_value(value));
            }
            text.push('\n');
        }
        sections.push(text);
    }
    Ok(sections.join("\n"))
}

/// Ansible splits a line as a shell does, and takes each value as a literal of Python if it is one.
fn ini_value(value: &Value) -> String {
    let is_word = |text: &str| {
        let is_name = text.starts_with(|c: char| c.is_ascii_lowercase() || c == '/') || text.starts_with("~/");
        text.parse::<std::net::IpAddr>().is_ok()
            || is_name && text.chars().all(|c| c.is_ascii_alphanumeric() || "_-./~@".contains(c))
    };
    match value {
        Value::String(text) if is_word(text) => text.clone(),
        Value::Null | Value::Bool(_) | Value::Number(_) => python(value),
        Value::String(_) | Value::Array(_) | Value::Object(_) => regrow_text::shell::quoted(&python(value)),
    }
}

fn python(value: &Value) -> String {
    match value {
        Value::Null => "None".to_owned(),
        Value::Bool(is) => if *is { "True" } else { "False" }.to_owned(),
        Value::Number(number) => number.to_string(),
        // Python ends a line at these too.
        Value::String(_) => {
            value.to_string().replace('\u{85}', "\\x85").replace('\u{2028}', "\\u2028").replace('\u{2029}', "\\u2029")
        }
        Value::Array(list) => format!("[{}]", Vec::from_iter(list.iter().map(python)).join(", ")),
        Value::Object(map) => {
            let members = map.iter().map(|(key, value)| format!("{}: {}", python(&json!(key)), python(value)));
            format!("{{{}}}", Vec::from_iter(members).join(", "))
        }
    }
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

//! The output of inventory programs: groups with lists of hosts, and `_meta` with the variables of each host.
//!
//! Source: ansible-core, `plugins/inventory/script.py`.

use super::node::{self, Data, Key, Node};
use super::{Inventory, InventoryError, Position};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const META: &str = "_meta";

/// Whether this is what a program prints, and not a file that is shaped like the YAML form.
pub(super) fn is_list(root: &Node) -> bool {
    let Data::Map(groups) = &root.data else { return false };
    let listed = |(key, node): &(Key, Node)| match &node.data {
        Data::List(_) => true,
        Data::Map(parts) => parts.iter().any(|(part, node)| {
            matches!(part.name.as_str(), "hosts" | "children") && matches!(node.data, Data::List(_))
        }),
        _ => key.name == META,
    };
    groups.iter().any(|group| group.0.name == META || listed(group))
}

/// Parses what a program printed.
pub(super) fn printed(file: &Arc<str>, text: &str) -> Result<Node, InventoryError> {
    let wrong = |line, what| InventoryError::Wrong { place: Position { file: file.clone(), line }, what };
    let root = node::json(text).map_err(|(line, what)| wrong(line, format!("it printed no JSON: {what}")))?;
    if root.is_map() {
        Ok(root)
    } else {
        Err(wrong(root.line, format!("it printed {}, not a JSON object", root.kind())))
    }
}

/// Reads all groups. Returns the hosts whose variables must be asked for one by one.
pub(super) fn read(inventory: &mut Inventory, file: &Arc<str>, root: Node) -> Result<Vec<String>, InventoryError> {
    let Data::Map(groups) = root.data else { return Ok(Vec::new()) };
    let mut variables = None;
    let mut listed = Vec::new();
    for (key, node) in groups {
        if key.name != META {
            group(inventory, file, &key, node, &mut listed)?;
        } else if let Data::Map(parts) = node.data {
            variables = parts.into_iter().find(|(part, _)| part.name == "hostvars").map(|(_, node)| node);
        }
    }
    let mut seen = BTreeSet::new();
    listed.retain(|host| seen.insert(host.clone()));
    let Some(variables) = variables else { return Ok(listed) };
    let mut of_hosts: BTreeMap<String, Node> = match variables.data {
        Data::Map(hosts) => hosts.into_iter().map(|(key, node)| (key.name, node)).collect(),
        _ => {
            let what = format!("`hostvars` is {}: it needs a map with the variables of each host", variables.kind());
            return Err(InventoryError::Wrong { place: Position { file: file.clone(), line: variables.line }, what });
        }
    };
    for host in listed {
        if let Some(vars) = of_hosts.remove(&host) {
            inventory.add_vars(&host, vars.variables(file)?)?;
        }
    }
    Ok(Vec::new())
}

/// Reads the variables of one host.
pub(super) fn host(inventory: &mut Inventory, file: &Arc<str>, host: &str, root: Node) -> Result<(), InventoryError> {
    inventory.add_vars(host, root.variables(file)?)
}

fn group(
    inventory: &mut Inventory,
    file: &Arc<str>,
    key: &Key,
    node: Node,
    listed: &mut Vec<String>,
) -> Result<(), InventoryError> {
    let id = inventory.group(&key.name);
    let parts = match node.data {
        Data::Map(parts)
            if parts.iter().any(|(part, _)| ["hosts", "vars", "children"].contains(&part.name.as_str())) =>
        {
            parts
        }
        // A map of variables alone is a host in a group of its own.
        Data::Map(_) => {
            inventory.host(&key.name, id, None, &Position { file: file.clone(), line: key.line })?;
            listed.push(key.name.clone());
            return inventory.add_group_vars(id, node.variables(file)?);
        }
        // A list of hosts alone is the old form of a group.
        _ => vec![(Key { line: node.line, name: "hosts".to_owned(), is_text: true }, node)],
    };
    for (part, node) in parts {
        match part.name.as_str() {
            "hosts" => {
                for (line, name) in names(file, key, node)? {
                    inventory.host(&name, id, None, &Position { file: file.clone(), line })?;
                    listed.push(name);
                }
            }
            "children" => {
                for (line, name) in names(file, key, node)? {
                    let child = inventory.group(&name);
                    inventory.link(id, child, Some(&Position { file: file.clone(), line }));
                }
            }
            "vars" => inventory.add_group_vars(id, node.variables(file)?)?,
            _ => {}
        }
    }
    Ok(())
}

/// A list of names, with their lines.
fn names(file: &Arc<str>, group: &Key, node: Node) -> Result<Vec<(usize, String)>, InventoryError> {
    let wrong = |line, found| {
        let what = format!("the group `{}` needs a list of names; this is {found}", group.name);
        InventoryError::Wrong { place: Position { file: file.clone(), line }, what }
    };
    let kind = node.kind();
    let Data::List(items) = node.data else { return Err(wrong(node.line, kind)) };
    let name = |item: Node| match item.data {
        Data::Scalar(serde_json::Value::String(name)) => Ok((item.line, name)),
        _ => Err(wrong(item.line, "no text")),
    };
    items.into_iter().map(name).collect()
}

//! The INI form: `[web]` with hosts, `[web:vars]` with variables, `[prod:children]` with groups.
//!
//! Source: ansible-core, `plugins/inventory/ini.py`.

use super::variables::{Variable, Variables};
use super::{Inventory, InventoryError, Position, UNGROUPED, literal, words, yaml};
use std::sync::Arc;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Hosts,
    Children,
    Vars,
}

/// A group that was named before its own section; there must be one.
struct Pending {
    name: String,
    place: Position,
    /// The sections that have it as a child; empty for `[NAME:vars]`.
    parents: Vec<usize>,
}

pub(super) fn read(inventory: &mut Inventory, file: &Arc<str>, text: &str) -> Result<(), InventoryError> {
    let mut pending: Vec<Pending> = Vec::new();
    let (mut group, mut kind) = (inventory.group(UNGROUPED), Kind::Hosts);
    for (number, line) in text.lines().enumerate() {
        let place = Position { file: file.clone(), line: number + 1 };
        let wrong = |what: String| InventoryError::Wrong { place: place.clone(), what };
        let line = line.trim();
        if line.is_empty() || line.starts_with(['#', ';']) {
            continue;
        }
        if let Some((name, tag)) = section(line).map_err(wrong)? {
            kind = tag;
            let is_new = !inventory.group_ids.contains_key(name);
            group = inventory.group(name);
            let waits = pending.iter().position(|pending| pending.name == name);
            match waits {
                None if is_new && kind == Kind::Vars => {
                    pending.push(Pending { name: name.to_owned(), place, parents: Vec::new() });
                }
                Some(at) if kind != Kind::Vars => {
                    let Pending { place, parents, .. } = pending.remove(at);
                    parents.into_iter().for_each(|parent| inventory.link(parent, group, Some(&place)));
                }
                _ => {}
            }
            continue;
        }
        match kind {
            Kind::Hosts => host(inventory, group, line, &place)?,
            Kind::Vars => {
                let (name, value) = line.split_once('=').ok_or_else(|| wrong("it is no name=value".to_owned()))?;
                let variable = Variable::new(literal::value(value.trim()), place);
                inventory.add_group_vars(group, Variables::from([(name.trim().to_owned(), variable)]))?;
            }
            Kind::Children => {
                let (name, rest) = line.split_at(line.find(char::is_whitespace).unwrap_or(line.len()));
                let (name, rest) = name.split_once('#').map_or((name, rest), |(name, _)| (name, ""));
                let rest = rest.trim_start();
                if name.is_empty() || name.contains([':', ']']) || !rest.is_empty() && !rest.starts_with('#') {
                    return Err(wrong(format!("`{line}` is no group: a line here is the name of one")));
                }
                match (inventory.group_ids.get(name), pending.iter_mut().find(|pending| pending.name == name)) {
                    (Some(child), _) => {
                        let child = *child;
                        inventory.link(group, child, Some(&place));
                    }
                    (None, Some(known)) => known.parents.push(group),
                    (None, None) => pending.push(Pending { name: name.to_owned(), place, parents: vec![group] }),
                }
            }
        }
    }
    let Some(Pending { name, place, parents }) = pending.into_iter().next() else { return Ok(()) };
    let what = if parents.is_empty() {
        format!("there is no group `{name}` that could have variables: it needs a section [{name}]")
    } else {
        format!("there is no group `{name}`: it needs a section [{name}], or [{name}:children]")
    };
    Err(InventoryError::Wrong { place, what })
}

/// The group and the kind of a section's head; `None` where the line is none.
fn section(line: &str) -> Result<Option<(&str, Kind)>, String> {
    let Some((head, rest)) = line.strip_prefix('[').and_then(|line| line.split_once(']')) else { return Ok(None) };
    let rest = rest.trim_start();
    // An address in brackets, with a port; or the range that a host begins with.
    if !rest.is_empty() && !rest.starts_with('#') && !line.ends_with(']') {
        let begins_a_host = head.contains(':') || rest.starts_with(':');
        return if begins_a_host { Ok(None) } else { Err(format!("`{rest}` is no comment: begin it with `#`")) };
    }
    let (name, tag) = head.split_once(':').unwrap_or((head, "hosts"));
    let kind = match tag {
        "hosts" => Kind::Hosts,
        "children" => Kind::Children,
        "vars" => Kind::Vars,
        _ => return Err(format!("[{head}] is neither [group], [group:children] nor [group:vars]")),
    };
    if name.is_empty() || name.contains(char::is_whitespace) || !rest.is_empty() && !rest.starts_with('#') {
        return Err(format!("{line} is no section: the name of a group has no spaces"));
    }
    Ok(Some((name, kind)))
}

/// `web[01:20].shop:2222 ansible_user=deploy  # comment`
fn host(inventory: &mut Inventory, group: usize, line: &str, place: &Position) -> Result<(), InventoryError> {
    let wrong = |what: String| InventoryError::Wrong { place: place.clone(), what };
    let words = words::split(line, true).map_err(|what| wrong(what.to_owned()))?;
    let Some((pattern, assignments)) = words.split_first() else { return Ok(()) };
    let (names, port) = yaml::expand(pattern).map_err(wrong)?;
    let mut vars = Variables::new();
    for word in assignments {
        let Some((name, value)) = word.split_once('=').filter(|(name, _)| !name.is_empty()) else {
            let hint =
                if word.contains('=') { "write name=value without spaces" } else { "one host a line, then name=value" };
            return Err(wrong(format!("`{word}` is no variable of `{pattern}`: {hint}")));
        };
        vars.insert(name.to_owned(), Variable::new(literal::value(value), place.clone()));
    }
    for name in names {
        inventory.host(&name, group, port, place)?;
        inventory.add_vars(&name, vars.clone())?;
    }
    Ok(())
}

//! `copies`: the keys in which a copy of an app, such as `staging`, differs from the app.

use super::diagnostic::{Wrong, Wrongs};
use super::short_forms::take;
use super::tree::{Member, Node, Value};
use regrow_model::Name;
use std::collections::{BTreeMap, BTreeSet};

const HELP: &str = "for example `copies: {staging: {groups: {web: {size: 1}}}}`";

/// Takes the section out of the tree, and merges the entry for `stage` into the rest.
pub(super) fn select(root: &mut Node, stage: Option<&str>, wrong: &mut Wrongs) {
    let Some(section) = take(root, "copies") else { return };
    let Value::Map(copies) = section.node.value else {
        return wrong.push(Wrong::new(section.key_place, "`copies` is a map by name").path("copies").help(HELP));
    };
    for copy in copies {
        let path = super::shape::join("copies", &copy.key);
        match copy.node.value {
            _ if Name::new(&copy.key).is_err() => wrong.push(super::shape::no_name(&copy.key, copy.key_place, &path)),
            Value::Map(_) if Some(copy.key.as_str()) == stage => merge(root, copy.node),
            Value::Map(_) => {}
            Value::Scalar(..) | Value::List(_) => {
                wrong.push(Wrong::new(copy.key_place, "a copy has keys of the spec").path(&path).help(HELP));
            }
        }
    }
}

/// The paths of all keys in the entry for `stage`, such as `groups.web.size`.
pub(super) fn named_keys(root: &Node, stage: &str) -> BTreeSet<String> {
    let copies = members(root).iter().filter(|section| section.key == "copies");
    let entries = copies.flat_map(|section| members(&section.node)).filter(|copy| copy.key == stage);
    let mut pending = Vec::from_iter(entries.map(|copy| (String::new(), &copy.node)));
    let mut paths = BTreeSet::new();
    while let Some((above, node)) = pending.pop() {
        for member in members(node) {
            let path = format!("{above}{}", member.key);
            pending.push((format!("{path}."), &member.node));
            paths.insert(path);
        }
    }
    paths
}

fn members(node: &Node) -> &[Member] {
    match &node.value {
        Value::Map(members) => members,
        Value::Scalar(..) | Value::List(_) => &[],
    }
}

/// Maps are merged key by key, and a key without a value is removed. All other values replace the old one.
fn merge(old: &mut Node, new: Node) {
    match (&mut old.value, new.value) {
        (Value::Map(members), Value::Map(changes)) => {
            let mut changes: BTreeMap<String, Member> = changes.into_iter().map(|it| (it.key.clone(), it)).collect();
            members.retain_mut(|member| match changes.remove(&member.key) {
                Some(change) if change.node.is_nothing() => false,
                Some(change) => {
                    merge(&mut member.node, change.node);
                    true
                }
                None => true,
            });
            members.extend(changes.into_values().filter(|change| !change.node.is_nothing()));
        }
        (_, value) => *old = Node { place: new.place, value },
    }
}

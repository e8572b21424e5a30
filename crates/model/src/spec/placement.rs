//! `placement:` — on which nodes a group runs.

use crate::Name;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

/// On which nodes a group runs. By default its instances are spread over all nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Placement {
    /// Run this many instances on each node, instead of `size` in total. They stay on drained nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 100))]
    pub per_node: Option<u32>,
    /// Use only nodes that match one of these: names (`db1`) or tags (`disk=ssd`, or `disk=ssd,zone=a` for both).
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<NodeSelector>,
    /// Spread instances evenly over the values of this tag, such as `zone`, and then over the nodes. `node`: over the nodes,
    /// which is the default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spread: Option<String>,
}

impl Placement {
    /// Whether nothing is said.
    pub fn is_default(&self) -> bool {
        *self == Placement::default()
    }

    /// Whether a group may use a node with this name and these tags.
    pub fn allows(&self, node: &Name, tags: &BTreeMap<String, String>) -> bool {
        self.nodes.is_empty() || self.nodes.iter().any(|selector| selector.matches(node, tags))
    }

    /// The part of the cluster that a node is in: instances are spread evenly over these. `None` if the nodes themselves are
    /// the parts.
    pub fn part<'a>(&self, tags: &'a BTreeMap<String, String>) -> Option<&'a str> {
        let tag = self.spread.as_ref().filter(|tag| *tag != "node")?;
        Some(tags.get(tag).map_or("", String::as_str))
    }
}

/// Selects nodes: by name, or by tags that must all match.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum NodeSelector {
    /// The node with this name.
    Name(Name),
    /// Nodes with all of these tags.
    Tags(Vec<(String, String)>),
}

impl NodeSelector {
    fn matches(&self, node: &Name, tags: &BTreeMap<String, String>) -> bool {
        match self {
            NodeSelector::Name(name) => name == node,
            NodeSelector::Tags(wanted) => wanted.iter().all(|(tag, value)| tags.get(tag) == Some(value)),
        }
    }
}

impl FromStr for NodeSelector {
    type Err = String;
    fn from_str(text: &str) -> Result<NodeSelector, String> {
        if !text.contains('=') {
            let wrong = |_| format!("`{text}` is not a node: write a name, as `db1`, or a tag, as `disk=ssd`");
            return Name::new(text.trim()).map(NodeSelector::Name).map_err(wrong);
        }
        let tags = text.split(',').map(|pair| {
            let pair = pair.split_once('=').map(|(tag, value)| (tag.trim().to_owned(), value.trim().to_owned()));
            pair.filter(|(tag, _)| !tag.is_empty())
                .ok_or_else(|| format!("`{text}` is not a list of tags: write `disk=ssd` or `disk=ssd,zone=a`"))
        });
        tags.collect::<Result<_, _>>().map(NodeSelector::Tags)
    }
}

impl TryFrom<String> for NodeSelector {
    type Error = String;
    fn try_from(text: String) -> Result<NodeSelector, String> {
        text.parse()
    }
}

impl From<NodeSelector> for String {
    fn from(selector: NodeSelector) -> String {
        selector.to_string()
    }
}

impl fmt::Display for NodeSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NodeSelector::Name(name) => name.fmt(f),
            NodeSelector::Tags(tags) => {
                let tags: Vec<String> = tags.iter().map(|(tag, value)| format!("{tag}={value}")).collect();
                f.pad(&tags.join(","))
            }
        }
    }
}

json_schema_of!(NodeSelector, {
    "type": "string",
    "description": "A node by its name (db1), or nodes by their tags (disk=ssd,zone=a).",
    "pattern": "^([a-z0-9][a-z0-9_-]{0,62}|[^=,]+=[^=,]*(,[^=,]+=[^=,]*)*)$"
});

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selectors_match_names_and_tags() {
        let tags =
            BTreeMap::from([("zone", "a"), ("disk", "ssd")].map(|(tag, value)| (tag.to_owned(), value.to_owned())));
        let node = Name::new("db1").expect("a name");
        for (text, expected) in [
            ("db1", true),
            ("db2", false),
            ("zone=a", true),
            ("zone=b", false),
            ("zone=a,disk=ssd", true),
            ("zone = a, disk=hdd", false),
            ("rack=", false),
        ] {
            let selector: NodeSelector = text.parse().expect("a selector");
            assert_eq!(selector.matches(&node, &tags), expected, "{text}");
            assert_eq!(selector.to_string().parse(), Ok(selector), "{text}");
        }
        for wrong in ["", "DB1", "=a", "zone=a,b"] {
            assert!(wrong.parse::<NodeSelector>().is_err(), "{wrong}");
        }
    }
}

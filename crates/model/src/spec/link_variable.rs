//! `${service.NAME}`, `${instance.NAME}` and `${members.GROUP}` in commands and environment variables.

use super::{EnvironmentValue, Group, Job};
use crate::{InstanceId, Name};
use std::collections::BTreeSet;
use std::fmt;

/// A variable that stands for an address.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LinkVariable {
    /// `ADDRESS:PORT` of a service.
    Service(Name),
    /// The address of one instance.
    Instance(InstanceId),
    /// The addresses of a group's instances in the order of their slots, with commas between them.
    Members(Name),
}

impl LinkVariable {
    /// The one that `${variable}` stands for.
    pub fn named(variable: &str) -> Option<LinkVariable> {
        match variable.split_once('.')? {
            ("service", name) => name.parse().ok().map(LinkVariable::Service),
            ("instance", name) => name.parse().ok().map(LinkVariable::Instance),
            ("members", name) => name.parse().ok().map(LinkVariable::Members),
            _ => None,
        }
    }

    /// Replaces those in a text for which `by` has a value, and leaves all else as it is written.
    pub fn replace(text: &str, mut by: impl FnMut(LinkVariable) -> Option<String>) -> String {
        let (mut out, mut rest) = (String::new(), text);
        while let Some(start) = rest.find('$') {
            let (before, tail) = rest.split_at(start);
            let variable = tail.strip_prefix("${").and_then(|inside| inside.split_once('}'));
            let replaced = variable.and_then(|(name, after)| Some((by(LinkVariable::named(name)?)?, after)));
            let (dollars, after) = tail.split_at(if tail.starts_with("$$") { 2 } else { 1 });
            let (value, after) = replaced.unwrap_or_else(|| (dollars.to_owned(), after));
            out.extend([before, &value]);
            rest = after;
        }
        out + rest
    }

    /// Those in some texts.
    pub fn all<'a>(texts: impl IntoIterator<Item = &'a String>) -> BTreeSet<LinkVariable> {
        let mut found = BTreeSet::new();
        for text in texts.into_iter().filter(|text| text.contains("${")) {
            LinkVariable::replace(text, |variable| {
                found.insert(variable);
                None
            });
        }
        found
    }

    /// The group that it names, unless it names a service.
    pub fn group(&self) -> Option<&Name> {
        match self {
            LinkVariable::Service(_) => None,
            LinkVariable::Instance(InstanceId { group, .. }) | LinkVariable::Members(group) => Some(group),
        }
    }

    fn name(&self) -> String {
        match self {
            LinkVariable::Service(name) => format!("service.{name}"),
            LinkVariable::Instance(id) => format!("instance.{id}"),
            LinkVariable::Members(group) => format!("members.{group}"),
        }
    }
}

impl fmt::Display for LinkVariable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "${{{}}}", self.name())
    }
}

impl Group {
    /// The addresses that it names. A variable of its own environment hides one with the same name.
    pub fn link_variables(&self) -> BTreeSet<LinkVariable> {
        let mut all = LinkVariable::all(self.command.iter().chain(&self.entrypoint));
        all.retain(|variable| !self.environment.contains_key(&variable.name()));
        all.extend(LinkVariable::all(self.text_variables().map(|(_, text)| text)));
        all
    }

    /// The texts that can name addresses.
    pub fn texts_mut(&mut self) -> impl Iterator<Item = &mut String> {
        let values = self.environment.values_mut().filter_map(|value| match value {
            EnvironmentValue::Text(text) => Some(text),
            EnvironmentValue::Secret(_) => None,
        });
        self.command.iter_mut().chain(&mut self.entrypoint).chain(values)
    }
}

impl Job {
    /// The addresses in the variables of its app.
    pub fn link_variables(&self) -> BTreeSet<LinkVariable> {
        LinkVariable::all(self.environment.values())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_these_variables_are_replaced() {
        let text =
            "${service.db} $${service.db} $$${members.zk} ${instance.zk-0} ${instance.zk} ${secret.a} ${service.} $";
        let replaced = LinkVariable::replace(text, |variable| Some(variable.name()));
        assert_eq!(
            replaced,
            "service.db $${service.db} $$members.zk instance.zk-0 ${instance.zk} ${secret.a} ${service.} $"
        );
    }
}

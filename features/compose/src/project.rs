//! The project that services belong to, and the rules of its names.

use crate::copy::CopyVariables;
use crate::node::Node;
use crate::{Input, Variables};
use regrow_model::Name;
use std::cell::RefCell;
use std::collections::BTreeMap;

/// The project-wide context for the translation of a service.
pub(crate) struct Project<'a> {
    pub(crate) input: &'a Input<'a>,
    pub(crate) name: String,
    pub(crate) variables: Variables,
    pub(crate) root: &'a Node,
    /// The imported services, with the names of their groups.
    pub(crate) services: Vec<(String, &'a Node)>,
    /// It is translated for `regrow deploy`.
    pub(crate) is_app: bool,
    /// The confidential values that the builds of an app get.
    pub(crate) build_variables: RefCell<Variables>,
    /// For a copy that gets its values from this translation.
    pub(crate) copy: Option<CopyVariables<'a>>,
    /// The values that an app gets as secrets.
    pub(crate) secrets: RefCell<BTreeMap<Name, String>>,
}

impl Project<'_> {
    /// Docker's name for an entry of the top-level `volumes` or `networks`.
    pub(crate) fn docker_name(&self, section: &str, key: &str, default_driver: &str) -> String {
        let own = self.root.get(section).and_then(|section| section.entry(key)).and_then(|node| {
            node.accept("driver", default_driver);
            let external = node.text("external.name").or((node.flag("external") == Some(true)).then_some(key));
            if external.is_some() {
                node.differs("Regrow creates this if it is missing, although it is external. Check that it exists.");
            }
            node.text("name").or(external)
        });
        own.map_or_else(|| format!("{}_{key}", self.name), str::to_owned)
    }

    /// Whether another service depends on this one with this `condition`.
    pub(crate) fn awaits(&self, service: &Node, condition: &str) -> bool {
        let mut dependencies = self.services.iter().flat_map(|(_, other)| other.names("depends_on"));
        dependencies.any(|(name, node)| name == service.key && node.text("condition") == Some(condition))
    }

    /// The path with a leading `~` replaced by the home folder.
    pub(crate) fn expand_home(&self, path: &str) -> String {
        let rest = path.strip_prefix('~').filter(|rest| rest.is_empty() || rest.starts_with('/'));
        self.variables.get("HOME").zip(rest).map_or_else(|| path.to_owned(), |(home, rest)| format!("{home}{rest}"))
    }
}

/// The text with `-` for each character that a name cannot have.
pub(crate) fn slug(text: &str) -> String {
    text.to_ascii_lowercase().replace(is_not_in_names, "-").trim_start_matches(['-', '_']).to_owned()
}

pub(crate) fn is_not_in_names(c: char) -> bool {
    !c.is_ascii_alphanumeric() && c != '-' && c != '_'
}

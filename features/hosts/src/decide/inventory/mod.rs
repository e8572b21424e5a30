//! Ansible's inventories: which hosts there are, how `ssh` reaches them, and which of them a pattern means.
//!
//! Files are read by whoever calls: this is text in, hosts out. First each source ([`Inventory::read`],
//! [`Inventory::read_list`]), then [`Inventory::settle`], then what `group_vars/` and `host_vars/` say
//! ([`Inventory::read_vars`]), then [`Inventory::select`].
//!
//! The result is Ansible's, quirks included, so that both tools reach the same machines; `tests/inventory/recorded` holds the
//! two against each other. What Ansible refuses or passes over with a warning is an error here, with file and line.
//!
//! - `ini`, `yaml`, `json`: the three forms. `words`, `literal`, `node`: what they are made of.
//! - `graph`: groups in groups, and how deep they are.
//! - `variables`: whose value counts, and templates in it.
//! - `patterns`: `web:!db`, `&x`, `db[0:2]`, `~regex`.
//!
//! Source: Ansible, "How to build your inventory" and "Patterns: targeting hosts and groups"; ansible-core 2.14 to 2.18.

mod graph;
mod ini;
mod json;
mod literal;
mod node;
mod patterns;
mod variables;
mod words;
mod yaml;

#[cfg(test)]
mod tests;

use super::hosts;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use variables::{Variable, Variables};

/// The group that every host is in.
const ALL: &str = "all";
/// The group of hosts that are in no other.
const UNGROUPED: &str = "ungrouped";
/// The prefix of a file that is encrypted as a whole.
const VAULT: &str = "$ANSIBLE_VAULT";

/// A position in a source file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Position {
    file: Arc<str>,
    /// Counted from 1; 0 where it is not known.
    line: usize,
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            0 => write!(f, "{}", self.file),
            line => write!(f, "{}: line {line}", self.file),
        }
    }
}

/// Why an inventory or a pattern is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InventoryError {
    /// Something in a file makes no sense.
    #[error("{place}: {what}")]
    Wrong {
        /// Where.
        place: Position,
        /// The problem, and how to fix it.
        what: String,
    },
    /// A pattern names nothing that is there.
    #[error("`{0}` is neither a host nor a group of the inventory")]
    Unknown(String),
    /// A pattern makes no sense.
    #[error("the pattern `{pattern}`: {what}")]
    Pattern {
        /// The part that is wrong.
        pattern: String,
        /// Why.
        what: String,
    },
}

/// Whose variables a file holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owner<'a> {
    /// `group_vars/NAME`.
    Group(&'a str),
    /// `host_vars/NAME`.
    Host(&'a str),
}

/// A parsed inventory.
#[derive(Clone, Debug)]
pub struct Inventory {
    hosts: Vec<Host>,
    host_ids: BTreeMap<String, usize>,
    groups: Vec<Group>,
    group_ids: BTreeMap<String, usize>,
    /// The `group_vars/` and `host_vars/` beside each source, in the order of the sources.
    folders: Vec<Folder>,
    notes: Vec<String>,
}

#[derive(Clone, Debug)]
struct Host {
    name: String,
    /// Where it was named first.
    place: Position,
    vars: Variables,
    /// Groups that list it; since [`Inventory::settle`].
    groups: Vec<usize>,
}

#[derive(Clone, Debug)]
struct Group {
    name: String,
    /// Where it was put below another group first.
    place: Option<Position>,
    vars: Variables,
    /// In the order in which they were listed, as `web[0]` counts them.
    hosts: Vec<usize>,
    children: Vec<usize>,
    parents: Vec<usize>,
    /// `ansible_group_priority`, 1 where nothing is said.
    priority: i64,
    /// The longest way down from `all`; since [`Inventory::settle`].
    depth: usize,
}

/// `group_vars/` and `host_vars/` of one source.
#[derive(Clone, Debug, Default)]
struct Folder {
    groups: BTreeMap<String, Variables>,
    hosts: BTreeMap<String, Variables>,
}

impl Default for Inventory {
    fn default() -> Inventory {
        let (hosts, groups) = (Vec::new(), Vec::new());
        let (host_ids, group_ids) = (BTreeMap::new(), BTreeMap::new());
        let mut inventory = Inventory { hosts, host_ids, groups, group_ids, folders: Vec::new(), notes: Vec::new() };
        let (all, ungrouped) = (inventory.group(ALL), inventory.group(UNGROUPED));
        inventory.link(all, ungrouped, None);
        inventory
    }
}

impl Inventory {
    /// Reads a file: JSON, YAML or INI, by its name and by what is in it, as Ansible tells them apart.
    ///
    /// # Errors
    /// With file and line.
    pub fn read(&mut self, file: &str, text: &str) -> Result<(), InventoryError> {
        let file: Arc<str> = file.into();
        let wrong = |line: usize, what: String| {
            Err(InventoryError::Wrong { place: Position { file: file.clone(), line }, what })
        };
        if text.starts_with(VAULT) {
            return wrong(1, "it is encrypted with Ansible Vault: decrypt it with `ansible-vault decrypt`".to_owned());
        }
        let name = file.rsplit('/').next().unwrap_or_default();
        let extension = name.rsplit_once('.').map(|(_, extension)| extension.to_ascii_lowercase());
        let extension = extension.as_deref();
        if extension == Some("toml") {
            return wrong(
                0,
                "inventories in TOML are not read: `ansible-inventory --list` turns it into JSON".to_owned(),
            );
        }
        let in_yaml = matches!(extension, Some("yml" | "yaml" | "json"));
        let braced = text.trim_start().starts_with('{');
        let mut not_json = None;
        if braced {
            match node::json(text) {
                Ok(root) if json::is_list(&root) => return json::read(self, &file, root).map(drop),
                Ok(root) => return yaml::read(self, &file, root),
                Err(error) => not_json = Some(error),
            }
        }
        let tree = (braced || in_yaml || extension.is_none()).then(|| node::yaml(text));
        match (tree, not_json) {
            (Some(Ok((root, doubled))), _) if root.is_map() => {
                self.doubled(&file, doubled);
                yaml::read(self, &file, root)
            }
            (_, Some((line, what))) => wrong(line, format!("this is not the JSON of an inventory: {what}")),
            (Some(Err((line, what))), _) if in_yaml || looks_like_yaml(text) => {
                wrong(line, format!("this is not YAML: {what}"))
            }
            _ if extension.is_some_and(|extension| extension != "ini") && looks_like_yaml(text) => {
                wrong(0, "this looks like YAML: give the file a name that ends with .yml".to_owned())
            }
            _ => ini::read(self, &file, text),
        }
    }

    /// Reads what an inventory program printed for `--list`. Returns the hosts whose variables are not in it: ask the
    /// program for each with `--host NAME`, for [`Inventory::read_host`].
    ///
    /// # Errors
    /// With the line of what was printed.
    pub fn read_list(&mut self, program: &str, text: &str) -> Result<Vec<String>, InventoryError> {
        let file: Arc<str> = program.into();
        json::read(self, &file, json::printed(&file, text)?)
    }

    /// Reads what an inventory program printed for `--host NAME`.
    ///
    /// # Errors
    /// When that is no JSON object.
    pub fn read_host(&mut self, program: &str, host: &str, text: &str) -> Result<(), InventoryError> {
        let file: Arc<str> = program.into();
        if text.trim().is_empty() {
            return Ok(());
        }
        json::host(self, &file, host, json::printed(&file, text)?)
    }

    /// Reads a file of `group_vars/` or `host_vars/`; later ones win. `source`: number of the source it is beside.
    ///
    /// # Errors
    /// With file and line.
    pub fn read_vars(&mut self, source: usize, owner: Owner<'_>, file: &str, text: &str) -> Result<(), InventoryError> {
        let file: Arc<str> = file.into();
        if text.starts_with(VAULT) {
            self.notes
                .push(format!("{file} is encrypted with Ansible Vault: its connection settings cannot be read here"));
            return Ok(());
        }
        let (root, doubled) = node::yaml_or_json(text).map_err(|(line, what)| InventoryError::Wrong {
            place: Position { file: file.clone(), line },
            what: format!("this is not YAML: {what}"),
        })?;
        self.doubled(&file, doubled);
        let vars = root.variables(&file)?;
        if self.folders.len() <= source {
            self.folders.resize_with(source + 1, Folder::default);
        }
        let folder = &mut self.folders[source];
        let (owned, name) = match owner {
            Owner::Group(name) => (&mut folder.groups, name),
            Owner::Host(name) => (&mut folder.hosts, name),
        };
        owned.entry(name.to_owned()).or_default().extend(vars);
        Ok(())
    }

    /// The groups, in the order in which they were named.
    pub fn groups(&self) -> impl Iterator<Item = &str> {
        self.groups.iter().map(|group| group.name.as_str())
    }

    /// The hosts, in the order in which they were named.
    pub fn hosts(&self) -> impl Iterator<Item = &str> {
        self.hosts.iter().map(|host| host.name.as_str())
    }

    /// Notes for the user that are not errors.
    pub fn notes(&self) -> &[String] {
        &self.notes
    }

    /// Adds to [`Inventory::notes`].
    pub fn note(&mut self, note: String) {
        self.notes.push(note);
    }

    fn doubled(&mut self, file: &Arc<str>, doubled: Vec<(usize, String)>) {
        let note = |(line, key)| format!("{file}: line {line}: `{key}` is there twice; the last one counts");
        self.notes.extend(doubled.into_iter().map(note));
    }

    /// The group of that name, made where it is not there.
    fn group(&mut self, name: &str) -> usize {
        if let Some(id) = self.group_ids.get(name) {
            return *id;
        }
        let id = self.groups.len();
        self.groups.push(Group {
            name: name.to_owned(),
            place: None,
            vars: Variables::new(),
            hosts: Vec::new(),
            children: Vec::new(),
            parents: Vec::new(),
            priority: 1,
            depth: 0,
        });
        self.group_ids.insert(name.to_owned(), id);
        id
    }

    /// Lists a host in a group. A port counts where the host is new.
    fn host(&mut self, name: &str, group: usize, port: Option<u16>, place: &Position) -> Result<(), InventoryError> {
        let wrong = |what: String| Err(InventoryError::Wrong { place: place.clone(), what });
        let id = match self.host_ids.get(name) {
            Some(id) => *id,
            None if name.is_empty() || name.starts_with('-') || name.chars().any(char::is_control) => {
                return wrong(hosts::HostsError::Name(name.to_owned()).to_string());
            }
            None if self.hosts.len() >= hosts::HOSTS_MAX => {
                return wrong(format!("the inventory has more than {} hosts", hosts::HOSTS_MAX));
            }
            None => {
                let mut vars = Variables::new();
                if let Some(port) = port {
                    vars.insert("ansible_port".to_owned(), Variable::new(port.into(), place.clone()));
                }
                self.hosts.push(Host { name: name.to_owned(), place: place.clone(), vars, groups: Vec::new() });
                self.host_ids.insert(name.to_owned(), self.hosts.len() - 1);
                self.hosts.len() - 1
            }
        };
        if !self.groups[group].hosts.contains(&id) {
            self.groups[group].hosts.push(id);
        }
        Ok(())
    }

    /// Adds variables to a host. Where a group has its name, Ansible gives them to the group, and so to all its hosts.
    fn add_vars(&mut self, host: &str, vars: Variables) -> Result<(), InventoryError> {
        if let Some(group) = self.group_ids.get(host).copied() {
            if let Some((name, variable)) = vars.first_key_value() {
                self.notes.push(format!(
                    "{}: `{host}` is a host and a group: as with Ansible, `{name}` of the host counts for the whole group",
                    variable.place
                ));
            }
            return self.add_group_vars(group, vars);
        }
        if let Some(id) = self.host_ids.get(host) {
            self.hosts[*id].vars.extend(vars);
        }
        Ok(())
    }

    fn add_group_vars(&mut self, group: usize, mut vars: Variables) -> Result<(), InventoryError> {
        if let Some(priority) = vars.remove("ansible_group_priority") {
            self.groups[group].priority = priority.whole()?;
        }
        self.groups[group].vars.extend(vars);
        Ok(())
    }
}

/// Whether the first line that says something begins a document or is a key without a value, which INI has not.
fn looks_like_yaml(text: &str) -> bool {
    let mut lines = text.lines().map(|line| line.split(" #").next().unwrap_or_default().trim_end());
    let first = lines.find(|line| !line.is_empty() && !line.starts_with(['#', ';']));
    first.is_some_and(|line| line == "---" || line.ends_with(':') && !line.starts_with('['))
}

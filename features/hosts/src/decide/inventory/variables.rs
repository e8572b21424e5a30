//! Whose value of a variable counts, and what `ssh` is told of it.
//!
//! From the weakest to the strongest: `all` in the inventory, its other groups, `group_vars/all`, `group_vars/` of the
//! other groups, the host in the inventory, `host_vars/`. Groups are laid over each other by depth, then by
//! `ansible_group_priority`, then by name.
//!
//! Source: ansible-core, `vars/manager.py`, `inventory/helpers.py`, `plugins/connection/ssh.py`.

use super::{ALL, Inventory, InventoryError, Position, words};
use crate::decide::{Target, hosts};
use minijinja::{Environment, ErrorKind, UndefinedBehavior};
use serde_json::{Map, Value};
use std::collections::BTreeMap;

/// Times that a value may be a template whose result is a template.
const TEMPLATES_MAX: usize = 10;
/// Steps of a template.
const STEPS_MAX: u64 = 100_000;
/// Options of `ssh` that take a value.
const WITH_VALUE: &str = "BbcDEeFIiJLlmOoPpQRSWw";

pub(super) type Variables = BTreeMap<String, Variable>;

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Variable {
    /// `None`: it is encrypted with Ansible Vault.
    pub(super) value: Option<Value>,
    pub(super) place: Position,
}

impl Variable {
    pub(super) fn new(value: Value, place: Position) -> Variable {
        Variable { value: Some(value), place }
    }

    /// A whole number, or a text that is one.
    pub(super) fn whole(&self) -> Result<i64, InventoryError> {
        let number = self.value.as_ref().and_then(text).and_then(|text| text.trim().parse().ok());
        number.ok_or_else(|| InventoryError::Wrong {
            place: self.place.clone(),
            what: "this is no whole number".to_owned(),
        })
    }
}

/// A single value as Python writes it; lists and maps have no text.
pub(super) fn text(value: &Value) -> Option<String> {
    match value {
        Value::Null => Some("None".to_owned()),
        Value::Bool(flag) => Some(if *flag { "True" } else { "False" }.to_owned()),
        Value::String(text) => Some(text.clone()),
        Value::Number(number) => Some(number.to_string()),
        Value::Array(_) | Value::Object(_) => None,
    }
}

/// One variable of a host, with its text and position.
struct RawVariable<'a> {
    name: &'a str,
    text: String,
    place: &'a Position,
}

impl Inventory {
    /// How a host is reached.
    pub fn target(&self, id: usize) -> Result<Target, InventoryError> {
        let host = &self.hosts[id];
        let layers = self.layers(id);
        let said = |names: &[&'static str]| self.said(id, &layers, names);
        let refuse = |said: &RawVariable<'_>, why: &str| InventoryError::Wrong {
            place: said.place.clone(),
            what: format!("`{}` of the host `{}` is `{}`: {why}", said.name, host.name, said.text),
        };
        let connection = said(&["ansible_connection"])?;
        let kind = connection.as_ref().map_or("ssh", |said| said.text.rsplit('.').next().unwrap_or_default());
        let local = match (kind, &connection) {
            ("local", _) => true,
            (_, Some(said)) if !["ssh", "smart", "openssh", "paramiko", "paramiko_ssh", "libssh"].contains(&kind) => {
                return Err(refuse(
                    said,
                    &format!("only `ssh` and `local` are known here; leave it out with `!{}`", host.name),
                ));
            }
            _ => false,
        };
        let address = said(&["ansible_ssh_host", "ansible_host"])?;
        if let Some(said) = address.as_ref().filter(|said| !hosts::is_address(&said.text)) {
            return Err(refuse(said, "this is no address"));
        }
        let user = said(&["ansible_ssh_user", "ansible_user"])?;
        if let Some(said) = user.as_ref().filter(|said| !hosts::is_login(&said.text) || said.text.contains(" #")) {
            let is_commented = said.text.contains(" #");
            let hint = if is_commented { "a comment behind it? Give it a line of its own" } else { "this is no user" };
            return Err(refuse(said, hint));
        }
        let port = match said(&["ansible_ssh_port", "ansible_port"])? {
            Some(said) => {
                let port = said.text.trim().parse().ok().filter(|port| *port > 0);
                Some(port.ok_or_else(|| refuse(&said, "a port is a number from 1 to 65535"))?)
            }
            None => None,
        };
        let mut options = Vec::new();
        for name in ["ansible_ssh_args", "ansible_ssh_common_args", "ansible_ssh_extra_args"] {
            if let Some(said) = said(&[name])? {
                options.extend(self::options(&said.text).map_err(|why| refuse(&said, &why))?);
            }
        }
        let identity = said(&["ansible_ssh_private_key_file", "ansible_private_key_file"])?.map(|said| said.text);
        let mut target = Target {
            name: host.name.clone(),
            address: address.map(|said| said.text),
            user: user.map(|said| said.text),
            port,
            identity,
            options,
            local,
        };
        if target.address.is_none() && !local {
            // The name itself may say more: `me@db1`.
            let written = Target::of(&host.name).map_err(|error| {
                let what = format!("{error}, and `ansible_host` gives it no address");
                InventoryError::Wrong { place: host.place.clone(), what }
            })?;
            target.user = target.user.or(written.user);
            target.port = target.port.or(written.port);
            target.address = Some(written.name).filter(|address| *address != host.name);
        }
        Ok(target)
    }

    /// Whether the inventory has a password for `ssh` to a host.
    pub fn has_password(&self, host: &str) -> bool {
        const NAMES: [&str; 3] = ["ansible_password", "ansible_ssh_pass", "ansible_ssh_password"];
        let layers = self.host_ids.get(host).map(|id| self.layers(*id)).unwrap_or_default();
        let last = |name: &str| layers.iter().rev().find_map(|vars| vars.get(name));
        NAMES.iter().any(|name| last(name).is_some_and(|variable| variable.value != Some(Value::Null)))
    }

    /// The layers of variables that apply to a host, from the lowest precedence to the highest.
    fn layers(&self, id: usize) -> Vec<&Variables> {
        let host = &self.hosts[id];
        let groups: Vec<_> = self.groups_of(id).into_iter().map(|group| &self.groups[group]).collect();
        let all = self.group_ids.get(ALL).map(|all| &self.groups[*all].vars);
        let mut layers: Vec<&Variables> = all.into_iter().chain(groups.iter().map(|group| &group.vars)).collect();
        layers.extend(self.folders.iter().filter_map(|folder| folder.groups.get(ALL)));
        for folder in &self.folders {
            layers.extend(groups.iter().filter_map(|group| folder.groups.get(&group.name)));
        }
        layers.push(&host.vars);
        layers.extend(self.folders.iter().filter_map(|folder| folder.hosts.get(&host.name)));
        layers
    }

    /// The first of these variables that has a value, as text; templates in it are rendered.
    fn said<'a>(
        &'a self,
        id: usize,
        layers: &[&'a Variables],
        names: &[&'static str],
    ) -> Result<Option<RawVariable<'a>>, InventoryError> {
        for name in names {
            let Some(variable) = layers.iter().rev().find_map(|vars| vars.get(*name)) else { continue };
            let wrong = |what: String| InventoryError::Wrong {
                place: variable.place.clone(),
                what: format!("`{name}` of the host `{}` {what}", self.hosts[id].name),
            };
            let text = match &variable.value {
                None => return Err(wrong("is encrypted with Ansible Vault, which only Ansible can read".to_owned())),
                Some(Value::Null) => continue,
                Some(value) => text(value).ok_or_else(|| wrong("is a list or a map".to_owned()))?,
            };
            let text = self.rendered(id, layers, text).map_err(wrong)?;
            if !text.is_empty() {
                return Ok(Some(RawVariable { name, text, place: &variable.place }));
            }
        }
        Ok(None)
    }

    /// Fills in what stands in `{{ … }}`.
    fn rendered(&self, id: usize, layers: &[&Variables], mut text: String) -> Result<String, String> {
        let is_template = |text: &str| text.contains("{{") || text.contains("{%");
        if !is_template(&text) {
            return Ok(text);
        }
        let written = text.clone();
        let mut environment = Environment::new();
        environment.set_undefined_behavior(UndefinedBehavior::Strict);
        environment.set_fuel(Some(STEPS_MAX));
        let context = minijinja::Value::from(minijinja::value::Serde(self.context(id, layers)));
        for _ in 0..TEMPLATES_MAX {
            text = environment.render_str(&text, context.clone()).map_err(|error| {
                let encrypted = layers
                    .iter()
                    .flat_map(|vars| vars.iter())
                    .find(|(name, variable)| variable.value.is_none() && written.contains(name.as_str()));
                match (encrypted, error.kind()) {
                    (Some((name, _)), _) => format!("is `{written}`, and `{name}` is encrypted with Ansible Vault"),
                    (_, ErrorKind::UndefinedError) => format!("is `{written}`, and that is not in the inventory"),
                    _ => format!("is `{written}`, which only Ansible can fill in: {error}"),
                }
            })?;
            if !is_template(&text) {
                return Ok(text);
            }
        }
        Err(format!("is `{written}`, which leads back to itself"))
    }

    /// The variables that a host's templates find, with those that Ansible adds.
    fn context(&self, id: usize, layers: &[&Variables]) -> Value {
        let host = &self.hosts[id];
        let mut context = Map::new();
        for (name, variable) in layers.iter().flat_map(|vars| vars.iter()) {
            match &variable.value {
                Some(value) => context.insert(name.clone(), value.clone()),
                None => context.shift_remove(name),
            };
        }
        let file = &*host.place.file;
        let folder = file.rsplit_once('/').map_or(".", |(folder, _)| folder);
        let mut groups: Vec<&str> =
            self.groups_of(id).into_iter().map(|group| self.groups[group].name.as_str()).collect();
        groups.sort_unstable();
        let named = |group: &super::Group| {
            let members = self.members(self.group_ids[&group.name]);
            let members: Vec<Value> = members.into_iter().map(|host| self.hosts[host].name.as_str().into()).collect();
            (group.name.clone(), Value::Array(members))
        };
        let added = [
            ("inventory_hostname", host.name.as_str().into()),
            ("inventory_hostname_short", host.name.split('.').next().unwrap_or_default().into()),
            ("inventory_file", file.into()),
            ("inventory_dir", folder.into()),
            ("group_names", groups.into()),
            ("groups", Value::Object(self.groups.iter().map(named).collect())),
        ];
        context.extend(added.map(|(name, value)| (name.to_owned(), value)));
        Value::Object(context)
    }
}

/// Arguments for `ssh`, as long as they are options: a word alone would be taken for the host.
fn options(text: &str) -> Result<Vec<String>, String> {
    let words = words::split(text, false)?;
    let mut is_value = false;
    for word in &words {
        let Some(flags) = word.strip_prefix('-').filter(|flags| !flags.is_empty()) else {
            if is_value {
                is_value = false;
                continue;
            }
            return Err(format!("`{word}` is no option of ssh"));
        };
        if is_value {
            return Err(format!("`{word}` stands where an option needs its value"));
        }
        // `-oName=value`, `-vvC`, `-Co`: only the last letter can wait for the next word.
        is_value = flags.find(|flag| WITH_VALUE.contains(flag)).is_some_and(|at| at + 1 == flags.len());
    }
    if is_value { Err("the last option needs a value".to_owned()) } else { Ok(words) }
}

#[cfg(test)]
mod tests {
    use super::options;

    #[test]
    fn only_options_go_to_ssh() {
        let check = |text: &str, count: usize| assert_eq!(options(text).map(|words| words.len()), Ok(count), "{text}");
        check("-o ProxyCommand=\"ssh -W %h:%p -q bastion\" -C", 3);
        check("-oProxyJump=b -vvCo User=x -J b", 5);
        check("", 0);
        for wrong in ["host", "-C host", "-o", "-o -C", "-", "-o 'a"] {
            assert!(options(wrong).is_err(), "{wrong}");
        }
    }
}

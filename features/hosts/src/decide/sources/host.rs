//! One host of one source.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::net::Ipv4Addr;

pub(crate) const ADDRESS: &str = "ansible_host";
pub(crate) const USER: &str = "ansible_user";
pub(crate) const PORT: &str = "ansible_port";
pub(crate) const KEY_FILE: &str = "ansible_ssh_private_key_file";

/// A host. Its name, address, user, port and key file are checked, so they are safe in the files of ssh.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Host {
    pub(crate) name: String,
    pub(crate) groups: Vec<String>,
    /// By the names that Ansible knows.
    pub(crate) vars: Map<String, Value>,
    /// The public keys of its SSH server.
    pub keys: Vec<String>,
}

/// The host field that a column of a table, or a key of an object, maps to.
#[derive(Clone, Debug, PartialEq)]
pub enum Field {
    Name,
    Groups,
    Variable(String),
}

impl Field {
    /// `Host` is the address beside a `name`, and `HostName` beside either, as in the files of ssh.
    pub(crate) fn of_all<'a>(titles: impl Iterator<Item = &'a str>) -> Vec<Field> {
        let titles: Vec<_> =
            titles.map(|it| (it.to_lowercase().replace(|c: char| !c.is_alphanumeric(), ""), it)).collect();
        let has = |word: &&str| titles.iter().any(|(known, _)| known == word);
        let name = ["inventoryhostname", "name", "host", "hostname", "fqdn"].into_iter().find(has);
        let address = ["ansiblehost", "ansiblesshhost", "ip", "ipaddress", "address", "remotehost", "hostname", "host"];
        let address = address.into_iter().filter(|word| Some(*word) != name).find(has);
        let user = ["ansibleuser", "ansiblesshuser", "sshuser", "remoteuser", "user", "username"].into_iter().find(has);
        let port = ["ansibleport", "ansiblesshport", "sshport", "port"].into_iter().find(has);
        let key = ["ansiblesshprivatekeyfile", "identityfile", "keyfile", "privatekey", "sshkey", "key"]
            .into_iter()
            .find(has);
        let known = [(address, ADDRESS), (user, USER), (port, PORT), (key, KEY_FILE)];
        let field = |(word, title): &(String, &str)| match known.iter().find(|(known, _)| *known == Some(word)) {
            Some((_, variable)) => Field::Variable(variable.to_string()),
            None if name == Some(word) => Field::Name,
            None if matches!(word.as_str(), "group" | "groups" | "groupname") => Field::Groups,
            None => Field::Variable(super::identifier(title)),
        };
        titles.iter().map(field).collect()
    }
}

impl Host {
    /// An empty value sets nothing.
    pub fn set(&mut self, field: &Field, value: Value) {
        match (field, value) {
            (_, Value::Null) => {}
            (_, Value::String(text)) if text.is_empty() => {}
            (Field::Name, value) => self.name = text(&value),
            (Field::Groups, Value::Array(groups)) => self.groups.extend(groups.iter().map(text)),
            (Field::Groups, value) => self.groups.extend(text(&value).split([',', ';', '|', '\n']).map(str::to_owned)),
            (Field::Variable(name), value) => _ = self.vars.insert(name.clone(), value),
        }
    }

    /// Names it after its address if it has no name. Errors quote no value: a shifted column may hold a password.
    pub(crate) fn checked(mut self) -> Result<Host, String> {
        if self.name.is_empty() {
            self.name = self.get(ADDRESS).ok_or("it has neither a name nor an address")?;
        }
        let is_word = |text: &str, signs: &str| {
            !text.is_empty() && !text.starts_with('-') && text.chars().all(|c| c.is_alphanumeric() || signs.contains(c))
        };
        let words = [
            ("name", Some(self.name.clone()), ".-_:"),
            ("address", self.get(ADDRESS), ".-_:"),
            ("user", self.get(USER), ".-_@\\"),
            ("key file", self.get(KEY_FILE), ".-_@\\/~:+,=()' "),
        ];
        if let Some((what, _, signs)) =
            words.iter().find(|(_, text, signs)| text.as_ref().is_some_and(|it| !is_word(it, signs)))
        {
            return Err(format!("its {what} may have only letters, digits and `{signs}`, and no `-` at its start"));
        }
        if self.get(ADDRESS).iter().chain([&self.name]).any(|text| text.matches(':').count() == 1) {
            return Err("its port belongs in `port`, not behind a colon".to_owned());
        }
        // ssh would read `010.0.0.1` as octal, and so reach another machine.
        let is_numeric = |text: &String| text.contains('.') && text.chars().all(|c| c.is_ascii_digit() || c == '.');
        if self.get(ADDRESS).filter(is_numeric).is_some_and(|text| text.parse::<Ipv4Addr>().is_err()) {
            return Err("its address is not four numbers from 0 to 255 without leading zeros".to_owned());
        }
        if let Some(port) = self.vars.get_mut(PORT) {
            *port = port_number(&text(port)).ok_or("its port is not a number from 1 to 65535")?.into();
        }
        self.keys
            .retain(|key| key.split_once(' ').is_some_and(|(kind, key)| is_word(kind, "-.@") && is_word(key, "+/=")));
        Ok(self)
    }

    pub(crate) fn get(&self, variable: &str) -> Option<String> {
        self.vars.get(variable).map(text)
    }

    pub(crate) fn merge(&mut self, later: Host) {
        self.vars.extend(later.vars);
        self.keys.extend(later.keys);
    }
}

fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// Spreadsheets write `22.0` and `22,00`.
fn port_number(text: &str) -> Option<u16> {
    let whole = text.split_once(['.', ',']).filter(|(_, decimals)| matches!(*decimals, "0" | "00"));
    whole.map_or(text, |(whole, _)| whole).parse().ok().filter(|port| *port > 0)
}

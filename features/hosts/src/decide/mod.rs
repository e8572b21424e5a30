//! A command on many hosts: which hosts, in which order, what came of it. Decided here, carried out elsewhere.
//!
//! - [`hosts`]: `web[1-3]` and back.
//! - [`inventory`]: the hosts and groups of an Ansible inventory, and its patterns.
//! - [`rollout`]: who is next, in batches, until all are done or too many have failed.
//! - [`report`]: what came of each host, and equal results together.

pub mod hosts;
pub mod inventory;
pub mod report;
pub mod rollout;
pub mod sources;

use std::collections::BTreeMap;

/// A host to reach. Unset fields are left to the user's ssh configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Target {
    /// The name that users know it by.
    pub name: String,
    /// Its address, if that differs from its name.
    pub address: Option<String>,
    /// User to log in as.
    pub user: Option<String>,
    /// Port, 1 to 65,535.
    pub port: Option<u16>,
    /// File of the private key.
    pub identity: Option<String>,
    /// Further arguments for `ssh`, all of them options.
    pub options: Vec<String>,
    /// Whether it is this machine, where the command runs without `ssh`.
    pub local: bool,
}

impl Target {
    /// A host as it is written on a command line: `name`, `user@name`, `name:port`. An IPv6 address has no port.
    ///
    /// # Errors
    /// When it is no host ([`hosts::is_host`]).
    pub fn of(text: &str) -> Result<Target, hosts::HostsError> {
        let wrong = || hosts::HostsError::Name(text.to_owned());
        if !hosts::is_host(text) {
            return Err(wrong());
        }
        let (user, place) = text.rsplit_once('@').map_or((None, text), |(user, place)| (Some(user), place));
        let (name, port) = match place.split_once(':') {
            Some((name, port)) if !port.contains(':') => {
                (name, Some(port.parse().ok().filter(|port| *port > 0).ok_or_else(wrong)?))
            }
            _ => (place, None),
        };
        if name.is_empty() {
            return Err(wrong());
        }
        Ok(Target { name: name.to_owned(), user: user.map(str::to_owned), port, ..Target::default() })
    }
}

/// A label for each host that distinguishes two at one address: its name, with its port if another host has the same
/// name, and also with its user if necessary.
pub fn labels(targets: &[Target]) -> Vec<String> {
    let mut labels: Vec<String> = targets.iter().map(|target| target.name.clone()).collect();
    for with_user in [false, true] {
        let mut counts = BTreeMap::new();
        labels.iter().for_each(|label| *counts.entry(label.clone()).or_insert(0) += 1);
        for (label, target) in labels.iter_mut().zip(targets).filter(|(label, _)| counts[*label] > 1) {
            let more = match with_user {
                false => target.port.map(|port| format!("{label}:{port}")),
                true => target.user.as_ref().map(|user| format!("{user}@{label}")),
            };
            *label = more.unwrap_or_else(|| label.clone());
        }
    }
    labels
}

/// Words as one line for a remote POSIX shell, each exactly as it is: `ssh` joins its arguments with spaces and has a
/// shell of the other side take them apart again.
pub fn quoted(words: &[String]) -> String {
    words.iter().map(|word| regrow_text::shell::word(word)).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn targets_are_read() {
        let target = |text: &str| Target::of(text).map(|t| (t.user.unwrap_or_default(), t.name, t.port.unwrap_or(0)));
        assert_eq!(target("db1"), Ok((String::new(), "db1".into(), 0)));
        assert_eq!(target("me@db1:2200"), Ok(("me".into(), "db1".into(), 2200)));
        assert_eq!(target("fe80::1"), Ok((String::new(), "fe80::1".into(), 0)));
        for wrong in ["db1:0", "db1:x", "db1:70000", ":22", "me@:22", "-x"] {
            assert!(target(wrong).is_err(), "{wrong}");
        }
    }

    /// Shows that hosts behind one address have labels of their own, and others just their names.
    #[test]
    fn hosts_are_told_apart() {
        let check = |hosts: &str, labels: &str| {
            let targets: Vec<Target> = hosts.split(' ').map(|host| Target::of(host).unwrap()).collect();
            assert_eq!(super::labels(&targets).join(" "), labels);
        };
        check("a:1 b:1 me@c", "a b c");
        check("a:1 a:2 b:3", "a:1 a:2 b");
        check("a a:2 me@a", "a a:2 me@a");
        check("me@a:1 you@a:1 a:2", "me@a:1 you@a:1 a:2");
    }

    #[test]
    fn words_stay_words() {
        let quoted = |words: &[&str]| quoted(&words.iter().map(|word| (*word).to_owned()).collect::<Vec<_>>());
        assert_eq!(quoted(&["uptime"]), "uptime");
        assert_eq!(
            quoted(&["echo", "a b", "$HOME", "it's", "", ";reboot"]),
            r"echo 'a b' '$HOME' 'it'\''s' '' ';reboot'"
        );
    }
}

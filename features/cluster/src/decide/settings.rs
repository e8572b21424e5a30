//! Writes a new node's settings into the text of `agent.yaml`.

use regrow_model::Name;
use serde_json::{Map, Value, json};
use serde_saphyr::Error as YamlError;
use std::net::IpAddr;

/// The settings that depend on the node and its cluster.
pub(crate) struct NodeSettings {
    pub(crate) node: Name,
    pub(crate) address: IpAddr,
    pub(crate) is_behind_nat: bool,
    pub(crate) upstream: Upstream,
    pub(crate) shares_keys: bool,
    pub(crate) tags: Vec<String>,
}

/// Where a node gets its records.
pub(crate) enum Upstream {
    /// It hosts the store.
    None,
    /// The URLs of the store, for a control node.
    Store(String),
    /// The URLs of the control nodes, for a worker.
    Control(String),
}

/// The settings that joining writes for one role, and that do not fit the other.
const OF_ROLE: [&str; 4] = ["etcd", "gossip", "share-keys", "jobs"];

impl NodeSettings {
    /// The file's new text. Its other settings stay, also listeners that it names, and its comments if it has a key on each line.
    pub(crate) fn merged_into(&self, old: &str) -> Result<String, Box<YamlError>> {
        let before = parse(old)?;
        let mut wanted = before.clone();
        let is_worker = matches!(self.upstream, Upstream::Control(_));
        let changes_role = is_worker != before.get("control").is_some_and(|urls| !urls.is_null());
        wanted.retain(|key, _| !["server", "store", "control", "behind-nat"].contains(&key.as_str()));
        wanted.retain(|key, _| !changes_role || !OF_ROLE.contains(&key.as_str()));
        let own = [("node", json!(self.node)), ("address", json!(self.address))].into_iter();
        let own = own.chain(self.is_behind_nat.then_some(("behind-nat", json!(true))));
        let own = own.chain(match &self.upstream {
            Upstream::None => None,
            Upstream::Store(urls) => Some(("store", json!(urls))),
            Upstream::Control(urls) => Some(("control", json!(urls))),
        });
        let own = own.chain((!self.tags.is_empty()).then(|| ("tag", json!(self.tags_with(before.get("tag"))))));
        wanted.extend(own.map(|(key, value)| (key.to_owned(), value)));
        let any = |port: u16| json!(format!("{}:{port}", if self.address.is_ipv6() { "[::]" } else { "0.0.0.0" }));
        let defaults = match is_worker {
            true => vec![("http", any(8500)), ("etcd", json!("127.0.0.1:2379"))],
            false => vec![
                ("http", any(8500)),
                ("etcd", any(2379)),
                ("gossip", any(7946)),
                ("share-keys", json!(self.shares_keys)),
                // Otherwise only the first node would run jobs.
                ("jobs", json!(8)),
            ],
        };
        for (key, value) in defaults {
            if wanted.get(key).is_none_or(Value::is_null) {
                wanted.insert(key.to_owned(), value);
            }
        }
        let is_changed = |key: &str| before.get(key) != wanted.get(key);
        let line = |(key, value): (&String, &Value)| format!("{key}: {value}\n");
        let kept = old.lines().filter(|line| !line.split_once(':').is_some_and(|(key, _)| is_changed(key)));
        let added = wanted.iter().filter(|(key, _)| is_changed(key)).map(line);
        let edited: String = kept.map(|line| format!("{line}\n")).chain(added).collect();
        let is_faithful = parse(&edited).is_ok_and(|settings| settings == wanted);
        Ok(if is_faithful { edited } else { wanted.iter().map(line).collect() })
    }

    /// The file's tags, one or a list, and this node's in place of those with the same names.
    fn tags_with<'a>(&'a self, old: Option<&'a Value>) -> Vec<&'a str> {
        let old = old.into_iter().flat_map(|it| it.as_array().map_or(std::slice::from_ref(it), Vec::as_slice));
        let is_kept = |tag: &&str| !self.tags.iter().any(|new| new.split('=').next() == tag.split('=').next());
        old.filter_map(Value::as_str).filter(is_kept).chain(self.tags.iter().map(String::as_str)).collect()
    }
}

/// `off` is the value of a listener, and no boolean.
fn parse(text: &str) -> Result<Map<String, Value>, Box<YamlError>> {
    let parsed = serde_saphyr::from_str_with_options(text, serde_saphyr::options! { strict_booleans: true });
    parsed.map(Option::unwrap_or_default).map_err(without_snippet)
}

/// The snippet quotes lines of the file, which may have credentials.
fn without_snippet(error: YamlError) -> Box<YamlError> {
    match error {
        YamlError::WithSnippet { error, .. } => error,
        other => Box::new(other),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn merged(old: &str) -> String {
        let (node, store) = ("n2".parse().expect("a name"), Some("https://10.0.0.1:2379".to_owned()));
        let settings = NodeSettings {
            node,
            address: [10, 0, 0, 2].into(),
            is_behind_nat: false,
            upstream: store.map_or(Upstream::None, Upstream::Store),
            shares_keys: true,
            tags: vec!["a=b".to_owned()],
        };
        let new = settings.merged_into(old).expect(old);
        assert_eq!(settings.merged_into(&new).expect(&new), new, "a second time changes nothing");
        assert_eq!(parse(&new).expect("YAML")["node"], "n2");
        new
    }

    #[test]
    fn the_settings_of_people_stay() {
        let packaged = include_str!("../../../../packaging/agent.yaml");
        assert!(merged(packaged).starts_with(packaged) && merged("").contains("http: \"0.0.0.0:8500\""));
        let edited = merged("# ours\r\nnode: old\r\nserver: true\r\netcd: off\r\nhttp:\r\ntag:\r\n  - a=b");
        assert!(edited.starts_with("# ours\netcd: off\ntag:\n  - a=b\n") && !edited.contains("server"), "{edited}");
        assert!(merged("tag: [a=c, zone=1]").contains(r#"tag: ["zone=1","a=b"]"#));
        assert!(merged("{etcd: off, jobs: 0}").starts_with("etcd: \"off\"\njobs: 0\n"));
    }
}

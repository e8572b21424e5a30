//! Contexts: the clusters that a user works with from another machine.
//!
//! `$XDG_CONFIG_HOME/regrow/contexts/NAME/` has `context.json` ([`Routes`]), `ca.pem`, and the user's `client.pem` and
//! `client.key`. The file `current-context` beside `contexts` names the one that commands use.

use crate::credentials::Access;
use crate::exit::{Code, Failure, say};
use crate::keys::{CA, CLIENT, CLIENT_KEY, Folder};
use crate::ssh::Ssh;
use regrow_model::Name;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io::Write;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Once;

/// The name that stands for the agent on this machine.
pub const LOCAL: &str = "local";
/// The route that answers with a [`ClusterInfo`].
pub const CLUSTER_INFO: &str = "/api/cluster";

const ROUTES: &str = "context.json";
const CURRENT: &str = "current-context";

/// A cluster, and the credentials for it.
#[derive(Clone, Debug)]
pub struct Context {
    /// The user's name for it.
    pub name: Name,
    /// Its files.
    pub folder: Folder,
    /// The ways to its nodes.
    pub routes: Routes,
}

/// The ways to the nodes of a cluster.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Routes {
    /// Some agents, as the cluster last listed them.
    pub agents: BTreeMap<Name, AgentUrls>,
    /// The logins with which nodes were added.
    pub logins: BTreeMap<Name, Ssh>,
    /// The nodes that `node add` has opened the firewalls of the others for, with their addresses.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub admitted: BTreeMap<Name, IpAddr>,
}

/// The listeners of an agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AgentUrls {
    /// Its HTTP API.
    pub http: String,
    /// Its etcd API.
    pub etcd: Option<String>,
}

/// An agent's description of its cluster.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ClusterInfo {
    /// The agent's node.
    pub node: Name,
    /// Its `ca.pem`; empty without keys.
    pub authority: String,
    /// Whether it has the authority's key.
    pub has_authority_key: bool,
    /// Whether it passes keys on to other nodes.
    pub shares_keys: bool,
    /// Whether it is a worker.
    #[serde(default)]
    pub worker: bool,
    /// The UDP port of its private network, if that is on.
    #[serde(default)]
    pub private_port: Option<u16>,
    /// A few control nodes, those that are likely to stay.
    pub agents: BTreeMap<Name, AgentUrls>,
}

impl Context {
    /// A context that is not saved yet.
    pub fn new(name: Name) -> Result<Context, Failure> {
        let folder = Folder::at(settings()?.path("contexts").join(name.as_str()));
        Ok(Context { name, folder, routes: Routes::default() })
    }

    /// A saved context, if there is one with this name.
    pub fn find(name: &Name) -> Result<Option<Context>, Failure> {
        let context = Context::new(name.clone())?;
        let Some(text) = context.folder.read_if_there(ROUTES)? else { return Ok(None) };
        let routes = serde_json::from_str(&text).map_err(|error| {
            let hint = format!("`regrow context rm {name}` and `regrow node add HOST` write it again");
            Failure::usage(format!("{}: {error}", context.folder.path(ROUTES).display())).with_hint(hint)
        })?;
        Ok(Some(Context { routes, ..context }))
    }

    /// A saved context.
    pub fn open(name: &Name) -> Result<Context, Failure> {
        let missing = format!("there is no context `{name}`\n  `regrow context ls` lists them");
        Context::find(name)?.ok_or_else(|| Failure::new(Code::NotFound, missing))
    }

    /// The names of all saved contexts, in order.
    pub fn names() -> Result<Vec<Name>, Failure> {
        let entries = std::fs::read_dir(settings()?.path("contexts")).into_iter().flatten().flatten();
        let saved = entries.filter(|entry| entry.path().join(ROUTES).exists());
        let mut names: Vec<Name> = saved.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect();
        names.sort();
        Ok(names)
    }

    /// The name of the context that commands use.
    pub fn current() -> Result<Option<Name>, Failure> {
        // Services often run with a home folder that they cannot read, or with none.
        let Some(folder) = settings().ok().filter(|folder| folder.path(CURRENT).exists()) else { return Ok(None) };
        let name = folder.read_if_there(CURRENT)?.unwrap_or_default().trim().parse().map_err(|error| {
            Failure::usage(format!("{}: {error}", folder.path(CURRENT).display()))
                .with_hint("run `regrow context use NAME`")
        });
        name.map(Some)
    }

    /// Chooses the context that commands use.
    pub fn set_current(name: &str) -> Result<(), Failure> {
        let folder = settings()?;
        folder.create()?;
        folder.write(CURRENT, &format!("{name}\n"))
    }

    /// Writes its routes.
    pub fn save(&self) -> Result<(), Failure> {
        let (path, routes) = (self.folder.path(ROUTES), serde_json::json!(self.routes));
        regrow_sys::file::replace_with(&path, |file| file.write_all(format!("{routes:#}\n").as_bytes()))
            .map_err(|error| Failure::failed(format!("cannot write {}: {error}", path.display())))
    }

    /// Its credentials, unless others are `given`.
    pub fn access(&self, given: &Access) -> Access {
        let is_used = !given.has_credentials() && self.folder.path(CLIENT).exists();
        let [tls_cert, tls_key] = [CLIENT, CLIENT_KEY].map(|file| is_used.then(|| self.folder.path(file)));
        given.clone().or(Access { tls_ca: Some(self.folder.path(CA)), tls_cert, tls_key, token_file: None })
    }

    /// Whether the text of a `ca.pem` is of this cluster.
    pub fn trusts(&self, authority: &str) -> bool {
        self.folder.trusts(authority)
    }

    /// Names the cluster, once, before a command changes something there.
    pub fn announce(&self) {
        static SAID: Once = Once::new();
        SAID.call_once(|| say(format!("Cluster: {}", self.name)));
    }

    /// Keeps the list of agents up to date. A context that cannot be written still works.
    pub(crate) fn follow(&self, info: ClusterInfo) {
        if !info.agents.is_empty()
            && let Ok(Some(mut saved)) = Context::find(&self.name)
            && saved.routes.agents != info.agents
        {
            saved.routes.agents = info.agents;
            let _ = saved.save();
        }
    }
}

fn settings() -> Result<Folder, Failure> {
    let named = std::env::var_os("XDG_CONFIG_HOME").map(PathBuf::from).filter(|path| path.is_absolute());
    let folder = named.or_else(|| Some(std::env::home_dir()?.join(".config")));
    folder
        .map(|it| Folder::at(it.join("regrow")))
        .ok_or_else(|| Failure::usage("cannot keep a context: HOME is not set"))
}

//! The half of the store that users, git and the cluster planners write.

use crate::secret::Pins;
use crate::{CauseId, Digest, InstanceId, Name, Time, Workload, spec};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The cluster's own record: `/regrow/desired/cluster`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Cluster {
    /// The cluster's name.
    pub name: Name,
    /// The folder that relative paths of the spec start from, absolute.
    pub root: String,
    /// The governor's settings.
    pub governor: spec::Governor,
    /// What is done for the store.
    #[serde(default, skip_serializing_if = "spec::Store::is_default")]
    pub store: spec::Store,
    /// Backups of the data of instances.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backups: Option<Box<spec::Backups>>,
    /// Servers that the output of instances and jobs is shipped to.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub logs: BTreeMap<Name, spec::LogTarget>,
    /// Addresses that have one holder each.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub pools: BTreeMap<Name, spec::Pool>,
    /// Pages of charts from the fields of log lines.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub dashboards: BTreeMap<Name, spec::Dashboard>,
    /// Logins with company accounts.
    #[serde(default, skip_serializing_if = "spec::Access::is_default")]
    pub access: spec::Access,
    /// Folders of executables that answer web requests by CGI.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub scripts: BTreeMap<Name, spec::ScriptFolder>,
    /// Where incidents are reported.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub notify: BTreeMap<Name, spec::NotifyTarget>,
    /// Commands in chat.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub chat: Option<Box<spec::Chat>>,
    /// Where routes are served.
    #[serde(default, skip_serializing_if = "spec::Proxy::is_default")]
    pub proxy: spec::Proxy,
    /// The private network between the nodes.
    #[serde(default, skip_serializing_if = "spec::NodeNetwork::is_default")]
    pub network: spec::NodeNetwork,
    /// Where the nodes get the runtimes of apps.
    #[serde(default, skip_serializing_if = "spec::Runtimes::is_default")]
    pub runtimes: spec::Runtimes,
    /// The logins of registries, by host.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub registries: BTreeMap<String, spec::Registry>,
    /// It was restored for practice, beside the real cluster. It runs no schedule, and leaves all outside services alone.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_drill: bool,
    /// The change that wrote it.
    pub cause: CauseId,
    /// When.
    pub at: Time,
}

impl Cluster {
    /// The settings of a spec.
    pub fn of(spec: &spec::Spec, root: &str, cause: CauseId, at: Time) -> Cluster {
        Cluster {
            name: spec.cluster.clone(),
            root: root.to_owned(),
            governor: spec.governor.clone(),
            store: spec.store.clone(),
            backups: spec.backups.clone(),
            logs: spec.logs.clone(),
            dashboards: spec.dashboards.clone(),
            pools: spec.pools.clone(),
            access: spec.access.clone(),
            scripts: spec.scripts.clone(),
            notify: spec.notify.clone(),
            chat: spec.chat.clone(),
            proxy: spec.proxy.clone(),
            runtimes: spec.runtimes.clone(),
            registries: spec.registries.clone(),
            network: spec.network.resolve(&spec::NodeNetwork::default()),
            is_drill: false,
            cause,
            at,
        }
    }

    /// The login for an image whose group has none, with an absolute path to the password's file.
    pub fn registry_for(&self, image: &str) -> Option<spec::Registry> {
        Some(self.registries.get(crate::image::ImageName::of(image).host())?.in_folder(&self.root))
    }

    /// The settings in the form in which a plan compares them.
    pub fn settings(&self) -> serde_json::Value {
        let Cluster {
            governor,
            store,
            backups,
            access,
            scripts,
            notify,
            chat,
            logs,
            dashboards,
            pools,
            proxy,
            network,
            runtimes,
            registries,
            is_drill: _,
            name: _,
            root: _,
            cause: _,
            at: _,
        } = self;
        serde_json::json!([
            governor,
            store,
            {"access": access, "scripts": scripts, "notify": notify, "chat": chat, "logs": logs, "pools": pools},
            {"proxy": proxy, "network": network, "dashboards": dashboards},
            {"runtimes": runtimes, "registries": registries, "backups": backups},
        ])
    }
}

/// An object that needs no more than its part of the spec.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Object<T> {
    /// What the spec says.
    pub spec: T,
    /// The change that wrote it.
    pub cause: CauseId,
}

/// A service as wanted: `/regrow/desired/service/<name>`.
pub type Service = Object<spec::Service>;

/// A route as wanted: `/regrow/desired/route/<name>`.
pub type Route = Object<spec::Route>;

/// A group as wanted: `/regrow/desired/group/<name>`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Group {
    /// What the spec says, with later `group scale` in it.
    pub spec: spec::Group,
    /// The folder that relative paths start from, absolute.
    pub root: String,
    /// Where `root` led to when the spec was applied, if there is a link in it. Another folder behind the same link is
    /// another version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub real_root: Option<String>,
    /// What `image` meant when the spec was applied, so that a tag that moves changes nothing: `NAME@sha256:…`, or
    /// `sha256:…`, Docker's id, for an image that no registry has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pinned: Option<String>,
    /// Grows by one with each `group replace`, and makes a new version of an unchanged spec.
    #[serde(default)]
    pub replace: u64,
    /// The versions of its secrets. Setting a secret changes them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub secrets: Pins,
    /// The change that wrote it.
    pub cause: CauseId,
}

impl Group {
    /// Where `root` led to when the spec was applied.
    pub fn folder(&self) -> &str {
        self.real_root.as_ref().unwrap_or(&self.root)
    }

    /// The pinned image of its containers; `None` for a group of processes.
    pub fn image(&self) -> Option<&str> {
        self.pinned.as_deref().or(self.spec.image.as_deref())
    }

    /// Its credentials for the image's registry.
    pub fn registry(&self) -> Option<spec::Registry> {
        self.spec.registry.as_ref().map(|registry| registry.in_folder(&self.root))
    }
}

/// A group of machines as wanted: `/regrow/desired/machines/<name>`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MachineGroup {
    /// What the spec says, with later `group scale` in it.
    pub spec: spec::MachineGroup,
    /// The folder that relative paths start from, absolute.
    pub root: String,
    /// See [`Group::replace`].
    #[serde(default)]
    pub replace: u64,
    /// The change that wrote it.
    pub cause: CauseId,
}

/// A template as wanted: `/regrow/desired/template/<name>`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Template {
    /// What the spec says.
    pub spec: spec::Template,
    /// The folder that relative paths start from, absolute.
    pub root: String,
    /// Where `root` led to when the spec was applied, if there is a link in it: files go into another folder behind the
    /// same link again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub real_root: Option<String>,
    /// The sources' texts in the order of the spec's files, read when the spec was applied: a source edited on disk
    /// changes nothing until it is applied.
    pub sources: Vec<Source>,
    /// The versions of its secrets. Setting a secret changes them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub secrets: Pins,
    /// The change that wrote it.
    pub cause: CauseId,
}

impl Template {
    /// Where `root` led to when the spec was applied.
    pub fn folder(&self) -> &str {
        self.real_root.as_ref().unwrap_or(&self.root)
    }
}

/// A job as wanted: `/regrow/desired/job/<name>`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Job {
    /// What the spec says.
    pub spec: spec::Job,
    /// The folder that relative paths start from, absolute.
    pub root: String,
    /// The change that wrote it.
    pub cause: CauseId,
}

/// A schedule as wanted: `/regrow/desired/schedule/<name>`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Schedule {
    /// What the spec says.
    pub spec: spec::Schedule,
    /// The change that wrote it.
    pub cause: CauseId,
    /// When it was last changed: times before that are not its own.
    pub at: Time,
}

/// The etcd that Regrow runs as the cluster's store: `/regrow/desired/store-members`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct StoreMembers {
    /// How many members it is to have.
    pub size: usize,
    /// Its members, in the order of their numbers.
    pub members: Vec<StoreMember>,
    /// The number of the next new member.
    pub next: u64,
    /// etcd's `--initial-cluster-token`: members of another etcd cluster are refused.
    pub token: String,
    /// The store was moved here. Before that its members run, and nothing depends on them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub in_use: bool,
    /// The change that wrote it.
    pub cause: CauseId,
}

/// One member of [`StoreMembers`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct StoreMember {
    /// The node that runs it.
    pub node: Name,
    /// Its name in etcd, as `n1-4`. No other member ever has the same.
    pub name: String,
    /// Where clients reach it, as `https://10.0.0.1:2389`.
    pub client: String,
    /// Where other members reach it.
    pub peer: String,
    /// The members that there are when it starts first, itself among them, as `NAME=URL,…`.
    pub initial: String,
    /// It joins members that run already. `false`: all of `initial` start together.
    pub joins: bool,
    /// It has been part of the store. Without its data it must not start again: it would have forgotten what it confirmed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_run: bool,
    /// An operator has asked for its replacement.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_retired: bool,
}

/// One source of a template.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Source {
    /// Its path as the spec names it: chooses the language, and is what errors point into.
    pub name: String,
    /// Its text. At most [`crate::limits::TEMPLATE_SOURCE_BYTES_MAX`] bytes.
    pub text: String,
}

/// What a cluster planner wants of one instance: `/regrow/desired/instance/<id>`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Assignment {
    /// The node that runs it.
    pub node: Name,
    /// Which life of the slot: 1 for the first, one more with each replacement. An outcome of another incarnation is
    /// stale.
    pub incarnation: u64,
    /// The first incarnation of its version, if that is not 1. Earlier ones were replaced on purpose.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_incarnation: Option<u64>,
    /// What it should be doing.
    pub goal: Goal,
    /// With [`Goal::Drain`], the replica that `hooks.switchover` is to promote. The primary stays in rotation meanwhile.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub successor: Option<InstanceId>,
    /// The group's version that it is of.
    pub version: Digest,
    /// It is a canary, in addition to the group's size, and gets at most this share of the requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub canary: Option<spec::Share>,
    /// What to run.
    #[serde(flatten)]
    pub workload: Workload,
    /// Address that it serves on.
    pub address: String,
    /// Port that it serves on.
    pub port: u16,
    /// Not to be started before: the crash loop's backoff.
    pub not_before: Time,
    /// Starts in a row that ended before the instance was healthy for `backoff.reset`.
    pub crashes: u32,
    /// The chain that it belongs to.
    pub cause: CauseId,
    /// When it was last changed.
    pub at: Time,
}

/// What an instance should be doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Goal {
    /// Run, and be in the pool when healthy.
    Run,
    /// Leave every pool, then run until it is told to stop.
    Drain,
    /// Be stopped. The record goes when it is.
    Stop,
}

/// The governor's pause: `/regrow/desired/pause`. While it is there no planned change starts; what dies is still
/// replaced.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Pause {
    /// Why, for whoever finds it at night.
    pub why: String,
    /// When it ends by itself; `None` is never.
    pub until: Option<Time>,
    /// The change that wrote it.
    pub cause: CauseId,
    /// Since when.
    pub at: Time,
}

/// Everything is to be stopped, in order: `/regrow/desired/halt`. Start-up of the agent removes it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Halt {
    /// The change that wrote it.
    pub cause: CauseId,
    /// Since when.
    pub at: Time,
}

/// What a node is asked for: `/regrow/desired/node/<name>`. Without it, the node runs instances as usual.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Node {
    /// What is wanted.
    pub goal: NodeGoal,
    /// Why, for people.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub why: Option<String>,
    /// The change that wrote it.
    pub cause: CauseId,
    /// Since when.
    pub at: Time,
    /// Visitors may still come to its proxy, so the goal is not reached. The leader clears this.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_visitors: bool,
}

/// What is wanted of a node that does not run instances as usual.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum NodeGoal {
    /// Its instances move to other nodes. Those of groups with `placement.per_node` stay.
    Drain,
    /// All its instances move or stop, before it leaves the cluster. Its agent keeps running.
    Leave,
    /// As `Leave`, and then its agent ends.
    Stop,
}

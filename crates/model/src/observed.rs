//! The half of the store that outcomes write.

use crate::data::{DataState, Dataset};
use crate::process::Exit;
use crate::spec::Share;
use crate::worker::FollowedServices;
use crate::{CauseId, Digest, Handle, InstanceId, Name, Resources, Revision, Standing, Time, desired};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

/// A node: `/regrow/observed/node/<name>`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Node {
    /// The address that its instances serve on.
    pub address: String,
    /// The further addresses of that network interface. Its connections to other nodes can come from them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub other_addresses: BTreeSet<std::net::IpAddr>,
    /// Regrow's version there.
    pub version: String,
    /// See [`crate::migration::announced_features`].
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub features: BTreeSet<String>,
    /// When its agent last started.
    pub since: Time,
    /// Its agent has ended in order and its instances go on: it is to be back before its lease ends.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub away: bool,
    /// Its tags when its agent started. While it is a member of gossip, [`Member::tags`] has the current ones.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub tags: BTreeMap<String, String>,
    /// URL of its HTTP API for other nodes, as `https://10.0.0.2:8500`. `None` if it accepts only local connections.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub http: Option<String>,
    /// It hosts the cluster's store.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hosts_store: bool,
    /// URLs of its etcd API for clients.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub etcd: Vec<String>,
    /// The public keys of its SSH server when its agent started, each as `TYPE BASE64`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub host_keys: Vec<String>,
    /// Its memory and processors; `None`: unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub capacity: Option<Resources>,
    /// It is a worker, and no control node.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub worker: bool,
    /// Its agent may not change the node's network: it lacks `CAP_NET_ADMIN`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unprivileged: bool,
    /// The user of its agent. `None`: root.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// As `uname -m` prints it. `None`: unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub architecture: Option<String>,
}

/// What the cluster takes a member of gossip for: `/regrow/observed/member/<name>`.
///
/// One transaction writes a verdict, and with it removes the member's key and takes its node's endpoints out of the
/// catalog; whoever comes to the same verdict later finds it done.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Member {
    /// How it stands.
    pub standing: Standing,
    /// Its life in gossip that this is about.
    pub incarnation: u32,
    /// Where gossip reaches it, as `IP:PORT`.
    pub address: String,
    /// Its tags.
    pub tags: BTreeMap<String, String>,
    /// It runs an agent of ours: an end of its node's lease can say something.
    pub agent: bool,
    /// It is a worker. Control nodes judge it without gossip, and `address` is that of its HTTP listener.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub worker: bool,
    /// The key that lists it while it is alive.
    pub listing: Option<String>,
    /// The node that has recorded this.
    pub by: Name,
    /// Why it stands so, for people.
    pub why: String,
    /// Since when.
    pub since: Time,
    /// Since when a second source agrees that it is gone: its node's lease has ended. From then on what it ran is
    /// replaced.
    pub confirmed: Option<Time>,
    /// A verdict on this life was wrong: the next one on it needs its lease's end too.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub overruled: bool,
    /// The chain that it belongs to.
    pub cause: CauseId,
}

/// A living member as programs of users read it: JSON at the configured prefix and its name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listing {
    /// Its name.
    pub name: String,
    /// Where it is, an IP address.
    pub address: String,
    /// The port of gossip there.
    pub port: u16,
    /// Its tags.
    pub tags: BTreeMap<String, String>,
    /// `alive`: others have no key.
    pub status: Standing,
}

impl Listing {
    /// That of a living member; `None`: `address` is no IP address with a port.
    pub fn of(name: &str, address: &str, tags: &BTreeMap<String, String>) -> Option<Listing> {
        let at: SocketAddr = address.parse().ok()?;
        Some(Listing {
            name: name.to_owned(),
            address: at.ip().to_string(),
            port: at.port(),
            tags: tags.clone(),
            status: Standing::Alive,
        })
    }
}

/// What is known of an instance: `/regrow/observed/instance/<id>`, written by the node that runs it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Instance {
    /// The node.
    pub node: Name,
    /// Which life of the slot this is about.
    pub incarnation: u64,
    /// Where it is in its life.
    pub phase: Phase,
    /// The group's version that it is of.
    pub version: Digest,
    /// What identifies it at its provider, from `Running` on.
    #[serde(flatten)]
    pub handle: Option<Handle>,
    /// How it ended, from `Exited` on.
    pub exit: Option<Exit>,
    /// Why it could not be started, with [`Phase::Exited`] and no exit.
    pub error: Option<WorldError>,
    /// That error was of the kind [`WorldErrorKind::WrongData`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaits_data: bool,
    /// What is known of the jobs that accompany this life.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub hooks: BTreeMap<Moment, HookState>,
    /// Since when it is in this phase; one that runs, since it has booted.
    pub since: Time,
    /// The chain that it belongs to.
    pub cause: CauseId,
}

impl Instance {
    /// Whether it waits for the job of its boot, and so is in no pool yet.
    pub fn is_booting(&self) -> bool {
        self.hooks.get(&Moment::OnBoot) == Some(&HookState::Waits)
    }
}

/// Where the data of an instance is: `/regrow/observed/data/<id>`, of groups with `data`. It outlives the instance, so that
/// its slot never starts without its data.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Data {
    /// The node.
    pub node: Name,
    /// Since when.
    pub since: Time,
    /// The change that chose the node.
    pub cause: CauseId,
    /// There is only the word of a worker for it, as after a restore of the store.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub claimed: bool,
    /// How the next start treats the data.
    #[serde(default)]
    pub state: DataState,
    /// All data that the slot has had, also on other nodes and at locations that its group no longer names.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub datasets: Vec<Dataset>,
    /// After a move, the newest generation that the slot may leave behind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub moved_after: Option<crate::Revision>,
    /// The removed app that has left this data, until the slot starts again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub removed_app: Option<Box<crate::app::RemovedApp>>,
    /// `regrow cluster restore` has replaced its node by an empty machine. The slot waits for the restore of its backup.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaits_restore: bool,
}

impl Data {
    /// The record of a slot that is tied to a node, and has no data yet.
    pub fn on(node: &Name, cause: &CauseId, now: Time) -> Data {
        Data {
            node: node.clone(),
            since: now,
            cause: cause.clone(),
            claimed: false,
            state: DataState::Identified,
            datasets: Vec::new(),
            moved_after: None,
            removed_app: None,
            awaits_restore: false,
        }
    }

    /// The newest generation of the data at a location, on whichever node it is.
    pub fn current(&self, location: &str) -> Option<&Dataset> {
        let copies = self.datasets.iter().filter(|dataset| dataset.location == location);
        copies.max_by_key(|dataset| dataset.marker.generation)
    }

    /// Adds a dataset, or replaces the one of the same node and location unless that is newer.
    pub fn put(&mut self, new: Dataset) {
        match self.datasets.iter_mut().find(|known| known.node == new.node && known.location == new.location) {
            Some(known) if known.marker.generation > new.marker.generation => {}
            Some(known) => *known = new,
            None => self.datasets.push(new),
        }
    }
}

/// How the store's member on a node is: `/regrow/observed/store-member/<node>`, under the lease of the node's agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoreMember {
    /// The member as it was ordered.
    pub member: desired::StoreMember,
    /// See [`desired::StoreMembers::token`].
    pub token: String,
    /// Why it does not run; `None`: its process runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// Its data is gone or damaged, so it never runs again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_lost: bool,
    /// It has run since before the last revocation, so a revoked node can still have a connection to it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaits_restart: bool,
}

/// When a job accompanies an instance's life.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Moment {
    /// Its process runs.
    OnBoot,
    /// It is the primary, and is to stop.
    Switchover,
    /// It has drained.
    BeforeStop,
}

impl Moment {
    /// The word for people, as in the spec.
    pub fn as_str(self) -> &'static str {
        match self {
            Moment::OnBoot => "on_boot",
            Moment::Switchover => "switchover",
            Moment::BeforeStop => "before_stop",
        }
    }
}

/// What is known of a job that accompanies an instance's life.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum HookState {
    /// It has not ended.
    Waits,
    /// It has succeeded.
    Succeeded,
    /// It has failed, or had not ended in time.
    Failed,
}

/// Where an instance is in its life.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Phase {
    /// Intent is written; it may or may not be there yet.
    Starting,
    /// The process is there.
    Running,
    /// It has been told to stop.
    Stopping,
    /// There is no process any more, or there never was one.
    Exited,
}

/// One address that serves: `/regrow/observed/endpoint/<service>/<id>`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Endpoint {
    /// The node that it is on.
    pub node: Name,
    /// The instance behind it.
    pub instance: InstanceId,
    /// The instance's life that this is about.
    pub incarnation: u64,
    /// Where it serves.
    pub address: String,
    /// Where it serves.
    pub port: u16,
    /// Of a canary, its share and version: workers do not get the assignments of other nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub canary: Option<(Share, Digest)>,
    /// Whether it may be sent traffic.
    pub state: EndpointState,
    /// The result of its service's `primary` check; `None`: there is none. It ends with the process, but not with the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<Role>,
    /// Last change of each check, by its label.
    pub checks: BTreeMap<String, CheckStatus>,
    /// Since when it is in this state.
    pub since: Time,
    /// The chain that it belongs to.
    pub cause: CauseId,
}

/// The role of an instance, which is independent of its health.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "EndpointRole")]
pub enum Role {
    /// It passes its service's `primary` check.
    Primary,
    /// It fails that check.
    Replica,
}

impl Role {
    /// Its name in messages, tags and labels.
    pub fn as_str(self) -> &'static str {
        match self {
            Role::Primary => "primary",
            Role::Replica => "replica",
        }
    }
}

/// Whether an endpoint may be sent traffic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum EndpointState {
    /// Not yet healthy for the first time in this life.
    Starting,
    /// All checks pass: it is in the pool. The only such state.
    Passing,
    /// It was healthy; now a check fails.
    Failing,
    /// Taken out on purpose, before a stop.
    Draining,
    /// There is nothing there.
    Down,
}

/// The last change of one check.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CheckStatus {
    /// Whether it passes.
    pub passing: bool,
    /// What it said, at most [`crate::limits::OUTPUT_BYTES_MAX`] bytes.
    pub output: String,
    /// Since when.
    pub since: Time,
}

/// A service's index: `/regrow/observed/service/<name>`, written in the transaction of every change to one of its
/// endpoints. Its `mod_revision` is what readers of the service compare: nothing about the service has changed
/// since that revision.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Service {
    /// The last change.
    pub cause: CauseId,
    /// When.
    pub at: Time,
}

/// What is known of a group: `/regrow/observed/group/<name>`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Group {
    /// The last version of which every instance was healthy.
    pub good: Option<GoodGroup>,
    /// The good version before that one, for as long as the newer one is on trial.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous: Option<GoodGroup>,
    /// The change under way.
    pub rollout: Option<Rollout>,
    /// The canary of the newest version, unless that has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub canary: Option<crate::canary::Canary>,
    /// Since when its service needs a primary, and has no confirmed one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub without_primary_since: Option<Time>,
    /// Versions that failed and are not tried again, newest last, at most [`crate::limits::BAD_VERSIONS_KEPT`].
    pub bad: Vec<Bad>,
}

/// A group's last good version, whole, so that it can be returned to.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct GoodGroup {
    /// Which.
    pub version: Digest,
    /// The group as it was wanted.
    pub group: desired::Group,
    /// The jobs that its hooks name, as they were. A newer spec can have others under the same names.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub jobs: BTreeMap<Name, desired::Job>,
    /// Since when it is good.
    pub at: Time,
}

/// A rolling replacement under way.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Rollout {
    /// The version that is coming.
    pub version: Digest,
    /// When it began.
    pub since: Time,
    /// The change that asked for it.
    pub cause: CauseId,
}

/// A version that failed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Bad {
    /// Which version, or which rendered set or inputs.
    pub version: Digest,
    /// Where it failed.
    pub stage: Stage,
    /// Why, for people.
    pub reason: String,
    /// Since when it is known to be bad.
    pub since: Time,
    /// The chain that it belongs to.
    pub cause: CauseId,
}

/// Where a version failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Stage {
    /// The template did not render.
    Render,
    /// A guard refused it.
    Guard,
    /// The check command refused the staged files.
    Check,
    /// The files could not be written.
    Write,
    /// The reload failed.
    Reload,
    /// The reload went through, the probe did not.
    Probe,
    /// The instances of a group's version did not become healthy in time.
    Health,
}

/// What is known of a template on one node: `/regrow/observed/template/<name>/<node>`.
///
/// *Written* and *loaded* are two observations: a tool that keeps one loses a failed reload for ever.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Template {
    /// The set that is in place on disk.
    pub written: Option<Rendered>,
    /// The set that the reading program was proved to have taken: the last good one.
    pub loaded: Option<Rendered>,
    /// Why the newest inputs are not in place.
    pub problem: Option<Problem>,
    /// Sets that failed and are not tried again, newest last, at most [`crate::limits::BAD_VERSIONS_KEPT`].
    pub bad: Vec<Bad>,
    /// When a change of the inputs was first seen that is still waited for to settle.
    pub pending_since: Option<Time>,
    /// When HAProxy was told to take servers out of rotation that the loaded set has, ahead of the next set. `None` when
    /// a set was loaded since: HAProxy then runs with that set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disabled_at: Option<Time>,
    /// Files that were there before the first set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<Before>,
    /// This node's place in a wave, while it has a change to load.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub turn: Option<Turn>,
    /// On a worker, the services that arrive together with this record.
    #[serde(default, skip_serializing_if = "FollowedServices::is_empty")]
    pub follows: FollowedServices,
}

/// A node's place in the wave of a template.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Turn {
    /// It waits behind the nodes whose records are older.
    Queued,
    /// It installs, loads or restores files.
    Active,
}

/// Files that were there before a template's first set, kept on its node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Before {
    /// The kept set.
    pub digest: Digest,
    /// Its folder on the node.
    pub folder: String,
}

/// A rendered set and what it was rendered from.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Rendered {
    /// Digest of all files of the set: destinations, modes, owners and contents.
    pub digest: Digest,
    /// What it was rendered from.
    pub inputs: Inputs,
    /// When the observation was made.
    pub at: Time,
    /// The change that led to it.
    pub cause: CauseId,
}

/// What a set was rendered from: equal inputs render equally.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inputs {
    /// `mod_revision` of the template's own desired record.
    pub template: Revision,
    /// Index of each service that was read ([`Service`]); zero for one that has no record yet.
    pub services: BTreeMap<Name, Revision>,
    /// Healthy endpoints of each service that was read.
    pub healthy: BTreeMap<Name, u32>,
    /// Greatest `mod_revision` and number of the users' keys in each folder that was searched; single ones that were
    /// read as `key:KEY`. Other records that were read are here by their own keys (`/regrow/observed/node/n1`), and
    /// variables of the agent's environment as `env:NAME` with a hash in place of the revision.
    pub keys: BTreeMap<String, (Revision, u64)>,
}

/// Why the newest inputs are not in place.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Problem {
    /// Where it failed.
    pub stage: Stage,
    /// Why, for people; at most [`crate::limits::OUTPUT_BYTES_MAX`] bytes.
    pub reason: String,
    /// Which input broke it, as an object or key: `service/web`, `template/haproxy`.
    pub input: String,
    /// Since when.
    pub since: Time,
    /// Failures in a row, for the backoff.
    pub failures: u32,
    /// Not tried again before, unless the inputs change.
    pub retry_at: Time,
    /// The inputs that failed.
    pub inputs: Inputs,
    /// The set that failed, where it got as far as being rendered.
    pub digest: Option<Digest>,
    /// What sort of refusal, where it was the world that refused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<WorldErrorKind>,
    /// The chain that it belongs to.
    pub cause: CauseId,
}

/// The governor's memory of one group: `/regrow/observed/governor/<group>`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Governor {
    /// When each disruptive change of the current window was let through, oldest first.
    pub spent: Vec<Time>,
    /// With a large budget, its changes in batches instead: the time of each batch's last change, and their number.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub batches: Vec<(Time, u32)>,
}

/// The store's backups on a node: `/regrow/observed/backup/<node>`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Backup {
    /// The newest backup.
    pub newest: Option<BackupFile>,
    /// Why there is no newer one. `None`: the last attempt succeeded.
    pub failure: Option<BackupFailure>,
}

/// A backup of the store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct BackupFile {
    /// When it was begun.
    pub at: Time,
    /// Its absolute path on the node.
    pub file: String,
    /// Its size.
    pub bytes: u64,
    /// The revision of the store that it has.
    pub revision: Revision,
}

/// Backups that failed, since the last that succeeded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupFailure {
    /// When the first of them was begun.
    pub since: Time,
    /// When the last of them was begun.
    pub at: Time,
    /// How many there were.
    pub count: u32,
    /// Why the last one failed, for people; at most [`crate::limits::OUTPUT_BYTES_MAX`] bytes.
    pub reason: String,
}

/// Images of containers on a node: `/regrow/observed/images/<node>`. Written by the node, once a group needs one there.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Images {
    /// Why the node cannot start containers. `Unavailable`: its Docker is stopped. Other kinds: it has none that its agent
    /// may use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub no_docker: Option<WorldError>,
    /// The images that groups need there, by their pinned names.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub images: BTreeMap<String, Image>,
}

/// An image that groups need on a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Image {
    /// Since when it is there; or, with `failure`, since when it cannot be had.
    pub since: Time,
    /// The revision of the node's view at its last look.
    pub checked: crate::Revision,
    /// Why it is not there. `None`: it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<ImageFailure>,
}

/// Attempts to get an image that failed, since it was needed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImageFailure {
    /// How many.
    pub count: u32,
    /// When the last one ended.
    pub at: Time,
    /// Why it failed.
    pub error: WorldError,
    /// The change of the group that it was tried for. After another change it is tried again at once.
    pub cause: CauseId,
}

/// Something that the world refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{text}")]
pub struct WorldError {
    /// What sort of refusal.
    pub kind: WorldErrorKind,
    /// What, to what, why; for people.
    pub text: String,
}

/// Sorts of refusals, so that nobody has to match on texts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum WorldErrorKind {
    /// The program, file, folder or user does not exist.
    NotFound,
    /// The port is taken.
    PortInUse,
    /// Not allowed.
    Permission,
    /// No space, no quota, no inodes.
    DiskFull,
    /// It took too long.
    Timeout,
    /// The program that should do it does not answer, as a stopped Docker.
    Unavailable,
    /// The image of a container is not on the node.
    NoImage,
    /// The data of an instance is not its own, current data. An [`Instance`] stores it as `awaits_data`.
    WrongData,
    /// It answered, and the answer was no.
    Refused,
    /// Anything else.
    Other,
}

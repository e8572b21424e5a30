//! `groups:` — instances kept at a size.

use super::{ByteSize, Device, EnvironmentValue, ExtraPort, Needs, Placement, Secret, TimeLimit, Volume};
use crate::duration::Span;
use crate::workload::Provider;
use crate::{Name, Ref, limits};
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;

/// Instances kept at a size.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(transform = add_short_forms)]
pub struct Group {
    /// The service that the instances are endpoints of. Without it they have no checks and are in no pool.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<Name>,
    /// How many. 0 to 10,000; default 1. With `placement.per_node` it follows the number of nodes.
    #[serde(default = "default_size")]
    #[schemars(range(min = 0, max = limits::GROUP_SIZE_MAX))]
    pub size: u32,
    /// It has no `size`: each version runs one time, to its end, and is not restarted. Groups that name it in `after` wait
    /// until it has exited with code 0.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub once: bool,
    /// On which nodes they run.
    #[serde(default, skip_serializing_if = "Placement::is_default")]
    pub placement: Placement,
    /// Memory and processors that are reserved for each instance.
    #[serde(default, skip_serializing_if = "Needs::is_empty")]
    pub needs: Needs,
    /// No instance ever runs twice: a node that loses the store stops it before another node starts it. Default false: it
    /// keeps running, and can run twice during a partition.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub at_most_one: bool,
    /// Folders and files with the data of an instance. They tie it to the node where it started first: if that node fails or is
    /// drained, the instance waits for it instead of starting without its data elsewhere. `${SLOT}` and the other names are
    /// those of `command`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub data: Vec<String>,
    /// Whether and how its data is backed up. Default: true, unless the cluster's `backups` are not `enabled`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<super::GroupBackup>,
    /// When the node with an instance's data has been failed for so long, the instance starts on another node, on its newest
    /// backup. All that was written after that backup is missing there. Default: it waits for its node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore_lost_after: Option<Span>,
    /// When the node with an instance's data has been gone for so long, and another instance is the primary, it starts empty
    /// on another node. Its program must then copy the primary's data. Default: it waits for its node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rebuild_lost_after: Option<Span>,
    /// What runs them: `process`, which is the default, or `docker`. With `ec2` it is a group of machines, with other keys.
    #[serde(default)]
    pub provider: Provider,
    /// With `provider: docker`, the image, such as `registry.example/web:1.4`. What a tag means is looked up when the spec is
    /// applied; `regrow group replace --pull` looks it up again. In an app, `.` is the image of its Dockerfile,
    /// and `./FOLDER` that of the one in a folder.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// For an image that is built from a folder, the options of `docker build`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub build: Option<Box<super::ImageBuild>>,
    /// In an app, each deploy looks up the image's tag again, as with `regrow deploy --pull`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub pull: bool,
    /// Name and password for the image's registry. Default: the cluster's `registries`, or else the `docker login` of each agent's user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub registry: Option<Registry>,
    /// With `provider: docker`, replaces the image's own entrypoint.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub entrypoint: Vec<String>,
    /// Program and arguments; no shell. `${NAME}` is replaced from `environment`, and `${PORT}`, `${ADDRESS}`,
    /// `${INSTANCE}`, `${GROUP}`, `${SLOT}` by Regrow; `$$` is a dollar sign. Paths are relative to `directory`. With
    /// `provider: docker` it replaces the image's own command.
    #[serde(default)]
    pub command: Vec<String>,
    /// Working directory, relative to the spec's folder, which is the default. With `provider: docker`, a path inside the
    /// container.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub directory: Option<String>,
    /// In a deployed spec, the files and folders whose change replaces its instances, relative to the spec's folder. What
    /// `command`, `environment` and `volumes` name always counts. Default for processes: all of `directory`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub watch: Option<Vec<String>>,
    /// Environment variables in addition to `PATH`, `HOME`, `LANG` and those that Regrow sets: text, or `{secret: NAME}`.
    /// A text can have `${secret.NAME}` in it, and, as `command` can, `${service.NAME}`, `${instance.NAME}` and `${members.GROUP}`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub environment: BTreeMap<String, EnvironmentValue>,
    /// User to run as, by name; the agent must run as root for it. Default in the cluster's spec: `unprivileged`, which has no
    /// account; in an app without a sandbox: the agent's user. With `provider: docker`, a user inside the container, also as
    /// `1000:1000`; default: the image's own. In a sandbox, it names a further user of the app, which the nodes need not have.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// In an app, whether its instances, checks and shells run in the app's sandbox. Default: the app's `sandbox`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sandbox: Option<bool>,
    /// Takes the place of `sandbox` in a release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(skip)]
    pub app_sandbox: Option<Box<crate::sandbox::AppSandbox>>,
    /// The other apps that may call this group from their sandboxes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shared_with: Vec<Name>,
    /// Resource limits of each process.
    #[serde(default)]
    pub limits: Limits,
    /// A fixed port (`8080`; then one instance on each node) or a range to draw from (`21000-21999`). Default 20000-29999.
    /// With `provider: docker`, the port inside the container; `host_port` is the node's.
    #[serde(default)]
    pub port: Ports,
    /// Whether hosts that are no nodes may connect to its ports. Default in the cluster's spec: false; in an app without a
    /// sandbox: true for a fixed port. A change restarts nothing. A sandbox has `firewall.public_ports` instead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub public: Option<bool>,
    /// With `provider: docker`, the node's port that leads to `port`: fixed or a range, as `port` is for processes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host_port: Option<Ports>,
    /// With `provider: docker`, the address at which the node publishes the port. Default: the node's own, never `0.0.0.0`:
    /// Docker's published ports bypass the rules of most firewalls.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host_address: Option<IpAddr>,
    /// With `provider: docker` and a fixed `host_port`, more ports to publish: `443:8443`, `53:53/udp`. Ports that are only
    /// UDP need neither `port` nor `host_port`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub extra_ports: Vec<ExtraPort>,
    /// With `provider: docker`, runs the program under a small init process, which passes on signals and reaps orphans.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub init: bool,
    /// With `provider: docker`, gives the program a terminal. All of its output then counts as standard output.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub tty: bool,
    /// With `provider: docker`, what its containers see of the node: `NAME:/path` for a Docker volume, `./folder:/path` for a
    /// folder, with `:ro` at the end if they only read it. What they can write to ties an instance to its node, as `data`
    /// does, unless it ends in `:everywhere`. `${SLOT}` and the other names are those of `command`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub volumes: Vec<Volume>,
    /// With `provider: docker`, the Docker networks of its containers, which are created where they are missing. Containers
    /// in one of them reach each other by the names of their groups. `host`: the node's own network.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub networks: Vec<String>,
    /// With `provider: docker`, more host names of its containers in their `networks`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub aliases: Vec<String>,
    /// With `provider: docker`, labels of its containers.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// With `provider: docker`, the size of `/dev/shm`, such as `256m`. Default: Docker's, which is 64 MiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shm_size: Option<ByteSize>,
    /// With `provider: docker`, folders in memory: `/tmp`, or with options for the mount, `/run:size=16m,mode=755`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tmpfs: Vec<String>,
    /// With `provider: docker`, its containers can write only to `volumes` and `tmpfs`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub read_only: bool,
    /// With `provider: docker`, capabilities in addition to Docker's default ones, such as `NET_ADMIN`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cap_add: Vec<String>,
    /// With `provider: docker`, capabilities that are taken away, or `ALL`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cap_drop: Vec<String>,
    /// With `provider: docker`, devices of the node that its containers may use, such as `/dev/net/tun`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub devices: Vec<Device>,
    /// With `provider: docker`, settings of the kernel inside its containers, such as `net.core.somaxconn: 1024`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub sysctls: BTreeMap<String, String>,
    /// With `provider: docker`, host names and their IP addresses for `/etc/hosts`. `host-gateway` is the node.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub extra_hosts: BTreeMap<String, String>,
    /// Objects that must be ready before the first instance starts: a template that is written, a group at its size.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(transform = limit_to_defined_kinds)]
    pub after: Vec<Ref>,
    /// How it is changed.
    #[serde(default)]
    pub update: Update,
    /// Planned changes never leave fewer healthy ones than this. Default: `size` less `update.max_unavailable`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = limits::GROUP_SIZE_MAX))]
    pub min_healthy: Option<u32>,
    /// Time between leaving every load balancer and the stop signal, for requests in flight. Default 1 s.
    #[serde(default = "default_drain")]
    pub drain: Span,
    /// How it is stopped.
    #[serde(default)]
    pub stop: Stop,
    /// How a crash loop is slowed.
    #[serde(default)]
    pub backoff: Backoff,
    /// After a start, failing checks count only once this has passed. Default 10 s.
    #[serde(default = "default_grace")]
    pub grace: Span,
    /// An instance whose process lives but whose checks fail for so long is replaced. Default 30 s; with data, 1 h until it
    /// has been healthy since its start.
    #[serde(default = "default_replace_failing")]
    pub replace_failing: Span,
    /// The limits that the spec of a group with data sets to the very default of other groups. A record has every default
    /// written out, so the value alone does not show that.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(skip)]
    pub explicit_limits: Vec<TimeLimit>,
    /// Jobs that accompany each instance's life.
    #[serde(default)]
    pub hooks: Hooks,
    /// What is kept of its output.
    #[serde(default)]
    pub logs: Logs,
}

/// A file can have these keys. Reading it turns them into a service and a route.
fn add_short_forms(schema: &mut schemars::Schema) {
    let Some(keys) = schema.get_mut("properties") else { return };
    keys["check"] = serde_json::json!({
        "description": "Short for a service of the group's name with one check: a path for HTTP, or a whole check.",
        "anyOf": [{"type": "string"}, {"$ref": "#/$defs/Check"}]
    });
    keys["primary"] = serde_json::json!({
        "description": "Short for `primary` of the group's service: a path for HTTP, or a whole check.",
        "anyOf": [{"type": "string"}, {"$ref": "#/$defs/Check"}]
    });
    keys["domain"] = serde_json::json!({
        "description": "Short for a route of the group's name, with HTTPS. More keys of that route go into `routes`.",
        "$ref": "#/$defs/Domains"
    });
}

/// The API refers to objects of all kinds, but a group can wait only for those that a file defines.
fn limit_to_defined_kinds(schema: &mut schemars::Schema) {
    let Some(items) = schema.get_mut("items") else { return };
    items["pattern"] = "^(service|group|template)/[a-z0-9][a-z0-9_-]{0,62}$".into();
}

fn default_size() -> u32 {
    1
}

fn default_drain() -> Span {
    Span::secs(1)
}

fn default_grace() -> Span {
    Span::secs(10)
}

pub(super) fn default_replace_failing() -> Span {
    Span::secs(30)
}

impl Group {
    /// The Docker networks of its containers; empty: Docker's default one, which all apps share.
    pub fn joined_networks(&self) -> Vec<String> {
        match &self.app_sandbox {
            Some(app) if self.networks.is_empty() => vec![app.default_network()],
            Some(_) | None => self.networks.clone(),
        }
    }

    /// Whether Regrow has added it for an entry of `databases`.
    pub fn is_managed(&self) -> bool {
        self.app_sandbox.as_ref().is_some_and(|sandbox| sandbox.is_managed)
    }

    /// The floor under planned changes: `min_healthy`, or `size` less `update.max_unavailable`.
    pub fn floor(&self) -> u32 {
        let floor = self.min_healthy.unwrap_or_else(|| self.size.saturating_sub(self.max_unavailable()));
        // A floor that counts on a surge would hold every change for ever.
        let is_surge_ignored = self.max_surge() < self.update.max_surge;
        floor.min(self.size.saturating_sub(is_surge_ignored.into()))
    }

    /// `update.max_surge`, or 0 with data: an additional instance would start on an empty folder.
    pub fn max_surge(&self) -> u32 {
        if self.has_data() { 0 } else { self.update.max_surge }
    }

    /// `update.max_unavailable`, and at least 1 if no instance may be added in its place.
    pub fn max_unavailable(&self) -> u32 {
        self.update.max_unavailable.max((self.max_surge() < self.update.max_surge).into())
    }

    /// The node's ports that its instances are reached at.
    pub fn node_ports(&self) -> Ports {
        match self.provider {
            Provider::Process => self.port,
            Provider::Docker => match self.first_udp_port() {
                Some(port) => Ports { first: port.host, last: port.host },
                None => self.host_port.unwrap_or_default(),
            },
        }
    }

    /// The first port of containers that publish only UDP. It takes the place of `port` and `host_port`.
    pub fn first_udp_port(&self) -> Option<ExtraPort> {
        self.extra_ports.first().copied().filter(|port| port.udp && self.port.fixed().is_none())
    }

    /// Whether each of its instances has data that ties it to a node.
    pub fn has_data(&self) -> bool {
        !self.data.is_empty() || self.volumes.iter().any(Volume::is_data)
    }

    /// The folder of the app whose Dockerfile its image is built from; empty for the top one.
    pub fn image_folder(&self) -> Option<String> {
        crate::app::join("", self.image.as_deref().filter(|image| *image == "." || image.starts_with("./"))?)
    }

    /// That folder with the options of its build.
    pub fn image_source(&self) -> Option<super::ImageSource> {
        Some(super::ImageSource {
            folder: self.image_folder()?,
            build: self.build.as_deref().cloned().unwrap_or_default(),
        })
    }

    /// Whether its image is built from a Dockerfile of the app.
    pub fn has_own_image(&self) -> bool {
        self.image_folder().is_some()
    }

    /// Whether its instances are containers with a network of their own.
    pub fn is_bridged(&self) -> bool {
        self.provider == Provider::Docker && !self.is_on_host_network()
    }

    /// Whether its containers use the node's own network.
    pub fn is_on_host_network(&self) -> bool {
        self.networks.iter().any(|network| network == "host")
    }
}

/// Credentials for a registry of images.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Registry {
    /// The user's name.
    pub user: String,
    /// Where the password or token is. It is read by the node when it pulls the image.
    pub password: Secret,
}

impl Registry {
    /// The same with an absolute path to the password's file. `root`: the spec's folder.
    pub fn in_folder(&self, root: &str) -> Registry {
        let mut registry = self.clone();
        if let Some(file) = registry.password.file.as_mut().filter(|file| !file.starts_with('/')) {
            *file = format!("{root}/{file}");
        }
        registry
    }
}

/// Jobs that accompany each instance's life.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Hooks {
    /// When its process runs: it enters no pool before the run has succeeded. A run that fails, or has not ended in
    /// time, fails the start.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub on_boot: Option<Hook>,
    /// Before a planned stop of the primary, to promote a replica. The primary serves until that has happened, the run has
    /// failed, or its time is over.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub switchover: Option<Hook>,
    /// When it has drained: it is told to stop when the run has ended, well or not, or its time is over.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before_stop: Option<Hook>,
}

impl Hooks {
    /// Those that are set.
    pub fn all(&self) -> impl Iterator<Item = &Hook> {
        let Hooks { on_boot, switchover, before_stop } = self;
        [on_boot, switchover, before_stop].into_iter().flatten()
    }

    /// The same, to change them.
    pub fn all_mut(&mut self) -> impl Iterator<Item = &mut Hook> {
        let Hooks { on_boot, switchover, before_stop } = self;
        [on_boot, switchover, before_stop].into_iter().flatten()
    }
}

/// A job at a moment of an instance's life.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Hook {
    /// The job.
    pub job: Name,
    /// What its run is given. `${INSTANCE}`, `${GROUP}`, `${SLOT}`, `${NODE}`, `${ADDRESS}` and `${PORT}` in texts are the
    /// instance's. A switchover also has `${SUCCESSOR}`, `${SUCCESSOR_ADDRESS}` and `${SUCCESSOR_PORT}`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub parameters: BTreeMap<String, serde_json::Value>,
    /// Longest that it may take, waiting for a worker included. Default 10 min.
    #[serde(default = "default_within")]
    pub within: Span,
}

fn default_within() -> Span {
    Span::secs(600)
}

/// Resource limits. What is not named is inherited. Limits of each process are set by setrlimit; those of the whole instance
/// need cgroup v2.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Limits {
    /// Open files (RLIMIT_NOFILE).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = i64::MAX))]
    pub open_files: Option<u64>,
    /// Processes of its user (RLIMIT_NPROC).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = i64::MAX))]
    pub processes: Option<u64>,
    /// Memory of the instance in MiB (memory.max of its cgroup). Without cgroup v2, address space of each process
    /// (RLIMIT_AS).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = i64::MAX >> 20))]
    pub memory_mib: Option<u64>,
    /// Largest file it may write, in MiB (RLIMIT_FSIZE).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = i64::MAX >> 20))]
    pub file_size_mib: Option<u64>,
    /// Processors that the instance may use, such as 1.5 (cpu.max of its cgroup). Not applied without cgroup v2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<f64>", range(min = 0.01, max = 4096.0))]
    pub cpu: Option<Cpus>,
}

/// A number of processors.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "f64", into = "f64")]
pub struct Cpus {
    /// In thousandths of a processor.
    pub thousandths: u32,
}

impl From<f64> for Cpus {
    fn from(cpus: f64) -> Cpus {
        // A number that is out of range becomes the nearest; the schema has refused it before.
        Cpus { thousandths: (cpus * 1_000.0).round() as u32 }
    }
}

impl From<Cpus> for f64 {
    fn from(cpus: Cpus) -> f64 {
        f64::from(cpus.thousandths) / 1_000.0
    }
}

/// A fixed port, or the range that ports are drawn from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ports {
    /// First of the range.
    pub first: u16,
    /// Last of the range; the same as `first` for a fixed port.
    pub last: u16,
}

impl Ports {
    /// A single port.
    pub fn only(port: u16) -> Ports {
        Ports { first: port, last: port }
    }

    /// The one port, when it is fixed.
    pub fn fixed(self) -> Option<u16> {
        (self.first == self.last).then_some(self.first)
    }
}

impl Default for Ports {
    fn default() -> Ports {
        let (first, last) = limits::PORTS_DEFAULT;
        Ports { first, last }
    }
}

impl fmt::Display for Ports {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.fixed() {
            Some(port) => port.fmt(f),
            None => write!(f, "{}-{}", self.first, self.last),
        }
    }
}

impl Serialize for Ports {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.fixed() {
            Some(port) => serializer.serialize_u16(port),
            None => serializer.collect_str(self),
        }
    }
}

impl<'de> Deserialize<'de> for Ports {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Ports, D::Error> {
        struct Visitor;
        impl de::Visitor<'_> for Visitor {
            type Value = Ports;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a port from 1 to 65535, or a range as 21000-21999")
            }
            fn visit_u64<E: de::Error>(self, port: u64) -> Result<Ports, E> {
                match u16::try_from(port) {
                    Ok(port) if port > 0 => Ok(Ports { first: port, last: port }),
                    _ => Err(E::invalid_value(de::Unexpected::Unsigned(port), &self)),
                }
            }
            fn visit_i64<E: de::Error>(self, port: i64) -> Result<Ports, E> {
                match u64::try_from(port) {
                    Ok(port) => self.visit_u64(port),
                    Err(_) => Err(E::invalid_value(de::Unexpected::Signed(port), &self)),
                }
            }
            fn visit_str<E: de::Error>(self, text: &str) -> Result<Ports, E> {
                let (first, last) = text.split_once('-').unwrap_or((text, text));
                match (first.trim().parse::<u16>(), last.trim().parse::<u16>()) {
                    (Ok(first), Ok(last)) if 0 < first && first <= last => Ok(Ports { first, last }),
                    _ => Err(E::invalid_value(de::Unexpected::Str(text), &self)),
                }
            }
        }
        deserializer.deserialize_any(Visitor)
    }
}

json_schema_of!(Ports, {
    "description": "A fixed port, or a range to draw from as first-last.",
    "oneOf": [
        {"type": "integer", "minimum": 1, "maximum": 65535},
        {"type": "string", "pattern": "^[0-9]+-[0-9]+$"}
    ]
});

/// How a group is changed: the rolling replacement.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Update {
    /// How many may be out of service at a time during a planned change. Default 1; 0 needs `max_surge`.
    #[schemars(range(min = 0, max = limits::GROUP_SIZE_MAX))]
    pub max_unavailable: u32,
    /// How many more than `size` may run during a change. Default 0. Ignored with `data`, where one instance at a time
    /// stops and starts again.
    #[schemars(range(min = 0, max = limits::GROUP_SIZE_MAX))]
    pub max_surge: u32,
    /// A new version that is not healthy within this has failed. Default 30 s; 5 min for the first version of a group
    /// with data.
    pub health_within: Span,
    /// Whether a version that has failed is replaced by the last good one and remembered as bad. Default true.
    pub rollback: bool,
    /// A new version first gets a share of the requests, and is rolled back if it does worse than the old one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub canary: Option<super::Canary>,
}

impl Default for Update {
    fn default() -> Update {
        Update { max_unavailable: 1, max_surge: 0, health_within: Span::secs(30), rollback: true, canary: None }
    }
}

/// How an instance is stopped: a signal, then SIGKILL to its whole process group.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Stop {
    /// The polite signal, by name without `SIG`. Default `TERM`.
    pub signal: String,
    /// Time until SIGKILL. Default 10 s; 1 min for a group with data and without a domain.
    pub grace: Span,
}

impl Default for Stop {
    fn default() -> Stop {
        Stop { signal: "TERM".to_owned(), grace: Span::secs(10) }
    }
}

/// How a crash loop is slowed: the first restart is at once, then `first`, doubled each time up to `max`, each less
/// up to a quarter of jitter.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Backoff {
    /// Wait before the second restart in a row. Default 1 s.
    pub first: Span,
    /// Longest wait. Default 1 m.
    pub max: Span,
    /// An instance that was healthy for so long starts afresh. Default 10 s.
    pub reset: Span,
}

impl Default for Backoff {
    fn default() -> Backoff {
        Backoff { first: Span::secs(1), max: Span::secs(60), reset: Span::secs(10) }
    }
}

/// What is kept of an instance's output: JSON lines in its folder, rotated.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Logs {
    /// Size at which a file is closed and the next begun, in MiB. 1 to 65,536; default 10.
    #[schemars(range(min = 1, max = limits::LOG_SIZE_MIB_MAX))]
    pub size_mib: u64,
    /// Closed files kept. 0 to 1,000; default 3.
    #[schemars(range(min = 0, max = limits::LOG_FILES_MAX))]
    pub keep: u32,
    /// Size of the compressed lines that each node keeps of the whole group, for searching and shipping, in MiB. 1 to
    /// 65,536; default 256.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = limits::LOG_SIZE_MIB_MAX))]
    pub archive_mib: Option<u64>,
    /// How long those lines are kept. At least 1 s; default 7 days.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub archive_for: Option<Span>,
}

impl Default for Logs {
    fn default() -> Logs {
        Logs { size_mib: 10, keep: 3, archive_mib: None, archive_for: None }
    }
}

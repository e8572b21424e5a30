//! What the user wants: the types of `regrow.yaml`.
//!
//! Top-level sections are the kinds, the key is the name. Unknown keys are errors. Each type documents its unit, range
//! and default; the JSON Schema (`regrow schema`) is generated from these types and their docs.
//!
//! The crate `spec` reads and validates files.

mod access;
mod app_build;
mod backups;
mod build;
mod canary;
mod chat;
mod check;
pub mod command;
mod container;
mod dashboard;
mod database;
mod deploy;
mod extra_port;
mod firewall;
mod governor;
mod group;
pub mod inline_secret;
mod job;
mod link_variable;
mod logs;
mod machines;
mod needs;
mod network;
mod notify;
mod placement;
mod pool;
pub mod protocol;
mod proxy;
mod public_dns;
pub mod quoted;
mod replica;
mod route;
mod route_text;
mod scaling;
mod schedule;
mod scripts;
mod secret;
mod service;
mod store;
pub mod survey;
mod template;
mod time_limit;
mod volume;

pub use crate::workload::Provider;
pub use access::{Access, AppAccess, DeviceClient, Ldap, LdapBind, Oidc, is_loopback_url};
pub use app_build::{BuildPlace, Builder, ImageBuild, ImageSource, PackageSpec, Runtimes};
pub use backups::{BackupCommand, BackupRetention, BackupTarget, Backups, FileCopy, GroupBackup};
pub use build::{Build, Download, Sandbox, Tool, ToolSource, build_order, inner_path};
pub use canary::{Canary, Share};
pub use chat::{Chat, ChatChannel, ChatJob, ChatUser, DIRECT_MESSAGES, SlackApp};
pub use check::{Check, CheckKind};
pub use container::{ByteSize, ContainerSettings, Device, is_host_name};
pub use dashboard::{Chart, Dashboard, Statistic};
pub use database::{Database, Engine, POSTGIS_VERSION, UnsupportedValue};
pub use deploy::{DriftPolicy, Forge, ForgeStatus, GitApp, Previews, Signers, is_spec_file};
pub use extra_port::ExtraPort;
pub use firewall::Firewall;
pub use governor::{Budget, BudgetScope, Freeze, Governor};
pub use group::{Backoff, Cpus, Group, Hook, Hooks, Limits, Logs, Ports, Registry, Stop, Update};
pub use job::{
    Adhoc, Ansible, Checkout, Concurrency, Down, Exec, Http, Job, JobKind, OnLoss, Parameter, ParameterType, Retry,
    Ssh, Step, StepKind, Target, When,
};
pub use link_variable::LinkVariable;
pub use logs::{LogProtocol, LogTarget};
pub use machines::{Capacity, Cloud, Ec2, Join, MachineGroup, MachineHooks, Package, Spot, Strategy, ZoneSpread};
pub use needs::Needs;
pub use network::{AddressRange, NetworkSection, NodeNetwork};
pub use notify::{
    Destination, Email, Heartbeat, MattermostChannel, NotifyTarget, NtfyTopic, PagerDuty, Severity, SlackChannel,
    SlackWebhook, SmtpLogin, SmtpTls, TeamsWorkflow, Topic, Webhook,
};
pub use placement::{NodeSelector, Placement};
pub use pool::Pool;
pub use proxy::{Acme, AppsDomain, DnsHook, FloatingAddresses, Proxy};
pub use public_dns::{DnsProvider, PublicDns, TsigAlgorithm};
pub use replica::Replica;
pub use route::{
    Buffering, ForwardAuth, ForwardedHeaders, Https, OwnCertificate, Password, RateLimit, Route, RouteMatch,
    RouteProtocol,
};
pub use route_text::{HeaderName, HeaderValue, Network, PathPrefix, RawLine, RedirectUrl, RequestTarget};
pub use scaling::{LoadQuery, Scaling, ScheduledTarget};
pub use schedule::{Misfire, Overlap, Schedule};
pub use scripts::{SCRIPTS_PATH, ScriptAssets, ScriptFolder};
pub use secret::{Encoding, EnvironmentSecret, EnvironmentValue, Secret, TemplateSecret, TextOrSecret};
pub use service::Service;
pub use store::{Backup, Encrypt, Store};
pub use template::{Guard, Language, Probe, Reload, Template, TemplateFile, Wait};
pub use time_limit::TimeLimit;
pub use volume::Volume;

use crate::Name;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A whole spec: `regrow.yaml`, or the sum of the files of a folder.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(transform = add_short_forms)]
pub struct Spec {
    /// The cluster's name. The spec of an app can leave it out, and then fits any cluster.
    pub cluster: Name,
    /// The name of the app that this spec describes. Such a spec is deployed, not applied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub app: Option<Name>,
    /// The services, groups, volumes and networks outside this app that it uses, by their full names.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub external: Vec<String>,
    /// In an entry of `copies`: the app's files with secrets that the copy gets too, such as `.env.production`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub inherited_files: Vec<String>,
    /// The app's processes run as a user of its own, and reach neither the agent nor other apps. Default: true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sandbox: Option<bool>,
    /// The exceptions to the closed ports of the app's sandbox.
    #[serde(default, skip_serializing_if = "Firewall::is_default")]
    pub firewall: Firewall,
    /// A command that `regrow deploy` runs in a copy of the app's folder, after it has installed the dependencies.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub build: Vec<String>,
    /// Packages of conda-forge that the app needs beside the runtime of its language: `[ffmpeg, python=3.13]`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub packages: Vec<String>,
    /// Where the app is built, and the limits of its build.
    #[serde(default, skip_serializing_if = "Builder::is_default")]
    pub builder: Builder,
    /// Where the nodes get the runtimes of apps.
    #[serde(default, skip_serializing_if = "Runtimes::is_default")]
    pub runtimes: Runtimes,
    /// By host, the logins for the images of all groups that have no `registry`. Docker Hub is `docker.io`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub registries: BTreeMap<String, Registry>,
    /// The databases that Regrow runs for the app. `${database.NAME}` in a variable is the URL of one.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(with = "BTreeMap<Name, database::AnyDatabase>")]
    pub databases: BTreeMap<Name, Database>,
    /// Names with healthy endpoints.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub services: BTreeMap<Name, Service>,
    /// Instances kept at a size, or cloud machines.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(with = "BTreeMap<Name, machines::AnyGroup>")]
    pub groups: BTreeMap<Name, Group>,
    /// The entries of `groups` in a file that have `provider: ec2`. They share no other key with the rest.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(skip)]
    pub machine_groups: BTreeMap<Name, MachineGroup>,
    /// Domains, paths and TCP ports that lead to services.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub routes: BTreeMap<Name, Route>,
    /// Where routes are served, and where their certificates come from.
    #[serde(default, skip_serializing_if = "Proxy::is_default")]
    pub proxy: Proxy,
    /// The private network between the nodes.
    #[serde(default, skip_serializing_if = "NetworkSection::is_default")]
    pub network: NetworkSection,
    /// Addresses that have one holder each.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub pools: BTreeMap<Name, Pool>,
    /// Files rendered from the view.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub templates: BTreeMap<Name, Template>,
    /// Things to execute.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub jobs: BTreeMap<Name, Job>,
    /// Jobs at times.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub schedules: BTreeMap<Name, Schedule>,
    /// Specs that come from git repositories.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub deploy: BTreeMap<Name, GitApp>,
    /// The bounds on everything that changes the world.
    #[serde(default)]
    pub governor: Governor,
    /// What is done for the store.
    #[serde(default, skip_serializing_if = "Store::is_default")]
    pub store: Store,
    /// Backups of the data of instances. Without this section, it is backed up each hour, to another node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backups: Option<Box<Backups>>,
    /// Servers that the output of instances and jobs is shipped to.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub logs: BTreeMap<Name, LogTarget>,
    /// Pages of charts from the fields of log lines.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub dashboards: BTreeMap<Name, Dashboard>,
    /// Logins with company accounts.
    #[serde(default, skip_serializing_if = "Access::is_default")]
    pub access: Access,
    /// Folders of executables that answer web requests by CGI.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub scripts: BTreeMap<Name, ScriptFolder>,
    /// Where incidents are reported.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub notify: BTreeMap<Name, NotifyTarget>,
    /// Commands in chat.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub chat: Option<Box<Chat>>,
    /// Commands with declared inputs and outputs, whose results are cached.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub builds: BTreeMap<Name, Build>,
    /// Pinned versions of programs.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub tools: BTreeMap<Name, Tool>,
    /// How `regrow up --as` prepares and tests its copy of the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replica: Option<Box<Replica>>,
}

impl Spec {
    /// The spec that has only a name.
    pub fn empty(cluster: &Name) -> Spec {
        Spec::from_json(&serde_json::json!({"cluster": cluster})).expect("every section has a default")
    }

    /// Reads a spec through its bytes. Records are read that way too, and reading a tree would compile all types once more.
    pub fn from_json(value: &serde_json::Value) -> Result<Spec, serde_json::Error> {
        serde_json::from_slice(value.to_string().as_bytes())
    }
}

/// A file can have these keys. Reading it moves them into its groups.
fn add_short_forms(schema: &mut schemars::Schema) {
    schema.remove("required");
    schema.insert("anyOf".to_owned(), serde_json::json!([{"required": ["cluster"]}, {"required": ["app"]}]));
    let Some(keys) = schema.get_mut("properties") else { return };
    let command = serde_json::json!({"type": "array", "items": {"type": "string"}});
    keys["environment"] = serde_json::json!({
        "description": "Environment variables of all groups of this spec, and in an app also of its jobs. Their own come first.",
        "type": "object",
        "additionalProperties": {"$ref": "#/$defs/EnvironmentValue"}
    });
    keys["copies"] = serde_json::json!({
        "description": "For each copy of the app, such as `staging`, keys that replace those of the spec. `null` removes one.",
        "type": "object",
        "additionalProperties": {"type": "object"}
    });
    keys["release"] = serde_json::json!({
        "description": "A command that runs once before a release of the app changes any group, such as a migration.",
        "anyOf": [command, {
            "type": "object",
            "properties": {
                "in": {"description": "The group whose files or image, environment and user it gets.", "type": "string"},
                "command": command
            },
            "required": ["command"],
            "additionalProperties": false
        }]
    });
}

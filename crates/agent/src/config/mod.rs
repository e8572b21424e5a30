//! The agent's settings, from flags, environment variables and the settings file, in this order of precedence.

pub mod dns;
pub mod jobs;
pub(crate) mod listen;
pub mod registry;
mod value;
mod worker;

use crate::gossip::{self, GossipFlags, GossipSettings};
use crate::quota::Quota;
use clap::Args;
use jobs::JobSettings;
pub use jobs::WorkerFlags;
pub use listen::ListenAddress;
use listen::ListenPolicy;
use registry::{RegistryFlags, RegistrySettings};
use regrow_api::access::Rates;
use regrow_client::credentials::{Access, Endpoints};
use regrow_client::exit::Failure;
use regrow_client::host::node_name;
use regrow_client::keys::Folder;
use regrow_encryption::MasterKeySource;
use regrow_model::Name;
use regrow_model::access::LocalUsers;
use regrow_text::Secret;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::num::NonZeroU32;
use std::path::{Path, PathBuf};
use value::{comma_list, masked, one_or_many, secret};
use worker::WorkerSettings;

/// Default of `--http`.
const HTTP_DEFAULT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 8500);

/// Default of `--http-rate`: far above what people and scripts send.
const HTTP_RATE_DEFAULT: u32 = 1_000;

/// Default of `--etcd`: etcd's own port.
const ETCD_DEFAULT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 2379);

/// Default of `--rpc`: the port of Serf's RPC.
const RPC_DEFAULT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 7373);

/// Default of `--member-prefix`.
const MEMBER_PREFIX_DEFAULT: &str = "/members/";
/// Longest prefix: with the name of a member, it must fit into a key of etcd.
const MEMBER_PREFIX_BYTES_MAX: usize = 256;

/// The agent's flags. All are also keys of the settings file (`--config`), and most are `REGROW_…` variables.
#[derive(Args, Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default, rename_all = "kebab-case")]
pub struct Flags {
    /// Name of this node. Default: the host's name
    #[arg(long, env = "REGROW_NODE", value_name = "NAME")]
    pub node: Option<String>,
    /// IP address at which instances listen and are checked. Default: 127.0.0.1 if only this machine reaches the agent, else the address that this node uses towards the others
    #[arg(long, env = "REGROW_ADDRESS", value_name = "IP")]
    pub address: Option<IpAddr>,
    /// --address is this machine's public IPv4 address by one-to-one NAT. It needs root and the private network
    #[arg(long, env = "REGROW_BEHIND_NAT")]
    pub behind_nat: bool,
    /// Address of the HTTP API and web page as IP:PORT, or `off`. Port 0 picks a free port. Default: 127.0.0.1:8500
    #[arg(long, env = "REGROW_HTTP", value_name = "IP:PORT")]
    pub http: Option<ListenAddress>,
    /// Address of the etcd API as IP:PORT, or `off`. Port 0 picks a free port. Default: 127.0.0.1:2379, or `off` with --store or --control
    #[arg(long, env = "REGROW_ETCD", value_name = "IP:PORT")]
    pub etcd: Option<ListenAddress>,
    /// Second address of the etcd API, for etcd 2 clients that expect 127.0.0.1:4001. Default: off
    #[arg(long, env = "REGROW_ETCD_LEGACY", value_name = "IP:PORT")]
    pub etcd_legacy: Option<ListenAddress>,
    /// Use an external store: URLs of an etcd cluster, or of another agent's etcd API, as http://IP:PORT[,…]. Default: host the store in this agent
    #[arg(long, env = "REGROW_STORE", value_name = "URL[,URL]")]
    pub store: Option<Endpoints>,
    /// Be a worker of these control nodes: the URLs of their HTTP APIs, as https://IP:8500[,…]. Default: be a control node
    #[arg(long, env = "REGROW_CONTROL", value_name = "URL[,URL]")]
    #[serde(deserialize_with = "value::urls")]
    pub control: Option<Endpoints>,
    /// The credentials for a store elsewhere.
    #[command(flatten)]
    #[serde(flatten)]
    pub access: Access,
    /// Host the store in this agent, which is the default without --store
    #[arg(long, env = "REGROW_SERVER", conflicts_with = "store")]
    pub server: bool,
    /// Size limit of the hosted store, from 1MiB to 64GiB. Above it, users' writes are refused. Default: 2GiB
    #[arg(long, env = "REGROW_QUOTA_BACKEND_BYTES", value_name = "SIZE")]
    #[serde(rename = "quota-backend-bytes")]
    pub quota_backend_bytes: Option<Quota>,
    /// The master key of secrets: a file, `command:COMMAND`, or `credential:NAME` of systemd. Without it, the credential regrow-master-key or /etc/regrow/master.key
    #[arg(long, env = "REGROW_MASTER_KEY_FROM", value_name = "SOURCE", hide_env_values = true)]
    #[serde(rename = "master-key")]
    pub master_key: Option<MasterKeySource>,
    /// Exchange keys with other nodes: all get the master key, and three the key of the certificate authority
    #[arg(long, env = "REGROW_SHARE_KEYS")]
    pub share_keys: bool,
    /// Address for gossip as IP:PORT, UDP and TCP, or `off`. Port 0 picks a free port. Default: 127.0.0.1:7946
    #[arg(long, env = "REGROW_GOSSIP", value_name = "IP:PORT")]
    pub gossip: Option<ListenAddress>,
    /// Members to join at the start, as HOST[:PORT], separated by commas
    #[arg(long, env = "REGROW_JOIN", value_name = "ADDR", value_delimiter = ',')]
    #[serde(deserialize_with = "comma_list")]
    pub join: Vec<String>,
    /// Tag of this node as NAME=VALUE; can be repeated
    #[arg(long, value_name = "NAME=VALUE")]
    #[serde(deserialize_with = "one_or_many")]
    pub tag: Vec<String>,
    /// Address at which other members reach this node, as IP[:PORT]. Default: the --gossip address
    #[arg(long, env = "REGROW_ADVERTISE", value_name = "IP")]
    pub advertise: Option<String>,
    /// Prefix of the keys that list the alive members in the store, or `off`. Default: /members/
    #[arg(long, env = "REGROW_MEMBER_PREFIX", value_name = "PREFIX")]
    pub member_prefix: Option<String>,
    /// File with gossip encryption keys, in base64, one per line. The first encrypts, all decrypt. Default: keys/gossip.key in the data folder, if it exists
    #[arg(long, env = "REGROW_ENCRYPT", value_name = "FILE")]
    pub encrypt: Option<PathBuf>,
    /// Script to run for events, as SCRIPT or EVENT[,EVENT]=SCRIPT, such as member-join,user:deploy=./deploy.sh; can be repeated
    #[arg(long, value_name = "HANDLER")]
    #[serde(deserialize_with = "one_or_many")]
    pub event_handler: Vec<String>,
    /// The limits of gossip's messages.
    #[command(flatten)]
    #[serde(flatten)]
    pub message_limits: gossip::MessageLimits,
    /// Address of Serf's RPC as IP:PORT, or `off`. Port 0 picks a free port. Default: 127.0.0.1:7373
    #[arg(long, env = "REGROW_RPC", value_name = "IP:PORT")]
    pub rpc: Option<ListenAddress>,
    /// Authentication key that clients of Serf's RPC must send. Default: none
    #[arg(long, env = "REGROW_RPC_AUTH", value_name = "KEY", hide_env_values = true, value_parser = secret)]
    #[serde(deserialize_with = "masked")]
    pub rpc_auth: Option<Secret>,
    /// The flags of DNS and the registry.
    #[command(flatten)]
    #[serde(flatten)]
    pub registry: RegistryFlags,
    /// Access of other users on this machine while the agent has no TLS keys: none, status (see the status and the services), keys (also read and write the store's keys outside /regrow/), services (also register endpoints), reader, operator or admin. Default: status
    #[arg(long, env = "REGROW_LOCAL_USERS", value_name = "WHAT")]
    pub local_users: Option<LocalUsers>,
    /// Requests a second to the HTTP listener, for each client and each login; 0: no limit. Root, the agent's user and other nodes have none. Default: 1000
    #[arg(long, env = "REGROW_HTTP_RATE", value_name = "N")]
    pub http_rate: Option<u32>,
    /// The same for the etcd API. Default: 0
    #[arg(long, env = "REGROW_ETCD_RATE", value_name = "N")]
    pub etcd_rate: Option<u32>,
    /// Maximum number of parallel job runs on this node, 0 to 4096. Default: 8 if this agent hosts the store, 0 with --store
    #[arg(long, env = "REGROW_JOBS", value_name = "N")]
    pub jobs: Option<u32>,
    /// The flags of the queue and the worker.
    #[command(flatten)]
    #[serde(flatten)]
    pub work: WorkerFlags,
    /// Allow listeners on addresses other than loopback without TLS keys. Other machines then have access without credentials
    #[arg(long, env = "REGROW_INSECURE")]
    pub insecure: bool,
    /// YAML file with these settings, under the names of their flags
    #[arg(long, env = "REGROW_CONFIG", value_name = "FILE")]
    #[serde(skip)]
    pub config: Option<PathBuf>,
}

/// The settings that an agent runs with.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The name of this node.
    pub node: Name,
    /// `None`: it depends on who reaches this agent.
    pub address: Option<IpAddr>,
    pub(crate) is_behind_nat: bool,
    /// The data folder.
    pub data: PathBuf,
    pub(crate) http: Option<SocketAddr>,
    pub(crate) etcd: Option<SocketAddr>,
    pub(crate) etcd_legacy: Option<SocketAddr>,
    /// `None`: this is a control node.
    pub worker: Option<WorkerSettings>,
    /// `None`: this agent hosts the store, or is a worker.
    pub store: Option<Endpoints>,
    /// Size limit of the store that this agent hosts, or could host.
    pub quota: Quota,
    pub(crate) master_key: MasterKeySource,
    pub(crate) share_keys: bool,
    /// The credentials for a store elsewhere.
    pub access: Access,
    pub(crate) gossip: Option<GossipSettings>,
    /// Prefix of the keys that list members; `None`: they are not listed.
    pub(crate) member_prefix: Option<String>,
    pub(crate) rpc: Option<SocketAddr>,
    /// The key that clients of Serf's RPC must send.
    pub rpc_auth: Option<Secret>,
    /// Access of other users on this machine while there are no keys.
    pub(crate) local_users: LocalUsers,
    /// Listeners accept other machines without credentials while there are no keys.
    pub(crate) insecure: bool,
    pub(crate) rates: Rates,
    /// Those of the queue and the worker.
    pub jobs: JobSettings,
    /// Those of DNS and the registry.
    pub registry: RegistrySettings,
    /// `None`: clients are not asked for credentials.
    pub keys: Option<Folder>,
}

impl Settings {
    /// The tags that this node starts with.
    pub(crate) fn tags(&self) -> BTreeMap<String, String> {
        let of_worker = self.worker.as_ref().map(|worker| worker.tags.clone());
        of_worker.or_else(|| self.gossip.as_ref().map(GossipSettings::tags)).unwrap_or_default()
    }
}

impl Flags {
    /// Whether they name other nodes that have the store.
    pub fn has_upstream(&self) -> bool {
        self.store.is_some() || self.control.is_some()
    }

    /// Resolves the settings: flags and variables, then the file, then defaults.
    pub fn settle(mut self, data: PathBuf) -> Result<Settings, Failure> {
        let file = match &self.config {
            Some(path) => read(path)?,
            None => Flags::default(),
        };
        let keys = Folder::found(&data);
        let worker = WorkerSettings::take(&mut self, &file, keys.as_ref())?;
        let node = node_name(self.node.or(file.node).as_deref())?;
        let insecure = self.insecure || file.insecure;
        let guard = &ListenPolicy { data: data.clone(), node: node.clone(), keyed: keys.is_some(), insecure };
        let http = self.http.or(file.http).unwrap_or(ListenAddress::At(HTTP_DEFAULT)).open("HTTP", "--http", guard)?;
        let etcd_legacy =
            self.etcd_legacy.or(file.etcd_legacy).unwrap_or(ListenAddress::Off).open("etcd", "--etcd-legacy", guard)?;
        if file.server && file.store.is_some() {
            return Err(Failure::usage("the settings file has both `server` and `store`: remove one of them"));
        }
        let hosted = self.server || file.server && self.store.is_none();
        let store = self.store.or(file.store).filter(|_| !hosted);
        // Clients of an external store connect to it directly.
        let etcd =
            if store.is_some() || worker.is_some() { ListenAddress::Off } else { ListenAddress::At(ETCD_DEFAULT) };
        let etcd = self.etcd.or(file.etcd).unwrap_or(etcd).open("etcd", "--etcd", guard)?;
        let access = self.access.or(file.access).or_of(&data);
        let gossip = match self.gossip.or(file.gossip).unwrap_or(ListenAddress::At(gossip::DEFAULT)) {
            ListenAddress::Off => None,
            ListenAddress::At(at) => {
                let either = |flags: Vec<String>, file| if flags.is_empty() { file } else { flags };
                let said = GossipFlags {
                    join: either(self.join, file.join),
                    tags: either(self.tag, file.tag),
                    advertise: self.advertise.or(file.advertise),
                    encrypt: self.encrypt.or(file.encrypt),
                    handlers: either(self.event_handler, file.event_handler),
                    limits: self.message_limits.or(file.message_limits),
                };
                Some(said.settle(at, guard)?)
            }
        };
        let member_prefix = member_prefix(self.member_prefix.or(file.member_prefix))?;
        let rpc_auth = self.rpc_auth.or(file.rpc_auth);
        let rpc = self.rpc.or(file.rpc).unwrap_or(ListenAddress::At(RPC_DEFAULT));
        let guard = &ListenPolicy {
            insecure: insecure || rpc_auth.is_some(),
            keyed: keys.is_some(),
            data: data.clone(),
            node: node.clone(),
        };
        let rpc = rpc.open("RPC", "--rpc", guard)?;
        let jobs = self.work.or(file.work).settle(self.jobs.or(file.jobs), store.is_none())?;
        let local_users = self.local_users.or(file.local_users).unwrap_or_default();
        // An agent that has left port 8500 to Consul, or to another agent, must not take 8600 from it after an upgrade.
        let is_dns_default =
            local_users != LocalUsers::Nothing && http.is_some_and(|it| it.port() == HTTP_DEFAULT.port());
        Ok(Settings {
            master_key: self.master_key.or(file.master_key).unwrap_or_default(),
            share_keys: keys.is_some() && (self.share_keys || file.share_keys),
            quota: self.quota_backend_bytes.or(file.quota_backend_bytes).unwrap_or_default(),
            node,
            address: self.address.or(file.address),
            is_behind_nat: self.behind_nat || file.behind_nat,
            data,
            http,
            etcd,
            etcd_legacy,
            worker,
            store,
            access,
            gossip,
            member_prefix,
            rpc,
            rpc_auth,
            insecure,
            rates: Rates {
                http: NonZeroU32::new(self.http_rate.or(file.http_rate).unwrap_or(HTTP_RATE_DEFAULT)),
                etcd: self.etcd_rate.or(file.etcd_rate).and_then(NonZeroU32::new),
            },
            local_users,
            registry: self.registry.settle(file.registry, is_dns_default)?,
            jobs,
            keys,
        })
    }
}

/// Resolves `--member-prefix`.
fn member_prefix(said: Option<String>) -> Result<Option<String>, Failure> {
    let prefix = said.unwrap_or_else(|| MEMBER_PREFIX_DEFAULT.to_owned());
    if prefix == "off" {
        return Ok(None);
    }
    if prefix.is_empty() || prefix.len() > MEMBER_PREFIX_BYTES_MAX {
        return Err(Failure::usage(format!(
            "--member-prefix: the prefix has {} bytes, but must have 1 to {MEMBER_PREFIX_BYTES_MAX}; to turn the list off, write `off`",
            prefix.len()
        )));
    }
    if prefix.starts_with(regrow_model::key::ROOT) {
        return Err(Failure::usage(format!(
            "--member-prefix: `{prefix}` is reserved for Regrow: choose a prefix outside {}, such as {MEMBER_PREFIX_DEFAULT}",
            regrow_model::key::ROOT
        )));
    }
    Ok(Some(prefix))
}

/// Reads a settings file.
pub fn read(path: &Path) -> Result<Flags, Failure> {
    let text = regrow_text::read(path).map_err(|error| Failure::usage(format!("--config: {error}")))?;
    // The message does not quote the lines around the error, because they can contain secrets.
    serde_saphyr::from_str_with_options(&text, serde_saphyr::options! { coerce_quoted_scalars: true })
        .map(Option::unwrap_or_default)
        .map_err(|error| Failure::usage(format!("{}: {}", path.display(), error.without_snippet())))
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[derive(clap::Parser)]
    struct Line {
        #[command(flatten)]
        flags: Flags,
    }

    fn file(text: &str) -> Result<Flags, String> {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("agent.yaml");
        std::fs::write(&path, text).expect("written");
        read(&path).map_err(|failure| failure.to_string())
    }

    /// Every flag of the agent is a key of the settings file.
    #[test]
    fn flags_are_keys() {
        let command = Line::command();
        let mut seen = 0;
        for flag in command.get_arguments().filter_map(|flag| flag.get_long()) {
            if matches!(flag, "config" | "help") {
                continue;
            }
            let value = match flag {
                "address" => "10.0.0.11",
                "http" | "etcd" | "etcd-legacy" | "gossip" | "rpc" | "dns" => "127.0.0.1:0",
                "server" | "insecure" | "share-keys" | "behind-nat" => "true",
                "jobs" | "http-rate" | "etcd-rate" => "3",
                "local-users" => "keys",
                limit if limit.ends_with("-limit") => "700",
                size if size.ends_with("-bytes") => "2GiB",
                "drain" | "dns-ttl" => "10s",
                _ => "text",
            };
            file(&format!("{flag}: {value}\n")).unwrap_or_else(|error| panic!("{flag}: {error}"));
            seen += 1;
        }
        assert!(seen > 20, "{seen} flags");
        let several = file("event-handler: [a.sh, member-join=b.sh]\nrpc-auth: hunter2\njobs: '3'\n").expect("a list");
        assert_eq!(several.event_handler.len(), 2);
        assert_eq!(several.rpc_auth, Some(Secret::new("hunter2")));
        assert!(!format!("{several:?}").contains("hunter2"));
        let once = file("event-handler: a.sh\njoin: 10.0.0.11, 10.0.0.12\nlabel:\n").expect("one value alone");
        assert_eq!((once.event_handler.len(), once.join.len(), once.work.label.len()), (1, 2, 0));
    }

    /// The settings file of the packages names every flag, with the default that its help has, and each line works.
    #[test]
    fn packages_have_every_setting() {
        let text = include_str!("../../../../packaging/agent.yaml");
        file(text).expect("as it is installed");
        let lines: Vec<&str> = text.lines().collect();
        let settings = lines.windows(2).filter_map(|pair| Some((pair[0], pair[1].strip_prefix('#')?)));
        let settings = settings.filter(|(_, line)| !line.starts_with([' ', '#']));
        let mut named = BTreeMap::new();
        for (above, setting) in settings {
            assert!(above.starts_with("# ") && above.ends_with('.'), "{setting} has no explanation: {above}");
            file(setting).unwrap_or_else(|error| panic!("{setting}: {error}"));
            let (name, value) = setting.split_once(':').expect("NAME: VALUE");
            assert!(named.insert(name, value.trim()).is_none(), "{name} is there twice");
        }
        for flag in Line::command().get_arguments() {
            let name = flag.get_long().expect("no flag is only a letter");
            if matches!(name, "config" | "help") {
                continue;
            }
            let value = named.remove(name).unwrap_or_else(|| panic!("packaging/agent.yaml has no `{name}`"));
            let help = flag.get_help().map(ToString::to_string).unwrap_or_default();
            if !matches!(value, "" | "[]" | "false") {
                assert!(help.contains(&format!("Default: {value}")), "{name}: {value} is not the default: {help}");
            }
        }
        assert!(named.is_empty(), "packaging/agent.yaml has settings that are none: {named:?}");
    }

    /// Passwords in the URLs of a store are removed.
    #[test]
    fn urls_without_passwords() {
        let store: Endpoints = "http://root:hunter2@10.0.0.1:2379/, https://10.0.0.2:2379".parse().expect("two URLs");
        assert_eq!(store.0, ["http://10.0.0.1:2379/", "https://10.0.0.2:2379"]);
        assert_eq!(regrow_text::url::without_password("unix:/run/a@b.sock"), "unix:/run/a@b.sock");
    }

    /// A file from Notepad is read; and errors do not repeat secrets from the file.
    #[test]
    fn settings_as_people_save_them() {
        assert_eq!(file("\u{feff}node: web-1\r\n").expect("read").node.as_deref(), Some("web-1"));
        for wrong in
            ["rpc-auth: hunter2\nhtpt: off\n", "rpc-auth: hunter2\nhttp: yes\n", "rpc-auth: hunter2\n\thttp: off\n"]
        {
            let said = file(wrong).expect_err(wrong);
            assert!(said.contains("agent.yaml") && !said.contains("hunter2"), "{said}");
        }
    }
}

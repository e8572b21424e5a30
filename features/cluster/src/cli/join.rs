//! `regrow node init` and `regrow node join`, which run on the new machine.

use super::machines::parse_tag;
use super::waiting::retry;
use crate::client::handshake;
use crate::client::local::LocalMachine;
use crate::decide::settings::{NodeSettings, Upstream};
use crate::decide::token::{MARK, Token, fingerprint};
use crate::wire::{Admission, JOIN, JoinRequest};
use clap::Args;
use regrow_agent::gossip::source_address;
use regrow_client::confirm::{ask_hidden, can_ask};
use regrow_client::credentials::SYSTEM_DATA;
use regrow_client::exit::{Code, Failure, say};
use regrow_client::host::node_name;
use regrow_client::keys::{
    self, Authority, CA, CRL, CertificateRequest, Folder, GOSSIP, NODE, NODE_KEY, signing_request,
};
use regrow_client::target::Target;
use regrow_encryption::Key;
use regrow_text::Secret;
use std::io::Read;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs, UdpSocket};
use std::path::{Path, PathBuf};
use std::time::Duration;

const SYSTEM_CONFIG: &str = "/etc/regrow/agent.yaml";
const CERTIFICATE_LIFETIME: Duration = Duration::from_secs(365 * 86_400);

/// Make this machine the first node of a new cluster
///
/// Creates the cluster's keys, writes the agent's settings, installs etcd and HAProxy,
/// and starts the agent. Other machines then join by `regrow node token`. With ssh,
/// `regrow node add` does all that for you.
///
/// If keys/ in the data folder has the ca.* files of a lost cluster, it keeps that
/// authority, and the store that `regrow store restore` has put there.
///
/// Example:
///   regrow node init --address 10.0.0.1
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Init {
    #[command(flatten)]
    node: NodeFlags,
}

/// Make this machine a node, with a token from `regrow node token`
///
/// Creates this node's private key, gets its certificate and the cluster's keys, writes
/// the agent's settings, installs etcd and HAProxy, and starts the agent. It can be
/// repeated: on a node of the token's cluster it only makes sure that the agent runs.
///
/// Examples:
///   regrow node join join.token
///   REGROW_JOIN_TOKEN=rgwj_… regrow node join --tag zone=b
///   regrow node join join.token --moved --address 10.0.0.13
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Join {
    /// File with the token. Default: the variable REGROW_JOIN_TOKEN, else standard input
    file: Option<PathBuf>,
    /// Ask this agent instead of those that the token names
    #[arg(long, value_name = "IP:PORT")]
    via: Option<SocketAddr>,
    /// How long to try while the cluster does not answer
    #[arg(long, value_name = "TIME", default_value = "2m", value_parser = humantime::parse_duration)]
    wait: Duration,
    /// This machine is a node whose address has changed, or whose store has another address. It keeps its name and its data
    #[arg(long, requires = "address")]
    moved: bool,
    #[command(flatten)]
    node: NodeFlags,
}

#[derive(Args)]
pub(super) struct NodeFlags {
    /// Name of this node. Default: the one in the settings, else the host's name
    #[arg(long, value_name = "NAME")]
    node: Option<String>,
    /// IP address at which other nodes reach this one. Default: the one in the settings, else that of the route to them
    #[arg(long, value_name = "IP")]
    address: Option<IpAddr>,
    /// --address is this machine's public IPv4 address by one-to-one NAT. The cluster needs its private network for that
    #[arg(long, requires = "address")]
    behind_nat: bool,
    /// Tag of this node, for placement; can be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = parse_tag)]
    tag: Vec<String>,
    /// Only write keys and settings: install nothing, and start no agent
    #[arg(long)]
    no_service: bool,
    /// With --no-service, the agent's settings file
    #[arg(long, value_name = "FILE", default_value = SYSTEM_CONFIG, requires = "no_service")]
    config: PathBuf,
}

/// The cluster's response to a machine that asks to join.
enum Outcome {
    Admitted(NodeSettings, Admission),
    /// The certificate is for the key that the node has already.
    Moved(NodeSettings, Admission),
    /// Its certificate is not revoked, so nothing was asked.
    AlreadyNode,
}

impl Init {
    pub(super) async fn run(self, target: &Target) -> Result<(), Failure> {
        let machine = self.node.open(target)?;
        let existing = Folder::found(&machine.data);
        if existing.as_ref().is_some_and(|folder| folder.path(NODE).exists()) {
            self.node.check_unchanged(&machine)?;
            return finish(&machine, false).await;
        }
        let settings = self.node.settings(&machine, None)?;
        let wanted = first_certificate(&settings)?;
        match existing {
            // A node of a running cluster that has lost its certificate must not become a second cluster.
            Some(folder) if machine.data.join("store.json").exists() || machine.flags.has_upstream() => {
                let why = format!("this machine is a node, and {} is missing", folder.path(NODE).display());
                return Err(
                    Failure::new(Code::Refused, why).with_hint("`regrow key node` on another node issues new keys")
                );
            }
            Some(restored) => {
                let authority = Authority::open(&restored)?;
                restored.create()?;
                machine.write_settings(&settings)?;
                keys::create_node_keys(&restored, &authority, &wanted)?;
            }
            None => {
                machine.check_unused().await?;
                machine.discard_staged()?;
                machine.staging.create()?;
                keys::found(&machine.staging, &wanted)?;
                let master_key = machine.master_keys().read().is_err().then(Key::generate);
                machine.commit(&settings, master_key.as_slice(), &[]).await?;
            }
        }
        finish(&machine, true).await?;
        let (master, keys) = (machine.master_keys(), Folder::of(&machine.data));
        say(format!("Keep a copy of {} and {} in a safe place.", master.source(), keys.path("ca.*").display()));
        Ok(())
    }
}

impl Join {
    pub(super) async fn run(self, target: &Target) -> Result<(), Failure> {
        let token = Token::parse(self.read_token(target).await?.expose()).map_err(Failure::usage)?;
        let machine = self.node.open(target)?;
        match Folder::found(&machine.data) {
            None => machine.check_unused().await?,
            Some(own) if fingerprint(&keys::certificates(&own.path(CA))?) == token.authority => {}
            Some(_) => {
                let hint = format!("to move it, remove it there, and move {} away", machine.data.display());
                return Err(Failure::new(Code::Refused, "this machine is a node of another cluster than the token's")
                    .with_hint(hint));
            }
        }
        let admitted = retry(self.wait, async || self.ask_any(&token, &machine).await).await?;
        let (settings, admission) = match admitted {
            Outcome::Admitted(settings, admission) => (settings, admission),
            Outcome::Moved(settings, admission) => return finish_move(&machine, settings, &admission).await,
            Outcome::AlreadyNode => {
                self.node.check_unchanged(&machine)?;
                return finish(&machine, false).await;
            }
        };
        machine.staging.write(NODE, &admission.certificate)?;
        admission.gossip_key.iter().try_for_each(|key| machine.staging.write(GOSSIP, &format!("{key}\n")))?;
        let master_keys: Vec<Key> = admission.master_keys.iter().filter_map(|text| Key::parse(text)).collect();
        let settings = NodeSettings { upstream: upstream(&admission), shares_keys: admission.shares_keys, ..settings };
        machine.commit(&settings, &master_keys, &[]).await?;
        finish(&machine, true).await
    }

    async fn read_token(&self, target: &Target) -> Result<Secret, Failure> {
        match (self.file.as_deref().filter(|file| *file != Path::new("-")), std::env::var("REGROW_JOIN_TOKEN")) {
            (Some(file), _) if file.to_string_lossy().contains(MARK) => Err(Failure::usage(
                "other users can see a command's arguments: give the token in a file, in REGROW_JOIN_TOKEN or on standard input",
            )),
            (Some(file), _) => Secret::read(file).map_err(Failure::usage),
            (None, Ok(text)) if self.file.is_none() => Ok(Secret::new(text)),
            (None, _) if let (None, Some(file)) = (&self.file, &target.access.token_file) => {
                Secret::read(file).map_err(Failure::usage)
            }
            (None, _) if can_ask() => ask_hidden("Join token").await,
            (None, _) => {
                let mut bytes = Vec::new();
                std::io::stdin().take(Secret::BYTES_MAX).read_to_end(&mut bytes).map_err(Failure::usage)?;
                Secret::decode(bytes).map_err(Failure::usage)
            }
        }
    }

    /// Asks one agent after the other.
    async fn ask_any(&self, token: &Token, machine: &LocalMachine) -> Result<Outcome, Failure> {
        let mut failures = Vec::new();
        for agent in self.agents(token, machine) {
            match self.ask(token, &agent, machine).await {
                Ok(admitted) => return Ok(admitted),
                Err(failure) => failures.push(failure),
            }
        }
        // A refusal says more than an agent that is down.
        failures.sort_by_key(|failure| failure.code as u8);
        failures.dedup();
        let lines: Vec<&str> = failures.iter().map(Failure::summary).collect();
        Err(Failure::new(failures.first().map_or(Code::Usage, |first| first.code), lines.join("\n  ")))
    }

    fn agents(&self, token: &Token, machine: &LocalMachine) -> Vec<String> {
        if let Some(via) = self.via {
            return vec![via.to_string()];
        }
        // If this node hosts the store, the token may name only its former address.
        let own = machine.own_api().filter(|_| self.moved && !machine.flags.has_upstream());
        own.iter().map(SocketAddr::to_string).chain(token.agents.iter().cloned()).collect()
    }

    async fn ask(&self, token: &Token, agent: &str, machine: &LocalMachine) -> Result<Outcome, Failure> {
        let client = handshake::connect(token, agent, &machine.staging).await;
        let (revoked, _) = keys::revoked_serials(&machine.staging.path(CRL))?;
        let own = Folder::found(&machine.data).map(|folder| folder.certificate(NODE)).transpose()?;
        let valid = own.map(|(_, certificate)| certificate).filter(|own| !revoked.contains(&own.raw_serial));
        // A node starts also while its cluster is down.
        let is_last = self.via.is_some() || token.agents.last().is_some_and(|last| last == agent);
        if valid.is_some() && !self.moved && (client.is_ok() || is_last) {
            return Ok(Outcome::AlreadyNode);
        }
        let client = client?;
        let settings = self.node.settings(machine, agent.to_socket_addrs().ok().and_then(|mut all| all.next()))?;
        let key_folder = match &valid {
            Some(own) if own.subject != settings.node.as_str() => {
                let why = format!("this machine is the node {}, and a node cannot be renamed", own.subject);
                return Err(Failure::new(Code::Refused, why));
            }
            Some(_) => &Folder::of(&machine.data),
            None => &machine.staging,
        };
        let request = JoinRequest {
            token: token.to_text().expose().to_owned(),
            node: settings.node.clone(),
            address: settings.address,
            signing_request: signing_request::create(key_folder, NODE_KEY)?,
            can_be_worker: true,
        };
        let admission = client.post(JOIN, &request).await?;
        Ok(if valid.is_some() { Outcome::Moved(settings, admission) } else { Outcome::Admitted(settings, admission) })
    }
}

impl NodeFlags {
    pub(super) fn open(&self, target: &Target) -> Result<LocalMachine, Failure> {
        let data = target.data.clone().unwrap_or_else(|| SYSTEM_DATA.into());
        if !self.no_service && (data != Path::new(SYSTEM_DATA) || !rustix::process::geteuid().is_root()) {
            return Err(Failure::usage(format!("the service needs root, and the data folder {SYSTEM_DATA}"))
                .with_hint("to start the agent yourself, add --no-service"));
        }
        LocalMachine::open(data, self.config.clone(), !self.no_service)
    }

    /// Refuses a machine with a node's keys whose name or address is not that node's.
    pub(super) fn check_unchanged(&self, machine: &LocalMachine) -> Result<(), Failure> {
        let node = Folder::of(&machine.data).certificate(NODE)?.1.subject;
        let is_own = |ip: IpAddr| machine.flags.behind_nat || UdpSocket::bind((ip, 0)).is_ok();
        let is_moved = |ip: &IpAddr| !is_own(*ip) || self.address.is_some_and(|given| given != *ip);
        let difference =
            match (self.node.as_ref().filter(|name| **name != node), machine.flags.address.filter(is_moved)) {
                (Some(name), _) => format!("not those of {name}"),
                (None, Some(address)) => format!("whose address is {address}"),
                (None, None) => return Ok(()),
            };
        Err(Failure::new(Code::Refused, format!("this machine has the keys of {node}, {difference}")).with_hint(format!("if it is a copy, remove {}; if its address has changed, add --moved; to rename it, run `regrow node remove {node}` first", machine.data.display())))
    }

    /// The settings of a first node. `towards`: another node.
    pub(super) fn settings(
        &self,
        machine: &LocalMachine,
        towards: Option<SocketAddr>,
    ) -> Result<NodeSettings, Failure> {
        let address = self.address.or(machine.flags.address).or_else(|| source_address(towards).ok());
        let address = address
            .ok_or_else(|| Failure::usage("this machine has no default route: give its address with --address IP"))?;
        let is_behind_nat = self.behind_nat || self.address.is_none() && machine.flags.behind_nat;
        if is_behind_nat && address.is_ipv6() {
            return Err(Failure::usage("--behind-nat needs an IPv4 address"));
        }
        if !is_behind_nat && UdpSocket::bind((address, 0)).is_err() {
            let hint = "give one with --address IP; for the public address of one-to-one NAT, add --behind-nat";
            return Err(Failure::usage(format!("{address} is no address of this machine: {hint}")));
        }
        let node = node_name(self.node.as_deref().or(machine.flags.node.as_deref()))?;
        Ok(NodeSettings {
            node,
            address,
            is_behind_nat,
            upstream: Upstream::None,
            shares_keys: true,
            tags: self.tag.clone(),
        })
    }
}

pub(super) fn first_certificate(settings: &NodeSettings) -> Result<CertificateRequest, Failure> {
    let subject = settings.node.to_string();
    let names = keys::names(&subject, &[settings.address.to_string()])?;
    Ok(CertificateRequest { subject, purpose: keys::Purpose::Node, names, lifetime: CERTIFICATE_LIFETIME })
}

fn upstream(admission: &Admission) -> Upstream {
    if admission.control.is_empty() {
        Upstream::Store(admission.store.join(","))
    } else {
        Upstream::Control(admission.control.join(","))
    }
}

async fn finish_move(machine: &LocalMachine, settings: NodeSettings, admission: &Admission) -> Result<(), Failure> {
    let (_, former) = Folder::of(&machine.data).certificate(NODE)?;
    let is_admitted_as_worker = !admission.control.is_empty();
    if former.is_of_worker() != is_admitted_as_worker {
        return Err(Failure::new(
            Code::Refused,
            "the join token is for the other role, and a node that moves keeps its own",
        ));
    }
    let upstream = if machine.flags.has_upstream() { upstream(admission) } else { Upstream::None };
    let settings = NodeSettings { upstream, shares_keys: admission.shares_keys, ..settings };
    machine.commit_move(&settings, &admission.certificate).await?;
    machine.start().await?;
    say(format!("The node {} has the address {} now.", settings.node, settings.address));
    Ok(())
}

pub(super) async fn finish(machine: &LocalMachine, is_new: bool) -> Result<(), Failure> {
    machine.start().await?;
    let (_, certificate) = Folder::of(&machine.data).certificate(NODE)?;
    say(format!("This machine is the node {} {}.", certificate.subject, if is_new { "now" } else { "already" }));
    Ok(())
}

//! The cluster that machines are added to, and its context.

use super::Candidate;
use super::redundancy::MEMBERS;
use crate::cli::context::say_if_overridden;
use crate::cli::machines::whole_and_current;
use crate::client::remote::RemoteMachine;
use crate::decide::machine::Machine;
use crate::decide::ports::ClusterNetwork;
use crate::wire::{AUTHORITY, PublicAuthority};
use regrow_client::connection::Client;
use regrow_client::context::{CLUSTER_INFO, ClusterInfo, Context, LOCAL, Routes};
use regrow_client::credentials::data_folder;
use regrow_client::exit::{Code, Failure, say};
use regrow_client::keys::{self, CA, CLIENT, CLIENT_KEY, Folder, RevocationLists, parse_certificates, signing_request};
use regrow_client::target::Target;
use regrow_control::status::{NodeStatus, Status};
use regrow_model::Name;
use regrow_text::shell::quoted;
use std::net::IpAddr;
use std::time::Duration;

/// The name of a user's first context.
const FIRST: &str = "default";
const ANSWER_MAX: Duration = Duration::from_secs(15);

pub(super) struct Destination {
    /// `None`: the command runs on a node, or has `--agent`.
    context: Option<Context>,
    /// Its `ca.pem`; `None`: there is no cluster yet.
    authority: Option<String>,
    /// `None`: no agent answers yet.
    pub(super) client: Option<Client>,
    pub(super) nodes: Vec<NodeStatus>,
    /// So many control nodes it should have, before further nodes are workers.
    pub(super) control_nodes_wanted: usize,
    pub(super) is_replicated: bool,
    /// The defaults until an agent answers.
    pub(super) network: ClusterNetwork,
}

/// Why a machine that has keys cannot be added to this cluster. The text follows the machine's name.
#[derive(Debug, thiserror::Error)]
pub(super) enum MembershipError {
    #[error("its certificate /var/lib/regrow/keys/node.pem is missing or damaged")]
    NoCertificate,
    #[error(
        "it is a node of another cluster\n  to work with that one, add --cluster NAME; to move the machine, remove it \
         there, and move its /var/lib/regrow away"
    )]
    OtherCluster,
}

impl Destination {
    /// The cluster that other commands would use; else that of the first machine with keys; else a new one.
    pub(super) async fn find(
        target: &Target,
        name: Option<&Name>,
        remotes: &[&RemoteMachine],
    ) -> Result<Destination, Failure> {
        let context = choose_context(target, name)?;
        let (authority, own) = match &context {
            Some(context) if context.routes.logins.is_empty() && context.routes.agents.is_empty() => {
                (remotes.iter().map(|it| it.machine.authority.clone()).find(|text| !text.is_empty()), None)
            }
            Some(context) => {
                let authority = regrow_text::read(&context.folder.path(CA)).map_err(Failure::usage)?;
                (Some(authority), Some(Client::of_context(context.clone(), &target.access)?))
            }
            None => {
                let client = target.client()?;
                status(&client).await?;
                let info: ClusterInfo = client.get(CLUSTER_INFO).await?;
                (Some(info.authority), Some(client))
            }
        };
        let mut destination = Destination::without_nodes(context, authority);
        let members = remotes.iter().filter(|it| destination.is_cluster_of(&it.machine));
        let members: Vec<Client> = members.map(|it| it.client()).collect();
        for client in own.iter().chain(&members) {
            match status(client).await {
                Ok(Status { nodes, store_members, .. }) => {
                    let info = match client.get::<ClusterInfo>(CLUSTER_INFO).await {
                        Err(failure) if matches!(failure.code, Code::Unreachable | Code::TimedOut) => {
                            return Err(failure);
                        }
                        info => info.ok(),
                    };
                    if let Some(ClusterInfo { private_port, .. }) = info {
                        destination.network = ClusterNetwork { private_port };
                    }
                    destination.control_nodes_wanted = MEMBERS.max(store_members.len());
                    destination.is_replicated = !store_members.is_empty();
                    (destination.client, destination.nodes) = (Some(client.clone()), nodes);
                    break;
                }
                Err(failure) if members.is_empty() => {
                    return Err(failure.with_hint("to found a new cluster, add --cluster NAME"));
                }
                Err(_) => {}
            }
        }
        Ok(destination)
    }

    /// A new cluster in the place of a lost one. `authority`: the `ca.pem` of that one.
    pub(super) fn instead_of_lost(mut context: Context, authority: &str) -> Result<Destination, Failure> {
        if context.folder.path(CA).exists() && !is_for(&context, authority) {
            let why =
                format!("the context {} is for another cluster than the backup; nothing was changed", context.name);
            let hint = match contexts_for(authority).first() {
                Some(name) => format!("add `--cluster {name}`"),
                None => "add `--cluster NAME`, with a new name".to_owned(),
            };
            return Err(Failure::new(Code::Refused, why).with_hint(hint));
        }
        context.routes = Routes::default();
        Ok(Destination::without_nodes(Some(context), None))
    }

    fn without_nodes(context: Option<Context>, authority: Option<String>) -> Destination {
        Destination {
            context,
            authority,
            client: None,
            nodes: Vec::new(),
            control_nodes_wanted: MEMBERS,
            is_replicated: false,
            network: ClusterNetwork::default(),
        }
    }

    /// The running node with this name.
    pub(super) fn node(&self, name: &Name) -> Option<&NodeStatus> {
        self.nodes.iter().find(|node| node.name == *name)
    }

    /// The running node whose keys a machine has.
    pub(super) fn node_of(&self, machine: &Machine) -> Option<&NodeStatus> {
        self.node(machine.node.as_ref()?).filter(|_| self.is_cluster_of(machine))
    }

    /// The logins and addresses that the context has saved.
    pub(super) fn routes(&self) -> Routes {
        self.context.as_ref().map(|context| context.routes.clone()).unwrap_or_default()
    }

    /// Notes the nodes that firewalls were opened for, so that `node remove` closes them again.
    pub(super) fn remember_admitted(&self, nodes: impl Iterator<Item = (Name, IpAddr)>) -> Result<(), Failure> {
        let saved = self.context.as_ref().map(|context| Context::find(&context.name)).transpose()?;
        let Some(mut context) = saved.flatten() else { return Ok(()) };
        context.routes.admitted.extend(nodes);
        context.save()
    }

    /// Removes the lost nodes from a saved context.
    pub(super) fn forget_lost_nodes(&self) -> Result<(), Failure> {
        let saved = self.context.iter().find(|context| self.is_new() && context.folder.path(CA).exists());
        saved.map_or(Ok(()), Context::save)
    }

    pub(super) fn context_folder(&self) -> Option<&Folder> {
        self.context.as_ref().map(|context| &context.folder)
    }

    pub(super) fn is_new(&self) -> bool {
        self.authority.is_none()
    }

    pub(super) fn accepts(&self, machine: &Machine) -> Result<(), MembershipError> {
        match (machine.authority.is_empty(), self.is_cluster_of(machine), &machine.node) {
            (true, ..) | (false, true, Some(_)) => Ok(()),
            (false, true, None) => Err(MembershipError::NoCertificate),
            (false, false, _) => Err(MembershipError::OtherCluster),
        }
    }

    pub(super) fn announce(&self) {
        match &self.context {
            Some(context) => {
                context.announce();
                let others = Context::names().unwrap_or_default().into_iter().filter(|name| *name != context.name);
                let others = Vec::from_iter(others.map(|name| name.to_string())).join(", ");
                if self.is_new() && !others.is_empty() && !context.folder.path(CA).exists() {
                    say(format!("This is a new cluster, beside yours: {others}."));
                }
            }
            None => {
                say(format!("Cluster: the one of node {}", self.nodes.first().map_or("", |node| node.name.as_str())))
            }
        }
    }

    /// Adds a node to the context at once, so that a repeated command finds the cluster even if this node is down then.
    pub(super) async fn remember(&self, node: &Candidate) -> Result<(), Failure> {
        let Some(context) = &self.context else { return Ok(()) };
        let info: ClusterInfo = node.remote.client().get(CLUSTER_INFO).await?;
        let mut context = Context::find(&context.name)?.unwrap_or_else(|| context.clone());
        context.folder.create()?;
        context.folder.write(CA, &info.authority)?;
        context.routes.agents = info.agents;
        context.routes.logins.insert(node.plan.node.clone(), node.remote.login.clone());
        context.save()
    }

    /// Completes the context, and makes it the current one.
    pub(super) async fn save(&self, nodes: &[&Candidate], target: &Target) -> Result<(), Failure> {
        self.certify(nodes).await?;
        self.make_current(target)
    }

    /// Completes the context with a certificate for this user.
    pub(super) async fn certify(&self, nodes: &[&Candidate]) -> Result<(), Failure> {
        let Some(Context { folder, .. }) = &self.context else { return Ok(()) };
        let (authority, _) = folder.certificate(CA)?;
        if let (Ok((_, own)), Some(node)) = (folder.certificate(CLIENT), nodes.first()) {
            let public: PublicAuthority = node.remote.client().get(AUTHORITY).await?;
            let revoked =
                RevocationLists::read(public.revocations.unwrap_or_default().as_bytes()).map_err(Failure::failed)?;
            if own.is_due(keys::now()) || revoked.serials().contains(&own.raw_serial) {
                folder.remove(CLIENT).and(folder.remove(CLIENT_KEY))?;
            }
        }
        let is_certified = || folder.certificate(CLIENT).is_ok_and(|(own, _)| keys::has_signed(&authority, &own));
        for node in nodes.iter().take_while(|_| !is_certified()) {
            let (request, user) = (signing_request::create(folder, CLIENT_KEY)?, quoted(&user_name()?));
            if let Ok(certificate) = node.remote.regrow(&format!("node certify -- {user}"), &request).await {
                folder.write(CLIENT, &certificate)?;
            }
        }
        if !is_certified() {
            say(
                "None of these nodes has the authority's key, so the context has no certificate, and works through ssh.",
            );
        }
        Ok(())
    }

    pub(super) fn make_current(&self, target: &Target) -> Result<(), Failure> {
        let Some(Context { name, .. }) = &self.context else { return Ok(()) };
        // `--context` is for one command.
        if target.context.is_none() && Context::current()?.as_ref() != Some(name) {
            Context::set_current(name.as_str())?;
            say(format!("Commands on this machine now use the cluster {name}."));
        }
        if target.context.is_none() {
            say_if_overridden(target);
        }
        Ok(())
    }

    fn is_cluster_of(&self, machine: &Machine) -> bool {
        let own = parse_certificates(self.authority.as_deref().unwrap_or_default());
        parse_certificates(&machine.authority).iter().any(|authority| own.contains(authority))
    }
}

/// The saved contexts of the cluster with this `ca.pem`.
pub(super) fn contexts_for(authority: &str) -> Vec<Name> {
    let mut names = Context::names().unwrap_or_default();
    names.retain(|name| Context::open(name).is_ok_and(|context| is_for(&context, authority)));
    names
}

fn is_for(context: &Context, authority: &str) -> bool {
    let own = parse_certificates(&context.folder.read_if_there(CA).ok().flatten().unwrap_or_default());
    parse_certificates(authority).iter().any(|authority| own.contains(authority))
}

pub(super) fn choose_context(target: &Target, name: Option<&Name>) -> Result<Option<Context>, Failure> {
    let name = match name {
        Some(name) if name.as_str() == LOCAL => {
            return Err(Failure::usage("--cluster: `local` stands for the agent on this machine"));
        }
        Some(name) => name.clone(),
        None => match target.context()? {
            Some(context) => return Ok(Some(context)),
            None if target.agent.is_some() || Folder::found(&data_folder(target.data.as_deref(), false)).is_some() => {
                return Ok(None);
            }
            // An agent without keys, as from `regrow up`, is no cluster to add to.
            None => Context::current()?
                .filter(|it| it.as_str() != LOCAL)
                .unwrap_or_else(|| Name::new(FIRST).expect("a name")),
        },
    };
    Context::find(&name)?.map_or_else(|| Context::new(name), Ok).map(Some)
}

async fn status(client: &Client) -> Result<Status, Failure> {
    let status = tokio::time::timeout(ANSWER_MAX, client.get::<Status>("/api/status")).await;
    let status = status.map_err(|_| Failure::new(Code::TimedOut, "the cluster does not answer"))??;
    whole_and_current(status)
}

/// `USER@HOST`, for the audit log.
fn user_name() -> Result<String, Failure> {
    let user = std::env::var("USER").unwrap_or_else(|_| "admin".to_owned());
    let user = user.replace(|c: char| !c.is_ascii_alphanumeric(), "-");
    Ok(format!("{user}@{}", regrow_client::host::node_name(None)?))
}

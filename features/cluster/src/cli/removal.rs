//! The part of `regrow node remove` and `regrow node drain` that concerns keys.

use super::waiting::retry;
use crate::client::firewall;
use crate::client::remote::{AT_ONCE, RemoteMachine};
use crate::wire::{EXPEL, Expelled, HOLDERS, NODE_TOKENS, RETIRE, Removal};
use futures_util::StreamExt;
use regrow_client::confirm::{can_ask, confirm};
use regrow_client::connection::Client;
use regrow_client::context::{CLUSTER_INFO, ClusterInfo};
use regrow_client::exit::{Code, Failure, say};
use regrow_client::ssh::Ssh;
use regrow_client::target::Target;
use regrow_model::Name;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

const EXPEL_MAX: Duration = Duration::from_secs(30);

/// The revocation of a node that is being removed.
pub struct Expulsion {
    removal: Removal,
    /// Agents that still answer when the node has stopped.
    others: Vec<Client>,
    may_have_authority_key: bool,
    tokens: TokenPolicy,
}

/// The fate of the tokens that a removed node has made.
#[derive(Clone, Copy, PartialEq)]
pub enum TokenPolicy {
    /// They are revoked, on a terminal after a question.
    Ask,
    /// They are revoked.
    Revoke,
    /// They stay valid.
    Keep,
}

impl Expulsion {
    /// Called before the node stops, which then erases the authority's key. `None`: there is nothing to revoke it from.
    pub async fn prepare(
        target: &Target,
        client: &Client,
        node: &Name,
        tokens: TokenPolicy,
    ) -> Result<Option<Expulsion>, Failure> {
        let info: ClusterInfo = client.get(CLUSTER_INFO).await?;
        if info.authority.is_empty() {
            return Ok(None);
        }
        let urls = info.agents.iter().filter(|(name, _)| *name != node).map(|(_, urls)| Some(urls.http.clone()));
        let others = match client {
            _ if info.node != *node => vec![client.clone()],
            _ if urls.clone().next().is_none() => Vec::new(),
            Client::Context(_) => vec![client.clone()],
            Client::Ssh(_) => {
                return Err(Failure::usage(format!("{node} cannot revoke itself: give another node with --agent")));
            }
            Client::Unix(_) | Client::Tcp { .. } => {
                urls.filter_map(|agent| Target { agent, ..target.clone() }.client().ok()).collect()
            }
        };
        announce_tokens(client, node, tokens).await?;
        let removal = Removal { node: node.clone() };
        let may_have_authority_key =
            client.post::<bool>(RETIRE, &removal).await.map_or(info.shares_keys, |erased| !erased);
        Ok(Some(Expulsion { removal, others, may_have_authority_key, tokens }))
    }

    /// Called when the node has left. Returns whether the cluster knows certificates of it.
    pub async fn finish(self, target: &Target) -> Result<bool, Failure> {
        let node = &self.removal.node;
        let expelled = match retry(EXPEL_MAX, async || self.ask_any().await).await {
            Ok(expelled) => expelled,
            // The authority's key may be kept off the nodes.
            Err(failure) if matches!(failure.code, Code::Refused | Code::NotFound) => {
                say_still_valid(node, &failure.to_string());
                return Ok(false);
            }
            Err(failure) => {
                return Err(Failure::new(failure.code, format!("{node} is not revoked yet: {failure}"))
                    .with_hint("run the same command again"));
            }
        };
        if expelled.certificates == 0 {
            return Ok(false);
        }
        let gossip = if expelled.worker { "" } else { ", and the other nodes change the gossip key" };
        say(format!("The certificate of {node} is revoked{gossip}."));
        if !expelled.tokens.is_empty() {
            say(format!("Its tokens are revoked: {}", expelled.tokens.join(", ")));
        }
        let keys = match (expelled.worker, self.may_have_authority_key) {
            (true, _) => "the secrets of its instances, templates and routes",
            (false, true) => "secrets and the authority's key",
            (false, false) => "secrets",
        };
        say(format!("Its disk may still have {keys}: erase it, or replace those."));
        if let Some(mut context) = target.context()? {
            context.routes.agents.remove(node);
            context.routes.logins.remove(node);
            let address = context.routes.admitted.remove(node);
            context.save()?;
            if let Some(address) = address {
                close_firewalls(&context.routes.logins, address).await;
            }
        }
        Ok(true)
    }

    async fn ask_any(&self) -> Result<Expelled, Failure> {
        let mut result = Err(Failure::new(Code::NotFound, "no other agent can be asked"));
        for client in &self.others {
            if result.is_err() {
                result = self.ask(client).await;
            }
        }
        result
    }

    async fn ask(&self, client: &Client) -> Result<Expelled, Failure> {
        if self.tokens == TokenPolicy::Keep {
            client.post::<()>(&format!("{NODE_TOKENS}/{}/keep", self.removal.node), &()).await?;
        }
        client.post(EXPEL, &self.removal).await
    }
}

/// Removes the rules that `node add` has added for a node. A provider gives its address to other customers.
async fn close_firewalls(logins: &BTreeMap<Name, Ssh>, address: IpAddr) {
    say(format!("Closing the firewalls of the other nodes for {address}"));
    let close = async |(node, login): (&Name, &Ssh)| {
        let closed = async { firewall::shut_out(&RemoteMachine::open(login.clone(), false).await?, address).await };
        if let Err(failure) = closed.await {
            say(format!("Warning: the firewall of {node} may still admit {address}: {failure}"));
        }
    };
    futures_util::stream::iter(logins).for_each_concurrent(AT_ONCE, close).await;
}

/// Names the node's tokens before anything changes.
async fn announce_tokens(client: &Client, node: &Name, policy: TokenPolicy) -> Result<(), Failure> {
    let names = match client.get::<Vec<String>>(&format!("{NODE_TOKENS}/{node}")).await {
        Ok(names) if names.is_empty() => return Ok(()),
        Ok(names) => names.join(", "),
        Err(failure) if policy == TokenPolicy::Keep => {
            let help = "--keep-tokens needs the role admin; --keep-keys revokes nothing";
            return Err(
                Failure::new(failure.code, format!("cannot list the tokens of {node}: {failure}")).with_hint(help)
            );
        }
        Err(failure) if failure.code == Code::Refused => {
            let help = "only an admin can revoke it; with --keep-keys it leaves, and its certificate stays valid";
            return Err(Failure::new(failure.code, format!("cannot remove {node}: {failure}")).with_hint(help));
        }
        Err(_) => return Ok(()),
    };
    if policy == TokenPolicy::Keep {
        say(format!("These tokens were created on {node}, and stay valid: {names}"));
        return Ok(());
    }
    say(format!(
        "Warning: the tokens created on {node} end with it, unless you add --keep-tokens or --keep-keys: {names}"
    ));
    if policy == TokenPolicy::Ask && can_ask() {
        tokio::task::spawn_blocking(|| confirm("Go ahead?")).await.map_err(Failure::failed)??;
    }
    Ok(())
}

/// Warns if only this node has the authority's key.
pub async fn say_if_only_holder(client: &Client, node: &Name) {
    if client.get::<Vec<Name>>(HOLDERS).await.is_ok_and(|holders| holders == std::slice::from_ref(node)) {
        say(format!(
            "Only {node} has the authority's key (keys/ca.key). While it is down, no certificate is renewed and no node joins."
        ));
    }
}

fn say_still_valid(node: &Name, why: &str) {
    say(format!(
        "Warning: the certificate of {node} is not revoked: {why}\n  where keys/ca.key is, run: regrow key revoke {node}"
    ));
}

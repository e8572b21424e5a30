//! Admits a machine that has a join token.

use super::{Answered, ClusterApi, Shared};
use crate::client::agents;
use crate::decide::admission::{Earlier, admit};
use crate::decide::token::Token;
use crate::tokens;
use crate::wire::{Admission, Hop, JOIN, JoinRequest, unavailable};
use axum::Json;
use axum::body::Bytes;
use axum::extract::State;
use regrow_agent::json_key::JsonKey;
use regrow_agent::other_agents::refused;
use regrow_agent::{expulsion, issued, store_addresses};
use regrow_api::AgentError;
use regrow_api::mount::{Query, read, usage};
use regrow_client::exit::Failure;
use regrow_client::keys::{
    self, Authority, CA_KEY, CRL, CertificateInfo, CertificateRequest, NODE, Purpose, signing_request,
};
use regrow_model::Digest;
use regrow_model::access::JoinToken;
use regrow_node::clock::now;
use std::time::Duration;

/// After a revocation, the name waits at most so long for the change of the gossip key.
const EXPULSION_MAX: Duration = Duration::from_secs(90);

pub(super) async fn join(State(api): Shared, Query(hop): Query<Hop>, body: Bytes) -> Answered<Admission> {
    let request: JoinRequest = read(body)?;
    let token = Token::parse(&request.token).map_err(|error| usage(error.to_string()))?;
    // Before anything that costs, or that makes others wait.
    api.record_of(&token).await?;
    Ok(Json(match api.folder.path(CA_KEY).exists() {
        true => api.admit(&token, request).await?,
        false => agents::forward(&api.agent, JOIN, &request, hop).await?,
    }))
}

impl ClusterApi {
    async fn record_of(&self, token: &Token) -> Result<(JsonKey, JoinToken), AgentError> {
        match tokens::read(&self.agent, &token.id).await? {
            (key, Some(record)) if record.seal.is(&token.seal()) => Ok((key, record)),
            _ => Err(AgentError::Refused(
                "the join token was revoked, or has expired: `regrow node token` creates another".to_owned(),
            )),
        }
    }

    async fn admit(&self, token: &Token, request: JoinRequest) -> Result<Admission, AgentError> {
        let (agent, node) = (&self.agent, &request.node);
        let public_key = signing_request::public_key(&request.signing_request).map_err(refused)?;
        let _one_at_a_time = self.admitting.lock().await;
        let (key, record) = self.record_of(token).await?;
        let address = [request.address.to_string()];
        let (purpose, names, urls) = match record.worker {
            true => (Purpose::Worker, keys::worker_names(&address), self.control_urls(&request).await?),
            false => (Purpose::Node, keys::names(node.as_str(), &address), self.store_urls().await?),
        };
        let names = names.map_err(refused)?;
        issued::fetch(&*agent.store, &self.folder).await.map_err(unavailable)?;
        let mut issued = self.folder.issued_to_nodes();
        issued.retain(|(_, info)| info.subject == node.as_str() || info.public_key == public_key);
        let (revoked, _) = keys::revoked_serials(&self.folder.path(CRL)).map_err(refused)?;
        let is_revoked = |info: &CertificateInfo| revoked.contains(&info.raw_serial);
        let earlier =
            issued.iter().map(|(_, it)| Earlier { key: Digest::of([&*it.public_key]), is_revoked: is_revoked(it) });
        let (earlier, name) = (Vec::from_iter(earlier), node.clone());
        let is_running = agent.inspect(move |it| it.view().nodes.contains_key(&name)).await?;
        let record = admit(record, (node, Digest::of([&*public_key])), &earlier, is_running, now())
            .map_err(|error| AgentError::Refused(error.to_string()))?;
        if let Some((_, last)) = issued.last().filter(|(_, last)| is_revoked(last) && !last.is_of_worker()) {
            self.check_expelled(last).await?;
        }
        self.check_no_copy(&request).await?;
        tokens::write(key, &record).await?;

        let known =
            issued.iter().find(|(_, it)| it.public_key == public_key && it.names == names && !it.is_due(keys::now()));
        let certificate = match known {
            Some((der, _)) => keys::pem("CERTIFICATE", der),
            None => self.issue(node.to_string(), purpose, names, &public_key).map_err(refused)?,
        };
        if agent.shares_keys {
            issued::exchange(&*agent.store, &self.folder).await.map_err(unavailable)?;
        }
        tracing::info!("admitted the node {node} at {} with the join token {}", request.address, token.id);
        if record.worker {
            return Ok(Admission { certificate, control: urls, ..Admission::default() });
        }
        let gossip_key = agent.gossip.as_ref().map(|it| it.primary_key()).transpose().map_err(unavailable)?.flatten();
        Ok(Admission {
            certificate,
            gossip_key: gossip_key.map(|key| key.to_base64()),
            master_keys: super::keys::shared_master_keys(agent),
            shares_keys: agent.shares_keys,
            store: urls,
            control: Vec::new(),
        })
    }

    /// The certificate lasts as long as this node's own.
    fn issue(
        &self,
        subject: String,
        purpose: Purpose,
        names: Vec<String>,
        public_key: &[u8],
    ) -> Result<String, Failure> {
        let lifetime = self.folder.certificate(NODE)?.1.lifetime();
        Authority::issue_and_keep(&self.folder, &CertificateRequest { subject, purpose, names, lifetime }, public_key)
    }

    /// A new certificate for the name would call off the expulsion of the machine that had it.
    async fn check_expelled(&self, last: &CertificateInfo) -> Result<(), AgentError> {
        let changed = self.folder.path(CRL).metadata().and_then(|file| file.modified());
        let is_recent = changed.is_ok_and(|at| at.elapsed().is_ok_and(|age| age < EXPULSION_MAX));
        if is_recent && !expulsion::is_finished(&*self.agent.store, &last.serial).await.map_err(unavailable)? {
            return Err(unavailable(format!("the removal of the earlier node {} is not finished", last.subject)));
        }
        Ok(())
    }

    /// A machine from a node's disk image has that node's key too. It must not take the place of the running original.
    async fn check_no_copy(&self, request: &JoinRequest) -> Result<(), AgentError> {
        let node = request.node.clone();
        let listed = self.agent.inspect(move |state| state.view().nodes.get(&node).cloned()).await?;
        let Some(listed) = listed.filter(|listed| listed.address != request.address.to_string()) else { return Ok(()) };
        // The node that hosts the store asks its own agent when it moves.
        let can_ask = request.node != self.agent.node && listed.http.is_some();
        if can_ask && agents::reach(&self.agent, request.node.clone(), Hop { forwarded: false }).await.is_ok() {
            return Err(AgentError::Refused(format!(
                "this machine has the keys of {}, but that node still runs at {}",
                request.node, listed.address
            )));
        }
        Ok(())
    }

    /// The control nodes for a machine that may become a worker.
    async fn control_urls(&self, request: &JoinRequest) -> Result<Vec<String>, AgentError> {
        if !request.can_be_worker {
            return Err(AgentError::Refused(
                "the join token is for workers: install a newer release of Regrow first".to_owned(),
            ));
        }
        // With a certificate for that address, it could pose as the control node.
        let address = request.address.to_string();
        let is_taken = self.agent.inspect(move |it| it.view().control_nodes().any(|(_, node)| node.address == address));
        if is_taken.await? && !request.address.is_loopback() {
            return Err(AgentError::Refused(format!("a control node has the address {}", request.address)));
        }
        let urls = Vec::from_iter(agents::lasting(&self.agent).await?.into_iter().map(|(_, urls)| urls.http));
        if urls.is_empty() { Err(unavailable("no control node has an HTTP API that others reach")) } else { Ok(urls) }
    }

    async fn store_urls(&self) -> Result<Vec<String>, AgentError> {
        let switch = self.switch.as_ref().ok_or_else(|| unavailable("a worker admits no nodes"))?;
        let members = store_addresses(switch).await.map_err(unavailable)?;
        let host = self.agent.inspect(|it| {
            let hosts = it.view().nodes.values().filter(|node| node.hosts_store);
            hosts.max_by_key(|node| node.since).map(|node| node.etcd.clone())
        });
        let configured = self.configured_store.clone().map(|urls| urls.0);
        [Some(members), host.await?, configured].into_iter().flatten().find(|urls| !urls.is_empty()).ok_or_else(|| {
            AgentError::Refused(
                "other machines cannot reach the store: start its agent with --etcd 0.0.0.0:2379".to_owned(),
            )
        })
    }
}

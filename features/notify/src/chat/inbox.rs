//! Stores each request once.

use super::ChatApi;
use super::reply::Reply;
use regrow_agent::json_key::put;

use super::decide::Request;
use regrow_api::AgentError;
use regrow_store::{Compare, CompareOp, CompareTarget, Error, LeaseGrantRequest, LeaseId, Op, PutRequest, TxnRequest};
use regrow_text::Secret;
use serde::{Deserialize, Serialize};
use std::time::Duration;

pub(super) const REQUESTS: &str = "/regrow/chat/request/";
const SEEN: &str = "/regrow/chat/seen/";

/// How long duplicates are recognised. A later one is refused for its age.
const SEEN_KEPT: Duration = Duration::from_secs(3_600);
/// Slack waits 3 s for the acknowledgement.
const STORE_WAIT_MAX: Duration = Duration::from_millis(2_500);

/// A request whose reply is not complete.
#[derive(Serialize, Deserialize)]
pub(super) struct Pending {
    pub(super) request: Request,
    /// `None`: it was not carried out yet.
    pub(super) reply: Option<Reply>,
}

impl ChatApi {
    /// The key of Slack's signatures; `None`: the spec has none.
    pub(crate) async fn signing_secret(&self) -> Result<Option<Secret>, AgentError> {
        let look = self.agent.inspect(|it| {
            let cluster = it.view().cluster.as_ref()?;
            Some((cluster.chat.as_ref()?.slack.signing_secret.clone()?, cluster.root.clone()))
        });
        let Some((secret, root)) = look.await? else { return Ok(None) };
        // The caller is not authenticated yet, so the reason goes to the log.
        let secret = self.agent.secrets.one("signing_secret", &secret, &root).await;
        Ok(secret.inspect_err(|why| tracing::warn!("cannot verify a request from Slack: {why}")).ok())
    }

    /// Stores a request for the leader, unless it is a duplicate. Errors: `Unavailable`, within 3 s.
    pub(crate) async fn accept(&self, request: Request) -> Result<(), AgentError> {
        match tokio::time::timeout(STORE_WAIT_MAX, self.insert(request)).await {
            Ok(result) => result.map_err(|error| AgentError::Unavailable(error.to_string())),
            Err(_) => Err(AgentError::Unavailable("the store does not answer".to_owned())),
        }
    }
}

impl ChatApi {
    /// The same put, under a lease of at least this length.
    pub(super) async fn expiring(&self, put: PutRequest, after: Duration) -> Result<PutRequest, Error> {
        let request = LeaseGrantRequest { id: LeaseId::NONE, ttl: after.as_secs().cast_signed() + 1 };
        Ok(PutRequest { lease: self.store.lease_grant(request).await?.id, ..put })
    }

    async fn insert(&self, request: Request) -> Result<(), Error> {
        let seen = self.expiring(put(format!("{SEEN}{}", request.id), &request.at), SEEN_KEPT).await?;
        let compare = vec![Compare::new(seen.key.clone(), CompareOp::Equal, CompareTarget::Version(0))];
        let pending = put(format!("{REQUESTS}{}", request.id), &Pending { request, reply: None });
        let success = vec![Op::Put(seen), Op::Put(pending)];
        self.store.txn(TxnRequest { compare, success, failure: Vec::new() }).await.map(drop)
    }
}

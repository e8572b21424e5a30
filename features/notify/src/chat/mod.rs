//! Commands in chat.
//!
//! **Flow.** The node that receives a request stores it ([`inbox`]), and then acknowledges it. The leader has a task for each
//! stored request ([`worker`]): it carries it out ([`execute`]), stores the reply, posts it ([`reply`]), and deletes the request.
//!
//! ```text
//! /regrow/chat/seen/<id>       a request has arrived; under a lease
//! /regrow/chat/request/<id>    a request and its reply, until that is posted
//! /regrow/chat/plan/<id>       a plan that waits for approval; under a lease
//! ```
//!
//! **Guarantees.** Nothing runs twice: a run has its request's id as its key, and a plan is deleted before it is carried out.
//!
//! **Caveats.** If the leader is killed just after it has deleted a plan, the approval is lost, and the reply says that the
//! plan is no longer valid.

pub mod api;
mod approval;
pub(crate) mod client;
pub mod decide;
mod execute;
mod inbox;
mod progress;
mod reply;
mod socket;
mod worker;

use crate::client::{Credentials, Pacer};
use crate::decide::SendError;
use regrow_agent::{Agent, Ticker};
use regrow_api::access::Audit;
use regrow_jobs::JobsApi;
use regrow_model::desired::Cluster;
use regrow_model::spec::{Chat, Secret};
use regrow_store::Store;
use std::sync::Arc;
use tokio::sync::Mutex;

/// The parts of an agent that chat uses.
pub struct ChatApi {
    agent: Agent,
    store: Arc<dyn Store>,
    jobs: Arc<JobsApi>,
    audit: Audit,
    pacer: Pacer,
}

/// The leader's side of chat, for one version of its settings.
struct Bot {
    api: Arc<ChatApi>,
    settings: Box<Chat>,
    /// The folder that paths of secrets start from.
    root: String,
    /// Held during a click, so that a plan is checked against the result of the previous approval.
    approvals: Mutex<()>,
}

impl ChatApi {
    pub(super) fn new(agent: &Agent, audit: Audit, pacer: Pacer) -> ChatApi {
        ChatApi {
            agent: agent.clone(),
            store: agent.store.clone(),
            jobs: Arc::new(JobsApi::new(agent.clone())),
            audit,
            pacer,
        }
    }
}

/// Answers commands.
pub(super) async fn lead(api: Arc<ChatApi>, cluster: Arc<Cluster>, ticker: Ticker) {
    let Some(settings) = cluster.chat.clone() else { return };
    let bot = Arc::new(Bot { api, settings, root: cluster.root.clone(), approvals: Mutex::default() });
    tokio::join!(socket::run(&bot), worker::run(&bot, ticker));
}

impl Bot {
    async fn credentials(&self, name: &str, secret: &Secret) -> Result<Credentials, SendError> {
        let secret = self.api.agent.secrets.one(name, secret, &self.root).await.map_err(SendError::Refused)?;
        Ok(Credentials { secret, ca: None })
    }
}

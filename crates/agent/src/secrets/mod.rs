//! The secrets of an agent: opening them (`keychain`), setting them (`api`), changing the master key (`rotation`), and
//! keeping this node's store and report in step with the keyring (`node`).

mod api;
mod keychain;
mod node;
pub(crate) mod reader;
mod rotation;
mod sealing;

pub(super) use api::{SecretsApi, keyring};
pub use keychain::Keychain;
pub(super) use node::task as keyring_task;
pub use reader::Secrets;

use super::Agent;
use regrow_api::AgentError;
use regrow_control::reconcile::Command;
use regrow_model::{CauseId, View};
use regrow_scheduler::secret::Request;
use std::time::Duration;

/// Time between two looks at the view, and the longest wait: a node's command for its master key may take 20 s.
const POLL: Duration = Duration::from_millis(20);
const WAIT_MAX: Duration = Duration::from_secs(25);

/// Commits a request, and waits until this agent's view has it.
async fn submit(agent: &Agent, request: Request) -> Result<CauseId, AgentError> {
    let answer = agent.ask(Command::Secret(Box::new(request))).await?;
    let behind = move |view: &View| (Some(view.revision) < answer.revision).then(|| "the store is slow".to_owned());
    wait_while(agent, behind).await.map(|()| answer.cause)
}

/// Waits while `reason` says why. Errors: `Unavailable`, with the last reason.
async fn wait_while(
    agent: &Agent,
    reason: impl Fn(&View) -> Option<String> + Clone + Send + 'static,
) -> Result<(), AgentError> {
    let start = tokio::time::Instant::now();
    loop {
        let reason = reason.clone();
        match agent.inspect(move |it| reason(it.view())).await? {
            None => return Ok(()),
            Some(why) if start.elapsed() > WAIT_MAX => return Err(AgentError::Unavailable(why)),
            Some(_) => tokio::time::sleep(POLL).await,
        }
    }
}

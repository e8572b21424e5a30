//! Previews run beside the loop, one at a time: any reader can ask for one, and chooses what it costs.

use super::Handle;
use regrow_control::apply::OrderError;
use regrow_control::reconcile::{Preview, Reconciler};
use regrow_serve::AgentError;
use tokio::sync::Semaphore;

static TURN: Semaphore = Semaphore::const_new(1);

pub(super) async fn run<T: Send + 'static>(
    agent: &Handle,
    work: impl FnOnce(&Preview) -> Result<T, OrderError> + Send + 'static,
) -> Result<T, AgentError> {
    let turn = TURN.acquire().await;
    let preview = agent.look(Reconciler::preview).await?;
    let result = tokio::task::spawn_blocking(move || {
        // The work goes on when its caller has gone, so it keeps the turn.
        let _turn = turn;
        work(&preview)
    });
    let result = result.await.map_err(|error| AgentError::Unavailable(format!("the plan has failed: {error}")))?;
    result.map_err(|error| super::agent::order(&error))
}

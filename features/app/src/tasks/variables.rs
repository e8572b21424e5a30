//! Removes the values of variables that no release has any more.

use regrow_agent::{Agent, Ticker};
use regrow_api::AgentError;
use regrow_control::reconcile::Command;
use regrow_scheduler::secret::{Request, variables};
use std::time::Duration;

pub(crate) const PERIOD: Duration = Duration::from_secs(15);

pub(crate) async fn run(agent: Agent, mut ticker: Ticker) {
    loop {
        ticker.tick().await;
        ticker.report(&round(&agent).await);
    }
}

async fn round(agent: &Agent) -> Result<(), AgentError> {
    let has_values = agent.inspect(|reconciler| reconciler.view().secrets.values().any(|secret| secret.app.is_some()));
    if !has_values.await? {
        return Ok(());
    }
    let unused = agent.report(|snapshot| variables::unused(&snapshot.view)).await?;
    if !unused.is_empty() {
        tracing::debug!("removing the unused values of variables: {unused:?}");
        agent.command(Command::Secret(Box::new(Request::PruneVariables))).await?;
    }
    Ok(())
}

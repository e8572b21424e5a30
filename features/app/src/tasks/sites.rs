//! Requests the sites that have failed again, until they work. A site that works gets no request from here.

use crate::client::sites::{self, Sites};
use regrow_agent::{Agent, Ticker};
use regrow_api::AgentError;
use std::time::Duration;

/// Each failed request may write a stack trace into the app's log.
pub(crate) const PERIOD: Duration = Duration::from_secs(15);

pub(crate) async fn run(agent: Agent, mut ticker: Ticker) {
    loop {
        ticker.tick().await;
        ticker.report(&round(&agent).await);
    }
}

async fn round(agent: &Agent) -> Result<(), AgentError> {
    let apps = agent.inspect(|reconciler| {
        let failing = reconciler.view().app_states.iter().filter(|(_, state)| !state.failing_sites.is_empty());
        Vec::from_iter(failing.map(|(app, _)| app.clone()))
    });
    for app in apps.await? {
        sites::visit(agent, app, Sites::Failing).await?;
    }
    Ok(())
}

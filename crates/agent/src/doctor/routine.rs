//! Runs the checks of `regrow doctor` regularly, so that a lasting problem shows in `status` and opens an incident.

use super::DoctorApi;
use crate::background::{Task, Ticker};
use regrow_api::AgentError;
use regrow_control::doctor::routine::{LastRun, PERIOD};
use regrow_model::condition::Subject;
use regrow_model::{Name, format};
use std::sync::Arc;

pub(crate) fn task(doctor: Arc<DoctorApi>) -> Task {
    Task::new("doctor", doctor, run).every(PERIOD)
}

async fn run(doctor: Arc<DoctorApi>, mut ticker: Ticker) {
    let mut last_run = LastRun::default();
    loop {
        ticker.tick().await;
        let result = examine(&doctor, &mut last_run).await;
        if let Some(error) = ticker.report(&result) {
            tracing::warn!("cannot check this node: {error}");
        }
    }
}

async fn examine(doctor: &DoctorApi, last_run: &mut LastRun) -> Result<(), AgentError> {
    let agent = &doctor.agent;
    // Agents of the last release do not know this report.
    if !agent.inspect(|it| format::is_current(it.view())).await? {
        return Ok(());
    }
    let mut peers = doctor.prober.peers().await?;
    // A failed node has an incident of its own.
    let reachable = agent.inspect(move |it| {
        peers.retain(|peer| !Name::new(&peer.name).is_ok_and(|node| it.view().is_unreachable(&node)));
        peers
    });
    let findings = doctor.check_machine(&reachable.await?).await?;
    let is_reported = agent.inspect(|it| it.view().conditions.get(it.node()).is_some_and(|own| own.doctor.is_some()));
    agent.report_condition(Subject::Doctor, last_run.problem(&findings, is_reported.await?)).await;
    Ok(())
}

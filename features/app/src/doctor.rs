//! The findings of `regrow doctor` about apps.

use regrow_agent::Agent;
use regrow_app_planner::Deploy;
use regrow_control::doctor::Finding;
use regrow_model::{View, format};

pub(crate) async fn findings(agent: Agent) -> Vec<Finding> {
    // A worker sees only a part of the cluster.
    if agent.is_worker() {
        return Vec::new();
    }
    agent.inspect(|inspection| of_apps(inspection.view())).await.unwrap_or_default()
}

fn of_apps(view: &View) -> Vec<Finding> {
    let upgrade = format::require_current(view).err().map(|unfinished| Finding::note(unfinished.to_string()));
    let without_sandbox = Deploy::all(view).filter_map(|app| {
        let text = format!("the app {} runs without a sandbox, so a bug in it exposes the cluster", app.shown_name());
        Some(Finding::note(text).with_fix(app.sandbox_advice()?))
    });
    upgrade.into_iter().chain(without_sandbox).collect()
}

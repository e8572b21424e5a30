//! The findings of `regrow doctor` about apps.

use regrow_agent::Agent;
use regrow_control::doctor::Finding;
use regrow_model::View;
use regrow_model::app::{App, Edition};

pub(crate) async fn findings(agent: Agent) -> Vec<Finding> {
    let finding = agent.inspect(|inspection| earlier_editions(inspection.view())).await;
    finding.into_iter().flatten().collect()
}

fn earlier_editions(view: &View) -> Option<Finding> {
    let has_first_edition =
        |app: &App<'_>| app.state.current.is_some() && app.current().settings.edition == Edition::First;
    let names: Vec<&str> = App::all(view).filter(has_first_edition).map(|app| app.shown_name().as_str()).collect();
    let text = format!(
        "apps of edition 1: {}; in edition 2, an app runs in a sandbox, its data is backed up, a rollback restores all \
         variables, and a release that responds only with errors is rolled back",
        names.join(", ")
    );
    (!names.is_empty())
        .then(|| Finding::note(text).with_fix("add `edition: 2` to the app's spec, or run `regrow deploy --edition 2`"))
}

//! The page with the plan of a change, and the form that confirms it.

use super::{Buttons, Change, ChangeRequest, Order, SECRET_FIELD};
use crate::api::basis;
use crate::api::layout::Content;
use crate::api::widgets::{card, clock, sentence};
use maud::{Html, html};
use regrow_api::AgentError;
use regrow_api::wire::Refusal;
use regrow_app::wire::{ChangePlan, Diff, Revision};
use regrow_backup_planner::restore::RestorePlan;
use regrow_model::backup::short_id;
use regrow_plan::Difference;
use regrow_text::{counted, shell, size};

/// Errors: the change would be refused.
pub(super) async fn page(request: ChangeRequest<'_>, mut change: Change) -> Result<Content, Refusal> {
    let details = details(request, &mut change).await?;
    let Change { title, effect, command, secret, pinned, basis, .. } = &change;
    let app = request.app.status.shown_name();
    let action = Buttons { viewer: request.viewer, app: request.app }.confirmation_url();
    let plan = html! { div.padded {
        p { (sentence(effect)) }
        (details)
        p.soft { "The same on the command line:" }
        pre tabindex="0" {
            "regrow" @for word in command { " " (shell::word(word)) }
            // Those of `regrow deploy` have the app as their argument.
            @if command[0] != "deploy" { " --app " (app) }
        }
        form.confirm action=(action) method="post" data-download[matches!(change.order, Order::Download(..))] {
            input type="hidden" name="csrf" value=(request.viewer.form_token());
            input type="hidden" name=(basis::FIELD) value=(basis);
            @for (name, value) in pinned { input type="hidden" name=(name) value=(value); }
            @if let Some(label) = secret {
                label { (label) textarea name=(SECRET_FIELD) rows="3" autocomplete="off" autocapitalize="none" spellcheck="false" required autofocus {} }
            }
            div.buttons { button.primary { (title) } a.button href=(request.verb.tab().url(app)) { "Back" } }
        }
    } };
    let page = html! { div.narrow { h1 { @if !title.contains(app.as_str()) { span.soft { (app) ": " } } (title) } (card("Plan", html! { "nothing has changed yet" }, plan)) } };
    Ok(Content::new(title, vec![page]))
}

/// Asks the API for its plan, and pins the change to that.
async fn details(request: ChangeRequest<'_>, change: &mut Change) -> Result<Html, Refusal> {
    let route = format!("{}/plan", request.route());
    Ok(match &change.order {
        Order::Amend(asked) => {
            let plan: ChangePlan = request.post(&route, asked).await?;
            html! {
                (differences(&plan.differences))
                @for group in &plan.unreached { p.notice.warning { (group) " does not get this variable: it is a database, or its spec sets the variable." } }
            }
        }
        Order::RollBack(revision) => {
            let plan: Diff = request.post(&route, &Revision { revision: revision.clone() }).await?;
            if let Some(why) = plan.refused {
                return Err(AgentError::Refused(why).into());
            }
            change.pinned.push(("release", plan.commit.as_str().to_owned()));
            let target = request.app.commits.iter().find(|commit| commit.info.id == plan.commit);
            html! {
                p { "Back to " b { code { (plan.commit) } } @if let Some(target) = target { " of " (clock(target.at)) ": " (target.info.subject) } }
                @if !plan.variables.is_empty() { p { "These variables change:" @for variable in &plan.variables { " " code { (variable) } } } }
                (differences(&plan.differences))
            }
        }
        Order::Restore(asked) => {
            let plan: RestorePlan = request.post(&route, asked).await?;
            change.pinned.push(("confirmed", plan.id().to_string()));
            restore(&plan)
        }
        Order::Post { check: Some(command), .. } => {
            // Its steps could be those of other apps, so only a refusal is shown.
            request.pages.dashboard.preview(command.clone()).await?;
            html! {}
        }
        Order::Post { check: None, .. } | Order::ShowVariables | Order::Run(_) | Order::Download(..) => html! {},
    })
}

fn differences(all: &[Difference]) -> Html {
    html! { @if !all.is_empty() { pre tabindex="0" { @for difference in all { (difference) } } } }
}

fn restore(plan: &RestorePlan) -> Html {
    html! {
        ul.facts { @for part in &plan.parts {
            li { b { (part.instance) } " gets the backup " code { (short_id(&part.backup)) } " of " (clock(part.taken_at)) ", from " (part.repository.place) }
            @for (location, content) in &part.contents {
                li { (location) ": " (counted(content.files as usize, "file")) ", " (size(content.bytes)) }
            }
            li { @match plan.lost.get(&part.instance) {
                Some(lost) => { "It moves to " (part.node) ". If " (lost) " returns, the data there is kept, and not used." }
                None => { "The present data is kept on " (part.node) ", with " code { ".replaced-TIME" } " after its names." }
            } }
        } }
        p { "Not running meanwhile:" @for instance in plan.instances.keys() { " " b { (instance) } } }
        @for warning in &plan.warnings { p.notice.warning { (sentence(warning)) } }
    }
}

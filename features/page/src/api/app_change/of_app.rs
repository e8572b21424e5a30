//! Reads the changes of an app's instances, releases and settings.

use super::{Change, ChangeRequest, Order, SECRET_FIELD, Verb};
use crate::api::basis::newest_release;
use crate::api::terminal::{Attendance, NewCommand};
use regrow_api::mount::{name, not_found, usage};
use regrow_api::wire::Refusal;
use regrow_app::wire::{NewChange, Pause};
use regrow_app_planner::{Operation, Request};
use regrow_client::confirm::entered_value;
use regrow_control::reconcile::Command;
use regrow_model::{Domain, Kind};
use regrow_scheduler::canary;
use serde_json::json;
use std::collections::BTreeMap;

const MAKES_RELEASE: &str = "This makes a release. If the app fails with it, it is rolled back.";

pub(super) fn read(request: ChangeRequest<'_>) -> Result<Change, Refusal> {
    let app = request.app.status.shown_name();
    let canaries = |decision| Request::Canaries(decision);
    Ok(match request.verb {
        Verb::Scale => scale(request)?,
        Verb::Restart => restart(request)?,
        Verb::RollBack => roll_back(request),
        Verb::Retry => {
            let effect = "The newest release is tried again, with its release command.";
            of_newest_release(request, "Retry", effect, Request::Retry)
        }
        Verb::Promote => {
            let effect = "The canaries end early, and the new release is rolled out.";
            of_newest_release(request, "Promote", effect, canaries(canary::Request::Promote))
        }
        Verb::Abort => {
            let effect = "The canaries are stopped, and the new release is rolled back.";
            of_newest_release(request, "Abort", effect, canaries(canary::Request::Abort))
        }
        Verb::Pause => {
            let effect = "Nothing new is deployed until you resume. A rollout that has begun goes on.";
            of_deploy(request, "Pause", effect, Request::Pause("on the web page".to_owned()))
        }
        Verb::Resume => of_deploy(request, "Resume", "New releases are deployed again.", Request::Resume),
        Verb::SetVariable => set_variable(request)?,
        Verb::UnsetVariable => {
            let variable = request.fields.get("name");
            let change = NewChange { variables: [(variable.to_owned(), None)].into(), ..NewChange::default() };
            Change::new(format!("Unset {variable}"), MAKES_RELEASE, &["env", "unset", variable], Order::Amend(change))
        }
        Verb::ShowVariables => {
            let effect = "The next page has the values in plain text. The audit log records that you have read them.";
            Change::new(format!("Show the variables of {app}"), effect, &["env", "ls", "--show"], Order::ShowVariables)
        }
        Verb::AddDomain => add_domain(domain(request)?),
        Verb::RemoveDomain => remove_domain(domain(request)?),
        Verb::Rename => rename(request)?,
        Verb::Remove => remove(request),
        Verb::Shell => shell(request)?,
        _ => return Err(not_found("there is no such change".to_owned())),
    })
}

fn scale(request: ChangeRequest<'_>) -> Result<Change, Refusal> {
    let group = name(request.fields.get("group"))?;
    let size: u32 =
        request.fields.get("size").parse().map_err(|_| usage("the size is not a whole number".to_owned()))?;
    let effect = match size {
        0 => "All instances of the group are stopped, and its requests fail.",
        _ => {
            "Instances are added, or drained and stopped. The size outlasts deploys, until `size` changes in the spec."
        }
    };
    let sizes = BTreeMap::from([(group.clone(), size)]);
    let order = operation(request, json!(sizes), Operation::Scale(sizes));
    Ok(Change::new(format!("Scale {group} to {size}"), effect, &["scale", &format!("{group}={size}")], order))
}

fn restart(request: ChangeRequest<'_>) -> Result<Change, Refusal> {
    let group = request.fields.given("group").as_deref().map(name).transpose()?;
    let title = format!("Restart {}", group.as_ref().unwrap_or(request.app.status.shown_name()));
    let effect = match group {
        Some(_) => "The instances of the group are replaced, a few at a time.",
        None => "The instances are replaced, a few at a time. Databases keep running.",
    };
    let groups = Vec::from_iter(group);
    let mut change =
        Change::new(title, effect, &["restart"], operation(request, json!(groups), Operation::Restart(groups.clone())));
    change.command.extend(groups.iter().map(ToString::to_string));
    Ok(change)
}

fn roll_back(request: ChangeRequest<'_>) -> Change {
    let release = request.fields.given("release");
    let mut effect =
        "An earlier release is rolled out with its variables. Data, sizes and added domains stay as they are."
            .to_owned();
    if request.app.status.source.is_git() {
        effect += " New commits then wait until you resume.";
    }
    let title = format!("Roll back {}", request.app.status.shown_name());
    let mut change = Change::new(title, effect, &["rollback"], Order::RollBack(release.clone()));
    change.command.extend(release);
    // It would also undo the variables of a later release, which its plan does not list.
    change.basis = newest_release(request.app);
    change
}

fn of_deploy(request: ChangeRequest<'_>, verb: &str, effect: &str, asked: Request) -> Change {
    let app = &request.app.status;
    let body = match &asked {
        Request::Pause(why) => json!(Pause { why: why.clone() }),
        _ => json!({}),
    };
    let order = Order::Post { body, check: Some(Command::Deploy(app.name.clone(), Box::new(asked))) };
    let title = format!("{verb} {}", app.shown_name());
    Change::new(title, effect, &["deploy", &verb.to_lowercase(), app.name.as_str()], order)
}

fn of_newest_release(request: ChangeRequest<'_>, verb: &str, effect: &str, asked: Request) -> Change {
    Change { basis: newest_release(request.app), ..of_deploy(request, verb, effect, asked) }
}

fn set_variable(request: ChangeRequest<'_>) -> Result<Change, Refusal> {
    let variable = request.fields.get("name").trim();
    let value = request.fields.0.get(SECRET_FIELD).ok_or_else(|| usage("the form has no value".to_owned()))?;
    // A browser sends each line end of a field as CR LF.
    let variables = [(variable.to_owned(), Some(entered_value(value).replace("\r\n", "\n")))].into();
    let order = Order::Amend(NewChange { variables, ..NewChange::default() });
    let change = Change::new(format!("Set {variable}"), MAKES_RELEASE, &["env", "set", variable], order);
    Ok(Change { secret: Some("New value"), ..change })
}

fn domain(request: ChangeRequest<'_>) -> Result<Domain, Refusal> {
    request.fields.get("domain").trim().parse::<Domain>().map_err(|error| usage(error.to_string()))
}

fn add_domain(domain: Domain) -> Change {
    let effect = "The app's main site is served on this domain too, with HTTPS. Its DNS records must point to the nodes. Nothing restarts.";
    let order = Order::Amend(NewChange { add_domains: vec![domain.clone()], ..NewChange::default() });
    Change::new(format!("Add {domain}"), effect, &["domain", "add", domain.as_str()], order)
}

fn remove_domain(domain: Domain) -> Change {
    let effect = "Requests for this domain fail from now on. A domain of the app's spec returns with the next deploy.";
    let order = Order::Amend(NewChange { remove_domains: vec![domain.clone()], ..NewChange::default() });
    Change::new(format!("Remove {domain}"), effect, &["domain", "rm", domain.as_str()], order)
}

fn rename(request: ChangeRequest<'_>) -> Result<Change, Refusal> {
    let new = name(request.fields.get("to").trim())?;
    let title = format!("Rename {} to {new}", request.app.status.shown_name());
    let effect = "The app and its copies get this name. Nothing restarts: its groups and data keep their names.";
    let order = operation(request, json!(new), Operation::Rename(new.clone()));
    Ok(Change::new(title, effect, &["app", "rename", new.as_str()], order))
}

fn remove(request: ChangeRequest<'_>) -> Change {
    let app = request.app;
    let objects = Vec::from_iter(app.objects.iter().map(ToString::to_string)).join(", ");
    let effect = format!(
        "This stops and removes {objects}. The data stays on the nodes. The variables go too, unless the app leaves data."
    );
    let check = Some(Command::Deploy(app.status.name.clone(), Box::new(Request::Remove)));
    let title = format!("Remove {}", app.status.shown_name());
    let change = Change::new(title, effect, &["app", "rm"], Order::Post { body: json!({}), check });
    // A later release may have more objects, or be that of a new app with this name.
    Change { basis: newest_release(app), ..change }
}

fn shell(request: ChangeRequest<'_>) -> Result<Change, Refusal> {
    let word = request.fields.get("group");
    let group =
        request.app.find(Kind::Group, word).ok_or_else(|| not_found(format!("the app has no group `{word}`")))?;
    let command = NewCommand { group: group.clone(), request: Default::default(), attendance: Attendance::Interactive };
    let effect = "The shell gets the files, variables and user of the group.";
    Ok(Change::new(format!("Shell in {word}"), effect, &["shell", word], Order::Run(command)))
}

fn operation(request: ChangeRequest<'_>, body: serde_json::Value, operation: Operation) -> Order {
    Order::Post { body, check: Some(Command::App(request.app.status.name.clone(), Box::new(operation))) }
}

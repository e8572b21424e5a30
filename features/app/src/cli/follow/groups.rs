//! Waits for groups that a command has scaled or restarted.

use super::{POLL, STALL_MAX, Steps, get};
use regrow_api::wire::Applied;
use regrow_app_planner::DeployDetails;
use regrow_client::connection::Client;
use regrow_client::exit::{Code, Failure, print_json, say};
use regrow_control::status::{GroupStatus, Overall, Status};
use regrow_model::{Kind, Name, Revision};
use std::time::{Duration, Instant};

/// Crashes in a row after which a new instance has failed.
const CRASHES_MAX: u32 = 3;

/// `names`: as the user wrote them. Empty: all groups but the databases.
pub(crate) async fn groups(
    client: &Client,
    app: &DeployDetails,
    names: &[Name],
    applied: &Applied,
    json: bool,
) -> Result<(), Failure> {
    let named: Vec<&Name> = names.iter().filter_map(|name| app.find(Kind::Group, name.as_str())).collect();
    let is_meant = |group: &GroupStatus| {
        if names.is_empty() { !app.databases.contains(&group.name) } else { named.contains(&&group.name) }
    };
    let steps = Steps::new();
    let start = Instant::now();
    let groups = loop {
        tokio::time::sleep(2 * POLL).await;
        let mut status: Status = get(client, &steps, "/api/status").await?;
        status.limit_to(app);
        status.groups.retain(is_meant);
        if Some(status.revision) >= applied.revision && have_settled(&status.groups, &steps)? {
            break status.groups;
        }
        if start.elapsed() >= STALL_MAX {
            return Err(Failure::new(Code::TimedOut, format!("the change has not ended: {}", reason(&status))));
        }
        steps.waiting_for(&reason(&status));
    };
    steps.end();
    let sizes =
        Vec::from_iter(groups.iter().map(|group| format!("{}={}", app.prefix().short(&group.name), group.size)));
    say(format!("{} runs {}.", app.status.shown_name(), sizes.join(" ")));
    if json { print_json(&serde_json::json!({"app": app.status.shown_name(), "groups": groups})) } else { Ok(()) }
}

/// Waits until all of one app is healthy, at the store's `revision` or later.
pub async fn until_settled(
    client: &Client,
    app: &Name,
    revision: Option<Revision>,
    wait: Duration,
) -> Result<(), Failure> {
    let steps = Steps::new();
    let start = Instant::now();
    loop {
        let details: DeployDetails = get(client, &steps, &format!("/api/deploys/{app}")).await?;
        let mut status: Status = get(client, &steps, "/api/status").await?;
        status.limit_to(&details);
        if Some(status.revision) >= revision && status.store_outage.is_none() {
            check_not_refused(&status.groups)?;
            if status.convergence() == Overall::Healthy {
                return Ok(());
            }
        }
        if start.elapsed() >= wait {
            let wait = humantime::format_duration(wait);
            return Err(Failure::new(
                Code::TimedOut,
                format!("{app} is not healthy after {wait}: {}", reason(&status)),
            ));
        }
        steps.waiting_for(&reason(&status));
        tokio::time::sleep(2 * POLL).await;
    }
}

/// Errors: one of the groups has failed.
fn have_settled(groups: &[GroupStatus], steps: &Steps) -> Result<bool, Failure> {
    check_not_refused(groups)?;
    let mut ready = 0;
    let mut wanted = 0;
    for group in groups {
        let size = group.size as usize;
        let new = || group.instances.iter().filter(|instance| instance.version == group.version);
        let looping = new().find(|instance| instance.crashes >= CRASHES_MAX && !instance.healthy);
        if let Some(instance) = looping.filter(|_| group.instances.len() <= size) {
            return Err(Failure::failed(format!(
                "{0} exited {1} times in a row; see `regrow logs {0}`",
                instance.id, instance.crashes
            )));
        }
        ready += new().filter(|instance| instance.healthy).take(size).count();
        wanted += size;
    }
    steps.counted("Waiting for the instances", ready, wanted);
    let has_its_size = |group: &GroupStatus| group.instances.len() == group.size as usize;
    let is_rolling = |group: &GroupStatus| group.size > 0 && group.rollout.is_some();
    Ok(ready == wanted && groups.iter().all(has_its_size) && !groups.iter().any(is_rolling))
}

fn check_not_refused(groups: &[GroupStatus]) -> Result<(), Failure> {
    groups.iter().filter(|group| group.size > 0).try_for_each(|group| match &group.refused {
        Some(why) => Err(Failure::failed(format!("group/{}: {why}", group.name))),
        None => Ok(()),
    })
}

fn reason(status: &Status) -> String {
    let mut instances = status.groups.iter().flat_map(|group| &group.instances);
    if let Some(instance) = instances.find(|instance| !instance.healthy) {
        let why = instance.reason.as_ref().map(|why| format!(": {why}")).unwrap_or_default();
        return format!("{} is {}{why}", instance.id, instance.state);
    }
    let held = status.waiting.first().map(|waiting| format!("{}: {}", waiting.object, waiting.why));
    let note = status.deploys.iter().flat_map(|deploy| &deploy.notes).next().cloned();
    held.or(note).unwrap_or_else(|| "its instances are still changing".to_owned())
}

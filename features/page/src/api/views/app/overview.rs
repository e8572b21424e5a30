//! An app's first tab: its problems, its traffic, its instances, and its latest events.

use super::{AppSources, Tab, summary, traffic};
use crate::api::app_change::Verb;
use crate::api::layout::Content;
use crate::api::views::{groups, timeline};
use crate::api::widgets::{Tone, age, badge, card, clock, is_blank, link, note, rows_under, sentence};
use maud::{Html, html};
use regrow_app_planner::Progress;
use regrow_control::status::{GroupStatus, InstanceStatus, Overall};
use regrow_model::{Kind, Ref};
use regrow_text::size;

const EVENTS_MAX: usize = 10;
/// Of one group. Those that are not healthy come first if it has more.
const INSTANCES_MAX: usize = 30;

pub(super) async fn view(from: AppSources<'_>) -> Content {
    let main = vec![problems(from), traffic::section(from).await, instances(from)];
    Content { side: vec![facts(from), events(from)], ..Content::new("Overview", main) }
}

fn problems(AppSources { app, status, .. }: AppSources<'_>) -> Html {
    let mut lines: Vec<&String> = app.status.notes.iter().collect();
    lines.extend(status.groups.iter().flat_map(|group| group.refused.iter().chain(&group.primary_problem)));
    lines.extend(status.routes.iter().flat_map(|route| &route.problems));
    lines.extend(status.databases.iter().flat_map(|database| database.report.problems.values()));
    lines.extend(status.data_backups.iter().flat_map(|slot| slot.state.problems.values()));
    let all = status.groups.iter().flat_map(|group| &group.instances);
    let failing = Vec::from_iter(all.filter(|instance| groups::tone(instance) == Tone::Bad));
    let (tone, title) = match (status.health, app.status.state) {
        _ if lines.is_empty() && failing.is_empty() => return html! {},
        (_, Progress::Deploying) => (Tone::Changing, "A release is being rolled out"),
        (Overall::Degraded, _) => (Tone::Bad, "The app is failing"),
        _ => (Tone::Warning, "The app needs attention"),
    };
    html! { section.card #problems { article class={ "problem " (tone.class()) } {
        h3 { span.sign { (tone.sign()) } (title) }
        ul.facts {
            @for line in lines { li { (sentence(line)) } }
            @for instance in failing.iter().take(INSTANCES_MAX) { li { b { (instance.id) } ": " (instance.state) } }
        }
        a href=(Tab::Logs.url(app.status.shown_name())) { "Read the logs" }
    } } }
}

fn instances(from: AppSources<'_>) -> Html {
    if from.status.groups.is_empty() {
        return card("Instances", html! {}, note("No instance runs. The releases say why."));
    }
    let rows = html! {
        @for group in &from.status.groups {
            (group_row(from, group))
            @for instance in shown(group) { (instance_row(from, instance)) }
        }
    };
    card("Instances", html! {}, rows_under(&["Instance", "State", "Node", "CPU", "Memory", "Age", "Restarts"], rows))
}

fn shown(group: &GroupStatus) -> Vec<&InstanceStatus> {
    let mut instances = Vec::from_iter(&group.instances);
    if instances.len() > INSTANCES_MAX {
        instances.sort_by_key(|instance| groups::tone(instance));
        instances.truncate(INSTANCES_MAX);
    }
    instances
}

fn group_row(AppSources { app, buttons, .. }: AppSources<'_>, group: &GroupStatus) -> Html {
    let name = app.prefix().short(&group.name);
    let size =
        html! { input name="size" type="number" min="0" value=(group.size) aria-label={ "Size of " (name) } required; };
    html! { tr.group { td colspan="7" { div.heading {
        div { b { (name) } (groups::summary(group)) }
        div.buttons {
            @if !app.is_managed(&group.name) { (buttons.form(Verb::Scale, &[("group", name)], size)) }
            (buttons.link(Verb::Restart, &[("group", name)]))
        }
    } } } }
}

fn instance_row(AppSources { viewer, snapshot, .. }: AppSources<'_>, instance: &InstanceStatus) -> Html {
    let usage = snapshot.usage.instance(&instance.id);
    html! { tr {
        th { @if viewer.sees_cluster() { (link("instance", &instance.id)) } @else { (instance.id) } }
        td {
            (badge(groups::tone(instance), instance.state.as_str()))
            @if let Some(role) = instance.role { " " (role.as_str()) }
            @if let Some(why) = &instance.reason { small.why { (sentence(why)) } }
        }
        td { @if viewer.sees_cluster() { (link("node", &instance.node)) } @else { (instance.node) } }
        td { (usage.map_or("–".to_owned(), |usage| format!("{:.0} %", usage.cpu_percent))) }
        td { (usage.map_or("–".to_owned(), |usage| size(usage.memory_bytes))) }
        td { @if let Some(since) = instance.since { (age(since)) } }
        td { (instance.restarts) }
    } }
}

fn facts(AppSources { app, status, .. }: AppSources<'_>) -> Html {
    let name = app.status.shown_name();
    let rows = html! {
        div.row {
            a href=(Tab::Releases.url(name)) { "Release" }
            @match summary::running_release(app) {
                Some(release) => span { code { (release.info.id) } ", " (age(release.at)) " ago" },
                None => span.soft { "none yet" },
            }
        }
        @for database in &app.managed_databases {
            div.row { a href=(Tab::Data.url(name)) { "Database " (database.name) } span { (database.engine) " " @if let Some(version) = database.version { (version) } } }
        }
        div.row { a href=(Tab::Data.url(name)) { "Last backup" } span { (summary::last_backup(status, app)) } }
    };
    card("At a glance", html! {}, rows)
}

fn events(AppSources { viewer, snapshot, app, .. }: AppSources<'_>) -> Html {
    let deploy = Ref::new(Kind::Deploy, &app.status.name);
    let is_own = |object: &Ref| {
        let group = object.instance_id().map(|id| Ref::new(Kind::Group, &id.group));
        *object == deploy || app.objects.contains(group.as_ref().unwrap_or(object))
    };
    let latest = snapshot.events.iter().rev().map(|(_, event)| event).filter(|event| is_own(&event.object));
    let rows = html! {
        @for event in latest.take(EVENTS_MAX) {
            div.event { (clock(event.at)) div {
                @if viewer.sees_cluster() { (timeline::line(event.kind, &event.object, &event.message, event.detail.as_deref())) }
                @else { b { (event.object) } " " (sentence(&event.message)) }
            } }
        }
    };
    card("What happened", html! {}, if is_blank(&rows) { note("No recent events.") } else { rows })
}

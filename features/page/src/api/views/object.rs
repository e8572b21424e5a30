//! The page of one object: its state, its explanation, its buttons, its output.

use super::{Sources, deploy, groups, nodes, routes, services, timeline};
use crate::api::LogSource;
use crate::api::change::{self, Verb};
use crate::api::layout::Content;
use crate::api::widgets::{self, card, clock, link, sentence, url};
use maud::{Html, html};
use regrow_api::OutputOf;
use regrow_api::mount::not_found;
use regrow_api::wire::Refusal;
use regrow_control::explain::Explanation;
use regrow_model::{Kind, Ref};

/// Most lines of an explanation: that of a group has one for each instance.
const FACTS_MAX: usize = 12;

pub(super) async fn view(from: Sources<'_>, object: Ref) -> Result<Content, Refusal> {
    let Sources { viewer, snapshot, .. } = from;
    let (status, name) = (&snapshot.status, &object.name);
    let explanation = explanation(from, &object).await?;
    let button = |verb| change::button(viewer, verb, name.as_str());
    let instances = status.groups.iter().flat_map(|group| &group.instances);
    let (mut buttons, mut details, mut output) = (html! {}, html! {}, None);
    match object.kind {
        Kind::Group => {
            if let Some(group) = status.groups.iter().find(|group| group.name == *name) {
                let size =
                    html! { input name="size" type="number" min="0" value=(group.size) aria-label="Size" required; };
                buttons = html! { (change::form(viewer, Verb::Scale, name.as_str(), size)) (button(Verb::Restart)) (button(Verb::Replace)) };
                let canary = deploy::canary_of_group(from, name).await?;
                details = html! { (canary) (groups::instances(group.instances.iter())) };
                output = (!group.instances.is_empty()).then(|| OutputOf::Group(name.clone()));
            }
        }
        Kind::Instance => {
            if let Some(id) = object.instance_id() {
                buttons =
                    html! { span.soft { "of group " (link("group", &id.group)) } (button(Verb::RestartInstance)) };
                details = groups::instances(instances.filter(|instance| instance.id == id));
                output = Some(OutputOf::Instance(id));
            }
        }
        Kind::Node => {
            if let Some(node) = status.nodes.iter().find(|node| node.name == *name) {
                buttons = button(if node.goal.is_some() { Verb::Ready } else { Verb::Drain });
            }
            details = html! { (nodes::table(snapshot, "Machine", [name].into())) (groups::instances(instances.filter(|it| it.node == *name))) };
        }
        Kind::Service => details = services::services(status.services.iter().filter(|it| it.name == *name)),
        Kind::Route => (buttons, details) = routes::one(from, name).await,
        Kind::Template => details = services::templates(status.templates.iter().filter(|it| it.name == *name)),
        Kind::Cluster => buttons = button(if status.paused.is_some() { Verb::Resume } else { Verb::Pause }),
        Kind::Deploy => (buttons, details) = deploy::one(from, name).await?,
        Kind::Job | Kind::Schedule | Kind::Image | Kind::Secret | Kind::Pool | Kind::Cache => {}
    }
    let head = heading(object.kind.as_str(), name.as_str(), buttons);
    let Some(mut explanation) = explanation else {
        let hint = widgets::empty("The explanation, the events and the output need the role `reader`.");
        return Ok(Content::new(&object, vec![head, details, hint]));
    };
    if explanation.is_unknown() {
        return Err(not_found(format!("there is no {object}")));
    }
    // The table has the instances.
    explanation.now.retain(|line| object.kind != Kind::Group || !line.starts_with(&format!("{name}-")));
    let now =
        card("Now", html! { code { "regrow explain " (object) } }, html! { div.padded { (facts(&explanation)) } });
    let all = html! { @if viewer.reads(Kind::Cluster) { a href=(url("/ui/events", [("q", object.to_string().as_str())])) { "All events" } } };
    Ok(Content {
        side: vec![card("What led to this", all, steps(&explanation, 20))],
        log: output.map(LogSource::Instances),
        ..Content::new(&object, vec![head, now, details])
    })
}

pub(super) fn heading(kind: &str, name: &str, buttons: Html) -> Html {
    html! { div.heading { h1 { span.soft { (kind) " " } (name) } div.buttons { (buttons) } } }
}

/// `None`: the viewer may not read it.
pub(super) async fn explanation(from: Sources<'_>, object: &Ref) -> Result<Option<Explanation>, Refusal> {
    let caller = from.viewer.context.caller();
    if !caller.reads(object.kind, object.name.as_str()) {
        return Ok(None);
    }
    let mut explanation = from.pages.dashboard.explain(object.clone()).await?;
    regrow_agent::api::cluster::hide_other_objects(&mut explanation, caller, &Default::default());
    // One apply is the cause of what happens in all groups, and each has a page of its own.
    let group =
        |it: &Ref| if it.kind == Kind::Group { Some(it.name.clone()) } else { it.instance_id().map(|id| id.group) };
    if let Some(own) = group(object) {
        explanation.chain.retain(|step| group(&step.object).is_none_or(|other| other == own));
    }
    Ok(Some(explanation))
}

pub(super) fn facts(explanation: &Explanation) -> Html {
    html! {
        p { b { (sentence(&explanation.summary)) } }
        ul.facts {
            @for (start, lines) in [("", &explanation.now), ("waits to ", &explanation.waiting)] {
                @for line in lines.iter().take(FACTS_MAX) { li { (start) (sentence(line)) } }
                @if lines.len() > FACTS_MAX { li { "and " (lines.len() - FACTS_MAX) " more" } }
            }
        }
    }
}

/// Its latest events, the newest first.
pub(super) fn steps(explanation: &Explanation, most: usize) -> Html {
    html! {
        @for step in explanation.chain.iter().rev().take(most) {
            div.event { (clock(step.at)) div { (timeline::line(step.kind, &step.object, &step.message, step.detail.as_deref())) } }
        }
    }
}

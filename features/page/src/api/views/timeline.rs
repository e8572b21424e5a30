//! Events, in chains: what began something, and what followed from it.

use super::Sources;
use crate::api::layout::Content;
use crate::api::widgets::{self, card, clock, is_blank, sentence, url};
use crate::dashboard::Snapshot;
use regrow_text::counted;

use maud::{Html, html};
use regrow_api::wire::Refusal;
use regrow_control::access::{Access, Asked};
use regrow_model::event::EventKind;
use regrow_model::{CauseId, Event, Kind, Ref};
use std::collections::BTreeMap;

/// Chains on the page of events.
const CHAINS_MAX: usize = 60;
/// Events that are listed below the first of a chain.
const STEPS_MAX: usize = 12;
/// Events that a filter lists.
const MATCHES_MAX: usize = 300;

pub(super) fn view(Sources { viewer, snapshot, .. }: Sources<'_>) -> Result<Content, Refusal> {
    viewer.require(Asked::Objects(Access::Read, Kind::Cluster))?;
    let (query, words) = (viewer.query.get("q"), viewer.query.get("q").to_lowercase());
    let fits = |event: &&Event| {
        let text = format!("{} {} {} {}", event.object, event.kind, event.cause, event.message).to_lowercase();
        words.split_whitespace().take(8).all(|word| text.contains(word))
    };
    let filter = html! { form { input name="q" type="search" value=(query) placeholder="Object, cause or text" aria-label="Filter"; button { "Filter" } } };
    let events = match query.trim() {
        "" => chains(snapshot, CHAINS_MAX),
        _ => {
            html! { @for event in snapshot.events.iter().rev().map(|(_, event)| event).filter(fits).take(MATCHES_MAX) { (row(event, html! {})) } }
        }
    };
    let events =
        if is_blank(&events) { widgets::empty("No events.") } else { card("The newest first", html! {}, events) };
    Ok(Content::new("Events", vec![super::object::heading("", "Events", filter), events]))
}

/// The chains with the latest events, the one that began last first.
pub(super) fn chains(snapshot: &Snapshot, most: usize) -> Html {
    let mut by_cause: BTreeMap<&CauseId, Vec<&Event>> = BTreeMap::new();
    for (_, event) in snapshot.events.iter().rev() {
        if let Some(chain) = by_cause.get_mut(&event.cause) {
            chain.push(event);
        } else if by_cause.len() < most {
            by_cause.insert(&event.cause, vec![event]);
        }
    }
    let mut chains: Vec<_> = by_cause.values().filter_map(|chain| chain.split_last()).collect();
    chains.sort_by_key(|(first, _)| std::cmp::Reverse(first.at));
    html! {
        @for (first, rest) in chains {
            (row(first, html! { @if let Some(last) = rest.first() {
                details id={ "cause-" (first.cause) } {
                    summary { (counted(rest.len(), "step")) ", the last: " (last.object.name) " " (last.message) }
                    @for event in rest.iter().rev().take(STEPS_MAX) { (row(event, html! {})) }
                    a href=(url("/ui/events", [("q", first.cause.as_str())])) { "The whole chain" }
                }
            } }))
        }
    }
}

pub(super) fn line(kind: EventKind, object: &Ref, message: &str, detail: Option<&str>) -> Html {
    use EventKind::{
        BackupFailed, DockerFailed, Exited, Failing, MemberFailed, MemberJoined, NodeDead, PullFailed, Refused,
        RolledBack, StartFailed,
    };
    let is_failure = [
        BackupFailed,
        DockerFailed,
        Exited,
        Failing,
        MemberFailed,
        NodeDead,
        PullFailed,
        Refused,
        RolledBack,
        StartFailed,
    ]
    .contains(&kind);
    html! {
        @if is_failure { span.sign.bad { "✕" } }
        b { (widgets::object(object)) } " "
        // These messages say only where or why.
        @match kind { MemberJoined => "joined ", MemberFailed => "failed: ", _ => {} }
        (sentence(message))
        @if let Some(detail) = detail { pre tabindex="0" { (detail) } }
    }
}

fn row(event: &Event, more: Html) -> Html {
    html! { div.event { (clock(event.at)) div { (line(event.kind, &event.object, &event.message, event.detail.as_deref())) (more) } } }
}

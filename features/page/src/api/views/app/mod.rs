//! The page of one app: `/ui/app/NAME`, and its tabs below that.

mod data;
mod logs;
mod overview;
mod releases;
mod settings;
pub(super) mod summary;
mod terminal;
mod traffic;

use super::Sources;
use crate::api::Pages;
use crate::api::app_change::{Buttons, Verb};
use crate::api::layout::Content;
use crate::api::viewer::Viewer;
use crate::api::widgets::{Tone, clock, sentence};
use crate::dashboard::Snapshot;
use maud::{Html, html};
use regrow_api::mount::not_found;
use regrow_api::wire::Refusal;
use regrow_app_planner::{DeployDetails, Progress};
use regrow_control::status::Status;
use regrow_model::Name;

pub(in crate::api) const PATH: &str = "/ui/app/";

/// A part of an app's page.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::api) enum Tab {
    Overview,
    Logs,
    Releases,
    Settings,
    Data,
    Terminal,
}

/// All that a tab is made from.
#[derive(Clone, Copy)]
struct AppSources<'a> {
    pages: &'a Pages,
    viewer: &'a Viewer,
    /// It is not limited to the app.
    snapshot: &'a Snapshot,
    app: &'a DeployDetails,
    /// Only with the app's objects.
    status: &'a Status,
    buttons: Buttons<'a>,
}

impl Tab {
    const ALL: [Tab; 6] = [Tab::Overview, Tab::Logs, Tab::Releases, Tab::Settings, Tab::Data, Tab::Terminal];

    pub(in crate::api) fn url(self, app: &Name) -> String {
        format!("{PATH}{app}/{}", self.words().0).trim_end_matches('/').to_owned()
    }

    /// In the URL, and on the page.
    fn words(self) -> (&'static str, &'static str) {
        match self {
            Tab::Overview => ("", "Overview"),
            Tab::Logs => ("logs", "Logs"),
            Tab::Releases => ("releases", "Releases"),
            Tab::Settings => ("settings", "Settings"),
            Tab::Data => ("data", "Data"),
            Tab::Terminal => ("terminal", "Terminal"),
        }
    }
}

/// `rest`: the path after [`PATH`].
pub(super) async fn view(Sources { pages, viewer, snapshot }: Sources<'_>, rest: &str) -> Result<Content, Refusal> {
    let (name, word) = rest.split_once('/').unwrap_or((rest, ""));
    let app = find(viewer, snapshot, name)?;
    let tab = Tab::ALL.into_iter().find(|tab| tab.words().0 == word);
    let tab = tab.ok_or_else(|| not_found("there is no such page".to_owned()))?;
    let status = &snapshot.status.clone().of_apps(std::slice::from_ref(app));
    let from = AppSources { pages, viewer, snapshot, app, status, buttons: Buttons { viewer, app } };
    let mut content = match tab {
        Tab::Overview => overview::view(from).await,
        Tab::Logs => logs::view(from)?,
        Tab::Releases => releases::view(from).await?,
        Tab::Settings => settings::view(from).await?,
        Tab::Data => data::view(from).await?,
        Tab::Terminal => terminal::view(from),
    };
    content.title = format!("{} · {}", content.title, app.status.shown_name());
    content.main.insert(0, heading(viewer, status, app, tab));
    Ok(content)
}

/// The app with this name, or with this first name. A viewer of other apps does not learn whether it exists.
pub(in crate::api) fn find<'a>(
    viewer: &Viewer,
    snapshot: &'a Snapshot,
    name: &str,
) -> Result<&'a DeployDetails, Refusal> {
    let is_named = |app: &&DeployDetails| [&app.status.name, app.status.shown_name()].map(Name::as_str).contains(&name);
    let is_visible = |app: &&DeployDetails| viewer.require_app(app.status.name.as_str()).is_ok();
    if let Some(app) = snapshot.apps.iter().find(is_named).filter(is_visible) {
        return Ok(app);
    }
    viewer.require_app(name)?;
    Err(not_found(format!("there is no app `{name}`")))
}

/// The app's name and health, and the links to its tabs.
pub(in crate::api) fn heading(viewer: &Viewer, status: &Status, app: &DeployDetails, current: Tab) -> Html {
    let name = app.status.shown_name();
    let buttons = Buttons { viewer, app };
    let is_offered = |tab: &Tab| *tab != Tab::Terminal || buttons.allows(Verb::Shell);
    html! {
        div.heading {
            div.title { h1 { (name) } (summary::health(status.health_of(app))) (summary::site_link(status, app)) }
            div.buttons { (buttons.link(Verb::Restart, &[])) (buttons.link(Verb::RollBack, &[])) }
        }
        nav.tabs aria-label="App" {
            @for tab in Tab::ALL.into_iter().filter(is_offered) {
                a href=(tab.url(name)) aria-current=[(tab == current).then_some("page")] { (tab.words().1) }
            }
        }
        // The overview has a card for it.
        @if current != Tab::Overview { (release_notice(app)) }
        @if let Some(outage) = &status.store_outage {
            p.notice.bad { "✕ The store does not respond. This is the state of " (clock(outage.since)) ", and nothing can be changed." }
        }
    }
}

/// Says what has become of a change, on the tab to which its form has returned.
fn release_notice(app: &DeployDetails) -> Html {
    let tone = match app.status.state {
        Progress::Deploying => Tone::Changing,
        Progress::Failed => Tone::Bad,
        Progress::Current | Progress::Drifted | Progress::Paused | Progress::Unreachable => return html! {},
    };
    let Some(note) = app.status.notes.first() else { return html! {} };
    html! { p #release-notice class={ "notice " (tone.class()) } { (tone.sign()) " " (sentence(note)) } }
}

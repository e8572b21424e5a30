//! The choice of the group for a terminal.

use super::AppSources;
use crate::api::app_change::Verb;
use crate::api::layout::{Content, Refresh};
use crate::api::widgets::{card, note};
use maud::html;

pub(super) fn view(AppSources { app, status, buttons, .. }: AppSources<'_>) -> Content {
    let groups = status.groups.iter().map(|group| &group.name).filter(|group| !app.is_managed(group));
    let body = html! {
        (note("A shell gets the files, variables and user of its group, and no requests. It ends soon after you leave its page."))
        @for name in groups.map(|group| app.prefix().short(group)) {
            div.row.footer { b { (name) } (buttons.submit(Verb::Shell, &[("group", name)])) }
        }
    };
    // Its forms have the viewer's own token.
    Content { refresh: Refresh::Never, ..Content::new("Terminal", vec![card("Terminal", html! {}, body)]) }
}

//! The buttons of an app: `GET /ui/app/NAME/change?do=…` shows the plan and the command that does the same, and a `POST` carries it out.
//!
//! Each change is a call of the route that the command calls, in the viewer's name. So the API alone checks the permissions and
//! writes the audit log. A secret is typed on the plan's page, and is therefore never in a URL or in a response.

mod buttons;
mod of_app;
mod of_data;
mod plan;

pub(super) use buttons::{Buttons, Verb};

use super::layout::{self, Content};
use super::viewer::{Fields, Viewer};
use super::views::app::{self, Tab};
use super::widgets::{card, rows_under};
use super::{Pages, basis, terminal};
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::response::{IntoResponse, Redirect, Response};
use maud::html;
use regrow_api::access::Refused;
use regrow_api::mount::not_found;
use regrow_api::wire::Refusal;
use regrow_app::wire::{NewChange, Rollback};
use regrow_app_planner::DeployDetails;
use regrow_backup_planner::restore::RestoreRequest;
use regrow_control::reconcile::Command;
use serde::de::IgnoredAny;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The field of a plan's form that has the secret.
const SECRET_FIELD: &str = "value";

/// A change, read from a URL and a form.
struct Change {
    /// Also the label of the button that confirms it.
    title: String,
    /// Whole sentences.
    effect: String,
    /// The command that does the same, without `regrow` and `--app`.
    command: Vec<String>,
    /// The label of the field for a secret, if it needs one.
    secret: Option<&'static str>,
    /// The fields that replace those of the URL, so that the change is the one that the plan has shown.
    pinned: Vec<(&'static str, String)>,
    /// The state that its plan is about, where the API takes no such argument. It is refused if that state has changed.
    basis: String,
    order: Order,
}

enum Order {
    /// A release with other settings.
    Amend(NewChange),
    /// A request whose plan is only its effect. `check`: the same as a command, for a dry run that may refuse it.
    Post {
        body: Value,
        check: Option<Command>,
    },
    RollBack(Option<String>),
    Restore(RestoreRequest),
    ShowVariables,
    Run(terminal::NewCommand),
    /// The command's output becomes a file with this name.
    Download(terminal::NewCommand, String),
}

/// One request about a change.
#[derive(Clone, Copy)]
struct ChangeRequest<'a> {
    pages: &'a Arc<Pages>,
    viewer: &'a Viewer,
    app: &'a DeployDetails,
    verb: Verb,
    fields: &'a Fields,
}

pub(super) async fn plan(pages: State<Arc<Pages>>, Path(app): Path<String>, viewer: Viewer) -> Response {
    let mut fields = viewer.query.clone();
    // The plan is that of a new value.
    fields.0.insert(SECRET_FIELD.to_owned(), crate::random::random().expose().to_owned());
    let content = async {
        let snapshot = pages.dashboard.snapshot().await?;
        let request = ChangeRequest::new(&pages, &viewer, app::find(&viewer, &snapshot, &app)?, &fields)?;
        plan::page(request, request.read()?).await
    };
    layout::static_page(&pages, &viewer, content.await).await
}

pub(super) async fn carry_out(
    pages: State<Arc<Pages>>,
    Path(app): Path<String>,
    viewer: Viewer,
    body: Bytes,
) -> Response {
    let response = async {
        let form = Fields::parse(&body);
        viewer.check_form(&form)?;
        let mut fields = viewer.query.clone();
        // A link must not supply the value.
        fields.0.remove(SECRET_FIELD);
        fields.0.extend(form.0);
        let snapshot = pages.dashboard.snapshot().await?;
        let request = ChangeRequest::new(&pages, &viewer, app::find(&viewer, &snapshot, &app)?, &fields)?;
        request.carry_out(request.read()?).await
    };
    match response.await {
        Ok(response) => response,
        Err(refusal) => layout::static_page(&pages, &viewer, Err(refusal)).await,
    }
}

impl Change {
    fn new(title: String, effect: impl Into<String>, command: &[&str], order: Order) -> Change {
        let command = command.iter().map(ToString::to_string).collect();
        Change { title, effect: effect.into(), command, secret: None, pinned: Vec::new(), basis: String::new(), order }
    }
}

impl<'a> ChangeRequest<'a> {
    fn new(
        pages: &'a Arc<Pages>,
        viewer: &'a Viewer,
        app: &'a DeployDetails,
        fields: &'a Fields,
    ) -> Result<Self, Refusal> {
        let verb = Verb::with_key(fields.get("do")).ok_or_else(|| not_found("there is no such change".to_owned()))?;
        if !(Buttons { viewer, app }).allows(verb) {
            let why =
                format!("{} may not make this change to {}", viewer.context.caller().name(), app.status.shown_name());
            return Err(Refused::Denied(why).into());
        }
        Ok(ChangeRequest { pages, viewer, app, verb, fields })
    }

    fn read(self) -> Result<Change, Refusal> {
        if self.verb.tab() == Tab::Data { of_data::read(self) } else { of_app::read(self) }
    }

    /// The API's route for this change.
    fn route(self) -> String {
        self.verb.route(&self.app.status.name)
    }

    async fn post<T: serde::de::DeserializeOwned>(
        self,
        route: &str,
        body: &impl serde::Serialize,
    ) -> Result<T, Refusal> {
        self.viewer.api.post(&self.viewer.context, route, body).await
    }

    async fn carry_out(self, change: Change) -> Result<Response, Refusal> {
        let ChangeRequest { pages, viewer, app, verb, fields } = self;
        basis::check(fields.get(basis::FIELD), &change.basis)?;
        let route = &self.route();
        let _: IgnoredAny = match change.order {
            Order::Amend(change) => self.post(route, &change).await?,
            Order::Post { body, .. } => self.post(route, &body).await?,
            Order::RollBack(revision) => self.post(route, &Rollback { revision, orphan_data: false }).await?,
            Order::Restore(request) => self.post(route, &request).await?,
            Order::ShowVariables => {
                let content = variables_page(app, &self.post(route, &()).await?);
                return Ok(layout::static_page(pages, viewer, Ok(content)).await);
            }
            Order::Run(command) => {
                let address = pages.terminals.open(viewer, &app.status.name, change.title, command).await?;
                return Ok(Redirect::to(&address).into_response());
            }
            Order::Download(command, file) => return terminal::download(viewer, command, &file).await,
        };
        let next = if verb == Verb::Remove { "/".to_owned() } else { verb.tab().url(&app.status.name) };
        Ok(Redirect::to(&next).into_response())
    }
}

fn variables_page(app: &DeployDetails, variables: &BTreeMap<String, String>) -> Content {
    let name = app.status.shown_name();
    let rows = html! { @for (variable, value) in variables { tr { th { code { (variable) } } td.wrap { code.value { (value) } } } } };
    let back = html! { a.button href=(Tab::Settings.url(name)) { "Hide" } };
    let title = format!("Variables of {name}");
    Content::new(
        &title,
        vec![html! { div.narrow { h1 { (title) } (card("Values", back, rows_under(&["Name", "Value"], rows))) } }],
    )
}

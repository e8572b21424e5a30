//! Commands in a browser: `/ui/terminal/ID` shows one, `…/output` is its stream of server-sent events, and `…/input` takes keys.
//!
//! **Flow.** A [`session`] is a client of `regrow shell`'s route, inside this agent. It keeps the end of the output, so a page that
//! reconnects misses nothing. Plain requests pass every tunnel and proxy that the rest of the page passes, with the same checks.
//!
//! **Caveats.** A session ends with its agent, and only that agent knows it.

mod download;
mod session;

pub(super) use download::download;
pub(crate) use session::Sessions;

use super::Pages;
use super::layout::{self, ASSETS, Content, POLICY};
use super::viewer::Viewer;
use super::views::app::{self, Tab};
use super::widgets::card;
use axum::body::{Body, Bytes};
use axum::extract::{Path, State};
use axum::http::{HeaderValue, Method, header};
use axum::response::{IntoResponse, Response};
use base64::prelude::{BASE64_STANDARD, Engine};
use futures_util::{StreamExt, TryStreamExt, stream};
use maud::html;
use regrow_api::mount::{read, usage};
use regrow_api::wire::Refusal;
use regrow_model::Name;
use regrow_model::terminal::TerminalSize;
use regrow_scheduler::group::one_off::Request;
use regrow_shell::frame::{self, Frame, Frames, Message, SHELLS, Start};
use serde::{Deserialize, Serialize};
use serde_json::json;
use session::{Output, Session};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// An event is sent at least so often, so that no proxy closes the stream.
const PING: Duration = Duration::from_secs(5);

/// A command to run in a group.
pub(super) struct NewCommand {
    pub(super) group: Name,
    pub(super) request: Request,
    pub(super) attendance: Attendance,
}

/// Whether a command needs its page.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Attendance {
    /// It is killed soon after its page is closed.
    Interactive,
    /// It runs to its end.
    Unattended,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Input {
    Text(String),
    Size(TerminalSize),
}

/// One event of the output.
#[derive(Serialize)]
struct Update {
    /// In Base64, the output that a page has got before. Its queries to the terminal are answered already.
    repeated: String,
    /// In Base64, the output after that.
    output: String,
    total_bytes: u64,
    end: Option<String>,
}

impl Update {
    fn after(seen: u64, output: &Output, session: &Session) -> Update {
        let total_bytes = output.total_bytes();
        let bytes = output.after(seen);
        let new_bytes = session.deliver(total_bytes) as usize;
        let (repeated, new) = bytes.split_at(bytes.len().saturating_sub(new_bytes));
        let [repeated, new] = [repeated, new].map(|part| BASE64_STANDARD.encode(part));
        Update { repeated, output: new, total_bytes, end: output.end.clone() }
    }
}

pub(super) async fn page(pages: State<Arc<Pages>>, Path(id): Path<String>, viewer: Viewer) -> Response {
    let content = async {
        let session = pages.terminals.find(&viewer, &id)?;
        let snapshot = pages.dashboard.snapshot().await?;
        let app = app::find(&viewer, &snapshot, session.app.as_str())?;
        let terminal = html! {
            link rel="stylesheet" href="/ui/assets/xterm-6.0.0.css";
            div #terminal {}
            script type="module" src={ "/ui/assets/terminal.js?" (*ASSETS) } {}
        };
        let state = html! {
            label.switch { input #screen-reader type="checkbox"; "Screen reader" }
            span #terminal-state role="status" { "connecting" }
        };
        let heading = app::heading(&viewer, &snapshot.status, app, Tab::Terminal);
        Ok(Content::new(&session.title, vec![heading, card(&session.title, state, terminal)]))
    };
    let mut response = layout::static_page(&pages, &viewer, content.await).await;
    // xterm.js writes its colours and sizes into style elements.
    let policy = POLICY.replace("style-src 'self'", "style-src 'self' 'unsafe-inline'");
    response.headers_mut().insert(header::CONTENT_SECURITY_POLICY, HeaderValue::try_from(policy).expect("it is ASCII"));
    response
}

/// Each event has the output after the one before. `seen` in the query is the number of bytes that the page already has.
pub(super) async fn output(
    pages: State<Arc<Pages>>,
    Path(id): Path<String>,
    viewer: Viewer,
) -> Result<Response, Refusal> {
    let session = pages.terminals.find(&viewer, &id)?;
    let mut output = session.output.subscribe();
    output.mark_changed();
    let seen: u64 = viewer.query.get("seen").parse().unwrap_or(0);
    let events = stream::unfold(Some((session, output, seen)), async |state| {
        let (session, mut output, seen) = state?;
        let _ = tokio::time::timeout(PING, output.changed()).await;
        let update = Update::after(seen, &output.borrow_and_update(), &session);
        let next = update.end.is_none().then_some((session, output, update.total_bytes));
        Some((format!("data: {}\n\n", json!(update)), next))
    });
    Ok((super::live::STREAM_HEADERS, Body::from_stream(events.map(Ok::<_, Infallible>))).into_response())
}

pub(super) async fn input(
    pages: State<Arc<Pages>>,
    Path(id): Path<String>,
    viewer: Viewer,
    body: Bytes,
) -> Result<(), Refusal> {
    let session = pages.terminals.find(&viewer, &id)?;
    match read(body)? {
        Input::Text(text) if text.len() > frame::DATA_BYTES_MAX => Err(usage("the input is too long".to_owned())),
        Input::Text(text) => session.type_in(text).await,
        Input::Size(size) => session.resize(size).await,
    }
}

/// Starts a command in the viewer's name. It is killed when the sender is dropped. `terminal`: `None` for pipes.
async fn start(
    viewer: &Viewer,
    command: NewCommand,
    terminal: Option<TerminalSize>,
) -> Result<(mpsc::Sender<Frame>, Frames), Refusal> {
    let (sender, body) = frame::body();
    let start = Start { request: command.request, terminal, mask: false, node: None };
    let _ = sender.send(Frame::Message(Message::Start(Box::new(start)))).await;
    let path = format!("{SHELLS}/{}", command.group);
    let response = viewer.api.call(&viewer.context, Method::PUT, &path, Body::from_stream(body)).await?;
    Ok((sender, Frames::new(response.into_data_stream().map_err(std::io::Error::other))))
}

//! Follows a run: its log as lines of JSON, and its log and states as server-sent events.
//!
//! **Flow.** A task for each follower reads the run, then the log after its cursor, and waits in [`Jobs::changed`]. It
//! reads the run first: if the run has ended, the log that it reads then is complete.
//!
//! | event | data | id |
//! |---|---|---|
//! | `line` | a [`regrow_model::run::Line`] | the cursor of a piece, with the last line of that piece |
//! | `state` | a [`RunStatus`]; also the first event | |
//! | `end` | the [`regrow_model::run::Run`] as it ended; the last event | |
//!
//! **Guarantees.** A client that reconnects with the last id (`Last-Event-ID`, which browsers send by themselves)
//! misses no line, and gets at most the lines of one piece twice. There are up to [`FOLLOWERS_MAX`] followers. A slow
//! one blocks only its own task.

use super::Jobs;
use super::http::{CallerContext, JobsApi, found, run_id};
use crate::wire::{LogPiece, LogQuery, RunStatus};
use axum::body::{Body, Bytes};
use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use futures_util::{Stream, StreamExt, stream};
use regrow_api::AgentError;
use regrow_api::mount::{Query, usage};
use regrow_api::openapi::{Route, Shape};
use regrow_api::wire::{Refusal, RefusalKind};
use regrow_model::RunId;
use regrow_model::run::{Line, Run};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

/// Most followers at once. Each is a task that reads a few times a second.
const FOLLOWERS_MAX: usize = 512;

/// Pieces that wait for a slow client.
const PIECES_WAITING: usize = 4;

/// After this time without an event a comment is sent, so that proxies keep the connection open.
const KEEP_ALIVE: Duration = Duration::from_secs(15);

/// Longest cursor, bytes.
const CURSOR_BYTES_MAX: usize = 128;

/// Limits the number of followers. Cheap to clone.
#[derive(Clone)]
pub(super) struct Followers(Arc<Semaphore>);

impl Default for Followers {
    fn default() -> Followers {
        Followers(Arc::new(Semaphore::new(FOLLOWERS_MAX)))
    }
}

impl Followers {
    pub(super) fn enter(&self) -> Result<OwnedSemaphorePermit, Refusal> {
        self.0.clone().try_acquire_owned().map_err(|_| Refusal {
            kind: RefusalKind::Unavailable,
            error: format!("{FOLLOWERS_MAX} clients already follow runs: try again later"),
        })
    }
}

/// An update for a follower.
enum Update {
    State(RunStatus),
    Piece(LogPiece),
    End(Box<Run>),
}

/// The routes.
pub(super) fn routes() -> [Route<JobsApi>; 2] {
    let log = Route::get("/api/runs/{id}/log", "The log of a run: JSON, one object per line.", log).answers(
        StatusCode::OK,
        "application/x-ndjson",
        Shape::of::<Line>(),
    );
    let events = Route::get("/api/runs/{id}/events", "Follows a run until it ends.", events)
        .header(
            "Last-Event-ID",
            false,
            "The last id that the client received: only later events are sent. Overrides `after`.",
        )
        .answers(StatusCode::OK, "text/event-stream", Shape::Of(stream_of_events));
    [log, events]
}

fn stream_of_events(generator: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "string",
        "description": "Server-sent events with JSON data. `line` is a line of the log; the last line of a piece has its cursor as \
                        the id. `state` is the state of the run. `end` is the run as it ended; it is the last event.",
        "x-events": {
            "line": generator.subschema_for::<Line>(),
            "state": generator.subschema_for::<RunStatus>(),
            "end": generator.subschema_for::<Run>(),
        }
    })
}

async fn log(
    State(api): State<JobsApi>,
    caller: CallerContext,
    Path(id): Path<String>,
    Query(query): Query<LogQuery>,
) -> Result<Response, Refusal> {
    let id = run_id(&id)?;
    let after = query.after.map(cursor).transpose()?;
    found(&api, &caller, &id).await?;
    let updates = updates(&api, id, after, query.follow)?;
    let lines = updates.filter_map(async |update| match update {
        Ok(Update::Piece(piece)) => Some(Ok(piece.lines)),
        Ok(_) => None,
        Err(error) => Some(Err(error)),
    });
    Ok(([(header::CONTENT_TYPE, "application/x-ndjson")], Body::from_stream(lines)).into_response())
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
struct EventsQuery {
    /// Only send events after this cursor: for clients that cannot set headers.
    after: Option<String>,
}

async fn events(
    State(api): State<JobsApi>,
    caller: CallerContext,
    Path(id): Path<String>,
    Query(query): Query<EventsQuery>,
    headers: HeaderMap,
) -> Result<Response, Refusal> {
    let id = run_id(&id)?;
    let last = headers.get("last-event-id").map(|last| String::from_utf8_lossy(last.as_bytes()).into_owned());
    let after = last.or(query.after).filter(|after| !after.is_empty()).map(cursor).transpose()?;
    found(&api, &caller, &id).await?;
    let updates = Box::pin(updates(&api, id, after, true)?);
    let frames = stream::unfold(updates, |mut updates| async move {
        let frame = match tokio::time::timeout(KEEP_ALIVE, updates.next()).await {
            Ok(next) => next?.map(|update| Bytes::from(encoded(update))),
            Err(_) => Ok(Bytes::from_static(b":\n\n")),
        };
        Some((frame, updates))
    });
    let headers = [(header::CONTENT_TYPE, "text/event-stream"), (header::CACHE_CONTROL, "no-cache")];
    Ok((headers, Body::from_stream(frames)).into_response())
}

/// Events in their wire format. All lines of a piece are one frame: a frame for each would be slower than the run.
fn encoded(update: Update) -> Vec<u8> {
    let mut out = Vec::new();
    match update {
        Update::State(stand) => event(&mut out, "state", &json(&stand), None),
        Update::End(run) => event(&mut out, "end", &json(&*run), None),
        Update::Piece(piece) => {
            let mut lines = piece.lines.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()).peekable();
            while let Some(line) = lines.next() {
                let id = (lines.peek().is_none() && is_cursor(&piece.cursor)).then_some(piece.cursor.as_str());
                event(&mut out, "line", line, id);
            }
        }
    }
    out
}

/// Source: HTML, "Server-sent events". `data`: one line.
fn event(out: &mut Vec<u8>, name: &str, data: &[u8], id: Option<&str>) {
    let id = id.map(|id| format!("id: {id}\n")).unwrap_or_default();
    for part in [&b"event: "[..], name.as_bytes(), b"\ndata: ", data, b"\n", id.as_bytes(), b"\n"] {
        out.extend_from_slice(part);
    }
}

fn json(data: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(data).expect("model types always serialise")
}

/// Begins to follow a run that exists.
fn updates(
    api: &JobsApi,
    id: RunId,
    after: Option<String>,
    follow: bool,
) -> Result<impl Stream<Item = Result<Update, AgentError>> + use<>, Refusal> {
    let room = api.followers.enter()?;
    let (sender, updates) = mpsc::channel(PIECES_WAITING);
    let jobs = api.jobs.clone();
    tokio::spawn(async move {
        let _room = room;
        if let Err(Stopped::Failed(error)) = send_updates(&*jobs, id, after, follow, &sender).await {
            // The client sees that the response is not complete.
            let _ = sender.send(Err(error)).await;
        }
    });
    Ok(stream::unfold(updates, |mut updates| async move { Some((updates.recv().await?, updates)) }))
}

/// Why following ended early.
enum Stopped {
    /// The client is gone.
    Disconnected,
    /// The queue cannot be reached.
    Failed(AgentError),
}

impl From<AgentError> for Stopped {
    fn from(error: AgentError) -> Stopped {
        Stopped::Failed(error)
    }
}

async fn send_updates(
    jobs: &dyn Jobs,
    id: RunId,
    mut after: Option<String>,
    follow: bool,
    sender: &mpsc::Sender<Result<Update, AgentError>>,
) -> Result<(), Stopped> {
    let send = async |update| sender.send(Ok(update)).await.map_err(|_| Stopped::Disconnected);
    let mut stood = None;
    loop {
        let gone = || AgentError::NotFound(format!("run {id} is forgotten"));
        let run = jobs.run(id.clone()).await?.ok_or_else(gone)?;
        let stand = RunStatus { state: run.state, attempt: run.attempt, why: run.why.clone() };
        let is_new = stood.as_ref() != Some(&stand);
        if is_new && !run.state.is_final() {
            send(Update::State(stand.clone())).await?;
        }
        loop {
            let pieces = jobs.log(id.clone(), after.clone()).await?;
            let Some(last) = pieces.last() else { break };
            after = Some(last.cursor.clone());
            for piece in pieces {
                send(Update::Piece(piece)).await?;
            }
        }
        if run.state.is_final() {
            if is_new {
                send(Update::State(stand)).await?;
            }
            return send(Update::End(Box::new(run))).await;
        }
        if !follow {
            return Ok(());
        }
        stood = Some(stand);
        tokio::select! {
            () = jobs.changed(id.clone()) => {}
            () = sender.closed() => return Err(Stopped::Disconnected),
        }
    }
}

fn cursor(text: String) -> Result<String, Refusal> {
    if is_cursor(&text) { Ok(text) } else { Err(usage("this is no cursor of a log".to_owned())) }
}

fn is_cursor(text: &str) -> bool {
    (1..=CURSOR_BYTES_MAX).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic())
}

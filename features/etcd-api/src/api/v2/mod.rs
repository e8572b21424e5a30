//! etcd 2's API: nodes of a tree over plain HTTP, stored in the same keys that etcd 3's API uses.
//!
//! **Flow.** [`request`] parses a request, with etcd's checks and texts. [`read`] assembles nodes from keys at one
//! revision. [`write`] reads the keys that a change depends on, decides, and writes in one transaction, which fails if
//! any of those keys has changed; then it tries again. [`watcher`] turns the store's events into etcd 2's, with the
//! help of this API's [`recent_writes`].
//!
//! **Guarantees.** A change is atomic and visible in both APIs. Indexes are the store's revisions. A name that is
//! appended to a directory sorts after all earlier ones.
//!
//! **Caveats.** What differs from etcd is listed in `docs/design/0007-etcd-api.md`.
//!
//! **Errors.** [`error::Refused`], with etcd's numbers.

mod error;
mod form;
mod members;
mod node;
mod node_lease;
mod path;
mod read;
mod recent_writes;
mod request;
mod state;
mod statistics;
mod subtree;
mod tree;
mod watcher;
mod write;

use std::{convert::Infallible, sync::Arc, time::Instant};

use axum::{
    Router,
    body::{Body, to_bytes},
    extract::{self, State},
    http::{HeaderMap, HeaderValue, Method, StatusCode, header, request::Parts},
    middleware::{self, Next},
    response::{IntoResponse, Response},
    routing::{any, get},
};
use bytes::Bytes;
use futures_util::stream::unfold;
use jiff::Timestamp;
use regrow_control::access::{Access, Asked, Span, Visibility};
use regrow_store::{Revision, Store};
use serde::Serialize;
use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore};

use regrow_api::access::{GuardedStore, RequestContext, Target};

use super::{
    EtcdApi,
    identity::TERM,
    limits::{V2_ANSWERS_KIB_MAX, V2_FORM_BYTES_MAX, V2_LISTINGS_MAX, V2_WRITES_MAX},
};
use error::{Code, Refused};
use node::{Action, Event};
use node_lease::LeaseIds;
use path::Path;
use recent_writes::RecentWrites;
use request::{Read, Request, Wait, Write};
use statistics::{Kind, Statistics};
use watcher::Watcher;

/// The state that all requests to one API share.
#[derive(Debug)]
pub(super) struct Shared {
    recent_writes: RecentWrites,
    statistics: Statistics,
    lease_ids: LeaseIds,
    /// Held by an append that another append has overtaken before.
    appends: Mutex<()>,
    listings: Semaphore,
    writes: Arc<Semaphore>,
    /// KiB of responses that may wait for clients.
    answers: Arc<Semaphore>,
    start: Timestamp,
    clock: Instant,
}

impl Shared {
    pub(super) fn new() -> Self {
        Self {
            recent_writes: RecentWrites::default(),
            statistics: Statistics::default(),
            lease_ids: LeaseIds::default(),
            appends: Mutex::new(()),
            listings: Semaphore::new(V2_LISTINGS_MAX),
            writes: Arc::new(Semaphore::new(V2_WRITES_MAX)),
            answers: Arc::new(Semaphore::new(V2_ANSWERS_KIB_MAX as usize)),
            start: Timestamp::now(),
            clock: Instant::now(),
        }
    }

    /// A response as text. Its memory counts until it has been sent.
    fn text(&self, what: &impl Serialize) -> Result<Bytes, Refused> {
        struct Held(Vec<u8>, #[expect(dead_code, reason = "held as long as the text")] OwnedSemaphorePermit);
        impl AsRef<[u8]> for Held {
            fn as_ref(&self) -> &[u8] {
                &self.0
            }
        }
        let mut text = serde_json::to_vec(what).map_err(|error| Refused::request(Code::Internal, error.to_string()))?;
        text.push(b'\n');
        let kib = u32::try_from(text.len() / 1024 + 1).unwrap_or(u32::MAX);
        let room = self.answers.clone().try_acquire_many_owned(kib);
        let room = room.map_err(|_| {
            let cause = format!("answers of {V2_ANSWERS_KIB_MAX} KiB wait for clients that do not read: try again");
            Refused::request(Code::Internal, cause)
        })?;
        Ok(Bytes::from_owner(Held(text, room)))
    }
}

/// The routes of etcd 2's API.
pub(super) fn router(api: EtcdApi) -> Router {
    Router::new()
        .route("/v2/keys", any(keys))
        .route("/v2/keys/", any(keys))
        .route("/v2/keys/{*name}", any(keys))
        .route("/v2/members", any(members::members))
        .route("/v2/members/", any(members::members))
        .route("/v2/members/{id}", any(members::one))
        .route("/v2/machines", get(members::machines))
        .route("/v2/stats/self", get(members::stats_self))
        .route("/v2/stats/leader", get(members::stats_leader))
        .route("/v2/stats/store", get(members::stats_store))
        .route("/v2/auth/{*name}", any(members::auth))
        .layer(middleware::from_fn_with_state(api.clone(), of_cluster))
        .with_state(api)
}

/// Adds the cluster's id to each response: clients stop if it changes. Also checks the permission for requests that are
/// not about keys.
async fn of_cluster(State(api): State<EtcdApi>, request: extract::Request, next: Next) -> Response {
    let may = match &api.context {
        Some(context) if !request.uri().path().starts_with("/v2/keys") => {
            context.may(&Asked::Store, "read", || Target::Named("members and statistics".to_owned())).map(drop)
        }
        _ => Ok(()),
    };
    let mut answer = match may {
        Ok(()) => next.run(request).await,
        Err(why) => Refused::from(regrow_store::Error::from(why)).into_response(),
    };
    if let Ok(id) = HeaderValue::try_from(format!("{:x}", api.identity.cluster())) {
        answer.headers_mut().insert("x-etcd-cluster-id", id);
    }
    answer
}

/// The store for a request about a node. Every request gets its store here.
///
/// For a caller who is narrowed to some keys, the permission is checked here, for the node: the response may depend on
/// keys around it that the caller may not read. For other callers the store checks every key.
fn store(api: &EtcdApi, access: Access, path: &Path) -> Result<Arc<dyn Store>, Refused> {
    may_file(api, access, path)?;
    store_of_dir(api, access, path)
}

/// The same for a node that may be a directory. The caller may have permission for the keys below it and not for its
/// own name. Then a file of that name must not be returned.
fn store_of_dir(api: &EtcdApi, access: Access, path: &Path) -> Result<Arc<dyn Store>, Refused> {
    let Some(context) = narrowed(api) else { return Ok(api.store.clone()) };
    may(context, access, path, Span::new(&path.marker(), &path.after()))?;
    Ok(Arc::new(GuardedStore::already_checked(api.behind.clone(), context.clone())))
}

fn may_file(api: &EtcdApi, access: Access, path: &Path) -> Result<(), Refused> {
    narrowed(api).map_or(Ok(()), |context| may(context, access, path, Span::key(&path.key())))
}

fn narrowed(api: &EtcdApi) -> Option<&RequestContext> {
    api.context.as_ref().filter(|context| context.caller().is_narrowed())
}

fn may(context: &RequestContext, access: Access, path: &Path, span: Span<'_>) -> Result<(), Refused> {
    let did = if access == Access::Read { "read" } else { "write" };
    match context.may(&Asked::Keys(access, span), did, || Target::Key(path.key())) {
        Ok(Visibility::Whole) => Ok(()),
        Ok(Visibility::WithoutCredentials | Visibility::WithoutRecords) => {
            let cause = "keys of Regrow's own are beneath this node: read what is beside them";
            Err(Refused::request(Code::Unauthorized, cause))
        }
        Err(why) => Err(regrow_store::Error::from(why).into()),
    }
}

/// `/v2/keys/…`.
async fn keys(State(api): State<EtcdApi>, request: extract::Request) -> Response {
    let (parts, body) = request.into_parts();
    if !matches!(parts.method, Method::HEAD | Method::GET | Method::PUT | Method::POST | Method::DELETE) {
        let allow = [(header::ALLOW, "HEAD,GET,PUT,POST,DELETE")];
        return (StatusCode::METHOD_NOT_ALLOWED, allow, "Method Not Allowed\n").into_response();
    }
    let done = match parse(&parts, body).await {
        Ok(Request::Read(read)) => get_node(&api, &read).await,
        Ok(Request::Wait(wait)) => wait_for(&api, wait).await,
        Ok(Request::Write(write)) => change(&api, write).await,
        Err(refused) => Err(refused),
    };
    done.unwrap_or_else(IntoResponse::into_response)
}

async fn parse(parts: &Parts, body: Body) -> Result<Request, Refused> {
    let is_form = matches!(parts.method, Method::PUT | Method::POST) && is_form(&parts.headers);
    let body = match is_form {
        true => tokio::time::timeout(regrow_api::http::limits::BODY_TIMEOUT, to_bytes(body, V2_FORM_BYTES_MAX))
            .await
            .map_err(axum::Error::new)
            .flatten()
            .map_err(|error| {
                Refused::request(Code::InvalidForm, format!("a form of at most {V2_FORM_BYTES_MAX} bytes: {error}"))
            })?,
        false => Bytes::new(),
    };
    let name = parts.uri.path().strip_prefix("/v2/keys").unwrap_or("");
    Request::parse(&parts.method, name, parts.uri.query().unwrap_or(""), &body)
}

fn is_form(headers: &HeaderMap) -> bool {
    let kind = headers.get(header::CONTENT_TYPE).and_then(|kind| kind.to_str().ok()).unwrap_or("");
    let kind = kind.split(';').next().unwrap_or("").trim();
    kind.eq_ignore_ascii_case("application/x-www-form-urlencoded")
}

async fn get_node(api: &EtcdApi, read: &Read) -> Result<Response, Refused> {
    let found = read::read(&*store_of_dir(api, Access::Read, &read.path)?, read, &api.v2.listings).await;
    api.v2.statistics.asked(Kind::Gets, found.is_ok());
    let (node, index) = found?;
    if !node.dir {
        may_file(api, Access::Read, &read.path)?;
    }
    answer(api, &Event { action: Action::Get, node: Some(node), prev: None }, index)
}

/// The write goes on if the client disconnects: else its lease might be left over.
async fn change(api: &EtcdApi, write: Write) -> Result<Response, Refused> {
    let kind = Kind::from(&write.verb);
    let is_brief = write.brief;
    let store = store(api, Access::Write, &write.path)?;
    let room = api.v2.writes.clone().acquire_owned().await;
    let shared = api.v2.clone();
    let done = tokio::spawn(async move {
        let _room = room;
        write::write(&*store, &shared, &write).await
    });
    let done = done.await.unwrap_or_else(|error| Err(Refused::request(Code::Internal, error.to_string())));
    api.v2.statistics.asked(kind, done.is_ok());
    let (mut event, index) = done?;
    let is_created = event.is_created();
    if is_brief && !matches!(event.action, Action::Delete | Action::CompareAndDelete) {
        (event.node, event.prev) = (None, None);
    }
    let mut answer = answer(api, &event, index)?;
    if is_created {
        *answer.status_mut() = StatusCode::CREATED;
    }
    Ok(answer)
}

/// The headers are sent at once, so that the client knows that the watch began. The body is the event.
async fn wait_for(api: &EtcdApi, wait: Wait) -> Result<Response, Refused> {
    let room = api.room.clone().try_acquire_owned();
    let room = room.map_err(|_| Refused::request(Code::Internal, "too many watches are open: try again"))?;
    let is_stream = wait.stream;
    let store = store(api, Access::Read, &wait.path)?;
    let watcher = Watcher::open(store, api.v2.clone(), wait, room).await?;
    let headers = headers(watcher.index());
    let shared = api.v2.clone();
    let body = unfold(Some(watcher), move |watcher| {
        let shared = shared.clone();
        async move {
            let mut watcher = watcher?;
            let event = watcher.next().await?;
            // The watch ends for a client that does not read its events, as in etcd.
            let text = shared.text(&event).ok()?;
            Some((Ok::<_, Infallible>(text), is_stream.then_some(watcher)))
        }
    });
    Ok((headers, Body::from_stream(body)).into_response())
}

fn answer(api: &EtcdApi, event: &Event, index: Revision) -> Result<Response, Refused> {
    Ok((headers(index), Body::from(api.v2.text(event)?)).into_response())
}

fn headers(index: Revision) -> [(&'static str, String); 4] {
    let index = index.0.to_string();
    [
        ("content-type", "application/json".to_owned()),
        ("x-etcd-index", index.clone()),
        ("x-raft-index", index),
        ("x-raft-term", TERM.to_string()),
    ]
}

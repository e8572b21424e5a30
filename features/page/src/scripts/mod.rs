//! Scripts as pages: `/cgi-bin/…`, by CGI/1.1 (RFC 3875).
//!
//! **Guarantees.** A script gets the request as variables and on its standard input, never as arguments, and never gets the
//! caller's credentials. Its response is sent only when it is complete. Browsers run no JavaScript of it, because it shares
//! its origin with the web page.

mod assets;
mod cgi;
mod client;
pub(crate) mod runner;

use crate::api;
use axum::Extension;
use axum::body::Body;
use axum::extract::{Path, State};
use axum::http::request::Parts;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response, Result};
use axum::routing::any;
use regrow_api::access::{Outcome, Peer, RequestContext, Target};
use regrow_api::mount::{Api, CrossOrigin, Permission, not_found, refuse};
use regrow_api::wire::Refusal;
use regrow_control::access::Asked;
use regrow_model::observed::{WorldError, WorldErrorKind};
use regrow_model::spec::{SCRIPTS_PATH, ScriptFolder};
use runner::ScriptRunner;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// Scripts that run at the same time. Public ones count separately, so that strangers cannot hold up the others.
const RUNNING_MAX: usize = 32;
/// Largest body of a request.
const BODY_BYTES_MAX: usize = 1 << 20;

struct Room {
    public: Semaphore,
    others: Semaphore,
}

/// The role depends on the folder, so the handler checks it.
const PERMISSIONS: &[Permission] = &[("/cgi-bin/*", |_| Asked::Public)];

/// The API of scripts.
pub fn api(scripts: Arc<ScriptRunner>) -> Api {
    Api::new(SCRIPTS_PATH, PERMISSIONS)
        .cross_origin(CrossOrigin::ByHeaders)
        .for_browsers(api::refused)
        .route("/cgi-bin/{*path}", any(answer))
        .with_state((
            scripts,
            Arc::new(Room { public: Semaphore::new(RUNNING_MAX), others: Semaphore::new(RUNNING_MAX) }),
        ))
}

/// The permission needed to call the scripts of a folder.
pub(crate) fn asked(folder: &ScriptFolder) -> Asked<'static> {
    if folder.public { Asked::Public } else { Asked::Script(folder.role) }
}

async fn answer(
    State((scripts, room)): State<(Arc<ScriptRunner>, Arc<Room>)>,
    Path(path): Path<String>,
    Extension(context): Extension<RequestContext>,
    Extension(peer): Extension<Peer>,
    request: Parts,
    body: Body,
) -> Result<Response> {
    let path = format!("{SCRIPTS_PATH}/{path}");
    if path.contains(char::is_control) || path.split('/').any(|part| part == "..") {
        return Err((StatusCode::BAD_REQUEST, "the path has `..` or a control character\n").into());
    }
    let folders = scripts.folders().await.map_err(Refusal::from)?;
    let pages_load_assets = folders.values().any(|folder| !folder.assets.is_default());
    // A longer path sorts after one that it begins with.
    let mut folders = folders.into_iter().rev();
    let found = folders.find_map(|(at, folder)| Some((path.strip_prefix(&at)?.strip_prefix('/')?, at, folder)));
    let (rest, url_path, folder) =
        found.ok_or_else(|| not_found("no entry of `scripts` in the spec has this path".to_owned()))?;
    let (name, path_info) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let script = &path[..path.len() - path_info.len()];
    let target = || Target::Named(format!("{script:.256}"));
    context
        .may(&asked(&folder), "script", target)
        .map_err(|why| refuse(&request.uri, &request.headers, Some(api::refused), why))?;
    let confined = |response| assets::confine(response, &request, &url_path, &folder);
    if let Some(asset) = assets::serve(&folder, rest).await {
        return Ok(confined(asset?));
    }
    if pages_load_assets && assets::is_loaded_by_page(&request) {
        return Err((StatusCode::FORBIDDEN, "a page cannot run a script by loading it\n").into());
    }
    let too_large = |_| (StatusCode::PAYLOAD_TOO_LARGE, "the body has more than 1 MiB, or did not arrive\n");
    let body = axum::body::to_bytes(body, BODY_BYTES_MAX).await.map_err(too_large)?;
    let busy = |_| {
        (StatusCode::SERVICE_UNAVAILABLE, [(header::RETRY_AFTER, 1)], format!("{RUNNING_MAX} scripts are running\n"))
    };
    let _running = if folder.public { &room.public } else { &room.others }.try_acquire().map_err(busy)?;
    let mut variables = cgi::variables(&request, &peer, context.caller(), body.len());
    let file = format!("{}/{name}", folder.folder);
    let paths = [("SCRIPT_NAME", script), ("SCRIPT_FILENAME", &file), ("PATH_INFO", path_info)];
    variables.extend(paths.map(|(name, value)| (name.to_owned(), value.to_owned())));
    // Before it runs, because the client can leave. Scrapes of metrics would fill the log.
    if !folder.public && (!request.method.is_safe() || folder.role > regrow_model::access::Role::Reader) {
        context.record("script", target(), Outcome::Done(None));
    }
    let output = scripts.run(folder.clone(), name.to_owned(), variables, body).await.map_err(failure)?;
    let hint = "the agent's log has its standard error";
    let response =
        cgi::response(output.into()).map_err(|why| (StatusCode::BAD_GATEWAY, format!("{name} {why}; {hint}\n")))?;
    Ok(confined(response))
}

fn failure(error: WorldError) -> impl IntoResponse {
    let status = match error.kind {
        WorldErrorKind::NotFound => StatusCode::NOT_FOUND,
        WorldErrorKind::Timeout => StatusCode::GATEWAY_TIMEOUT,
        _ => StatusCode::BAD_GATEWAY,
    };
    (status, format!("{error}\n"))
}

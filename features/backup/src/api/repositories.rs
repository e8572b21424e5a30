//! The repositories on a control node, by restic's REST protocol in its version 2. Source: restic's manual, "REST Backend".
//!
//! Control nodes may do everything. A worker reaches only the repositories of its own data, and may only read and add.

use super::repository_files::{FileKind, RepositoryFile, RepositoryFiles, ServeError};
use crate::client::folder::BackupFolder;
use crate::order::REPOSITORIES;
use axum::body::{Body, Bytes};
use axum::extract::{Path, Request, State};
use axum::http::{HeaderMap, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::any;
use axum::{Extension, Json};
use regrow_agent::Agent;
use regrow_api::access::RequestContext;
use regrow_api::mount::{Api, CrossOrigin, Dialect, Permission};
use regrow_api::openapi::Route;
use regrow_backup_planner::may_use_repository;
use regrow_control::access::{Asked, Identity};
use regrow_model::{InstanceId, Name};
use std::ops::RangeInclusive;

const PERMISSIONS: &[Permission] = &[("/api/backup-repositories/*", |_| Asked::Uplink)];
const VERSION_2: &str = "application/vnd.x.restic.rest.v2";
const RESTIC: Dialect = Dialect {
    token: |_, _| None,
    refuse: IntoResponse::into_response,
    is_plain_on_loopback: false,
    ignores_authorization: true,
};

/// The two kinds of callers.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Caller {
    ControlNode,
    Worker,
}

pub(crate) fn api(agent: Agent) -> Api {
    let summary = "The files of a repository, by restic's REST protocol.";
    let mut files = Route::internal("/api/backup-repositories/{name}/{*file}", summary, Method::GET, any(serve));
    files.description.methods.extend([Method::HEAD, Method::POST, Method::DELETE]);
    Api::new(REPOSITORIES, PERMISSIONS)
        .cross_origin(CrossOrigin::ByHeaders)
        .streaming_bodies()
        .with_dialect(RESTIC)
        .internal(
            Method::POST,
            "/api/backup-repositories/{name}/",
            "Creates a repository, by restic's REST protocol.",
            create,
        )
        .with(files)
        .with_state(agent)
}

/// Reads the empty body before it answers: restic does not repeat this request if the connection closes while it sends.
async fn create(
    State(agent): State<Agent>,
    Extension(context): Extension<RequestContext>,
    Path(name): Path<String>,
    _body: Bytes,
) -> Result<(), ServeError> {
    match open(&agent, &context, name).await? {
        (repository, Caller::ControlNode) => repository.create().await,
        (_, Caller::Worker) => Err(ServeError::Forbidden),
    }
}

async fn serve(
    State(agent): State<Agent>,
    Extension(context): Extension<RequestContext>,
    Path((name, path)): Path<(String, String)>,
    request: Request,
) -> Result<Response, ServeError> {
    let (repository, caller) = open(&agent, &context, name).await?;
    let method = request.method().clone();
    if let Some(kind) = path.strip_suffix('/').and_then(FileKind::of_folder).filter(|_| method == Method::GET) {
        return Ok(([(header::CONTENT_TYPE, VERSION_2)], Json(repository.list(kind).await?)).into_response());
    }
    let file = RepositoryFile::parse(&path).ok_or(ServeError::NotFound)?;
    if !is_allowed(caller, &method, file.kind) {
        return Err(ServeError::Forbidden);
    }
    match method {
        Method::HEAD => Ok([(header::CONTENT_LENGTH, repository.size(&file).await?)].into_response()),
        Method::GET => {
            let range = requested_range(request.headers());
            let status = if range.is_some() { StatusCode::PARTIAL_CONTENT } else { StatusCode::OK };
            let (length, body): (u64, Body) = repository.read(&file, range).await?;
            Ok((status, [(header::CONTENT_LENGTH, length)], body).into_response())
        }
        Method::POST => {
            let length =
                request.headers().get(header::CONTENT_LENGTH).and_then(|text| text.to_str().ok()?.parse().ok());
            repository.write(&file, length.ok_or(ServeError::BadContent)?, request.into_body()).await?;
            Ok(StatusCode::OK.into_response())
        }
        Method::DELETE => Ok(repository.delete(&file).await?.into_response()),
        _ => Ok(StatusCode::METHOD_NOT_ALLOWED.into_response()),
    }
}

async fn open(agent: &Agent, context: &RequestContext, name: String) -> Result<(RepositoryFiles, Caller), ServeError> {
    let (slot, number) = name.split_once('.').unwrap_or((&name, "1"));
    if slot.parse::<InstanceId>().is_err() || number.parse::<u32>().is_err() {
        return Err(ServeError::NotFound);
    }
    let repository = RepositoryFiles::new(BackupFolder::of(agent).repository(&name));
    let Some(Identity::Worker { name: worker }) = context.caller().identity() else {
        return Ok((repository, Caller::ControlNode));
    };
    let worker: Name = worker.parse().map_err(|_| ServeError::Forbidden)?;
    match agent.inspect(move |reconciler| may_use_repository(reconciler.view(), &worker, &name)).await {
        Ok(true) => Ok((repository, Caller::Worker)),
        Ok(false) | Err(_) => Err(ServeError::Forbidden),
    }
}

fn is_allowed(caller: Caller, method: &Method, kind: FileKind) -> bool {
    match caller {
        Caller::ControlNode => true,
        Caller::Worker if method == Method::DELETE => kind == FileKind::Lock,
        Caller::Worker if method == Method::POST => !matches!(kind, FileKind::Config | FileKind::Key),
        Caller::Worker => true,
    }
}

/// restic asks for `bytes=FIRST-LAST` and for `bytes=FIRST-`.
fn requested_range(headers: &HeaderMap) -> Option<RangeInclusive<u64>> {
    let (first, last) = headers.get(header::RANGE)?.to_str().ok()?.strip_prefix("bytes=")?.split_once('-')?;
    let last = if last.is_empty() { u64::MAX } else { last.parse().ok()? };
    Some(first.parse().ok()?..=last)
}

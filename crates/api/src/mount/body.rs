//! How Regrow's own APIs read requests and write responses.

use super::guard::FailureReason;
use crate::http::limits::BODY_TIMEOUT;
use crate::wire::{Refusal, RefusalKind};
use crate::{AgentError, Lines};
use axum::body::{Body, Bytes, HttpBody};
use axum::extract::Request;
use axum::http::{HeaderMap, Method, header};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use futures_util::StreamExt;
use regrow_model::Name;
use serde::de::DeserializeOwned;
use std::convert::Infallible;

/// Largest body of a form, which anybody may send.
pub const FORM_BYTES_MAX: usize = 16 << 10;

/// Whether the body is an image, the files of an app, the input of a shell, the messages of a worker, a result of a build or
/// a part of a backup. These have limits of their own.
pub(super) fn is_archive(request: &Request) -> bool {
    let path = request.uri().path();
    if path.starts_with("/api/backup-repositories/") {
        return true;
    }
    request.method() == Method::PUT
        && ["/api/docker/", "/api/apps/", "/api/shells/", "/api/uplink", "/cache/cas/"]
            .iter()
            .any(|start| path.starts_with(start))
}

/// Ends a body that has not arrived within [`BODY_TIMEOUT`].
pub(super) async fn with_deadline(request: Request) -> Request {
    if is_archive(&request) || request.body().is_end_stream() {
        return request;
    }
    let deadline = tokio::time::Instant::now() + BODY_TIMEOUT;
    request.map(|body| {
        Body::from_stream(futures_util::stream::try_unfold(body.into_data_stream(), move |mut body| async move {
            let chunk = tokio::time::timeout_at(deadline, body.next()).await?.transpose()?;
            Ok::<_, axum::BoxError>(chunk.map(|chunk| (chunk, body)))
        }))
    })
}

/// Whether the body is JSON, by its content type.
pub fn is_json(headers: &HeaderMap) -> bool {
    let kind = headers.get(header::CONTENT_TYPE).and_then(|kind| kind.to_str().ok()).unwrap_or("");
    kind.split(';').next().is_some_and(|kind| kind.trim().eq_ignore_ascii_case("application/json"))
}

/// Reads a body of JSON.
pub fn read<T: DeserializeOwned>(body: Bytes) -> Result<T, Refusal> {
    serde_json::from_slice(crate::json::bounded(&body).map_err(usage)?)
        .map_err(|error| usage(format!("the body does not fit: {error}")))
}

/// Reads a name in a path.
pub fn name(text: &str) -> Result<Name, Refusal> {
    Name::new(text).map_err(|error| usage(error.to_string()))
}

/// A response that sends each line as soon as it is there.
pub fn lines(lines: Lines) -> Response {
    let stream = futures_util::stream::unfold(lines, |mut lines| async move {
        let mut line = lines.recv().await?;
        line.push('\n');
        Some((Ok::<_, Infallible>(line), lines))
    });
    ([(header::CONTENT_TYPE, "application/x-ndjson")], Body::from_stream(stream)).into_response()
}

/// The refusal of a wrong request.
pub fn usage(error: String) -> Refusal {
    Refusal { kind: RefusalKind::Usage, error }
}

/// The refusal of a request for something that does not exist.
pub fn not_found(error: String) -> Refusal {
    Refusal { kind: RefusalKind::NotFound, error }
}

impl From<AgentError> for Refusal {
    fn from(error: AgentError) -> Refusal {
        let kind = match error {
            AgentError::Usage(_) => RefusalKind::Usage,
            AgentError::Refused(_) => RefusalKind::Refused,
            AgentError::NotFound(_) => RefusalKind::NotFound,
            AgentError::Unavailable(_) => RefusalKind::Unavailable,
        };
        Refusal { kind, error: error.to_string() }
    }
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        let status = self.kind.status();
        (status, Extension(FailureReason(self.error.clone())), Json(self)).into_response()
    }
}

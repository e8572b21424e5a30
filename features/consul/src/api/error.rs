//! Errors as Consul sends them: a status and a line of text.

use axum::Extension;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use regrow_agent::api::membership::MembershipError;
use regrow_api::AgentError;
use regrow_api::access::Refused;
use regrow_api::mount::FailureReason;
use regrow_api::wire::{Refusal, RefusalKind};
use std::sync::Mutex;
use std::time::{Duration, Instant};

/// Least time between two warnings about refused clients.
const WARNING_INTERVAL: Duration = Duration::from_secs(300);

pub(super) type Result<T = Response> = std::result::Result<T, Error>;

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
#[error("{1}")]
pub(super) struct Error(pub(super) StatusCode, pub(super) String);

impl Error {
    pub(super) fn bad(text: impl Into<String>) -> Error {
        Error(StatusCode::BAD_REQUEST, text.into())
    }

    pub(super) fn not_found(text: impl Into<String>) -> Error {
        Error(StatusCode::NOT_FOUND, text.into())
    }

    /// Consul sends 500 for all that its servers refuse or cannot do, and clients retry on it.
    pub(super) fn failed(text: impl Into<String>) -> Error {
        Error(StatusCode::INTERNAL_SERVER_ERROR, text.into())
    }
}

/// Converts a message about an invalid body.
impl From<String> for Error {
    fn from(text: String) -> Error {
        Error::bad(text)
    }
}

impl From<Refusal> for Error {
    fn from(Refusal { kind, error }: Refusal) -> Error {
        match kind {
            RefusalKind::Usage | RefusalKind::Refused => Error::bad(error),
            RefusalKind::NotFound => Error::not_found(error),
            RefusalKind::Unavailable => Error::failed(error),
            RefusalKind::Unauthenticated | RefusalKind::Denied => {
                Error(StatusCode::FORBIDDEN, format!("Permission denied: {error}"))
            }
        }
    }
}

impl From<AgentError> for Error {
    fn from(error: AgentError) -> Error {
        Refusal::from(error).into()
    }
}

impl From<Refused> for Error {
    fn from(error: Refused) -> Error {
        Refusal::from(error).into()
    }
}

impl From<MembershipError> for Error {
    fn from(error: MembershipError) -> Error {
        Error::failed(error.to_string())
    }
}

impl From<regrow_store::Error> for Error {
    fn from(error: regrow_store::Error) -> Error {
        Error::failed(error.to_string())
    }
}

impl IntoResponse for Error {
    fn into_response(self) -> Response {
        if self.0 == StatusCode::FORBIDDEN {
            warn_of_refusal(&self.1);
        }
        (self.0, Extension(FailureReason(self.1.clone())), self.1).into_response()
    }
}

/// Clients such as Patroni do not report a 403, so nobody would learn why their service is missing.
fn warn_of_refusal(why: &str) {
    static LAST: Mutex<Option<Instant>> = Mutex::new(None);
    let mut last = regrow_sys::lock(&LAST);
    if last.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
        *last = Some(Instant::now());
        tracing::warn!("refused a client of Consul's API: {why}; `regrow audit` lists all refusals");
    }
}

//! The connection to the node's Docker, and the names of its refusals.

use crate::error::error;
use bollard::Docker;
use bollard::errors::Error;
use regrow_model::observed::{WorldError, WorldErrorKind};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Where Docker listens, unless `DOCKER_HOST` says otherwise.
const SOCKET: &str = "/var/run/docker.sock";
/// Longest that Docker may take to begin an answer: it is slow while it creates many containers at once.
const ANSWER_MAX: Duration = Duration::from_secs(120);
/// A Docker that takes longer to say its version counts as stopped.
const VERSION_MAX: Duration = Duration::from_secs(10);
/// Time between two attempts to read a stream again.
pub(super) const RECONNECT_EVERY: Duration = Duration::from_secs(1);

/// The node's Docker.
#[derive(Clone, Debug)]
pub(crate) struct Engine {
    socket: Result<PathBuf, String>,
}

impl Engine {
    /// The one that the environment names, as Docker's own programs find it.
    pub(crate) fn of_environment() -> Engine {
        let socket = match std::env::var("DOCKER_HOST") {
            Ok(host) if !host.is_empty() => match host.strip_prefix("unix://") {
                Some(path) => Ok(PathBuf::from(path)),
                None => Err(host),
            },
            _ => Ok(PathBuf::from(SOCKET)),
        };
        Engine { socket }
    }

    fn socket(&self) -> Result<&Path, WorldError> {
        self.socket.as_deref().map_err(|host| {
            let text =
                format!("DOCKER_HOST is {host}: containers run on the agent's own node, so it must be unix://PATH");
            error(WorldErrorKind::Refused, text)
        })
    }

    /// A client that speaks a version of the API that this Docker knows: each time anew, because it may have been upgraded.
    ///
    /// Errors: `Unavailable`, it does not answer now; `NotFound` and `Permission`, there is none that the agent may use.
    pub(crate) async fn client(&self) -> Result<Docker, WorldError> {
        let socket = self.socket()?;
        let path = socket.display().to_string();
        let connect = async {
            let client = Docker::connect_with_unix(&path, VERSION_MAX.as_secs(), bollard::API_DEFAULT_VERSION)?;
            client.negotiate_version().await
        };
        match connect.await {
            Ok(client) => {
                let version = client.client_version();
                Ok(client.with_timeout(ANSWER_MAX).with_request_modifier(move |request| corrected(request, version)))
            }
            Err(source) => {
                reachable(socket).await?;
                Err(error(WorldErrorKind::Unavailable, format!("Docker does not answer at {path}: {source}")))
            }
        }
    }
}

/// Corrects two faults of bollard 0.21. It drops the negotiated version from the path. And it writes credentials in the wrong
/// alphabet of base64, so that Docker ignores a password with `>`, `?` or `~`.
fn corrected<B>(mut request: http::Request<B>, version: bollard::ClientVersion) -> http::Request<B> {
    let mut uri = request.uri().clone().into_parts();
    uri.path_and_query = uri.path_and_query.and_then(|path| format!("/v{version}{path}").parse().ok());
    if let Ok(uri) = uri.try_into() {
        *request.uri_mut() = uri;
    }
    if let Some(value) = request.headers_mut().get_mut("x-registry-auth")
        && let Ok(url_safe) = value.to_str().unwrap_or_default().replace('+', "-").replace('/', "_").parse()
    {
        *value = url_safe;
    }
    request
}

/// Whether something listens at the socket.
async fn reachable(socket: &Path) -> Result<(), WorldError> {
    let Err(source) = tokio::net::UnixStream::connect(socket).await else { return Ok(()) };
    let path = socket.display();
    let (kind, text) = match source.kind() {
        std::io::ErrorKind::NotFound if !is_installed() => {
            (WorldErrorKind::NotFound, format!("Docker is not installed: there is no {path}"))
        }
        std::io::ErrorKind::PermissionDenied => (
            WorldErrorKind::Permission,
            format!(
                "the agent's user may not use Docker at {path}: run the agent as root, or add its user to the group docker"
            ),
        ),
        _ => (WorldErrorKind::Unavailable, format!("Docker does not answer at {path}: is it running?")),
    };
    Err(error(kind, text))
}

/// One that is installed and stopped has no socket either.
fn is_installed() -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let folders = std::env::split_paths(&path).chain(["/usr/bin", "/usr/sbin", "/usr/local/bin"].map(PathBuf::from));
    folders.into_iter().any(|folder| folder.join("dockerd").exists())
}

/// The HTTP status of a refusal.
pub(super) fn status(source: &Error) -> Option<u16> {
    match source {
        Error::DockerResponseServerError { status_code, .. } => Some(*status_code),
        _ => None,
    }
}

/// The answer to a request about one object; `None`: there is no such object.
pub(super) fn found<T>(what: &str, answer: Result<T, Error>) -> Result<Option<T>, WorldError> {
    match answer {
        Ok(found) => Ok(Some(found)),
        Err(source) if status(&source) == Some(404) => Ok(None),
        Err(source) => Err(refused(what, &source)),
    }
}

/// Names a refusal of Docker's. `what`: a clause with the verb and the object, `cannot start web-0`.
pub(crate) fn refused(what: &str, source: &Error) -> WorldError {
    let said = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
    let (kind, why) = match source {
        Error::DockerResponseServerError { status_code, message } => {
            let kind = match status_code {
                401 | 403 => WorldErrorKind::Permission,
                404 => WorldErrorKind::NotFound,
                409 => WorldErrorKind::Refused,
                _ => kind_of(message),
            };
            (kind, said(message))
        }
        Error::DockerStreamError { error } => (kind_of(error), said(error)),
        Error::RequestTimeoutError => (WorldErrorKind::Timeout, "no answer in time".to_owned()),
        Error::HyperLegacyError { .. } | Error::HyperResponseError { .. } | Error::IOError { .. } => {
            (WorldErrorKind::Unavailable, "Docker does not answer: is it running?".to_owned())
        }
        other => (WorldErrorKind::Other, said(&other.to_string())),
    };
    let hint = match kind {
        WorldErrorKind::DiskFull => "; free some space, for example with `regrow prune`",
        _ => "",
    };
    error(kind, format!("{what}: {why}{hint}"))
}

/// Docker tells these apart by their text alone.
fn kind_of(message: &str) -> WorldErrorKind {
    let has = |words: &[&str]| words.iter().any(|word| message.contains(word));
    if has(&["port is already allocated", "address already in use"]) {
        WorldErrorKind::PortInUse
    } else if has(&["no space left on device", "disk quota exceeded"]) {
        WorldErrorKind::DiskFull
    } else if has(&[
        "unauthorized",
        "authentication required",
        "access denied",
        "access to the resource is denied",
        "no basic auth",
    ]) {
        WorldErrorKind::Permission
    } else if has(&["manifest unknown", "not found", "No such image"]) {
        WorldErrorKind::NotFound
    } else {
        WorldErrorKind::Other
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Shows that what Docker says is sorted, so that a taken port is drawn anew and a full disk is named.
    #[test]
    fn refusals_are_sorted() {
        for (message, kind) in [
            (
                "driver failed programming external connectivity: Bind for 127.0.0.1:80 failed: port is already allocated",
                WorldErrorKind::PortInUse,
            ),
            ("write /var/lib/docker/tmp/x: no space left on device", WorldErrorKind::DiskFull),
            ("unauthorized: incorrect username or password", WorldErrorKind::Permission),
            (
                "pull access denied for x, repository does not exist or may require 'docker login': denied: requested access to the resource is denied",
                WorldErrorKind::Permission,
            ),
            ("manifest for nginx:9 not found: manifest unknown: manifest unknown", WorldErrorKind::NotFound),
            ("OCI runtime create failed", WorldErrorKind::Other),
        ] {
            assert_eq!(kind_of(message), kind, "{message}");
        }
    }
}

//! The table of permissions: what each request asks for.

use super::Api;
use axum::http::Method;
use regrow_control::access::{Access, Asked};
use std::sync::Arc;

/// An entry of the table: a path, and what a request to it asks for.
///
/// A path that ends in `/*` covers the path before it and everything below: `/api/runs/*` covers `/api/runs` and
/// `/api/runs/{id}/log`. The longest path that covers a request counts.
pub type Permission = (&'static str, fn(RequestLine<'_>) -> Asked<'_>);

/// The part of a request that decides what it asks for.
#[derive(Clone, Copy, Debug)]
pub struct RequestLine<'a> {
    /// Its method.
    pub method: &'a Method,
    /// Its path, as it was sent.
    pub path: &'a str,
    /// Its query, without the `?`.
    pub query: &'a str,
}

impl RequestLine<'_> {
    /// `GET` and `HEAD` read; all other methods change something.
    pub fn access(self) -> Access {
        if matches!(*self.method, Method::GET | Method::HEAD) { Access::Read } else { Access::Write }
    }
}

/// The entries of all APIs on one listener. Cheap to clone.
#[derive(Clone)]
pub struct Permissions(Arc<[Permission]>);

impl Permissions {
    /// The entries of these APIs.
    pub fn of(apis: &[Api]) -> Permissions {
        Permissions(apis.iter().flat_map(|api| api.permissions()).copied().collect())
    }

    /// The permission that a request needs; `None`: no entry covers it.
    pub fn asked<'a>(&self, request: RequestLine<'a>) -> Option<Asked<'a>> {
        let covering = self.0.iter().filter(|(path, _)| is_covered(path, request.path));
        covering.max_by_key(|(path, _)| path.len()).map(|(_, asked)| asked(request))
    }
}

/// Whether the path of a [`Permission`] covers that of a request.
pub fn is_covered(entry: &str, path: &str) -> bool {
    match entry.strip_suffix("/*") {
        Some(above) => is_below(above, path),
        None => path.trim_end_matches('/') == entry.trim_end_matches('/'),
    }
}

/// Whether a path is `above`, or below it.
pub(crate) fn is_below(above: &str, path: &str) -> bool {
    path.strip_prefix(above).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An entry covers one path, or a path and all below; never one that only begins with the same letters.
    #[test]
    fn entries_cover_paths() {
        for (entry, path, expect) in [
            ("/api/status", "/api/status", true),
            ("/api/status", "/api/status/", true),
            ("/api/status", "/api/status/more", false),
            ("/api/runs/*", "/api/runs", true),
            ("/api/runs/*", "/api/runs/1/log", true),
            ("/api/runs/*", "/api/runsx", false),
            ("/api/runs/*", "//api/runs/1", false),
            ("/api/runs/*", "/api//runs/1", false),
            ("/", "/", true),
            ("/", "/api", false),
        ] {
            assert_eq!(is_covered(entry, path), expect, "{entry} {path}");
        }
    }
}

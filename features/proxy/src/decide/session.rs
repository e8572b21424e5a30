//! The response to `show sess`. Source: HAProxy management guide, section 9.3.

use super::backend_id::BackendId;

/// A request or a connection in progress.
pub(crate) struct Session<'a> {
    /// Its address in the worker's memory.
    pub(crate) id: &'a str,
    pub(crate) backend: BackendId,
    pub(crate) server: &'a str,
}

impl Session<'_> {
    /// `None`: the line is not about a route or a service.
    pub(crate) fn parse(line: &str) -> Option<Session<'_>> {
        let (id, fields) = line.split_once(": ")?;
        let field = |name| fields.split(' ').find_map(|word| word.strip_prefix(name));
        Some(Session { id, backend: BackendId::parse(field("be=")?)?, server: field("srv=")? })
    }
}

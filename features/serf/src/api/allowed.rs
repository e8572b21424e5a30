//! The permission that each request needs, and how the request is logged.

use super::request::{KeyVerb, Request};
use regrow_api::access::{Refused, Target};
use regrow_control::access::{Access, Asked};
use regrow_model::Kind;

/// The permission that a request needs. `None`: it needs none, because it authenticates or ends a stream.
pub(super) fn asked(request: &Request) -> Option<Asked<'static>> {
    Some(match request {
        Request::Handshake { .. } | Request::Auth { .. } | Request::Stop { .. } | Request::Unknown => return None,
        Request::Members { .. } | Request::Stats | Request::Coordinate { .. } => Asked::Overview(Kind::Node),
        Request::Stream { .. } | Request::Monitor { .. } => Asked::Objects(Access::Read, Kind::Node),
        Request::Event { .. }
        | Request::Join { .. }
        | Request::Tags { .. }
        | Request::Query(_)
        | Request::Respond { .. } => Asked::Objects(Access::Write, Kind::Node),
        Request::Leave => Asked::Members("let this agent leave"),
        Request::ForceLeave { .. } => Asked::Members("force members to leave"),
        Request::Key { .. } => Asked::Members("read or change the keys of gossip"),
    })
}

/// Whether a request changes something.
pub(super) fn is_change(asked: &Asked<'_>) -> bool {
    matches!(asked, Asked::Objects(Access::Write, _) | Asked::Members(_))
}

/// Whether clients expect a body after the header, also with an error. After [`UNAUTHENTICATED`] they do not.
pub(super) fn has_body(request: &Request) -> bool {
    matches!(
        request,
        Request::Members { .. }
            | Request::Join { .. }
            | Request::Stats
            | Request::Coordinate { .. }
            | Request::Key { .. }
    )
}

/// Serf's text for a client that has not authenticated.
pub(super) const UNAUTHENTICATED: &str = "Authentication required";

/// The request in the audit log, without payloads and keys.
pub(super) fn what(request: &Request) -> Target {
    let named =
        |verb: &str, name: &str| Target::Named(format!("{verb} {}", name.chars().take(128).collect::<String>()));
    match request {
        Request::Event { name, .. } => named("event", name),
        Request::ForceLeave { node, .. } => named("force-leave", node),
        Request::Join { existing, .. } => named("join", &existing.join(",")),
        Request::Query(query) => named("query", &query.name),
        Request::Respond { .. } => Target::Named("respond".to_owned()),
        Request::Tags { set, delete } => {
            let names: Vec<&str> = set.keys().map(String::as_str).chain(delete.iter().map(String::as_str)).collect();
            named("tags", &names.join(","))
        }
        Request::Leave => Target::Named("leave".to_owned()),
        Request::Key { op, .. } => Target::Named(
            match op {
                KeyVerb::Install => "install-key",
                KeyVerb::Use => "use-key",
                KeyVerb::Remove => "remove-key",
                KeyVerb::List => "list-keys",
            }
            .to_owned(),
        ),
        Request::Members { .. } => Target::Named("members".to_owned()),
        Request::Stream { .. } => Target::Named("stream".to_owned()),
        Request::Monitor { .. } => Target::Named("monitor".to_owned()),
        Request::Stats => Target::Named("stats".to_owned()),
        Request::Coordinate { .. } => Target::Named("get-coordinate".to_owned()),
        Request::Handshake { .. } | Request::Auth { .. } | Request::Stop { .. } | Request::Unknown => {
            Target::Named(String::new())
        }
    }
}

/// A refusal in Serf's words, where it has some.
pub(super) fn text(why: &Refused) -> String {
    match why {
        Refused::Anonymous(_) => UNAUTHENTICATED.to_owned(),
        Refused::Credentials(why) => format!("Invalid authentication token: {why}"),
        Refused::Denied(why) => format!("Permission denied: {why}"),
    }
}

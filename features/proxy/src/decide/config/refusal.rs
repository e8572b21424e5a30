//! The responses that the proxy gives instead of a service.

use super::Files;

/// The rule that ends a request, as two actions of HAProxy with the same response.
pub(super) struct Refusal {
    /// Tells it from the other refusals of its backend.
    name: &'static str,
    on_request: String,
    on_response: String,
}

/// When the client gets a [`Refusal`].
#[derive(Clone, Copy)]
pub(super) enum Moment {
    /// When it has sent its body. Before 3.0, HAProxy loses an earlier response, because it resets the stream or the connection.
    AfterUpload,
    /// Before its body, which in a stream of gRPC may never end.
    AtOnce,
}

impl Refusal {
    /// With an action that HAProxy has for requests and for responses.
    pub(super) fn new(name: &'static str, action: String) -> Refusal {
        Refusal { name, on_request: action.clone(), on_response: action }
    }

    pub(super) fn forbidden() -> Refusal {
        Refusal::new("forbidden", "deny status 403".to_owned())
    }

    pub(super) fn unauthorized(realm: &str) -> Refusal {
        let challenge = format!(r#"hdr www-authenticate 'Basic realm="{realm}"'"#);
        Refusal {
            name: "unauthorized",
            on_request: format!("auth realm {realm}"),
            on_response: format!(r#"return status 401 content-type text/plain string "Unauthorized.\n" {challenge}"#),
        }
    }

    /// To `url`, followed by the request's path and query.
    pub(super) fn redirect(out: &mut Files, name: &'static str, url: &str, condition: &str) -> Refusal {
        put!(out, "  http-request set-var(txn.target) pathq if {condition}");
        Refusal::new(name, format!("redirect location {url}%[var(txn.target)] code 308"))
    }

    /// `condition` has no `||`. The backend must have the ACL `regrow_is_safe`.
    pub(super) fn render(&self, out: &mut Files, condition: &str, moment: Moment) {
        if let Moment::AfterUpload = moment {
            let is_refused = format!("{{ var(txn.refusal) -m str {} }}", self.name);
            put!(out, ".if !version_atleast(3.0)");
            put!(out, "  http-request set-var(txn.refusal) str({}) if !regrow_is_safe {condition}", self.name);
            put!(out, "  http-request use-service lua.discard if {is_refused}");
            put!(out, "  http-response {} if {is_refused}", self.on_response);
            put!(out, ".endif");
        }
        put!(out, "  http-request {} if {condition}", self.on_request);
    }
}

//! The caller of a request, and how to log what it does.

use std::sync::Arc;

use regrow_control::access::{Access, Asked, Visibility};
use regrow_model::Kind;

use super::{
    Audit, Caller,
    audit::{Outcome, Source, Target},
    caller::Refused,
};

/// The caller of a request, where it comes from, and the audit log. It is among the extensions of requests over HTTP.
#[derive(Clone)]
pub struct RequestContext {
    caller: Arc<Caller>,
    from: Source,
    audit: Audit,
}

impl RequestContext {
    /// The context of one request.
    pub fn new(caller: Arc<Caller>, from: Source, audit: Audit) -> RequestContext {
        RequestContext { caller, from, audit }
    }

    /// The caller.
    pub fn caller(&self) -> &Arc<Caller> {
        &self.caller
    }

    /// Where the request comes from.
    pub fn from(&self) -> Source {
        self.from
    }

    /// Whether the caller may do this. `did` and `what`: how a refusal is logged.
    pub fn may(
        &self,
        asked: &Asked<'_>,
        did: &'static str,
        what: impl FnOnce() -> Target,
    ) -> Result<Visibility, Refused> {
        let answer = self.caller.may(asked);
        if let Err(why) = &answer {
            self.record(did, what(), Outcome::Refused(why.to_string()));
        }
        answer
    }

    /// Whether the caller may read or change an object. A refusal is logged.
    pub fn may_object(&self, access: Access, kind: Kind, name: &str) -> Result<(), Refused> {
        let did = if access == Access::Write { "change" } else { "read" };
        let what = || Target::Named(format!("{}/{name}", kind.as_str()));
        self.may(&Asked::Object(access, kind, name), did, what).map(drop)
    }

    /// Logs a change or a refusal.
    pub fn record(&self, did: &'static str, what: Target, outcome: Outcome) {
        self.audit.record(&self.caller, self.from, did, what, outcome);
    }

    /// The same, for a change that began a chain of causes.
    pub fn record_with_cause(
        &self,
        did: &'static str,
        what: Target,
        cause: Option<regrow_model::CauseId>,
        outcome: Outcome,
    ) {
        self.audit.record_with_cause(&self.caller, self.from, did, what, cause, outcome);
    }
}

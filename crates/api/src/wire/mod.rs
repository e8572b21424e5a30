//! The types that travel between the command line and the agent.

pub mod members;
pub mod secrets;

use crate::answer::OutputOf;
use axum::http::StatusCode;
use regrow_control::apply::{self, ResolveErrors};
use regrow_model::access::Grant;
use regrow_model::{CauseId, Held, Name, Plan, Revision, Time};
use regrow_plan::{Difference, Resolved};
use regrow_scheduler::data::listing::DataStatus;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Largest request body: a spec with its template sources.
pub const BODY_BYTES_MAX: usize = 64 << 20;

/// A spec with the texts that it names, as the command line read them from disk.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Bundle {
    /// The folder that relative paths start from, absolute.
    pub root: String,
    /// `root` without symbolic links, if it has some.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub real_root: Option<String>,
    /// The cluster that this one may replace. Without it a spec of another cluster is refused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replace_cluster: Option<Name>,
    /// Instances may start without the data that they had. Without it such a spec is refused.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub orphan_data: bool,
    /// Off-site backups, notifications, logins and the shipping of logs may end. Without it such a spec is refused.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub drop_protection: bool,
    /// The spec's files: name and text.
    pub files: Vec<(String, String)>,
    /// Texts of template sources, by the name that the spec gives them.
    pub sources: BTreeMap<String, String>,
}

impl Bundle {
    /// The spec with its sources, checked.
    ///
    /// # Errors
    /// All errors in the spec and the sources.
    pub fn resolve(&self) -> Result<Resolved, ResolveErrors> {
        self.resolve_within(apply::SizeLimit::FULL)
    }

    /// The same as [`Bundle::resolve`], within a limit.
    pub fn resolve_within(&self, limit: apply::SizeLimit) -> Result<Resolved, ResolveErrors> {
        let resolved = apply::resolve_within(&self.root, &self.files, &self.sources, limit)?;
        let (real_root, replace_cluster) = (self.real_root.clone(), self.replace_cluster.clone());
        let Bundle { orphan_data, drop_protection, .. } = *self;
        Ok(Resolved { real_root, replace_cluster, orphan_data, drop_protection, ..resolved })
    }
}

/// The result of a change, or of its preview.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Applied {
    /// The changes, object by object.
    pub differences: Vec<Difference>,
    /// The first actions (only in a preview).
    #[serde(default)]
    pub actions: Vec<PlannedAction>,
    /// Actions that are held back (only in a preview).
    #[serde(default)]
    pub held: Vec<HeldBack>,
    /// The revision with the change; `None` in a preview, or if nothing changed.
    pub revision: Option<Revision>,
    /// The chain of causes that began with the change; `None` in a preview.
    pub cause: Option<CauseId>,
    /// Warnings for the caller, such as a moved image tag.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// One action of a plan.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct PlannedAction {
    /// The affected object, as `kind/name`.
    pub object: String,
    /// The action's verb: `start`, `install`, `record` …
    pub verb: String,
    /// Why.
    pub why: String,
}

/// An action that a rule holds back.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct HeldBack {
    /// The affected object, as `kind/name`.
    pub object: String,
    /// The action that would be taken.
    pub what: String,
    /// Why not now.
    pub why: String,
}

impl Applied {
    /// The answer to a plan.
    pub fn planned(differences: Vec<Difference>, plan: Plan) -> Applied {
        let actions = plan.actions.into_iter().map(|planned| PlannedAction {
            object: planned.object.to_string(),
            verb: planned.action.verb().to_owned(),
            why: match planned.action.assigned_node() {
                Some(node) => format!("{}, on node {node}", planned.why),
                None => planned.why,
            },
        });
        let held = plan.held.into_iter().map(|held: Held| HeldBack {
            object: held.object.to_string(),
            what: held.what,
            why: held.why,
        });
        let (actions, held) = (actions.collect(), held.collect());
        Applied { differences, actions, held, revision: None, cause: None, warnings: Vec::new() }
    }

    /// The actions that somebody who approves the plan is shown. The rest is bookkeeping.
    pub fn instance_actions(&self) -> impl Iterator<Item = &PlannedAction> {
        self.actions.iter().filter(|action| action.object.starts_with("instance/"))
    }
}

/// A new size.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Scale {
    /// How many.
    pub size: u32,
}

/// The options of a command for a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct NodeOrder {
    /// Why, for the people on duty.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub why: Option<String>,
}

/// Another node for an instance with data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Move {
    /// The node.
    pub node: Name,
}

/// The members that the store is to have.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Replicate {
    /// How many; 0 stops those that are not in use.
    pub members: usize,
    /// Their nodes. Default: chosen.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<Name>,
    /// Nodes that are not chosen.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub without: Vec<Name>,
    /// The port for clients, on each node.
    pub client_port: u16,
    /// The port for other members, on each node.
    pub peer_port: u16,
}

/// A pause of planned changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Pause {
    /// Why, for the people on duty.
    pub why: String,
    /// For how long, in seconds. Default: until it is resumed.
    #[serde(default)]
    pub seconds: Option<u64>,
}

/// Selects events.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct EventsQuery {
    /// At most so many of the newest. Default 100, at most 10,000.
    pub last: Option<usize>,
    /// Go on with new ones as they arrive.
    pub follow: bool,
    /// Only those about this object, as `kind/name`.
    pub object: Option<String>,
    /// Only those of this chain of causes.
    pub cause: Option<String>,
}

/// Selects output of an instance, or of each instance of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct LogsQuery {
    /// At most so many of the newest lines that fit the rest. Default 100, or with `since` all; at most 100,000.
    pub tail: Option<usize>,
    /// Go on with new ones as they arrive, until the instances are removed.
    pub follow: bool,
    /// Only lines since then: a duration before now (`10m`), or a time (`2026-12-01T02:30:00Z`).
    pub since: Option<String>,
    /// Only lines that this regular expression matches.
    pub grep: Option<String>,
    /// Only what this node has. Default: the node that runs the instance, and all nodes for a group.
    pub node: Option<Name>,
    /// The agent of another node asks. The response has only what `node` has itself, and marks between its lines.
    pub forwarded: bool,
}

impl LogsQuery {
    /// The path and query of the request for this.
    pub fn path(&self, of: &OutputOf) -> String {
        let mut query = form_urlencoded::Serializer::new(String::new());
        query.append_pair("follow", &self.follow.to_string());
        let tail = self.tail.map(|tail| tail.to_string());
        let node = self.node.as_ref().map(Name::as_str);
        let forwarded = self.forwarded.then_some("true");
        for (name, value) in [
            ("tail", tail.as_deref()),
            ("since", self.since.as_deref()),
            ("grep", self.grep.as_deref()),
            ("node", node),
            ("forwarded", forwarded),
        ] {
            query.extend_pairs(value.map(|value| (name, value)));
        }
        let query = query.finish();
        match of {
            OutputOf::Instance(id) => format!("/api/instances/{id}/logs?{query}"),
            OutputOf::Group(name) => format!("/api/groups/{name}/logs?{query}"),
        }
    }
}

/// The options of the command to replace a group's instances.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Replace {
    /// Resolve the tag of its image again.
    pub pull: bool,
}

/// Selects the nodes whose resource usage is reported.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct UsageQuery {
    /// Only this node. Default: all.
    pub node: Option<Name>,
    /// The agent of another node asks. The response has only `node`, which must be this one.
    pub forwarded: bool,
}

/// A template's files as they render now, and as they are on disk.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RenderedTemplate {
    /// Its files.
    pub files: Vec<RenderedFile>,
}

/// One file of it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RenderedFile {
    /// Where it goes.
    pub destination: String,
    /// The content as it renders now.
    pub content: String,
    /// The content on disk; `None` when there is no file.
    pub current: Option<String>,
}

/// A request for a token.
// Not `deny_unknown_fields`: it does not go with `flatten`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TokenRequest {
    /// Its name.
    pub id: Name,
    /// The token's permissions.
    #[serde(flatten)]
    pub grant: Grant,
    /// A note on its purpose.
    #[serde(default)]
    pub note: String,
    /// Its lifetime in seconds. Default: it does not expire.
    #[serde(default)]
    pub seconds: Option<u64>,
}

/// A new token.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
pub struct CreatedToken {
    /// The secret. Only this response has it.
    pub token: String,
    /// The agent has no keys yet, and needs no tokens until it has.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_keys: bool,
    /// Its other data.
    #[serde(flatten)]
    pub line: TokenLine,
}

/// Whether a token is valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum TokenState {
    /// It is valid.
    Good,
    /// It has expired.
    Expired,
    /// It was revoked.
    Revoked,
}

/// A token in a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TokenLine {
    /// Its name.
    pub id: Name,
    /// Whether it is valid.
    pub state: TokenState,
    /// The token's permissions.
    #[serde(flatten)]
    pub grant: Grant,
    /// A note on its purpose.
    #[serde(default)]
    pub note: String,
    /// When it was created.
    pub created: Time,
    /// By whom.
    pub created_by: String,
    /// When it expires.
    #[serde(default)]
    pub expires: Option<Time>,
    /// When it was revoked.
    #[serde(default)]
    pub revoked: Option<Time>,
    /// By whom.
    #[serde(default)]
    pub revoked_by: Option<String>,
}

/// Selects lines of the audit log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct AuditQuery {
    /// At most so many of the newest. Default 100, at most 10,000.
    pub last: Option<usize>,
    /// Go on with new ones as they arrive.
    pub follow: bool,
    /// Only those of this caller: `token/ci`, `certificate/ann`, `owner`, `anonymous`.
    pub who: Option<String>,
}

/// A refusal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Refusal {
    /// Its kind.
    pub kind: RefusalKind,
    /// What failed, for which object, why, and what to do.
    pub error: String,
}

/// Kinds of refusals. Each has an HTTP status and an exit code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum RefusalKind {
    /// The request is wrong: 400.
    Usage,
    /// A rule or the present state does not allow it: 409.
    Refused,
    /// There is no such object: 404.
    NotFound,
    /// It cannot be done now: 503.
    Unavailable,
    /// The caller has no valid credentials: 401.
    Unauthenticated,
    /// The caller may not do this: 403.
    Denied,
}

impl RefusalKind {
    /// All of them, by their status.
    pub const ALL: [RefusalKind; 6] = [
        RefusalKind::Usage,
        RefusalKind::Unauthenticated,
        RefusalKind::Denied,
        RefusalKind::NotFound,
        RefusalKind::Refused,
        RefusalKind::Unavailable,
    ];

    /// Its HTTP status.
    pub fn status(self) -> StatusCode {
        match self {
            RefusalKind::Usage => StatusCode::BAD_REQUEST,
            RefusalKind::Refused => StatusCode::CONFLICT,
            RefusalKind::NotFound => StatusCode::NOT_FOUND,
            RefusalKind::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
            RefusalKind::Unauthenticated => StatusCode::UNAUTHORIZED,
            RefusalKind::Denied => StatusCode::FORBIDDEN,
        }
    }

    /// Its description, for people.
    pub fn what(self) -> &'static str {
        match self {
            RefusalKind::Usage => "The request is wrong.",
            RefusalKind::Refused => "A rule or the present state does not allow it.",
            RefusalKind::NotFound => "There is no such object.",
            RefusalKind::Unavailable => "It cannot be done now; try again later.",
            RefusalKind::Unauthenticated => "The caller has no valid credentials.",
            RefusalKind::Denied => "The caller may not do this.",
        }
    }
}

/// All data of the cluster.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct DataList {
    /// By node and location.
    pub data: Vec<DataStatus>,
    /// The nodes that gave no sizes, and why.
    pub unmeasured: BTreeMap<Name, String>,
}

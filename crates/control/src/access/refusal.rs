//! Why a request is refused, and what would be needed.

use super::request::{Access, Asked, Identity};
use super::rules::least_local_users;
use regrow_model::access::Role;
use std::fmt::Write;

/// A refusal. Nothing was changed, and the text reveals no data.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The caller has no credentials.
    #[error("{0}")]
    Unauthenticated(String),
    /// The caller may not do this.
    #[error("{0}")]
    Denied(String),
}

impl Refusal {
    pub(super) fn unauthenticated(asked: &Asked<'_>) -> Refusal {
        Refusal::Unauthenticated(format!(
            "credentials are needed to {}: send a token (`regrow token create` makes one) or a certificate of this cluster",
            words(asked)
        ))
    }

    /// `needed`: the role that would be enough; `None` if no role alone would do.
    pub(super) fn denied(identity: &Identity, asked: &Asked<'_>, needed: Option<Role>) -> Refusal {
        if identity.grant().is_some_and(|grant| grant.apps().next().is_some()) {
            return Refusal::Denied(format!("{identity} may not {}", words_for_apps(asked)));
        }
        let mut text = format!("{identity} may not {}", words(asked));
        let needs = match (identity, asked, needed) {
            (_, Asked::App { otherwise, .. }, _) => return Refusal::denied(identity, otherwise, needed),
            (Identity::Worker { .. }, ..) => {
                "a worker's certificate is only for its own work; use a token (--token-file), or a control node"
                    .to_owned()
            }
            (_, Asked::Uplink, _) => {
                "this requires the certificate of a worker, or without keys the agent's user".to_owned()
            }
            (Identity::Client { role: None, .. }, ..) => {
                "its certificate has no role: have one made by `regrow key client`".to_owned()
            }
            (Identity::LocalUser { .. }, ..) => format!(
                "without keys an agent allows that to root and to the user who runs it; `regrow init` makes keys and tokens, \
                 `--local-users {}` allows it to all users of this machine",
                least_local_users(asked)
            ),
            (Identity::RpcKey, ..) => "the key of Serf's RPC is for members and events".to_owned(),
            (_, Asked::Maintenance(_) | Asked::Credentials(_), _) => {
                "this requires the role admin without --prefix or --kind".to_owned()
            }
            (_, Asked::Keys(..), Some(Role::Admin)) => {
                "Regrow's own keys require the role admin, and credentials require it without --prefix or --kind"
                    .to_owned()
            }
            (Identity::Token { grant, .. }, Asked::Overview(kind) | Asked::Objects(_, kind), None)
                if grant.kinds.iter().any(|scope| scope.kind == *kind) =>
            {
                format!("this concerns all of them, and requires a token with `--kind {}`", kind.as_str())
            }
            (_, Asked::Shell(group), _) => {
                format!(
                    "this requires the role admin, or an operator's token with `--shell {}`",
                    group.unwrap_or("GROUP")
                )
            }
            (_, _, Some(role)) => format!("this requires the role {role}"),
            (_, Asked::Secret(name), None) => {
                format!("this requires the role admin, or a token with `--secret {name}`")
            }
            (_, Asked::Keys(..), None) => "the token is limited to other keys".to_owned(),
            (_, Asked::Leases(_), None) => {
                "the token is limited to objects (--kind), and leases belong to keys".to_owned()
            }
            (
                _,
                Asked::Logs
                | Asked::Overview(_)
                | Asked::SomeOverview(_)
                | Asked::Objects(..)
                | Asked::SomeObjects(..)
                | Asked::Object(..)
                | Asked::Members(_)
                | Asked::Script(_),
                None,
            ) => "the token is limited to other objects".to_owned(),
            (_, Asked::Health | Asked::Public | Asked::Signed | Asked::Store, None) => "no rule allows it".to_owned(),
        };
        // Writing to a text does not fail.
        let _ = write!(text, ": {needs}");
        Refusal::Denied(text)
    }
}

/// The request and the reason, for a caller who has only some apps.
fn words_for_apps(asked: &Asked<'_>) -> String {
    match asked {
        Asked::App { access: Access::Read, name: Some(app), .. } => {
            format!("view the app {app}: this requires its viewer or its deployer")
        }
        Asked::App { access: Access::Write, name: Some(app), .. } => {
            format!("change the app {app}, or read its files and variables: this requires its deployer")
        }
        Asked::Secret(name) => {
            format!("{}: it is no variable of the app, and requires a token with `--secret {name}`", words(asked))
        }
        Asked::App { access: Access::Write, name: None, .. } | Asked::Shell(_) => {
            format!("{}: this requires the app's deployer", words(asked))
        }
        Asked::Object(..) => format!("{}: its apps have no object with this full name", words(asked)),
        _ => format!("{}: this requires a role for the whole cluster", words(asked)),
    }
}

fn words(asked: &Asked<'_>) -> String {
    let verb = |access| match access {
        Access::Read => "read",
        Access::Write => "change",
    };
    match asked {
        Asked::App { otherwise, .. } => words(otherwise),
        Asked::Health => "read the health of this API".to_owned(),
        Asked::Public => "read what is public".to_owned(),
        Asked::Script(_) => "call this script".to_owned(),
        Asked::Secret(name) => format!("set or use the secret {name}"),
        Asked::Shell(Some(group)) => format!("run commands in the group {group}"),
        Asked::Shell(None) => "run commands in groups".to_owned(),
        Asked::Signed => "send a signed request".to_owned(),
        Asked::Keys(Access::Read, span) => format!("read {span}"),
        Asked::Keys(Access::Write, span) => format!("write {span}"),
        Asked::Leases(access) => format!("{} leases", verb(*access)),
        Asked::Store => "read the status of the store".to_owned(),
        Asked::Maintenance(what) | Asked::Members(what) => (*what).to_owned(),
        Asked::Uplink => "connect as a worker".to_owned(),
        Asked::Logs => "search logs".to_owned(),
        Asked::Overview(kind) | Asked::SomeOverview(kind) => format!("list objects of the kind {}", kind.as_str()),
        Asked::Objects(access, kind) | Asked::SomeObjects(access, kind) => {
            format!("{} objects of the kind {}", verb(*access), kind.as_str())
        }
        Asked::Object(access, kind, name) => format!("{} {}/{name}", verb(*access), kind.as_str()),
        Asked::Credentials(access) => format!("{} credentials and the audit log", verb(*access)),
    }
}

impl std::fmt::Display for Identity {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Identity::Anonymous => f.write_str("a caller without credentials"),
            Identity::Open => f.write_str("a caller on this machine"),
            Identity::LocalUser { uid: Some(uid), .. } => write!(f, "user {uid} of this machine"),
            Identity::LocalUser { uid: None, .. } => {
                f.write_str("a user of this machine whom the kernel does not know (in a container, or already gone)")
            }
            Identity::Owner => f.write_str("the owner of the agent"),
            Identity::Node { name } => write!(f, "node/{name}"),
            Identity::Worker { name } => write!(f, "worker/{name}"),
            Identity::Client { name, role: Some(role) } => write!(f, "certificate/{name} ({role})"),
            Identity::Client { name, role: None } => write!(f, "certificate/{name}"),
            Identity::Token { id, grant } => write!(f, "token/{id} ({grant})"),
            Identity::Person { name, grant } => write!(f, "person/{name} ({grant})"),
            Identity::RpcKey => f.write_str("a holder of the RPC key"),
        }
    }
}

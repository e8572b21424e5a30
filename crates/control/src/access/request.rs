//! The caller's identity, and the access that it requests.

use super::span::Span;
use regrow_model::Kind;
use regrow_model::access::{Grant, LocalUsers, Role};

/// The caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Identity {
    /// A caller without credentials.
    Anonymous,
    /// Any caller on a listener that needs no credentials.
    Open,
    /// Another user of this machine, at an agent without keys.
    LocalUser {
        /// The user's number; `None`: the kernel does not know it, as for a process in a container.
        uid: Option<u32>,
        /// The permissions of such users.
        may: LocalUsers,
    },
    /// The user who runs the agent, or root, on this machine.
    Owner,
    /// An agent, with its node's certificate.
    Node {
        /// The node.
        name: String,
    },
    /// The agent of a worker, with its certificate.
    Worker {
        /// The node.
        name: String,
    },
    /// A person or a program, with a certificate.
    Client {
        /// The certificate's subject.
        name: String,
        /// The role in the certificate; `None`: the word there is not a role.
        role: Option<Role>,
    },
    /// The holder of a token.
    Token {
        /// The token's id.
        id: String,
        /// The token's permissions.
        grant: Grant,
    },
    /// Somebody who has logged in with a company account.
    Person {
        /// The account's name.
        name: String,
        /// The permissions of its groups.
        grant: Grant,
    },
    /// A client of Serf's RPC with the shared key (`--rpc-auth`).
    RpcKey,
}

impl Identity {
    /// The permissions of a token or a login.
    pub fn grant(&self) -> Option<&Grant> {
        match self {
            Identity::Token { grant, .. } | Identity::Person { grant, .. } => Some(grant),
            _ => None,
        }
    }

    /// Whether the caller may do everything.
    pub fn is_unrestricted(&self) -> bool {
        match self {
            Identity::Open | Identity::Owner | Identity::Node { .. } => true,
            Identity::Client { role, .. } => *role == Some(Role::Admin),
            Identity::LocalUser { may, .. } => *may == LocalUsers::As(Role::Admin),
            Identity::Token { grant, .. } | Identity::Person { grant, .. } => {
                grant.role == Role::Admin && !grant.is_narrowed()
            }
            Identity::Anonymous | Identity::Worker { .. } | Identity::RpcKey => false,
        }
    }
}

/// Whether a request reads or changes something.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Access {
    /// It reads.
    Read,
    /// It changes something.
    Write,
}

impl Access {
    /// The least role that has it to objects.
    pub(super) fn role(self) -> Role {
        match self {
            Access::Read => Role::Reader,
            Access::Write => Role::Operator,
        }
    }
}

/// The access that a request needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Asked<'a> {
    /// The health of the API in a word, without any data.
    Health,
    /// A resource that needs no credentials, such as the login form.
    Public,
    /// A script that needs this role.
    Script(Role),
    /// Access that the request's signature grants. The API that answers the request checks the signature.
    Signed,
    /// Keys of the store.
    Keys(Access, Span<'a>),
    /// Leases without keys, or the ids of leases.
    Leases(Access),
    /// The status of the store: revisions, sizes, members.
    Store,
    /// Maintenance of the whole store (compaction, snapshots, checksums, alarms), and anything else that is for
    /// administrators.
    Maintenance(&'static str),
    /// A search of logs. The API leaves out the output of kinds that the caller may not read.
    Logs,
    /// The objects of a kind and their states, without logs, events and definitions.
    Overview(Kind),
    /// Objects of a kind.
    Objects(Access, Kind),
    /// [`Asked::Overview`] of at least some names. The API that answers leaves out the others.
    SomeOverview(Kind),
    /// [`Asked::Objects`] of at least some names. The API that answers asks for each [`Asked::Object`].
    SomeObjects(Access, Kind),
    /// The object with this name.
    Object(Access, Kind, &'a str),
    /// Something that is also open to the viewers or the deployers of single apps.
    App {
        /// Viewers read, and deployers also write.
        access: Access,
        /// The name of the app's records. `None`: any app; the API then refuses or leaves out the other apps.
        name: Option<&'a str>,
        /// The permission that all other callers need.
        otherwise: &'static Asked<'static>,
    },
    /// A change of members that cannot be undone, or the keys of gossip.
    Members(&'static str),
    /// Setting, removing or using the secret with this name, or all that this pattern covers.
    Secret(&'a str),
    /// Running commands in the group with this name; `None`: in at least one. It shows the group's secrets.
    Shell(Option<&'a str>),
    /// Tokens and the audit log.
    Credentials(Access),
    /// The connection of a worker to a control node. [`crate::workers`] decides what passes through it.
    Uplink,
}

/// The permission for any change of the service registry.
pub const REGISTER: Asked<'static> = Asked::Objects(Access::Write, Kind::Service);

/// The same for at least some services.
pub const REGISTER_SOME: Asked<'static> = Asked::SomeObjects(Access::Write, Kind::Service);

impl<'a> Asked<'a> {
    /// For a request whose API limits the viewers of apps to their own.
    pub const fn viewer_or(otherwise: &'static Asked<'static>) -> Asked<'static> {
        Asked::App { access: Access::Read, name: None, otherwise }
    }

    /// The same for all objects of its kind. Only tokens tell names apart.
    pub(super) fn of_whole_kind(self) -> Asked<'a> {
        match self {
            Asked::SomeOverview(kind) => Asked::Overview(kind),
            Asked::SomeObjects(access, kind) | Asked::Object(access, kind, _) => Asked::Objects(access, kind),
            other => other,
        }
    }
}

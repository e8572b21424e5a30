//! Who may do what: one function, [`decide`], for every API.
//!
//! **Flow.** An API finds the caller ([`Identity`]) and says what the request asks for ([`Asked`]). It does it only if
//! [`decide`] returns a [`Visibility`].
//!
//! **Guarantees.** Everything that no rule allows is refused. Credentials (`/regrow/access/`) are only for
//! administrators whose token is not narrowed, for nodes, and for the owner of the agent, over any API. A range with
//! other keys is returned without them, or refused.
//!
//! Why so: `docs/design/0051-access.md`.

mod person;
mod refusal;
mod span;
#[cfg(test)]
mod tests;

pub use person::{Membership, Person};
pub use refusal::Refusal;
pub use span::Span;

use regrow_model::Kind;
use regrow_model::access::{Grant, LocalUsers, Role};
use regrow_model::key::{ACCESS, DECIDED, ROOT, SECRETS, STAGED};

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
        /// What such users may do.
        may: LocalUsers,
    },
    /// The user who runs the agent, or root, on this machine.
    Owner,
    /// An agent, with its node's certificate.
    Node {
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
        /// What the token allows.
        grant: Grant,
    },
    /// Somebody who has logged in with a company account.
    Person {
        /// The account's name.
        name: String,
        /// The highest role of its groups.
        role: Role,
    },
    /// A client of Serf's RPC with the shared key (`--rpc-auth`).
    RpcKey,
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
    fn role(self) -> Role {
        match self {
            Access::Read => Role::Reader,
            Access::Write => Role::Operator,
        }
    }
}

/// What a request asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Asked<'a> {
    /// The health of the API in a word, without any data.
    Health,
    /// What needs no credentials, such as the form of the login.
    Public,
    /// A script that needs this role.
    Script(Role),
    /// What the signature of the request allows. The API that answers the request checks the signature.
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
    /// A change of members that cannot be undone, or the keys of gossip.
    Members(&'static str),
    /// Setting, removing or using the secret with this name, or all that this pattern covers.
    Secret(&'a str),
    /// Tokens and the audit log.
    Credentials(Access),
}

/// Which keys a caller may see.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Visibility {
    /// All.
    Whole,
    /// All but the keys under [`ACCESS`].
    WithoutCredentials,
    /// All but the keys under [`ROOT`].
    WithoutRecords,
}

impl Visibility {
    /// The prefix of the keys that are left out.
    pub fn hidden(self) -> Option<&'static str> {
        match self {
            Visibility::Whole => None,
            Visibility::WithoutCredentials => Some(ACCESS),
            Visibility::WithoutRecords => Some(ROOT),
        }
    }
}

/// The permission for any change of the service registry.
pub const REGISTER: Asked<'static> = Asked::Objects(Access::Write, Kind::Service);

/// The same for at least some services.
pub const REGISTER_SOME: Asked<'static> = Asked::SomeObjects(Access::Write, Kind::Service);

impl<'a> Asked<'a> {
    /// The same for all objects of its kind. Only tokens tell names apart.
    fn of_whole_kind(self) -> Asked<'a> {
        match self {
            Asked::SomeOverview(kind) => Asked::Overview(kind),
            Asked::SomeObjects(access, kind) | Asked::Object(access, kind, _) => Asked::Objects(access, kind),
            other => other,
        }
    }
}

/// Keys that only unrestricted administrators write. Staged changes later become any of Regrow's own keys.
const GUARDED: [&str; 4] = [ACCESS, SECRETS, STAGED, DECIDED];

/// Whether the caller may do this, and which keys it may see.
pub fn decide(identity: &Identity, asked: &Asked<'_>) -> Result<Visibility, Refusal> {
    let narrowed;
    let grant = match (identity, asked) {
        (_, Asked::Health | Asked::Public | Asked::Signed)
        | (Identity::Open | Identity::Owner | Identity::Node { .. }, _) => {
            return Ok(Visibility::Whole);
        }
        (Identity::Anonymous, _) => return Err(Refusal::unauthenticated(asked)),
        (Identity::LocalUser { may: LocalUsers::As(role), .. }, _) => {
            narrowed = Grant::whole(*role);
            &narrowed
        }
        (Identity::LocalUser { may: LocalUsers::Services, .. }, _) if asked.of_whole_kind() == REGISTER => {
            return Ok(Visibility::Whole);
        }
        (Identity::LocalUser { may: LocalUsers::Keys | LocalUsers::Services, .. }, _) => {
            return with_own_keys(asked).ok_or_else(|| Refusal::denied(identity, asked, None));
        }
        (Identity::LocalUser { may: LocalUsers::Nothing, .. }, _) => {
            return Err(Refusal::denied(identity, asked, None));
        }
        (Identity::Client { role: None, .. }, _) => return Err(Refusal::denied(identity, asked, None)),
        (Identity::Client { role: Some(role), .. } | Identity::Person { role, .. }, _) => {
            narrowed = Grant::whole(*role);
            &narrowed
        }
        // The key is for Serf's RPC only, which asks for nothing else.
        (Identity::RpcKey, Asked::Overview(Kind::Node) | Asked::Objects(_, Kind::Node) | Asked::Members(_)) => {
            return Ok(Visibility::Whole);
        }
        (Identity::RpcKey, _) => return Err(Refusal::denied(identity, asked, None)),
        (Identity::Token { grant, .. }, _) => grant,
    };
    by_grant(grant, asked).map_err(|needed| Refusal::denied(identity, asked, needed))
}

/// The least `--local-users` that allows this.
fn least_local_users(asked: &Asked<'_>) -> LocalUsers {
    if with_own_keys(asked).is_some() {
        return LocalUsers::Keys;
    }
    if asked.of_whole_kind() == REGISTER {
        return LocalUsers::Services;
    }
    let allows = |role: &Role| by_grant(&Grant::whole(*role), asked).is_ok();
    LocalUsers::As([Role::Reader, Role::Operator].into_iter().find(allows).unwrap_or(Role::Admin))
}

/// The error is the role that would be needed; `None` if no role would do.
fn by_grant(grant: &Grant, asked: &Asked<'_>) -> Result<Visibility, Option<Role>> {
    let (needed, within) = match *asked {
        Asked::Health | Asked::Public | Asked::Signed => (Role::Reader, true),
        Asked::Keys(access, span) => {
            return keys(grant, access, span);
        }
        Asked::Leases(Access::Read) => (Role::Reader, reaches_keys(grant)),
        Asked::Leases(Access::Write) => (Role::Operator, reaches_keys(grant)),
        Asked::Script(role) => (role, !grant.is_narrowed()),
        Asked::Secret(name) => {
            let is_admin = grant.role == Role::Admin && !grant.is_narrowed();
            (Role::Operator, is_admin || regrow_model::secret::is_covered(&grant.secrets, name))
        }
        Asked::Store => (Role::Reader, true),
        Asked::Logs => {
            (Role::Reader, [Kind::Group, Kind::Instance, Kind::Job].into_iter().any(|kind| reaches_some(grant, kind)))
        }
        Asked::Overview(kind) => (Role::Reader, reaches(grant, kind)),
        Asked::SomeOverview(kind) => (Role::Reader, reaches_some(grant, kind)),
        Asked::Objects(access, kind) => (access.role(), reaches(grant, kind)),
        Asked::SomeObjects(access, kind) => (access.role(), reaches_some(grant, kind)),
        Asked::Object(access, kind, name) => {
            (access.role(), reaches(grant, kind) || grant.kinds.iter().any(|scope| scope.names(kind, name)))
        }
        Asked::Maintenance(_) | Asked::Credentials(_) => (Role::Admin, !grant.is_narrowed()),
        Asked::Members(_) => (Role::Admin, reaches(grant, Kind::Node)),
    };
    if grant.role < needed {
        return Err(Some(needed));
    }
    if within { Ok(Visibility::Whole) } else { Err(None) }
}

/// For other users of the machine: what an etcd without users allows, except for Regrow's own keys, and overviews.
fn with_own_keys(asked: &Asked<'_>) -> Option<Visibility> {
    match asked {
        Asked::Health | Asked::Public | Asked::Signed | Asked::Store | Asked::Leases(_) => Some(Visibility::Whole),
        Asked::Overview(_) | Asked::SomeOverview(_) => Some(Visibility::Whole),
        Asked::Keys(_, span) if !span.meets(ROOT.as_bytes()) => Some(Visibility::Whole),
        Asked::Keys(Access::Read, span) if !span.is_within(ROOT.as_bytes()) => Some(Visibility::WithoutRecords),
        Asked::Script(_)
        | Asked::Secret(_)
        | Asked::Keys(..)
        | Asked::Logs
        | Asked::Maintenance(_)
        | Asked::Objects(..)
        | Asked::SomeObjects(..)
        | Asked::Object(..)
        | Asked::Members(_)
        | Asked::Credentials(_) => None,
    }
}

/// The error is the role that would be needed; `None` if no role would do.
fn keys(grant: &Grant, access: Access, span: Span<'_>) -> Result<Visibility, Option<Role>> {
    let all = grant.role == Role::Admin && !grant.is_narrowed();
    let within = !grant.is_narrowed() || grant.prefixes.iter().any(|prefix| span.is_within(prefix.as_bytes()));
    if !within {
        return Err(None);
    }
    match access {
        _ if all => Ok(Visibility::Whole),
        Access::Read if span.is_within(ACCESS.as_bytes()) => Err(Some(Role::Admin)),
        Access::Read if span.meets(ACCESS.as_bytes()) => Ok(Visibility::WithoutCredentials),
        Access::Read => Ok(Visibility::Whole),
        Access::Write if grant.role < Role::Operator => Err(Some(Role::Operator)),
        Access::Write if GUARDED.iter().any(|guarded| span.meets(guarded.as_bytes())) => Err(Some(Role::Admin)),
        Access::Write if grant.role < Role::Admin && span.meets(ROOT.as_bytes()) => Err(Some(Role::Admin)),
        Access::Write => Ok(Visibility::Whole),
    }
}

fn reaches_keys(grant: &Grant) -> bool {
    !grant.is_narrowed() || !grant.prefixes.is_empty()
}

/// A token for groups is also for their instances.
fn reaches(grant: &Grant, kind: Kind) -> bool {
    let group = kind == Kind::Instance && grant.kinds.contains(&Kind::Group.into());
    let secret = kind == Kind::Secret && !grant.secrets.is_empty();
    !grant.is_narrowed() || group || secret || grant.kinds.contains(&kind.into())
}

fn reaches_some(grant: &Grant, kind: Kind) -> bool {
    reaches(grant, kind) || grant.kinds.iter().any(|scope| scope.kind == kind)
}

impl Identity {
    /// Whether the caller may do everything.
    pub fn is_unrestricted(&self) -> bool {
        match self {
            Identity::Open | Identity::Owner | Identity::Node { .. } => true,
            Identity::Client { role, .. } => *role == Some(Role::Admin),
            Identity::LocalUser { may, .. } => *may == LocalUsers::As(Role::Admin),
            Identity::Token { grant, .. } => grant.role == Role::Admin && !grant.is_narrowed(),
            Identity::Person { role, .. } => *role == Role::Admin,
            Identity::Anonymous | Identity::RpcKey => false,
        }
    }
}

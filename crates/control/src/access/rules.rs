//! The rules for what a grant or a local user may do and see.

use super::request::{Access, Asked, REGISTER};
use super::span::Span;
use regrow_model::access::{Grant, LocalUsers, Role, Scope};
use regrow_model::key::{ACCESS, DECIDED, ROOT, SECRETS, STAGED};
use regrow_model::sandbox::{USER_IDS, user_id};
use regrow_model::{Kind, Name, database};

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

/// Keys that only unrestricted administrators write. Staged changes later become any of Regrow's own keys.
const GUARDED: [&str; 4] = [ACCESS, SECRETS, STAGED, DECIDED];

/// The least `--local-users` that allows this.
pub(super) fn least_local_users(asked: &Asked<'_>) -> LocalUsers {
    if is_status(asked) {
        return LocalUsers::Status;
    }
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
pub(super) fn by_grant(grant: &Grant, asked: &Asked<'_>) -> Result<Visibility, Option<Role>> {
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
        Asked::Shell(group) => {
            let is_admin = grant.role == Role::Admin && !grant.is_narrowed();
            let is_named =
                group.map_or(!grant.shells.is_empty(), |it| regrow_model::secret::is_covered(&grant.shells, it));
            (Role::Operator, is_admin || is_named)
        }
        Asked::App { access, name, .. } if reaches_app(grant, access, name) => (Role::Reader, true),
        Asked::App { otherwise, .. } => return by_grant(grant, otherwise),
        Asked::Uplink => return Err(None),
        Asked::Store => (Role::Reader, true),
        Asked::Logs => {
            (Role::Reader, [Kind::Group, Kind::Instance, Kind::Job].into_iter().any(|kind| reaches_some(grant, kind)))
        }
        Asked::Overview(kind) => (Role::Reader, reaches(grant, kind)),
        Asked::SomeOverview(kind) => (Role::Reader, reaches_some(grant, kind)),
        Asked::Objects(access, kind) => (access.role(), reaches(grant, kind)),
        Asked::SomeObjects(access, kind) => (access.role(), reaches_some(grant, kind)),
        Asked::Object(access, kind, name) => {
            (access.role(), reaches(grant, kind) || object_scopes(grant).any(|scope| scope.names(kind, name)))
        }
        Asked::Maintenance(_) | Asked::Credentials(_) => (Role::Admin, !grant.is_narrowed()),
        Asked::Members(_) => (Role::Admin, reaches(grant, Kind::Node)),
    };
    if grant.role < needed {
        return Err(Some(needed));
    }
    if within { Ok(Visibility::Whole) } else { Err(None) }
}

/// Whether other users of the machine may ask this by default.
pub(super) fn is_status(asked: &Asked<'_>) -> bool {
    match asked {
        Asked::App { otherwise, .. } => is_status(otherwise),
        Asked::Health | Asked::Public | Asked::Signed => true,
        Asked::Store | Asked::Overview(_) | Asked::SomeOverview(_) => true,
        _ => false,
    }
}

/// An agent without keys takes no token, and knows a database by the user of its sandbox. That user reaches the database's own keys.
pub(super) fn is_for_own_database(uid: u32, asked: &Asked<'_>) -> bool {
    match asked {
        Asked::Store | Asked::Leases(_) => USER_IDS.contains(&uid),
        Asked::Keys(_, span) => {
            let Some(name) = span.folder_below(database::KEYS).and_then(|name| Name::new(name).ok()) else {
                return false;
            };
            user_id(&name, None) == uid && span.is_within(format!("{}{name}/", database::KEYS).as_bytes())
        }
        _ => false,
    }
}

/// For other users of the machine: what an etcd without users allows, except for Regrow's own keys, and overviews.
pub(super) fn with_own_keys(asked: &Asked<'_>) -> Option<Visibility> {
    match asked {
        Asked::Health | Asked::Public | Asked::Signed | Asked::Store | Asked::Leases(_) => Some(Visibility::Whole),
        Asked::Overview(_) | Asked::SomeOverview(_) => Some(Visibility::Whole),
        Asked::Keys(_, span) if !span.meets(ROOT.as_bytes()) => Some(Visibility::Whole),
        Asked::Keys(Access::Read, span) if !span.is_within(ROOT.as_bytes()) => Some(Visibility::WithoutRecords),
        Asked::App { otherwise, .. } => with_own_keys(otherwise),
        Asked::Script(_)
        | Asked::Secret(_)
        | Asked::Shell(_)
        | Asked::Keys(..)
        | Asked::Logs
        | Asked::Uplink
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
    reaches(grant, kind) || object_scopes(grant).any(|scope| scope.kind == kind)
}

/// The scope of an app counts only for [`Asked::App`], so that a route is closed to apps until it says otherwise.
fn object_scopes(grant: &Grant) -> impl Iterator<Item = &Scope> {
    grant.kinds.iter().filter(|scope| scope.app().is_none())
}

fn reaches_app(grant: &Grant, access: Access, name: Option<&str>) -> bool {
    let is_meant = |app: &str| name.is_none_or(|name| name == app);
    let is_deployer = grant.deploys.keys().any(|app| is_meant(app.as_str()));
    is_deployer || access == Access::Read && grant.apps().any(is_meant)
}

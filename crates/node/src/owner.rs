//! Users and groups by name, as the system's name service knows them.

use crate::error::error;
use nix::unistd::{Gid, Group, Uid, User};
use regrow_model::observed::{WorldError, WorldErrorKind};
use regrow_model::process::{Process, UNPRIVILEGED_USER};

/// The id of [`UNPRIVILEGED_USER`] and of its group. Neither Debian nor systemd assigns it, and a container's 65,536 ids include it.
/// `nobody` would share the secrets of instances with other programs.
const UNPRIVILEGED_ID: u32 = 65_520;

/// A user by name or number.
pub fn user(name: &str) -> Result<User, WorldError> {
    if name == UNPRIVILEGED_USER {
        return Ok(unprivileged());
    }
    let found = match name.parse() {
        Ok(number) => User::from_uid(Uid::from_raw(number)),
        Err(_) => User::from_name(name),
    };
    match found {
        Ok(Some(user)) => Ok(user),
        Ok(None) => Err(error(WorldErrorKind::NotFound, format!("there is no user `{name}` on this machine"))),
        Err(source) => Err(error(WorldErrorKind::Other, format!("cannot look up user `{name}`: {source}"))),
    }
}

/// The name of this process's user. `None`: it is root.
pub fn non_root_name() -> Option<String> {
    (!Uid::effective().is_root()).then(|| unprivileged().name)
}

/// The id of the user that a process runs as; `None`: the agent's.
pub(crate) fn of_process(process: &Process) -> Result<Option<u32>, WorldError> {
    match (&process.sandbox, &process.user) {
        (Some(sandbox), _) => Ok(Some(sandbox.user_id())),
        (None, Some(name)) => Ok(Some(user(name)?.uid.as_raw())),
        (None, None) => Ok(None),
    }
}

/// Ids of `user` or `user:group`; without a group it is the user's own.
pub fn ids(owner: &str) -> Result<(Uid, Gid), WorldError> {
    match owner.split_once(':') {
        None => user(owner).map(|user| (user.uid, user.gid)),
        Some((name, group_name)) => {
            // A number needs no entry in the user database: it may be the user of a container.
            let uid = name.parse().map(Uid::from_raw).or_else(|_| user(name).map(|user| user.uid))?;
            Ok((uid, group(group_name)?))
        }
    }
}

/// An agent that is not root has only its own user.
fn unprivileged() -> User {
    let without_account = User {
        name: UNPRIVILEGED_USER.to_owned(),
        passwd: Default::default(),
        uid: UNPRIVILEGED_ID.into(),
        gid: UNPRIVILEGED_ID.into(),
        gecos: Default::default(),
        dir: "/nonexistent".into(),
        shell: "/bin/sh".into(),
    };
    let uid = Uid::effective();
    if uid.is_root() {
        return without_account;
    }
    let account = User::from_uid(uid).ok().flatten();
    User { uid, gid: Gid::effective(), ..account.unwrap_or(without_account) }
}

fn group(name: &str) -> Result<Gid, WorldError> {
    let found = match name.parse() {
        Ok(number) => return Ok(Gid::from_raw(number)),
        Err(_) => Group::from_name(name),
    };
    match found {
        Ok(Some(group)) => Ok(group.gid),
        Ok(None) => Err(error(WorldErrorKind::NotFound, format!("there is no group `{name}` on this machine"))),
        Err(source) => Err(error(WorldErrorKind::Other, format!("cannot look up group `{name}`: {source}"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Shows names, numbers, and that an unknown one is named.
    #[test]
    fn looks_up() {
        assert_eq!(ids("root"), Ok((Uid::from_raw(0), Gid::from_raw(0))));
        assert_eq!(ids("0:0"), Ok((Uid::from_raw(0), Gid::from_raw(0))));
        assert!(ids("nobody-here").unwrap_err().text.contains("no user `nobody-here`"));
        assert!(ids("root:nogroup-here").unwrap_err().text.contains("no group `nogroup-here`"));
    }
}

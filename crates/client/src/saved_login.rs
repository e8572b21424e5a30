//! The tokens of `regrow login`: one file for each agent, which only their user can read.

use crate::exit::Failure;
use crate::keys::Folder;
use regrow_text::Secret;
use std::path::PathBuf;

/// `$XDG_STATE_HOME/regrow/logins`, by default in `~/.local/state`. The files are named `HOST:PORT`.
pub fn folder() -> Result<Folder, Failure> {
    let named = std::env::var_os("XDG_STATE_HOME").map(PathBuf::from).filter(|path| path.is_absolute());
    let state = named.or_else(|| Some(std::env::home_dir()?.join(".local/state")));
    state
        .map(|state| Folder::at(state.join("regrow/logins")))
        .ok_or_else(|| Failure::usage("cannot keep a login: HOME is not set"))
}

/// The token for the agent at an address, if this user has logged in there.
pub fn token(address: &str) -> Option<Secret> {
    Secret::read(&folder().ok()?.path(address)).ok().map(Secret::trimmed)
}

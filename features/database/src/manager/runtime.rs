//! The programs in the sandbox. `install::recipe` puts them there.

use super::error::ManagerError;
use regrow_model::spec::Engine;
use std::path::PathBuf;

pub(super) const PATRONI: &str = "/runtime/patroni/bin/patroni";
pub(super) const PGBACKREST: &str = "/runtime/patroni/bin/pgbackrest";

/// The folder with the programs of one major version.
pub(super) fn programs(engine: Engine, version: u32) -> Result<PathBuf, ManagerError> {
    let folder = PathBuf::from(format!("/runtime/{engine}-{version}/bin"));
    if folder.is_dir() { Ok(folder) } else { Err(ManagerError::NotInstalled(version)) }
}

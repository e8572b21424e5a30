//! The programs in the sandbox. `install::recipe` puts them there.

use super::error::{ManagerError, cannot};
use regrow_model::spec::Engine;
use regrow_sys::file::if_exists;
use std::fs;
use std::path::PathBuf;

pub(super) const PATRONI: &str = "/runtime/patroni/bin/patroni";
pub(super) const PGBACKREST: &str = "/runtime/patroni/bin/pgbackrest";
/// The clients of the newest PostgreSQL, whichever version the database has. They read the dumps and the servers of all versions.
pub(super) const NEWEST_CLIENTS: &str = "/runtime/patroni/bin";

/// The folder with the programs of one major version.
pub(super) fn programs(engine: Engine, version: u32) -> Result<PathBuf, ManagerError> {
    let folder = PathBuf::from(format!("/runtime/{engine}-{version}/bin"));
    if folder.is_dir() { Ok(folder) } else { Err(ManagerError::NotInstalled(version)) }
}

/// Names the version of ICU that a PostgreSQL sorts text with, as `libicuuc.so.78.3`. Empty: it has none.
pub(super) fn collation_library(version: u32) -> Result<String, ManagerError> {
    let link = programs(Engine::Postgres, version)?.with_file_name("lib").join("libicuuc.so");
    let file = if_exists(fs::canonicalize(&link)).map_err(cannot("find", &link))?;
    Ok(file.as_deref().and_then(|file| file.file_name()).unwrap_or_default().display().to_string())
}

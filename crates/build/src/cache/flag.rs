//! The flag `--cache`.

use super::Cache;
use crate::Scratch;
use clap::Args;
use regrow_client::exit::Failure;
use std::path::PathBuf;

#[expect(missing_docs, reason = "a comment here would replace the help of the commands that have this flag")]
#[derive(Args)]
pub struct CacheFolder {
    /// The folder of the cache. Default: ~/.cache/regrow
    #[arg(long, env = "REGROW_CACHE", value_name = "DIR", global = true)]
    cache: Option<PathBuf>,
}

impl CacheFolder {
    /// For a command that does not have the flag.
    pub fn of_environment() -> CacheFolder {
        CacheFolder { cache: std::env::var_os("REGROW_CACHE").map(PathBuf::from) }
    }

    /// The cache in that folder.
    pub fn open(&self) -> Result<Cache, Failure> {
        let variable = |name: &str| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
        let default = || variable("XDG_CACHE_HOME").or_else(|| Some(variable("HOME")?.join(".cache")));
        let folder = self.cache.clone().or_else(|| Some(default()?.join("regrow")));
        let folder = folder.and_then(|folder| std::path::absolute(folder).ok());
        let missing = || Failure::usage("there is no folder for the cache: set HOME, or name one with --cache");
        folder.map(Cache::new).ok_or_else(missing)
    }

    /// A temporary folder in the cache.
    pub fn scratch(&self) -> Result<Scratch, Failure> {
        Ok(Scratch::new(&self.open()?)?)
    }
}

//! The commands that lead from source code to something that runs, and what they share.

mod build;
mod cache;
mod image;
mod package;
mod packer;
mod run;

pub use build::Build;
pub use cache::Cache;
pub use image::BuildImage;
pub use package::Package;
pub use packer::Packer;
pub use run::Run;

use crate::Scratch;
use crate::app::{self, App};
use clap::Args;
use regrow_client::bundle;
use regrow_client::exit::Failure;
use regrow_model::spec::Spec;
use std::path::{Path, PathBuf};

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

    fn open(&self) -> Result<crate::cache::Cache, Failure> {
        let variable = |name: &str| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
        let default = || variable("XDG_CACHE_HOME").or_else(|| Some(variable("HOME")?.join(".cache")));
        let folder = self.cache.clone().or_else(|| Some(default()?.join("regrow")));
        let folder = folder.and_then(|folder| std::path::absolute(folder).ok());
        let missing = || Failure::usage("there is no folder for the cache: set HOME, or name one with --cache");
        folder.map(crate::cache::Cache::new).ok_or_else(missing)
    }

    /// A temporary folder in the cache.
    pub fn scratch(&self) -> Result<Scratch, Failure> {
        Ok(Scratch::new(&self.open()?)?)
    }
}

#[derive(Args)]
struct SpecFile {
    /// The spec: a file or a folder. Default: regrow.yaml here, or in the nearest folder above
    #[arg(long, short, value_name = "FILE")]
    file: Option<PathBuf>,
}

impl SpecFile {
    /// The spec and its real folder.
    fn read(&self) -> Result<(Spec, PathBuf), Failure> {
        let here = std::env::current_dir().unwrap_or_default();
        let nearest = || here.ancestors().map(|folder| folder.join(bundle::DEFAULT)).find(|file| is_trusted(file));
        read_spec(&self.file.clone().or_else(nearest).unwrap_or_else(|| bundle::DEFAULT.into()))
    }
}

/// A spec in a folder above, such as /tmp, could be another user's. It decides which programs run.
fn is_trusted(file: &Path) -> bool {
    use std::os::unix::fs::MetadataExt;
    let owners = [0, rustix::process::geteuid().as_raw(), std::fs::metadata(".").map_or(0, |here| here.uid())];
    file.symlink_metadata().is_ok_and(|file| owners.contains(&file.uid()))
}

/// Reads a spec; also returns its folder.
pub fn read_spec(path: &Path) -> Result<(Spec, PathBuf), Failure> {
    let bundle = bundle::read(path)?;
    let resolved = bundle.resolve().map_err(|errors| Failure::usage(errors.render(&bundle.files, false)))?;
    Ok((resolved.spec, resolved.real_root.unwrap_or(resolved.root).into()))
}

#[derive(Args)]
struct AppFlags {
    /// The app's name. Default: that of its folder
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Leave out these files, as `*.log` or `docs/drafts`, beside those in .slugignore; can be repeated
    #[arg(long, value_name = "PATTERN")]
    exclude: Vec<String>,
    /// Pack this folder with a bin/, such as a pinned Node.js, and use it instead of the system's interpreter
    #[arg(long, value_name = "DIR")]
    runtime: Option<PathBuf>,
    /// Pack the folder as it is, without installing dependencies
    #[arg(long)]
    no_install: bool,
}

impl AppFlags {
    fn read(self, folder: &Path) -> Result<App, Failure> {
        let AppFlags { name, exclude, runtime, no_install } = self;
        Ok(App::read(folder, app::Options { name, exclude, runtime, is_installed: no_install })?)
    }
}

/// The description of an app that `--dry-run` prints.
fn described(app: &App) -> String {
    let languages: Vec<String> = app.languages.iter().map(|it| format!("{it:?}")).collect();
    let languages = if languages.is_empty() { "plain files".to_owned() } else { languages.join(", ") };
    let processes: String = app.processes.iter().map(|it| format!("  {}: {}\n", it.name, it.command)).collect();
    format!("{} ({languages})\n{processes}", app.name)
}

/// Parses bytes, or a number with KiB, MiB, GiB or TiB.
pub fn size(text: &str) -> Result<u64, String> {
    regrow_text::parse_size(text)
        .filter(|bytes| *bytes >= 1 << 20)
        .ok_or_else(|| "write 1MiB or more, with MiB, GiB or TiB".to_owned())
}

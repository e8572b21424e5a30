//! The commands that lead from source code to something that runs, and what they share.

mod bazel;
mod build;
mod cache;
mod image;
mod package;
mod packer;
mod purge;
mod run;
mod trial;

pub use bazel::Bazel;
pub use build::Build;
pub use cache::Cache;
pub use image::BuildImage;
pub use package::Package;
pub use packer::{Packer, with_two_dashes};
pub use regrow_build::cache::CacheFolder;
pub use run::Run;
pub use trial::Trial;

use crate::build::RemoteCache;
use crate::tool::Installed;
use clap::Args;
use regrow_build::app::{self, App};
use regrow_client::bundle;
use regrow_client::credentials::data_folder;
use regrow_client::exit::{Code, Failure};
use regrow_client::target::Target;
use regrow_http::transfer::Credentials;
use regrow_model::spec::Spec;
use std::path::{Path, PathBuf};

#[derive(Args)]
struct SpecFile {
    /// The spec: a file or a folder. Default: regrow.yaml here, or in the nearest folder above
    #[arg(long, short, value_name = "FILE")]
    file: Option<PathBuf>,
}

impl SpecFile {
    /// The spec and its real folder.
    fn read(&self) -> Result<(Spec, PathBuf), Failure> {
        read_spec(&self.file.clone().or_else(SpecFile::nearest).unwrap_or_else(|| bundle::DEFAULT.into()))
    }

    fn nearest() -> Option<PathBuf> {
        std::env::current_dir()
            .ok()?
            .ancestors()
            .map(|folder| folder.join(bundle::DEFAULT))
            .find(|file| is_trusted(file))
    }

    /// One of its tools, and its real folder.
    fn tool(&self, cache: &CacheFolder, wanted: &str) -> Result<(Installed, PathBuf), Failure> {
        let (spec, root) = self.read()?;
        let Some((name, tool)) = spec.tools.iter().find(|(name, _)| name.as_str() == wanted) else {
            let known: Vec<&str> = spec.tools.keys().map(|name| name.as_str()).collect();
            let known =
                if known.is_empty() { "it has none".to_owned() } else { format!("it has {}", known.join(", ")) };
            let message = format!("there is no tool `{wanted}` in the spec in {}: {known}", root.display());
            return Err(Failure::new(Code::NotFound, message));
        };
        Ok((crate::tool::install(&cache.open()?, name, tool)?, root))
    }
}

#[derive(Args)]
struct RemoteFlags {
    /// Also look for results in this cache: an agent's /cache, or another server of Bazel's HTTP cache
    #[arg(long, env = "REGROW_REMOTE_CACHE", value_name = "URL", hide_env_values = true)]
    remote_cache: Option<String>,
    /// Write results to the remote cache
    #[arg(long, requires = "remote_cache")]
    upload: bool,
}

impl RemoteFlags {
    fn open(&self, target: &Target) -> Result<Option<RemoteCache>, Failure> {
        let Some(url) = &self.remote_cache else { return Ok(None) };
        let access = target.access.clone().or_of(&data_folder(target.data.as_deref(), false));
        let token = access.token()?;
        let credentials = Credentials { token, ca: access.tls_ca, certificate: access.tls_cert, key: access.tls_key };
        Ok(Some(RemoteCache::new(url, credentials, self.upload)?))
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

#[derive(Args, Default, PartialEq)]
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
    /// Pack the runtime that the app declares, from conda-forge or from this mirror of it
    #[arg(long, value_name = "URL", require_equals = true, conflicts_with = "runtime")]
    fetch_runtime: Option<Option<String>>,
    /// Pack the folder as it is, without installing dependencies
    #[arg(long)]
    no_install: bool,
    /// A folder of the app in which it may create files, or `.`; can be repeated
    #[arg(long, value_name = "DIR")]
    writable: Vec<String>,
    /// Fail unless the process `web` answers this path with a status below 400
    #[arg(long, value_name = "PATH", value_parser = http_path)]
    check: Option<String>,
    /// Do not try the result, and accept any version of the interpreter
    #[arg(long, conflicts_with = "check")]
    no_check: bool,
}

impl AppFlags {
    fn read(self, folder: &Path) -> Result<App, Failure> {
        let AppFlags { name, exclude, runtime, fetch_runtime, no_install, writable, check, no_check } = self;
        let runtime_channel = fetch_runtime.map(|mirror| regrow_build::conda::Channel::new(mirror.as_deref()));
        let check =
            if no_check { app::TrialMode::Off } else { check.map_or(app::TrialMode::Lenient, app::TrialMode::Strict) };
        Ok(App::read(
            folder,
            app::Options { name, exclude, runtime, runtime_channel, is_installed: no_install, writable, check },
        )?)
    }
}

fn http_path(text: &str) -> Result<String, &'static str> {
    let is_path = text.starts_with('/') && text.bytes().all(|byte| byte.is_ascii_graphic());
    is_path.then(|| text.to_owned()).ok_or("write a path without spaces, as /healthz")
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

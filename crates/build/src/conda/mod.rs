//! Installs packages of conda-forge with micromamba, which checks each one against the SHA-256 in the channel's index.

use crate::cache::Sha256;
use regrow_http::tls::Tls;
use regrow_http::transfer::{Credentials, Transfer};
use regrow_http::{Request, Target};
use regrow_model::spec::PackageSpec;
use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The channel itself.
pub const CONDA_FORGE: &str = "https://conda.anaconda.org/conda-forge";
/// The package of micromamba, without its extension.
pub const INSTALLER: &str = "micromamba-2.9.0-0";
/// Each architecture with its folder in the channel, and the SHA-256 of the installer's package there.
pub const PLATFORMS: [(&str, &str, &str); 2] = [
    ("x86_64", "linux-64", "8761c382127e6363bd9e0a2451aa3ef90d071a79133f736e2f759a3bf13040dd"),
    ("aarch64", "linux-aarch64", "e705ffeed90ce0659eb546e4b1e1028c9eaf0bc9cc854867b19ac5ce0ba5852f"),
];
const RESPONSE_TIME_MAX: Duration = Duration::from_secs(20);
/// The lines of the installer's output that an error shows.
const LINES_SHOWN: usize = 12;

/// conda-forge, or a mirror of it.
#[derive(Clone, Debug)]
pub struct Channel {
    url: String,
}

/// Why some packages were not installed.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say what the variants and their fields are")]
pub enum CondaError {
    #[error(
        "cannot reach {url}: {why}\n  try again, or name a mirror in the cluster's spec: `runtimes: {{mirror: URL}}`"
    )]
    Unreachable { url: String, why: String },
    #[error("the channel has no such package or version; declare another\n{0}")]
    NoSuchVersion(String),
    #[error("{0} does not have the expected SHA-256; check the mirror")]
    Checksum(String),
    #[error("there are no runtimes for the architecture {0}; build with `--build local`")]
    Architecture(&'static str),
    #[error("the machine that builds trusts no certificate authority; install ca-certificates there")]
    NoAuthorities,
    #[error("micromamba failed\n{0}")]
    Installer(String),
    #[error("cannot keep the installer: {0}")]
    Disk(#[from] io::Error),
}

impl Channel {
    /// `None`: conda-forge itself.
    pub fn new(mirror: Option<&str>) -> Channel {
        Channel { url: mirror.unwrap_or(CONDA_FORGE).trim_end_matches('/').to_owned() }
    }

    /// The port of its server.
    pub fn port(&self) -> Option<u16> {
        Target::url(&self.url).ok()?.address.rsplit_once(':')?.1.parse().ok()
    }

    /// The installer would retry for minutes, and then report the packages as unknown.
    pub async fn check_reachable(&self) -> Result<(), CondaError> {
        let target = Target::url(&format!("{}/noarch/repodata.json", self.url)).map_err(|why| self.unreachable(why))?;
        let request =
            Request { target: &target, method: "HEAD", headers: Vec::new(), body: Vec::new(), tls: Tls::with_ca(None) };
        match tokio::time::timeout(RESPONSE_TIME_MAX, regrow_http::send(request, 0)).await {
            Ok(Ok(response)) if response.code < 400 => Ok(()),
            Ok(Ok(response)) => Err(self.unreachable(response.summary())),
            Ok(Err(error)) => Err(self.unreachable(error)),
            Err(_) => Err(self.unreachable("it does not respond")),
        }
    }

    /// Returns the path of micromamba in `folder`, after a download if it is not there. Blocks.
    pub fn fetch_installer(&self, folder: &Path) -> Result<PathBuf, CondaError> {
        let installer = folder.join(INSTALLER);
        if installer.exists() {
            return Ok(installer);
        }
        let own = std::env::consts::ARCH;
        let (_, platform, checksum) =
            PLATFORMS.iter().find(|(name, ..)| *name == own).ok_or(CondaError::Architecture(own))?;
        let url = format!("{}/{platform}/{INSTALLER}.tar.bz2", self.url);
        fs::create_dir_all(folder)?;
        let download = tempfile::tempdir_in(folder)?;
        let package = download.path().join("package");
        match Transfer::Get(&package).run(&url, &Credentials::default()) {
            Ok(200) => {}
            Ok(status) => return Err(CondaError::Unreachable { url, why: format!("HTTP status {status}") }),
            Err(error) => return Err(self.unreachable(error)),
        }
        if Sha256::of_file(&package)?.as_str() != *checksum {
            return Err(CondaError::Checksum(url));
        }
        Ok(unpack_installer(&package, folder)?)
    }

    /// The command that installs packages into the folder `prefix`. `None`: one of the `specs` is more than `NAME VERSIONS`.
    pub fn install_command(&self, installer: &str, prefix: &str, specs: &[String]) -> Option<Vec<String>> {
        let is_versions =
            |text: &str| text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".*,|<>=!_+".contains(&byte));
        let is_plain = |spec: &String| {
            let is_file = spec.ends_with(".conda") || spec.ends_with(".bz2");
            !is_file
                && spec
                    .split_once(' ')
                    .is_some_and(|(name, versions)| PackageSpec::is_name(name) && is_versions(versions))
        };
        specs.iter().all(is_plain).then(|| script_command(installer, prefix, &self.url, specs))
    }

    fn unreachable(&self, why: impl ToString) -> CondaError {
        CondaError::Unreachable { url: self.url.clone(), why: why.to_string() }
    }
}

impl CondaError {
    /// The error of an installer that has failed with this output.
    pub fn of_output(output: &str) -> CondaError {
        if output.contains("No CA certificates") {
            return CondaError::NoAuthorities;
        }
        let lines = Vec::from_iter(output.lines());
        let tail = lines[lines.len().saturating_sub(LINES_SHOWN)..].join("\n");
        if output.contains("Could not solve") { CondaError::NoSuchVersion(tail) } else { CondaError::Installer(tail) }
    }
}

/// Returns the path of micromamba in `folder`. Blocks.
pub fn unpack_installer(package: &Path, folder: &Path) -> io::Result<PathBuf> {
    let installer = folder.join(INSTALLER);
    if installer.exists() {
        return Ok(installer);
    }
    let temporary = tempfile::tempdir_in(folder)?;
    tar::Archive::new(bzip2::read::BzDecoder::new(File::open(package)?)).unpack(temporary.path())?;
    let unpacked = temporary.path().join("bin/micromamba");
    fs::set_permissions(&unpacked, Permissions::from_mode(0o755))?;
    File::open(&unpacked)?.sync_all()?;
    fs::rename(unpacked, &installer)?;
    Ok(installer)
}

/// The command that installs exactly these files, and reads no index. Each is `file://PATH#SHA256`.
pub fn install_files_command(installer: &str, prefix: &str, urls: &[String]) -> Vec<String> {
    script_command(installer, prefix, "", urls)
}

fn script_command(installer: &str, prefix: &str, channel: &str, packages: &[String]) -> Vec<String> {
    let words = ["sh", "-c", include_str!("install.sh"), "sh", installer, prefix, channel].map(str::to_owned);
    [&words, packages].concat()
}

/// The version of each package in a folder, from the names `conda-meta/NAME-VERSION-BUILD.json`.
pub fn installed_versions(prefix: &Path) -> io::Result<BTreeMap<String, String>> {
    let package = |file: fs::DirEntry| {
        let file = file.file_name().into_string().ok()?;
        let (name, version) = file.strip_suffix(".json")?.rsplit_once('-')?.0.rsplit_once('-')?;
        Some((name.to_owned(), version.to_owned()))
    };
    Ok(fs::read_dir(prefix.join("conda-meta"))?.flatten().filter_map(package).collect())
}

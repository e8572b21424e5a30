//! The release of this version, from which machines get what the running program cannot give them: Regrow for another
//! architecture or as a package, etcd and HAProxy.

use super::package::sha256_of;
use crate::decide::plan::is_public;
use crate::decide::release::{ReleaseFile, ReleaseIndex};
use regrow_client::exit::{Failure, say};
use regrow_http::transfer::{Credentials, Transfer};
use regrow_text::url::without_password;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use tempfile::TempDir;
use tokio::sync::{Mutex, OnceCell};

const INDEX: &str = "SHA256SUMS";
/// Below the prefix of an installation: the place that it came from.
const ORIGIN: &str = "share/regrow/release";
const OWN_VERSION: &str = env!("CARGO_PKG_VERSION");

/// Nothing is read before a machine needs it, so a release that is gone does not stop other machines.
pub(crate) struct Release {
    /// A folder or a URL.
    location: Option<String>,
    index: OnceCell<Result<ReleaseIndex, Failure>>,
    downloads: TempDir,
    /// The files that have passed their check, by name.
    verified: Mutex<BTreeMap<String, PathBuf>>,
}

impl Release {
    /// `given`: `--release`. Without it, the place that the running program was installed from.
    pub(crate) fn at(given: Option<&str>) -> Result<Release, Failure> {
        let location = given.map(str::to_owned).or_else(origin).filter(|location| !location.is_empty());
        let downloads = tempfile::Builder::new().prefix("regrow-").tempdir().map_err(Failure::failed)?;
        Ok(Release { location, index: OnceCell::new(), downloads, verified: Mutex::default() })
    }

    /// `None`: no place of a release is known.
    pub(crate) async fn index(&self) -> Result<Option<&ReleaseIndex>, Failure> {
        if self.location.is_none() {
            return Ok(None);
        }
        let index = self.index.get_or_init(|| self.read_index()).await;
        let hint = "--release names another URL or folder";
        index.as_ref().map(Some).map_err(|failure| failure.clone().with_hint(hint))
    }

    /// The path of a file of the release, which has the checksum that the index lists.
    pub(crate) async fn fetch(&self, file: &ReleaseFile) -> Result<PathBuf, Failure> {
        let mut verified = self.verified.lock().await;
        if let Some(path) = verified.get(&file.name) {
            return Ok(path.clone());
        }
        say(format!("Fetching {}", file.name));
        let path = self.get(&file.name).await?;
        let sha256 = sha256_of(&path).map_err(|error| self.unread(&file.name, error))?;
        if sha256 != file.sha256 {
            let why = format!("it is damaged: its SHA-256 is {sha256}, and {INDEX} has {}", file.sha256);
            return Err(self.unread(&file.name, why));
        }
        verified.insert(file.name.clone(), path.clone());
        Ok(path)
    }

    async fn read_index(&self) -> Result<ReleaseIndex, Failure> {
        let text = regrow_text::read(&self.get(INDEX).await?).map_err(Failure::failed)?;
        let index = ReleaseIndex::parse(&text);
        match index.version() {
            Some(OWN_VERSION) => Ok(index),
            Some(other) => {
                Err(self.unread(INDEX, format!("that release is {other}, and this program is {OWN_VERSION}")))
            }
            None => Err(self.unread(INDEX, "it lists no release of Regrow")),
        }
    }

    async fn get(&self, name: &str) -> Result<PathBuf, Failure> {
        let location = self.location.as_deref().unwrap_or_default().trim_end_matches('/');
        if !location.contains("://") {
            return Ok(Path::new(location).join(name));
        }
        if !is_protected(location) {
            return Err(
                self.unread(name, "use https://, or http:// with a private IP address: these files run as root")
            );
        }
        let url = format!("{location}/{name}");
        let path = self.downloads.path().join(name);
        let destination = path.clone();
        let download =
            tokio::task::spawn_blocking(move || Transfer::Get(&destination).run(&url, &Credentials::default()));
        match download.await.map_err(Failure::failed)?.map_err(|error| self.unread(name, error.why))? {
            200 => Ok(path),
            status => Err(self.unread(name, format!("the server responded with {status}"))),
        }
    }

    fn unread(&self, name: &str, why: impl std::fmt::Display) -> Failure {
        let location = without_password(self.location.as_deref().unwrap_or_default());
        Failure::failed(format!("cannot use {name} of the release at {location}: {why}"))
    }
}

fn origin() -> Option<String> {
    let program = std::env::current_exe().and_then(std::fs::canonicalize).ok()?;
    let text = regrow_text::read(&program.parent()?.parent()?.join(ORIGIN)).ok()?;
    Some(text.trim().to_owned())
}

/// The checksums come from the same place as the files. So they help against damage, but not against somebody on the way.
fn is_protected(url: &str) -> bool {
    let Ok(url) = url::Url::parse(url) else { return false };
    let address = url.host_str().and_then(|host| host.trim_matches(['[', ']']).parse::<std::net::IpAddr>().ok());
    url.scheme() == "https" || url.scheme() == "http" && address.is_some_and(|ip| ip.is_loopback() || !is_public(ip))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_http_is_only_for_private_addresses() {
        for url in ["https://example.com/1", "http://10.0.0.1:8000", "http://[::1]/"] {
            assert!(is_protected(url), "{url}");
        }
        for url in ["http://example.com", "http://203.0.113.1", "http://10.0.0.1@example.com/", "ftp://10.0.0.1"] {
            assert!(!is_protected(url), "{url}");
        }
    }
}

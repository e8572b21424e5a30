//! The programs of this release of Regrow, from `programs.json` and `programs.lock`.

use regrow_build::conda::{self, CONDA_FORGE, Channel};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::env::consts::ARCH;
use std::path::Path;
use std::sync::LazyLock;
use url::Url;

const PYPI: &str = "https://files.pythonhosted.org";
const DEBIAN: &str = "https://deb.debian.org/debian";
/// Debian's mirrors drop a file when its package is updated. This archive keeps all.
const DEBIAN_HISTORY: &str = "https://snapshot.debian.org/file";
/// Only the progress needs it.
const INSTALLER_BYTES_ABOUT: u64 = 7 << 20;

static WANTED: LazyLock<BTreeMap<&str, Wanted>> =
    LazyLock::new(|| serde_json::from_str(include_str!("../programs.json")).expect("a test reads it"));
static LOCK: LazyLock<Vec<LockedFile>> = LazyLock::new(|| {
    let lines = include_str!("../programs.lock").lines().filter(|line| !line.starts_with('#'));
    lines.map(|line| LockedFile::parse(line).expect("a test reads it")).collect()
});

/// Programs that are installed together, for this machine's architecture.
#[derive(Clone, Debug, Serialize)]
pub struct ProgramSet {
    /// conda-forge's packages, each as `NAME VERSIONS`.
    packages: &'static [String],
    /// In the order of their installation.
    files: Vec<PinnedFile>,
}

/// One download.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct PinnedFile {
    origin: Origin,
    /// Below the origin's URL.
    path: String,
    pub(crate) sha256: &'static str,
    /// Its size.
    pub bytes: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
enum Origin {
    Conda,
    Pypi,
    Debian { sha1: &'static str },
}

#[derive(Deserialize)]
struct Wanted {
    conda: Vec<String>,
}

struct LockedFile {
    set: &'static str,
    architecture: &'static str,
    file: PinnedFile,
}

impl ProgramSet {
    /// `None`: `programs.json` has no such name.
    pub fn named(name: &str) -> Option<ProgramSet> {
        let own = LOCK.iter().filter(|locked| locked.set == name && locked.architecture == ARCH);
        Some(ProgramSet { packages: &WANTED.get(name)?.conda, files: own.map(|locked| locked.file.clone()).collect() })
    }

    /// All that [`ProgramSet::install_command`] needs, and the [`ProgramSet::other_files`].
    pub fn files(&self) -> &[PinnedFile] {
        &self.files
    }

    /// The packages of Debian and of Python, which the caller unpacks.
    pub fn other_files(&self) -> impl Iterator<Item = &PinnedFile> {
        self.files.iter().filter(|file| file.origin != Origin::Conda)
    }

    /// The lock has no files of conda-forge for an architecture that the channel could not serve when it was made.
    pub fn is_pinned(&self) -> bool {
        self.files.iter().any(|file| file.origin == Origin::Conda)
    }

    /// Installs conda-forge's packages into `prefix`. `folder`: the absolute path at which the command finds the files by name.
    pub fn install_command(&self, installer: &str, prefix: &str, folder: &Path, channel: &Channel) -> Vec<String> {
        if !self.is_pinned() {
            return channel.install_command(installer, prefix, self.packages).expect("a test checks the packages");
        }
        let url = |file: &PinnedFile| {
            let url = Url::from_file_path(folder.join(file.name())).expect("the folder is absolute");
            format!("{url}#{}", file.sha256)
        };
        let urls = Vec::from_iter(self.files.iter().filter(|file| file.origin == Origin::Conda).map(url));
        conda::install_files_command(installer, prefix, &urls)
    }
}

impl PinnedFile {
    /// The package of micromamba for this machine. `None`: there is none for its architecture.
    pub fn installer() -> Option<PinnedFile> {
        installers().find(|(architecture, _)| *architecture == ARCH).map(|(_, file)| file)
    }

    /// The last part of its path.
    pub fn name(&self) -> &str {
        self.path.rsplit_once('/').map_or(&self.path, |(_, name)| name)
    }

    /// Of any architecture, because a node also downloads for others.
    pub(crate) fn with_checksum(sha256: &str) -> Option<PinnedFile> {
        let mut all = LOCK.iter().map(|locked| locked.file.clone()).chain(installers().map(|(_, file)| file));
        all.find(|file| file.sha256 == sha256)
    }

    /// In the order in which they are tried. `mirror`: see `runtimes.mirror`. It may be one of conda-forge alone.
    pub(crate) fn urls(&self, mirror: Option<&str>) -> Vec<String> {
        let mirror = mirror.map(|mirror| mirror.trim_end_matches('/'));
        // S3 takes a plus for a space.
        let path = self.path.replace('+', "%2B");
        let in_sources = mirror.map(|mirror| format!("{mirror}/sources/{}", self.name().replace('+', "%2B")));
        let at_origin = match self.origin {
            Origin::Conda => return vec![format!("{}/{path}", mirror.unwrap_or(CONDA_FORGE))],
            Origin::Pypi => vec![format!("{PYPI}/{path}")],
            Origin::Debian { sha1 } => vec![format!("{DEBIAN}/{path}"), format!("{DEBIAN_HISTORY}/{sha1}")],
        };
        in_sources.into_iter().chain(at_origin).collect()
    }
}

impl LockedFile {
    fn parse(line: &'static str) -> Option<LockedFile> {
        let mut words = line.split(' ');
        let [set, architecture, origin, bytes, sha256, path] = [(); 6].map(|()| words.next());
        let origin = match origin? {
            "conda" => Origin::Conda,
            "pypi" => Origin::Pypi,
            "debian" => Origin::Debian { sha1: words.next()? },
            _ => return None,
        };
        let file = PinnedFile { origin, path: path?.to_owned(), sha256: sha256?, bytes: bytes?.parse().ok()? };
        Some(LockedFile { set: set?, architecture: architecture?, file })
    }
}

fn installers() -> impl Iterator<Item = (&'static str, PinnedFile)> {
    conda::PLATFORMS.into_iter().map(|(architecture, platform, sha256)| {
        let path = format!("{platform}/{}.tar.bz2", conda::INSTALLER);
        (architecture, PinnedFile { origin: Origin::Conda, path, sha256, bytes: INSTALLER_BYTES_ABOUT })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lock_has_each_wanted_package() {
        for (name, wanted) in WANTED.iter() {
            assert!(Channel::new(None).install_command("micromamba", "/prefix", &wanted.conda).is_some(), "{name}");
            let own =
                Vec::from_iter(LOCK.iter().filter(|locked| locked.set == *name && locked.architecture == "x86_64"));
            for package in &wanted.conda {
                let start = format!("{}-", package.split(' ').next().unwrap_or_default());
                assert!(own.iter().any(|locked| locked.file.name().starts_with(&start)), "{name} lacks {package}");
            }
        }
        assert!(LOCK.iter().all(|locked| WANTED.contains_key(locked.set)));
    }

    #[test]
    fn a_mirror_replaces_conda_forge_and_comes_before_the_other_origins() {
        let file = |origin, path: &str| PinnedFile { origin, path: path.to_owned(), sha256: "", bytes: 1 };
        let mirror = Some("http://mirror/conda/");
        assert_eq!(file(Origin::Conda, "noarch/six.conda").urls(mirror), ["http://mirror/conda/noarch/six.conda"]);
        let expected = [
            "http://mirror/conda/sources/libc6%2B1.deb".to_owned(),
            format!("{DEBIAN}/pool/libc6%2B1.deb"),
            format!("{DEBIAN_HISTORY}/5c1e"),
        ];
        assert_eq!(file(Origin::Debian { sha1: "5c1e" }, "pool/libc6+1.deb").urls(mirror), expected);
    }
}

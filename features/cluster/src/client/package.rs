//! The file that installs Regrow on another machine.

use super::release::Release;
use crate::decide::machine::Machine;
use crate::decide::plan::{Build, Format};
use crate::decide::release::ReleaseFile;
use regrow_client::exit::Failure;
use regrow_sys::own_program;
use ring::digest::{Context, SHA256};
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

/// The first bytes of each format.
const MAGIC: [(&[u8], Format); 4] = [
    (b"\x7fELF", Format::Program),
    (b"!<arch>", Format::Deb),
    (b"\xed\xab\xee\xdb", Format::Rpm),
    (b"\x1f\x8b", Format::Tar),
];
const MAGIC_BYTES_MAX: u64 = 8;

#[derive(Clone)]
pub(crate) struct Package {
    source: Source,
    pub(crate) build: Build,
}

#[derive(Clone)]
enum Source {
    RunningProgram,
    Given(PathBuf),
    Release(ReleaseFile),
}

/// All files that a command can install.
pub(crate) struct Packages {
    default: Package,
    pub(crate) release: Release,
}

impl Packages {
    /// `package` and `release`: the flags of these names.
    pub(crate) fn open(package: Option<&Path>, release: Option<&str>) -> Result<Packages, Failure> {
        Ok(Packages { default: Package::open(package)?, release: Release::at(release)? })
    }

    /// `--package`, or the running program. Where that program does not fit, the release's file for the machine.
    pub(crate) async fn choose(&self, machine: &Machine) -> Result<Package, Failure> {
        let is_given = matches!(self.default.source, Source::Given(_));
        if is_given || self.default.build.mismatch(machine).is_none() {
            return Ok(self.default.clone());
        }
        let of_release = self.release.index().await?.and_then(|index| index.regrow_for(machine));
        Ok(match of_release {
            Some((file, build)) => Package { source: Source::Release(file.clone()), build },
            // The plan says why it does not fit.
            None => self.default.clone(),
        })
    }

    /// The path of a package on this machine. One of the release is downloaded once.
    pub(crate) async fn fetch(&self, package: &Package) -> Result<PathBuf, Failure> {
        match &package.source {
            Source::RunningProgram => Ok(own_program()),
            Source::Given(path) => Ok(path.clone()),
            Source::Release(file) => self.release.fetch(file).await,
        }
    }
}

impl Package {
    fn open(given: Option<&Path>) -> Result<Package, Failure> {
        if given.is_none() && !cfg!(feature = "agent") {
            let build = Build { format: Format::Client, sha256: String::new(), architecture: None };
            return Ok(Package { source: Source::RunningProgram, build });
        }
        let path = &given.map_or_else(own_program, Path::to_owned);
        let unread = |error| Failure::usage(format!("cannot read {}: {error}", path.display()));
        let mut start = Vec::new();
        File::open(path).and_then(|file| file.take(MAGIC_BYTES_MAX).read_to_end(&mut start)).map_err(unread)?;
        let (_, format) = MAGIC.into_iter().find(|(magic, _)| start.starts_with(magic)).ok_or_else(|| {
            Failure::usage(format!("--package: {} is no .deb, .rpm, .tar.gz or program", path.display()))
        })?;
        let architecture = given.is_none().then(|| rustix::system::uname().machine().to_string_lossy().into_owned());
        Ok(Package {
            source: given.map_or(Source::RunningProgram, |path| Source::Given(path.to_owned())),
            build: Build { format, sha256: sha256_of(path).map_err(unread)?, architecture },
        })
    }

    /// For people.
    pub(crate) fn name(&self) -> String {
        match &self.source {
            Source::RunningProgram => "the running program".to_owned(),
            Source::Given(path) => path.display().to_string(),
            Source::Release(file) => file.name.clone(),
        }
    }
}

pub(super) fn sha256_of(path: &Path) -> io::Result<String> {
    let mut file = BufReader::with_capacity(1 << 20, File::open(path)?);
    let mut hash = Context::new(&SHA256);
    while let part @ [_, ..] = file.fill_buf()? {
        hash.update(part);
        let length = part.len();
        file.consume(length);
    }
    Ok(hex::encode(hash.finish()))
}

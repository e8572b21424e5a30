//! The file that installs Regrow on other machines.

use crate::decide::plan::{Build, Format};
use regrow_client::exit::Failure;
use sha2::{Digest, Sha256};
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};

/// The first bytes of each format.
const MAGIC: [(&[u8], Format); 4] = [
    (b"\x7fELF", Format::Program),
    (b"!<arch>", Format::Deb),
    (b"\xed\xab\xee\xdb", Format::Rpm),
    (b"\x1f\x8b", Format::Tar),
];

pub(crate) struct Package {
    pub(crate) path: PathBuf,
    pub(crate) build: Build,
}

impl Package {
    /// `--package`, or the running program.
    pub(crate) fn open(given: Option<&Path>) -> Result<Package, Failure> {
        let path = given.unwrap_or(Path::new(regrow_agent::OWN_PROGRAM));
        let unread = |error| Failure::usage(format!("cannot read {}: {error}", path.display()));
        let mut file = BufReader::with_capacity(1 << 20, std::fs::File::open(path).map_err(unread)?);
        let start = file.fill_buf().map_err(unread)?;
        let (_, format) = MAGIC.into_iter().find(|(magic, _)| start.starts_with(magic)).ok_or_else(|| {
            Failure::usage(format!("--package: {} is no .deb, .rpm, .tar.gz or program", path.display()))
        })?;
        let mut hash = Sha256::new();
        while let part @ [_, ..] = file.fill_buf().map_err(unread)? {
            hash.update(part);
            let length = part.len();
            file.consume(length);
        }
        let architecture = given.is_none().then(|| rustix::system::uname().machine().to_string_lossy().into_owned());
        Ok(Package {
            path: path.to_owned(),
            build: Build { format, sha256: hex::encode(hash.finalize()), architecture },
        })
    }
}

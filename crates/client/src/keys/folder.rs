//! The files in `keys/`.

use super::{CertificateInfo, certificate_info, certificates};
use crate::exit::Failure;
use regrow_api::access::Material;
use regrow_store::tls::Tls;
use regrow_text::pem::{self, PemError};
use rustls::pki_types::CertificateDer;
use std::fs::DirBuilder;

use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};

/// Certificates of the trusted authorities.
pub const CA: &str = "ca.pem";
/// Private key of the current authority.
pub const CA_KEY: &str = "ca.key";
/// Private key of the previous authority.
pub const CA_OLD_KEY: &str = "ca-old.key";
/// Revocation lists.
pub const CRL: &str = "ca.crl";
/// Certificate of the node.
pub const NODE: &str = "node.pem";
/// Private key of the node.
pub const NODE_KEY: &str = "node.key";
/// Certificate of a client.
pub const CLIENT: &str = "client.pem";
/// Private key of the client.
pub const CLIENT_KEY: &str = "client.key";
/// Gossip encryption keys.
pub const GOSSIP: &str = "gossip.key";
/// Token of the first administrator.
pub const ADMIN_TOKEN: &str = "admin.token";
/// Folder with copies of all issued certificates.
const ISSUED: &str = "issued";

/// A folder with keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Folder(PathBuf);

/// Changes whenever one of the files changes: inode, time and size of each.
pub type Stamp = Vec<Option<(u64, i64, i64, u64)>>;

impl Folder {
    /// The folder at a path.
    pub fn at(path: PathBuf) -> Folder {
        Folder(path)
    }

    /// `keys/` in a data folder.
    pub fn of(data: &Path) -> Folder {
        Folder(data.join("keys"))
    }

    /// `keys/` in a data folder, if it has keys.
    pub fn found(data: &Path) -> Option<Folder> {
        let folder = Folder::of(data);
        folder.path(CA).exists().then_some(folder)
    }

    /// The path of a file in it.
    pub fn path(&self, file: &str) -> PathBuf {
        self.0.join(file)
    }

    /// The path of the folder.
    pub fn as_path(&self) -> &Path {
        &self.0
    }

    /// Creates the folder, accessible only to its owner.
    pub fn create(&self) -> Result<(), Failure> {
        let made = DirBuilder::new().recursive(true).mode(0o700).create(&self.0);
        made.map_err(|error| Failure::failed(format!("cannot create {}: {error}", self.0.display())))?;
        // It may already exist for the gossip key alone.
        let own = std::os::unix::fs::PermissionsExt::from_mode(0o700);
        std::fs::set_permissions(&self.0, own).map_err(|error| {
            Failure::failed(format!("cannot restrict the permissions of {}: {error}", self.0.display()))
        })
    }

    /// Writes a file atomically, readable only by its owner.
    pub fn write(&self, file: &str, text: &str) -> Result<(), Failure> {
        let path = self.path(file);
        regrow_sys::file::replace(&path, text.as_bytes(), regrow_sys::file::PRIVATE)
            .map_err(|error| Failure::failed(format!("cannot write {}: {error}", path.display())))
    }

    /// Keeps other processes that ask for it waiting while the result lives.
    pub fn lock(&self) -> Result<std::fs::File, Failure> {
        let locked = std::fs::File::open(&self.0).and_then(|folder| folder.lock().map(|()| folder));
        locked.map_err(|error| Failure::failed(format!("cannot lock {}: {error}", self.0.display())))
    }

    /// Whether the text of another `ca.pem` has an authority in common with the one here.
    pub fn trusts(&self, authorities: &str) -> bool {
        let own = certificates(&self.path(CA)).unwrap_or_default();
        super::parse_certificates(authorities).iter().any(|authority| own.contains(authority))
    }

    /// Removes a file.
    pub fn remove(&self, file: &str) -> Result<(), Failure> {
        let path = self.path(file);
        std::fs::remove_file(&path)
            .map_err(|error| Failure::failed(format!("cannot remove {}: {error}", path.display())))
    }

    /// Saves a copy of an issued certificate.
    pub fn keep(&self, serial: &str, certificate: &str) -> Result<(), Failure> {
        let kept = Folder(self.path(ISSUED));
        kept.create()?;
        let _lock = kept.lock()?;
        kept.write(&format!("{serial}.pem"), certificate)
    }

    /// The time at which the last copy of a certificate was saved.
    pub fn last_issued(&self) -> Option<std::time::SystemTime> {
        self.path(ISSUED).metadata().and_then(|folder| folder.modified()).ok()
    }

    /// The files of all certificates issued here.
    pub fn issued(&self) -> Vec<PathBuf> {
        let entries = std::fs::read_dir(self.path(ISSUED)).into_iter().flatten().flatten();
        let mut paths: Vec<PathBuf> =
            entries.map(|entry| entry.path()).filter(|path| path.extension().is_some_and(|end| end == "pem")).collect();
        paths.sort();
        paths
    }

    /// The first certificate of a file.
    pub fn certificate(&self, file: &str) -> Result<(CertificateDer<'static>, CertificateInfo), Failure> {
        let path = self.path(file);
        let first = certificates(&path)?.into_iter().next();
        let first = first.ok_or_else(|| Failure::failed(format!("there is no certificate in {}", path.display())))?;
        certificate_info(&first).map(|info| (first, info))
    }

    /// The certificates of nodes that were issued here, the oldest first. Files that cannot be read are left out.
    pub fn issued_to_nodes(&self) -> Vec<(CertificateDer<'static>, CertificateInfo)> {
        let all = self.issued().into_iter().filter_map(|file| certificates(&file).ok()).flatten();
        let all = all.filter_map(|der| certificate_info(&der).ok().map(|info| (der, info)));
        let mut nodes: Vec<_> = all.filter(|(_, info)| info.is_of_node()).collect();
        nodes.sort_by_key(|(_, info)| info.from);
        nodes
    }

    /// The text of a file, if it exists.
    pub fn read_if_there(&self, file: &str) -> Result<Option<String>, Failure> {
        let path = self.path(file);
        match regrow_text::read(&path) {
            Ok(text) => Ok(Some(text)),
            Err(error) if error.is_missing() => Ok(None),
            Err(error) => Err(Failure::failed(error)),
        }
    }

    /// The TLS files for this node as a client.
    pub fn tls(&self) -> Tls {
        let own = (self.path(NODE).exists(), self.path(NODE), self.path(NODE_KEY));
        let (cert, key) = if own.0 { (Some(own.1), Some(own.2)) } else { (None, None) };
        Tls { ca: Some(self.path(CA)), cert, key }
    }

    /// The TLS files for this node's listeners.
    pub fn material(&self) -> Result<Material, Failure> {
        let hint = "`regrow key ls` lists the certificates; to create a new one, run `regrow key rotate node` on the machine with the authority's key";
        let unread = |error: PemError| Failure::failed(error).with_hint(hint);
        let chain = pem::certificates(&self.path(NODE)).map_err(unread)?;
        let key = pem::private_key(&self.path(NODE_KEY)).map_err(unread)?;
        let authorities = pem::certificates(&self.path(CA)).map_err(unread)?;
        let revoked = match self.path(CRL) {
            lists if lists.exists() => pem::revocation_lists(&lists).map_err(unread)?,
            _ => Vec::new(),
        };
        Material::new(chain, key, authorities, revoked).map_err(|error| {
            Failure::failed(format!("cannot use {}: {error}", self.path(NODE).display())).with_hint(hint)
        })
    }

    /// The stamp of the files that an agent uses.
    pub fn stamp(&self) -> Stamp {
        let of = |file: &&str| {
            let found = std::fs::metadata(self.path(file)).ok()?;
            Some((found.ino(), found.mtime(), found.mtime_nsec(), found.len()))
        };
        [CA, NODE, NODE_KEY, CRL, GOSSIP].iter().map(of).collect()
    }
}

/// A new token of 256 random bits.
pub fn token() -> Result<String, Failure> {
    use base64::Engine as _;
    Ok(format!("rgw_{}", base64::prelude::BASE64_URL_SAFE_NO_PAD.encode(regrow_sys::random::random_bytes::<32>())))
}

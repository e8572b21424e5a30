//! Encrypted snapshots of the store.
//!
//! Bytes: the plain snapshot as an encrypted file, zeros up to the end of its last sector, a sector with the [`Footer`]
//! as JSON, and the SHA-256 of all that. So it has the length and checksum that `etcdctl snapshot save` expects, and
//! can be verified without a key.

use crate::file::{EncryptedFile, PAYLOAD, SECTOR, Sectors, is_encrypted};

use crate::{Key, MasterKeys, WrappedKey, invalid};
use regrow_store::disk::DiskFile;
use regrow_store::{BoxFuture, Snapshot, SnapshotPart, SnapshotSource};
use ring::digest::{Context, SHA256, SHA256_OUTPUT_LEN};
use serde::{Deserialize, Serialize};
use std::io;
use std::sync::Arc;

const READ_BYTES: u64 = 1 << 20;

/// What a snapshot says about itself in plain text.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Footer {
    /// The store's revision.
    pub revision: i64,
    /// Its data key.
    pub key: WrappedKey,
    /// The length of the encrypted file.
    sealed_bytes: u64,
}

/// An encrypted snapshot whose checksum is right.
pub struct EncryptedSnapshot {
    file: Arc<dyn DiskFile>,
    /// What it says about itself.
    pub footer: Footer,
    /// Its checksum, as 64 hexadecimal digits.
    pub sha256: String,
}

impl EncryptedSnapshot {
    /// Reads all of a file. `None`: it is not encrypted.
    pub fn verify(file: Arc<dyn DiskFile>) -> io::Result<Option<EncryptedSnapshot>> {
        if !is_encrypted(&*file)? {
            return Ok(None);
        }
        let read = |offset, length| {
            let mut bytes = vec![0; length as usize];
            file.read_at(&mut bytes, offset).map(|()| bytes)
        };
        let (end, mut hash) = (file.len()? - SHA256_OUTPUT_LEN as u64, Context::new(&SHA256));
        for offset in (0..end).step_by(READ_BYTES as usize) {
            hash.update(&read(offset, READ_BYTES.min(end - offset))?);
        }
        let checksum = read(end, SHA256_OUTPUT_LEN as u64)?;
        if hash.finish().as_ref() != checksum {
            return Err(invalid("its checksum is wrong: it is cut off or damaged"));
        }
        let footer = serde_json::from_slice(&read(end.saturating_sub(SECTOR), SECTOR)?)?;
        Ok(Some(EncryptedSnapshot { file, footer, sha256: hex::encode(&checksum) }))
    }

    /// The plain snapshot. It is decrypted as it is read, and never written to a disk.
    pub fn open(&self, masters: &MasterKeys) -> io::Result<Arc<dyn DiskFile>> {
        let key = masters.unwrap_key(&self.footer.key)?;
        Ok(Arc::new(EncryptedFile::open(self.file.clone(), self.footer.sealed_bytes, &key)?))
    }
}

pub(crate) fn encrypt(plain: Snapshot, key: &Key, wrapped: WrappedKey) -> Snapshot {
    let ((sectors, header), revision) = (Sectors::generate(key), plain.revision());
    let footer = Footer { revision: revision.0, key: wrapped, sealed_bytes: 0 };
    let hash = Some(Context::new(&SHA256));
    Snapshot::new(revision, Box::new(Encryptor { plain, sectors, header, pending: Vec::new(), footer, hash }))
}

struct Encryptor {
    plain: Snapshot,
    sectors: Sectors,
    /// Empty once it is sent.
    header: Vec<u8>,
    /// Plain bytes that do not fill a sector yet.
    pending: Vec<u8>,
    footer: Footer,
    /// `None` after the last part.
    hash: Option<Context>,
}

impl Encryptor {
    /// Seals the first `count` pending bytes.
    fn seal(&mut self, count: usize) -> Vec<u8> {
        let mut out = std::mem::take(&mut self.header);
        let first = (self.footer.sealed_bytes / SECTOR).saturating_sub(1);
        self.sectors.seal(first, self.pending.drain(..count).as_slice(), &mut out);
        self.footer.sealed_bytes += out.len() as u64;
        out
    }

    fn middle(&mut self, part: &SnapshotPart) -> SnapshotPart {
        self.pending.extend_from_slice(&part.bytes);
        let out = self.seal(self.pending.len() - self.pending.len() % PAYLOAD as usize);
        self.hash.iter_mut().for_each(|hash| hash.update(&out));
        SnapshotPart { bytes: out.into(), remaining: (part.remaining.div_ceil(PAYLOAD) + 2) * SECTOR }
    }

    fn last(&mut self) -> Option<SnapshotPart> {
        let mut hash = self.hash.take()?;
        let mut out = self.seal(self.pending.len());
        out.resize(out.len().next_multiple_of(SECTOR as usize), 0);
        let footer = serde_json::to_string(&self.footer).expect("numbers and text always serialise");
        out.extend(format!("{footer:width$}", width = SECTOR as usize).bytes());
        hash.update(&out);
        out.extend(hash.finish().as_ref());
        Some(SnapshotPart { bytes: out.into(), remaining: 0 })
    }
}

impl SnapshotSource for Encryptor {
    fn next(&mut self) -> BoxFuture<'_, regrow_store::Result<Option<SnapshotPart>>> {
        Box::pin(async {
            Ok(match self.plain.next().await.transpose()? {
                Some(part) => Some(self.middle(&part)),
                None => self.last(),
            })
        })
    }
}

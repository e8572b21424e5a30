//! An encrypted file that can be read and written at any offset.
//!
//! Bytes: a header of one sector (`REGROWE1`, a salt of 32 bytes, zeros), then sectors of 512 bytes. Each seals 484
//! bytes with its number; only the last may be shorter. A disk writes a sector whole or not at all, so after a power
//! cut each one opens, with its old or its new content. The store's own checksums find the torn write.

use crate::key::{Cipher, OVERHEAD};
use regrow_sys::random::fill_random;

use crate::{Key, invalid};
use regrow_store::disk::DiskFile;
use ring::aead::NONCE_LEN;
use std::io;
use std::sync::{Arc, PoisonError, RwLock};

pub(crate) const SECTOR: u64 = 512;
pub(crate) const PAYLOAD: u64 = SECTOR - OVERHEAD as u64;
const MAGIC: &[u8; 8] = b"REGROWE1";
const SALT: std::ops::Range<usize> = 8..40;

/// The cipher of one file.
pub(crate) struct Sectors(Cipher);

pub(crate) struct EncryptedFile {
    inner: Arc<dyn DiskFile>,
    sectors: Sectors,
    /// The length of the plain content. A write holds the lock, because it also rewrites the bytes around its own.
    len: RwLock<u64>,
}

pub(crate) fn is_encrypted(file: &dyn DiskFile) -> io::Result<bool> {
    let mut magic = [0; MAGIC.len()];
    Ok(file.len()? >= SECTOR && file.read_at(&mut magic, 0).map(|()| magic == *MAGIC)?)
}

impl Sectors {
    /// The cipher of a new file, and its header.
    pub(crate) fn generate(key: &Key) -> (Sectors, Vec<u8>) {
        let mut header = vec![0; SECTOR as usize];
        header[..MAGIC.len()].copy_from_slice(MAGIC);
        fill_random(&mut header[SALT]);
        (Sectors::of(key, &header), header)
    }

    fn of(key: &Key, header: &[u8]) -> Sectors {
        Sectors(key.cipher("file", &header[SALT]))
    }

    /// Appends `plain` to `out` as the sectors from number `first` on.
    pub(crate) fn seal(&self, first: u64, plain: &[u8], out: &mut Vec<u8>) {
        let payloads = plain.chunks(PAYLOAD as usize);
        let mut nonces = vec![[0; NONCE_LEN]; payloads.len()];
        fill_random(nonces.as_flattened_mut());
        out.reserve(nonces.len() * SECTOR as usize);
        for ((number, payload), nonce) in (first..).zip(payloads).zip(nonces) {
            self.0.seal(nonce, &number.to_le_bytes(), payload, out);
        }
    }
}

impl EncryptedFile {
    /// Takes an empty file.
    pub(crate) fn create(inner: Arc<dyn DiskFile>, key: &Key) -> io::Result<EncryptedFile> {
        let (sectors, header) = Sectors::generate(key);
        inner.write_at(&header, 0)?;
        Ok(EncryptedFile { inner, sectors, len: RwLock::new(0) })
    }

    /// Takes the first `bytes` of a file.
    pub(crate) fn open(inner: Arc<dyn DiskFile>, bytes: u64, key: &Key) -> io::Result<EncryptedFile> {
        let mut header = [0; SALT.end];
        inner.read_at(&mut header, 0)?;
        let body = bytes.saturating_sub(SECTOR);
        let len = body / SECTOR * PAYLOAD + (body % SECTOR).saturating_sub(OVERHEAD as u64);
        Ok(EncryptedFile { inner, sectors: Sectors::of(key, &header), len: RwLock::new(len) })
    }

    /// Fills `buffer` from `offset`, in a file whose content has `len` bytes.
    fn read(&self, mut buffer: &mut [u8], offset: u64, len: u64) -> io::Result<()> {
        if buffer.is_empty() {
            return Ok(());
        }
        let end =
            offset.checked_add(buffer.len() as u64).filter(|end| *end <= len).ok_or(io::ErrorKind::UnexpectedEof)?;
        let (first, mut skip) = (offset / PAYLOAD, (offset % PAYLOAD) as usize);
        let plain_bytes = end.next_multiple_of(PAYLOAD).min(len) - first * PAYLOAD;
        let mut sealed = vec![0; (plain_bytes + plain_bytes.div_ceil(PAYLOAD) * OVERHEAD as u64) as usize];
        self.inner.read_at(&mut sealed, position(first))?;
        for (number, sector) in (first..).zip(sealed.chunks_mut(SECTOR as usize)) {
            let damaged = || invalid(format!("it is damaged at byte {}", position(number)));
            let plain = self.sectors.0.open(&number.to_le_bytes(), sector).ok_or_else(damaged)?;
            let plain = &plain[std::mem::take(&mut skip)..];
            let (part, rest) = buffer.split_at_mut(plain.len().min(buffer.len()));
            part.copy_from_slice(&plain[..part.len()]);
            buffer = rest;
        }
        Ok(())
    }
}

impl DiskFile for EncryptedFile {
    fn len(&self) -> io::Result<u64> {
        Ok(*self.len.read().unwrap_or_else(PoisonError::into_inner))
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let len = self.len.read().unwrap_or_else(PoisonError::into_inner);
        self.read(buffer, offset, *len)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let mut len = self.len.write().unwrap_or_else(PoisonError::into_inner);
        let (kept, end) = (offset.min(*len), offset + bytes.len() as u64);
        let (start, stop) = (kept - kept % PAYLOAD, end.next_multiple_of(PAYLOAD).min(end.max(*len)));
        let at = |offset: u64| (offset - start) as usize;
        let (mut plain, mut sealed) = (vec![0; at(stop)], Vec::new());
        self.read(&mut plain[..at(kept)], start, *len)?;
        self.read(&mut plain[at(end)..], end, *len)?;
        plain[at(offset)..at(end)].copy_from_slice(bytes);
        self.sectors.seal(start / PAYLOAD, &plain, &mut sealed);
        self.inner.write_at(&sealed, position(start / PAYLOAD))?;
        *len = end.max(*len);
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        self.inner.sync()
    }
}

/// Where a sector is in the file.
fn position(number: u64) -> u64 {
    (number + 1) * SECTOR
}

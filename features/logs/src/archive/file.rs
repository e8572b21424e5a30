//! Files that survive a crash: atomic replacement, and frames with checksums.

use regrow_sys::file::if_exists;
use serde::de::DeserializeOwned;
use std::fs;
use std::io::{self, ErrorKind, Read, Seek};
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

/// Writes a file completely or not at all, and durably. One writer at a time for each folder.
pub(crate) fn replace(path: &Path, content: &[u8]) -> io::Result<()> {
    let folder = path.parent().ok_or(ErrorKind::InvalidInput)?;
    create_folder(folder)?;
    regrow_sys::file::replace(path, content, regrow_sys::file::SHARED)
}

/// Creates a folder and its parents, closed to other users.
pub(crate) fn create_folder(path: &Path) -> io::Result<()> {
    fs::DirBuilder::new().recursive(true).mode(0o700).create(path)
}

/// `None` if the file does not exist or is damaged.
pub(crate) fn read_json<T: DeserializeOwned>(path: &Path) -> io::Result<Option<T>> {
    Ok(if_exists(fs::read(path))?.and_then(|bytes| serde_json::from_slice(&bytes).ok()))
}

/// The length and the CRC-32 of the payload, each 4 bytes little-endian, and the payload.
pub(crate) fn frame(payload: &[u8]) -> Vec<u8> {
    [&(payload.len() as u32).to_le_bytes()[..], &crc32fast::hash(payload).to_le_bytes(), payload].concat()
}

/// The payload of the next frame. `InvalidData`: it is incomplete or damaged.
pub(crate) fn read_frame(from: &mut impl Read) -> io::Result<Vec<u8>> {
    // A damaged length must not allocate gigabytes.
    const RESERVED_MAX: usize = 4 << 20;
    let mut header = [[0; 4]; 2];
    match from.read_exact(header.as_flattened_mut()) {
        Err(error) if error.kind() == ErrorKind::UnexpectedEof => return Err(damaged()),
        result => result?,
    }
    let [length, checksum] = header.map(u32::from_le_bytes);
    let mut payload = Vec::with_capacity(RESERVED_MAX.min(length as usize));
    from.take(length.into()).read_to_end(&mut payload)?;
    let is_whole = payload.len() == length as usize && crc32fast::hash(&payload) == checksum;
    if is_whole { Ok(payload) } else { Err(damaged()) }
}

pub(crate) fn skip_frame(from: &mut fs::File) -> io::Result<()> {
    let mut header = [[0; 4]; 2];
    from.read_exact(header.as_flattened_mut())?;
    from.seek_relative(u32::from_le_bytes(header[0]).into())
}

pub(crate) fn damaged() -> io::Error {
    io::Error::new(ErrorKind::InvalidData, "the file is damaged")
}

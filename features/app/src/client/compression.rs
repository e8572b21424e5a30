//! Compresses transfers and archives with Zstandard. Readers also accept a plain archive, as the API allows.

use std::io::{self, Read, Write};

/// Source: RFC 8878, section 3.1.1. A plain archive of blobs begins with a hex digit, or with zeros.
const MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];
/// Faster than a gigabit link on one core.
const LEVEL: i32 = 1;

/// How an archive is sent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Compression {
    #[default]
    None,
    Zstd,
}

impl Compression {
    /// Passes the bytes that `write` produces on to `to`.
    pub(crate) fn write(
        self,
        mut to: impl Write,
        write: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    ) -> io::Result<()> {
        if self == Compression::None {
            return write(&mut to);
        }
        let mut encoder = zstd::Encoder::new(to, LEVEL)?;
        write(&mut encoder)?;
        encoder.finish().map(drop)
    }
}

pub(crate) fn decompressed<'a>(mut from: impl Read + 'a) -> io::Result<Box<dyn Read + 'a>> {
    let mut start = Vec::new();
    from.by_ref().take(MAGIC.len() as u64).read_to_end(&mut start)?;
    let is_compressed = start == MAGIC;
    let whole = io::Cursor::new(start).chain(from);
    Ok(if is_compressed { Box::new(zstd::Decoder::new(whole)?) } else { Box::new(whole) })
}

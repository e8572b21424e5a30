//! Content hashes.

use serde::Serialize;
use std::fmt;
use std::io::{self, Read};

/// Bytes that are copied at a time.
const COPY_BYTES: u64 = 256 << 10;

/// The first 16 bytes of a BLAKE3 hash, as 32 hex digits in text.
///
/// Long enough that two versions never collide by chance, short enough to read aloud in part.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Digest([u8; 16]);

impl Digest {
    /// Hashes parts in order; each part is length-prefixed, so `["ab","c"]` differs from `["a","bc"]`.
    pub fn of<'a>(parts: impl IntoIterator<Item = &'a [u8]>) -> Digest {
        let mut hasher = blake3::Hasher::new();
        for part in parts {
            hasher.update(&(part.len() as u64).to_le_bytes());
            hasher.update(part);
        }
        Digest::finish(&hasher)
    }

    /// Copies exactly `length` bytes, and returns the same as [`Digest::of`] would for them.
    pub fn copy(from: impl io::Read, length: u64, mut to: impl io::Write) -> io::Result<Digest> {
        let (mut hasher, mut from, prefix) = (blake3::Hasher::new(), from.take(length), length.to_le_bytes());
        // The prefix shares the first part: BLAKE3 hashes many chunks at once only from aligned positions.
        let mut buffer = vec![0; prefix.len() + length.min(COPY_BYTES - prefix.len() as u64) as usize];
        buffer[..prefix.len()].copy_from_slice(&prefix);
        let mut start = prefix.len();
        while start > 0 || from.limit() > 0 {
            let end = start + from.limit().min((buffer.len() - start) as u64) as usize;
            from.read_exact(&mut buffer[start..end])?;
            hasher.update(&buffer[..end]);
            to.write_all(&buffer[start..end])?;
            start = 0;
        }
        Ok(Digest::finish(&hasher))
    }

    fn finish(hasher: &blake3::Hasher) -> Digest {
        let mut out = [0; 16];
        out.copy_from_slice(&hasher.finalize().as_bytes()[..16]);
        Digest(out)
    }

    /// Hashes a value by its JSON form.
    pub fn of_json(value: &impl Serialize) -> Digest {
        let json = serde_json::to_vec(value).expect("model types always serialise");
        Digest::of([json.as_slice()])
    }

    /// Reads 32 hex digits.
    pub fn parse(text: &str) -> Option<Digest> {
        let number = u128::from_str_radix(text, 16).ok().filter(|_| text.len() == 32)?;
        Some(Digest(number.to_be_bytes()))
    }

    /// The first eight hex digits: enough for people.
    pub fn short(&self) -> String {
        let [a, b, c, d, ..] = self.0;
        format!("{:08x}", u32::from_be_bytes([a, b, c, d]))
    }

    /// A number drawn from the digest, for jitter that is the same on every run.
    pub fn number(&self) -> u64 {
        u64::from_le_bytes(self.0[..8].try_into().expect("8 of 16 bytes"))
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", u128::from_be_bytes(self.0))
    }
}

impl fmt::Debug for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Digest({})", self.short())
    }
}

serde_as_text!(Digest, |text| Digest::parse(text).ok_or("a digest has 32 hex digits"));
json_schema_of!(Digest, {"type": "string", "description": "A digest of some content.", "pattern": "^[0-9a-f]{32}$"});

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_has_the_digest_of_its_bytes() {
        let bytes: Vec<u8> = (0..2 * COPY_BYTES).map(|number| (number % 251) as u8).collect();
        for length in [0, 1, COPY_BYTES - 9, COPY_BYTES - 8, COPY_BYTES - 7, COPY_BYTES, 2 * COPY_BYTES - 1] {
            let (wanted, mut copy) = (&bytes[..length as usize], Vec::new());
            assert_eq!(Digest::copy(&bytes[..], length, &mut copy).unwrap(), Digest::of([wanted]), "{length}");
            assert!(copy == wanted, "{length}");
        }
        let error = Digest::copy(&bytes[..3], 4, io::sink()).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::UnexpectedEof);
    }

    #[test]
    fn its_text_keeps_leading_zeros() {
        let text = "000102030405060708090a0b0c0d0e0f";
        assert_eq!(Digest::parse(text).unwrap().to_string(), text);
    }
}

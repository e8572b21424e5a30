//! Makes values fit for a server of another kind or version than the one that wrote them.
//!
//! Redis and Valkey write most values alike. They differ in hashes of which some fields expire; these are written anew in the form of the
//! target. A stream of Redis 8.6 is given to older servers without what it says of producers.

use bytes::{BufMut, Bytes, BytesMut};

use super::error::{Fault, RdbError};
use super::value::{COMMON_VERSION, Family, Kind, Piece, dump, pieces_of};

/// The `RESTORE` features that a server supports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RestoreSupport {
    /// Its form for hashes whose fields expire; `None`: it has none.
    pub fields: Option<Family>,
    /// Whether it knows producers of streams: Redis 8.6 and later.
    pub producers: bool,
}

/// Bytes after the value in what `DUMP` gives: version and checksum.
const TAIL_BYTES: usize = 10;

impl RestoreSupport {
    /// A value for `RESTORE`. `change`: makes of the time when a field expires the one that is written.
    ///
    /// Errors: the value cannot be read, or the server has nothing like it.
    pub fn convert(
        self,
        kind: Kind,
        serialized: &[u8],
        version: u16,
        change: &dyn Fn(u64) -> u64,
    ) -> Result<Bytes, RdbError> {
        if kind == Kind::StreamListpacks4 && !self.producers {
            let end = super::stream::end_of_groups(serialized)?;
            return Ok(dump(Kind::StreamListpacks3, &serialized[..end], version));
        }
        if !kind.fields_expire() {
            return Ok(dump(kind, serialized, version));
        }
        let (mut fields, mut expiries) = (Vec::new(), Vec::new());
        pieces_of(kind, serialized, &mut |piece| {
            match piece {
                Piece::Fields(some) => {
                    expiries.resize(fields.len(), None);
                    fields.extend(some);
                }
                Piece::Expiries(some) => {
                    // They are of the fields right before them, in the same order.
                    let mut some = some.into_iter().peekable();
                    for (field, _) in &fields[expiries.len()..] {
                        expiries.push(some.next_if(|(name, _)| name == field).map(|(_, at)| change(at)));
                    }
                }
                _ => {}
            }
            Ok(())
        })?;
        expiries.resize(fields.len(), None);
        if expiries.iter().all(Option::is_none) {
            let mut bytes = BytesMut::new();
            put_length(&mut bytes, fields.len() as u64);
            fields.iter().for_each(|(field, value)| [field, value].into_iter().for_each(|text| put(&mut bytes, text)));
            return Ok(dump(Kind::Hash, &bytes, version));
        }
        let mut bytes = BytesMut::with_capacity(serialized.len() + 16);
        let pairs = fields.iter().zip(&expiries);
        match self.fields {
            None => {
                let fault = Fault::Unsupported("a hash whose fields expire, by a server that has no such,".to_owned());
                Err(RdbError { offset: 0, key: None, fault })
            }
            Some(Family::Redis) => {
                let first = expiries.iter().flatten().min().copied().unwrap_or(0);
                bytes.put_u64_le(first);
                put_length(&mut bytes, fields.len() as u64);
                for ((field, value), at) in pairs {
                    put_length(&mut bytes, at.map_or(0, |at| (at - first).saturating_add(1)));
                    put(&mut bytes, field);
                    put(&mut bytes, value);
                }
                Ok(dump(Kind::HashMetadata, &bytes, version))
            }
            Some(Family::Valkey) => {
                put_length(&mut bytes, fields.len() as u64);
                for ((field, value), at) in pairs {
                    put(&mut bytes, field);
                    put(&mut bytes, value);
                    bytes.put_i64_le(at.and_then(|at| i64::try_from(at).ok()).unwrap_or(-1));
                }
                Ok(dump(Kind::ValkeyHash2, &bytes, version))
            }
        }
    }

    /// The same for what `DUMP` of another server gave. What is of a type that is not known here is left as it is: the target
    /// says whether it takes it.
    pub fn convert_dump(self, dumped: &Bytes, change: &dyn Fn(u64) -> u64) -> Result<Bytes, RdbError> {
        match parts_of(dumped) {
            Some((kind, value, version)) if version > COMMON_VERSION => self.convert(kind, &value, version, change),
            _ => Ok(dumped.clone()),
        }
    }
}

/// Kind, value and version of what `DUMP` gave; `None`: it is of a type that is not known, or nothing of the kind.
pub fn parts_of(dumped: &Bytes) -> Option<(Kind, Bytes, u16)> {
    let end = dumped.len().checked_sub(TAIL_BYTES).filter(|end| *end > 0)?;
    let version = u16::from_le_bytes([dumped[end], dumped[end + 1]]);
    Some((Kind::of(dumped[0], Family::of_version(version))?, dumped.slice(1..end), version))
}

fn put(bytes: &mut BytesMut, text: &Bytes) {
    put_length(bytes, text.len() as u64);
    bytes.put_slice(text);
}

/// A length as snapshots have it: in 6, 14, 32 or 64 bits.
fn put_length(bytes: &mut BytesMut, length: u64) {
    match length {
        0..=0x3f => bytes.put_u8(length as u8),
        0x40..=0x3fff => bytes.put_u16(length as u16 | 0x4000),
        0x4000..=0xffff_ffff => {
            bytes.put_u8(0x80);
            bytes.put_u32(length as u32);
        }
        _ => {
            bytes.put_u8(0x81);
            bytes.put_u64(length);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Key, Reader, Record, StreamPiece, Value};
    use super::*;

    /// The same data, as nodes of a cluster wrote it. A hash of each form has fields that expire.
    const FILES: [(&[u8], u16); 2] =
        [(include_bytes!("../../tests/data/redis-8.rdb"), 12), (include_bytes!("../../tests/data/valkey-9.1.rdb"), 80)];

    /// The content of a value, independent of its encoding; omits delivery times, which differ between the files.
    fn said(kind: Kind, value: &[u8]) -> Vec<String> {
        let mut said = Vec::new();
        pieces_of(kind, value, &mut |piece| {
            match piece {
                Piece::Members(members) => said.extend(members.iter().map(|member| format!("{member:?}"))),
                Piece::Fields(fields) => said.extend(fields.iter().map(|field| format!("{field:?}"))),
                Piece::Expiries(fields) => said.extend(fields.iter().map(|field| format!("{field:?}"))),
                Piece::Stream(StreamPiece::Pending { id, count, .. }) => said.push(format!("{id} {count}")),
                other => said.push(format!("{other:?}")),
            }
            Ok(())
        })
        .unwrap();
        said.sort();
        said
    }

    fn keys(file: &[u8], version: u16, mut each: impl FnMut(&Key, &Bytes)) -> Vec<String> {
        let mut reader = Reader::new(file).unwrap();
        assert_eq!(reader.version(), version);
        let mut found = Vec::new();
        while let Some(record) = reader.next_record().unwrap() {
            match record {
                Record::Note { .. } => {}
                Record::Function(code) => found.push(format!("{code:?}")),
                Record::Key(key) => {
                    let Value::Whole(value) = &key.value else { panic!("{key:?} is short") };
                    each(&key, value);
                    found.push(format!("{:?} {:?} {:?}", key.name, key.expires_ms, said(key.kind, value)));
                }
            }
        }
        found.sort();
        found
    }

    /// Redis 8 and Valkey 9 are read alike, with the times when fields expire.
    #[test]
    fn both_families_are_read() {
        let [redis, valkey] = FILES.map(|(file, version)| keys(file, version, |_, _| {}));
        assert_eq!(redis, valkey);
        assert_eq!(redis.len(), 12);
        let wide = redis.iter().find(|line| line.contains("wide fields")).unwrap();
        assert!(wide.contains("4102444800123") && wide.contains("4102444800999"), "{wide}");
    }

    /// A value of one says the same in the form of the other and of older servers; times are changed as told; a server without expiries of
    /// fields gets none of such hashes.
    #[test]
    fn fits_each_server() {
        for (file, version) in FILES {
            keys(file, version, |key, value| {
                for fields in [Some(Family::Redis), Some(Family::Valkey), None] {
                    let support = RestoreSupport { fields, producers: false };
                    let fit = support.convert(key.kind, value, version, &|at| at);
                    if key.kind.fields_expire() && fields.is_none() {
                        assert!(fit.unwrap_err().fault.to_string().contains("a hash whose fields expire"));
                        continue;
                    }
                    let (kind, again, footer) = parts_of(&fit.unwrap()).unwrap();
                    assert_eq!(said(kind, &again), said(key.kind, value), "{:?} for {fields:?}", key.name);
                    let newest =
                        if key.kind.fields_expire() { if fields == Some(Family::Redis) { 12 } else { 80 } } else { 11 };
                    assert!(footer <= newest, "{:?}: {footer}", key.name);
                    let later = support.convert(key.kind, value, version, &|at| at + (1 << 45)).unwrap();
                    let (kind, later, _) = parts_of(&later).unwrap();
                    let later = said(kind, &later).join("").contains(&(4_102_444_800_123u64 + (1 << 45)).to_string());
                    assert_eq!(later, key.kind.fields_expire());
                }
            });
        }
    }

    /// A stream of Redis 8.6 goes to others without what it says of producers; that of 8.8 has entries that nobody has any more.
    #[test]
    fn newer_streams() {
        let group = |given_back: &[u8]| {
            let empty = [0; 9];
            [&empty[..], &[1, 1, b'g', 0, 0, 0, 1], &[0; 15], &[7], &[0; 8], &[1, 0], given_back].concat()
        };
        let producers = [100, 100, 1, 1, b'p', 1, 1, b'i', 5, 1, 1, 0].map(|byte: u8| byte.min(63));
        let released = [&group(&[&[1][..], &[0; 15], &[7]].concat())[..], &producers].concat();
        assert_eq!(said(Kind::StreamListpacks5, &released).len(), 2);
        let mut none = group(&[]);
        // No entry is pending.
        none.splice(15.., [0, 0]);
        let newer = [&none[..], &producers].concat();
        let support = |producers| RestoreSupport { fields: None, producers };
        let fit = |producers| {
            parts_of(&support(producers).convert(Kind::StreamListpacks4, &newer, 13, &|at| at).unwrap()).unwrap()
        };
        assert_eq!(fit(false), (Kind::StreamListpacks3, none.into(), 11));
        assert_eq!(fit(true), (Kind::StreamListpacks4, newer.into(), 13));
    }
}

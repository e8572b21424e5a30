//! `--quota-backend-bytes`: the size limit of a hosted store.

use regrow_store::limits::QUOTA_BYTES;
use serde::Deserialize;
use serde::de::{Deserializer, Error};
use std::ops::RangeInclusive;
use std::str::FromStr;

const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;

/// The allowed limits. A store of the largest size still starts within minutes.
const RANGE: RangeInclusive<u64> = MIB..=64 * GIB;

/// A limit in bytes, like etcd's `--quota-backend-bytes`. 0 means the default.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Quota(pub(crate) u64);

impl Default for Quota {
    fn default() -> Quota {
        Quota(QUOTA_BYTES)
    }
}

impl FromStr for Quota {
    type Err = String;
    fn from_str(text: &str) -> Result<Quota, String> {
        match regrow_text::parse_size(text) {
            Some(0) => Ok(Quota::default()),
            Some(bytes) if RANGE.contains(&bytes) => Ok(Quota(bytes)),
            _ => Err(format!("`{text}` is not a size from 1MiB to 64GiB: write it in bytes, or with KiB, MiB or GiB")),
        }
    }
}

/// In the settings file it can be a number or a string.
impl<'de> Deserialize<'de> for Quota {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Quota, D::Error> {
        let value = serde_json::Value::deserialize(from)?;
        value.as_str().map_or_else(|| value.to_string().parse(), str::parse).map_err(D::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sizes in bytes, as for etcd, and with units; others are refused.
    #[test]
    fn sizes() {
        for (text, expect) in [
            ("8589934592", Some(8 * GIB)),
            ("0", Some(QUOTA_BYTES)),
            ("512MiB", Some(512 * MIB)),
            ("4 GiB", Some(4 * GIB)),
            ("2048KiB", Some(2 * MIB)),
            ("2", None),
            ("65GiB", None),
            ("-1", None),
            ("2GB", None),
            ("", None),
        ] {
            assert_eq!(text.parse::<Quota>().ok().map(|quota| quota.0), expect, "{text}");
            let quota: Result<Quota, _> = serde_json::from_str(&format!("\"{text}\""));
            assert_eq!(quota.ok().map(|quota| quota.0), expect, "{text}");
        }
        assert_eq!(serde_json::from_str::<Quota>("16777216").expect("a size"), Quota(16 * MIB));
    }
}

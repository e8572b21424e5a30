//! Compares values: those of two servers for a migration, those of a file and a server for a backup.
//!
//! Short values are compared by what their `DUMP` says, whatever the encoding ([`dump`]). Big values are read in pieces ([`pages`]), and
//! each piece is checked with one command ([`check`]), so that no server is blocked and memory stays bounded.

pub(crate) mod check;
pub(crate) mod dump;
pub(crate) mod pages;

/// How many keys are compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Extent {
    /// Every key.
    All,
    /// About one key in this many, always the same ones.
    Sample(u32),
}

impl Extent {
    /// Whether a key is compared.
    pub(crate) fn includes(self, key: &[u8]) -> bool {
        match self {
            Self::All => true,
            Self::Sample(one_in) => u64::from(crate::slot::crc16(key)) * 40_503 % u64::from(one_in.max(1)) == 0,
        }
    }
}

/// A key that differs.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct Difference {
    /// The key, as text.
    pub key: String,
    /// Its database: that of the source, or for a backup that of the target.
    pub db: u32,
    /// A description of the difference.
    pub what: String,
}

/// Names the difference of two expiries, in milliseconds since 1970. `place`: where the first is, as in "on the source".
pub(crate) fn expiries_differ(first: Option<u64>, place: &str, target: Option<u64>) -> String {
    let text = |at: Option<u64>| at.map_or("never".to_owned(), |at| format!("at {at} ms"));
    format!("expires {} {place}, {} on the target", text(first), text(target))
}

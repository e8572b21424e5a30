//! A server's product and version, and which values it accepts from another server.

use std::fmt;

use regrow_redis_client::info::Info;

use crate::rdb::{Family, RestoreSupport};

/// Make and version of a server. Forks of Redis before Valkey count as the Redis that they say they are.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize)]
pub struct Release {
    /// Whether it is Valkey, which says of itself that it is like Redis 7.2.4, whatever its own version.
    pub valkey: bool,
    /// Its own version: major, minor.
    pub version: (u32, u32),
}

impl Release {
    /// Of what a server says in `INFO server`.
    pub fn of(info: &Info) -> Self {
        let own = info.text("valkey_version");
        Self { valkey: own.is_some(), version: major_minor(own.or(info.text("redis_version")).unwrap_or_default()) }
    }

    /// Whether it tells when a key expires as a time; those before 7.0 tell only what is left.
    pub(crate) fn tells_times(self) -> bool {
        self.valkey || self.version >= (7, 0)
    }

    /// The `RESTORE` features that it supports.
    pub(crate) fn support(self) -> RestoreSupport {
        let fields = match self {
            Self { valkey: true, version } => (version >= (9, 0)).then_some(Family::Valkey),
            Self { valkey: false, version } => (version >= (7, 4)).then_some(Family::Redis),
        };
        RestoreSupport { fields, producers: self.reads() >= 13 }
    }

    /// The newest version of Redis' snapshots of which it reads all values but hashes whose fields expire.
    fn reads(self) -> u16 {
        match (self.valkey, self.version) {
            (true, _) => 11,
            (false, (8.., 8..) | (9.., _)) => 14,
            (false, (8, 6..)) => 13,
            (false, (8, _) | (7, 4..)) => 12,
            (false, (7, 2..)) => 11,
            (false, (7, _)) => 10,
            (false, _) => 9,
        }
    }

    /// Whether it reads what another server writes, apart from hashes whose fields expire. What can be written in an older form is.
    pub(crate) fn reads_from(self, source: Self) -> bool {
        let writes = match source.reads() {
            12 | 13 => 11,
            version => version,
        };
        self.reads() >= writes
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (major, minor) = self.version;
        write!(f, "{} {major}.{minor}", if self.valkey { "Valkey" } else { "Redis" })
    }
}

fn major_minor(version: &str) -> (u32, u32) {
    let mut parts = version.split('.').map(|part| part.parse::<u32>().unwrap_or(0));
    (parts.next().unwrap_or(0), parts.next().unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn actual_expiry(text: &str) -> Release {
        let (valkey, version) = match text.strip_prefix('v') {
            Some(version) => (true, version),
            None => (false, text),
        };
        Release { valkey, version: major_minor(version) }
    }

    /// Valkey is known by its own version, whatever it says about Redis.
    #[test]
    fn who_it_is() {
        let of = |text: &str| Release::of(&Info::parse(text)).to_string();
        assert_eq!(of("redis_version:7.0.15\r\n"), "Redis 7.0");
        assert_eq!(of("redis_version:7.2.4\r\nserver_name:valkey\r\nvalkey_version:9.1.2\r\n"), "Valkey 9.1");
        assert_eq!(of(""), "Redis 0.0");
    }

    /// Value compatibility between releases.
    #[test]
    fn who_reads_whom() {
        for (target, reads, not) in [
            ("7.0", &["6.2", "7.0"][..], &["7.2", "7.4", "v8.1", "v9.0"][..]),
            ("7.2", &["7.0", "7.2", "7.4", "8.0", "8.6", "v8.1", "v9.1"], &["8.8", "9.0"]),
            ("8.8", &["7.0", "8.8", "v9.1"], &[]),
            ("v8.1", &["7.2", "8.4", "v9.1"], &["8.8"]),
            ("v9.1", &["7.2", "8.6", "v8.1"], &["8.8"]),
        ] {
            for (sources, expected) in [(reads, true), (not, false)] {
                for source in sources {
                    assert_eq!(
                        actual_expiry(target).reads_from(actual_expiry(source)),
                        expected,
                        "{target} from {source}"
                    );
                }
            }
        }
        let fields = |text| actual_expiry(text).support().fields;
        assert_eq!(["7.2", "v8.1"].map(fields), [None; 2]);
        assert_eq!(
            ["7.4", "8.0", "v9.0"].map(fields),
            [Some(Family::Redis), Some(Family::Redis), Some(Family::Valkey)]
        );
    }
}

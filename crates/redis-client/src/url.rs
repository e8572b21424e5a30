//! Where a data set lives, as people write it.
//!
//! ```text
//! redis://[user[:password]@]host[:port][/db]                       one server
//! rediss://…                                                       the same, by TLS
//! redis-sentinel://[user[:password]@]host[:port][,…]/master[/db]   the master that these sentinels know
//! redis-cluster://[user[:password]@]host[:port][,…]                the cluster that these nodes are of
//! rediss-sentinel://…, rediss-cluster://…                          the same, by TLS
//! ```
//!
//! `user:password` may hold percent escapes. With one word before the `@` it is the user and there is no password, as in
//! any URL; `:secret@` is a password alone.

use std::fmt;
use std::str::FromStr;

use regrow_text::Secret;

use crate::address::{Address, BadAddress};

/// Port of a server where none is written.
pub const PORT: u16 = 6379;
/// Port of a sentinel where none is written.
pub const SENTINEL_PORT: u16 = 26379;

/// A name and a password, which no message can show.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Credentials {
    /// The ACL user; `None` for the default user.
    pub user: Option<String>,
    /// `None`: do not authenticate.
    pub password: Option<Secret>,
}

/// Where to start from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Endpoint {
    /// One server.
    Server {
        /// Its address.
        address: Address,
        /// The database, 0 where none is written.
        db: u32,
    },
    /// The current master of a name that sentinels watch.
    Sentinel {
        /// At least one.
        sentinels: Vec<Address>,
        /// The name.
        master: String,
        /// The database, 0 where none is written.
        db: u32,
    },
    /// A cluster, by some of its nodes.
    Cluster {
        /// At least one.
        nodes: Vec<Address>,
    },
}

/// A place with what is needed to get in. `Display` leaves the password out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Url {
    /// Where.
    pub endpoint: Endpoint,
    /// Whether connections are by TLS.
    pub tls: bool,
    /// As whom.
    pub credentials: Credentials,
    /// As whom sentinels are asked: they have users of their own. No part of the text; nobody by default.
    pub sentinel: Credentials,
}

/// A text that is no such URL; the caller's fault. The text is not repeated, because a password may be in it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BadUrl {
    /// Not one of the schemes.
    #[error("the URL starts with none of redis://, rediss://, redis-sentinel://, redis-cluster://")]
    Scheme,
    /// A host or port that is none.
    #[error(transparent)]
    Address(#[from] BadAddress),
    /// A database that is no number.
    #[error("the database {0:?} is not a number")]
    Database(String),
    /// A sentinel URL without the name of its master.
    #[error("the name of the master is missing: redis-sentinel://HOST:PORT/NAME")]
    Master,
    /// A cluster URL with a path: a cluster has database 0 only.
    #[error("a cluster has no databases: take {0:?} off the URL")]
    Path(String),
    /// Two hosts where one is meant.
    #[error("redis:// names one server; for several write redis-cluster:// or redis-sentinel://")]
    Several,
    /// A `%` that no two hex digits follow, or that makes no UTF-8.
    #[error("a percent escape in the user or password is malformed")]
    Escape,
    /// `?…` or `#…`.
    #[error("nothing may follow the path: take the part from {0:?} off the URL")]
    Query(char),
}

impl FromStr for Url {
    type Err = BadUrl;

    fn from_str(text: &str) -> Result<Self, BadUrl> {
        let (scheme, rest) = text.split_once("://").ok_or(BadUrl::Scheme)?;
        let (credentials, rest) = match rest.rsplit_once('@') {
            Some((who, rest)) => (credentials(who)?, rest),
            None => (Credentials::default(), rest),
        };
        if let Some(sign) = rest.chars().find(|c| matches!(c, '?' | '#')) {
            return Err(BadUrl::Query(sign));
        }
        let (hosts, path) = rest.split_once('/').unwrap_or((rest, ""));
        let address = |host, port| {
            // Where the `@` was forgotten, a password stands in the place of the port.
            Address::parse(host, Some(port)).map_err(|bad| BadAddress { text: without_password(&bad.text), ..bad })
        };
        let addresses = |port| hosts.split(',').map(|host| address(host, port)).collect::<Result<Vec<_>, _>>();
        let (endpoint, tls) = match scheme {
            "redis" | "rediss" => {
                let [address] = <[Address; 1]>::try_from(addresses(PORT)?).map_err(|_| BadUrl::Several)?;
                (Endpoint::Server { address, db: database(path)? }, scheme == "rediss")
            }
            "redis-sentinel" | "rediss-sentinel" => {
                let (master, db) = path.split_once('/').unwrap_or((path, ""));
                if master.is_empty() {
                    return Err(BadUrl::Master);
                }
                (
                    Endpoint::Sentinel {
                        sentinels: addresses(SENTINEL_PORT)?,
                        master: master.to_owned(),
                        db: database(db)?,
                    },
                    scheme == "rediss-sentinel",
                )
            }
            "redis-cluster" | "rediss-cluster" => match path {
                "" => (Endpoint::Cluster { nodes: addresses(PORT)? }, scheme == "rediss-cluster"),
                path => return Err(BadUrl::Path(path.to_owned())),
            },
            _ => return Err(BadUrl::Scheme),
        };
        Ok(Self { endpoint, tls, credentials, sentinel: Credentials::default() })
    }
}

impl fmt::Display for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = |addresses: &[Address]| addresses.iter().map(Address::to_string).collect::<Vec<_>>().join(",");
        let redis = if self.tls { "rediss" } else { "redis" };
        match &self.endpoint {
            Endpoint::Server { address, db: 0 } => write!(f, "{redis}://{address}"),
            Endpoint::Server { address, db } => write!(f, "{redis}://{address}/{db}"),
            Endpoint::Sentinel { sentinels, master, db: 0 } => {
                write!(f, "{redis}-sentinel://{}/{master}", list(sentinels))
            }
            Endpoint::Sentinel { sentinels, master, db } => {
                write!(f, "{redis}-sentinel://{}/{master}/{db}", list(sentinels))
            }
            Endpoint::Cluster { nodes } => write!(f, "{redis}-cluster://{}", list(nodes)),
        }
    }
}

/// A text that people gave for a URL or an address, as a message may repeat it: without what stands before an `@`, after a
/// `?`, or in the place of a port that is none. Each may be or hold a password.
pub fn without_password(text: &str) -> String {
    let (scheme, rest) = match text.find("://") {
        Some(at) => text.split_at(at + 3),
        None => ("", text),
    };
    let (who, rest) = rest.rsplit_once('@').map_or(("", rest), |(_, rest)| ("…@", rest));
    let (rest, query) = rest.split_once(['?', '#']).map_or((rest, ""), |(rest, _)| (rest, "?…"));
    let (hosts, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let host = |host: &str| match host.rsplit_once(':') {
        Some((name, port)) if !port.bytes().all(|byte| byte.is_ascii_digit() || byte == b']') => format!("{name}:…"),
        _ => host.to_owned(),
    };
    let hosts = hosts.split(',').map(host).collect::<Vec<_>>().join(",");
    format!("{scheme}{who}{hosts}{path}{query}")
}

fn credentials(who: &str) -> Result<Credentials, BadUrl> {
    let (user, password) = match who.split_once(':') {
        Some((user, password)) => (user, Some(Secret::new(unescape(password)?))),
        None => (who, None),
    };
    Ok(Credentials { user: Some(unescape(user)?).filter(|user| !user.is_empty()), password })
}

fn database(path: &str) -> Result<u32, BadUrl> {
    if path.is_empty() { Ok(0) } else { path.parse().map_err(|_| BadUrl::Database(path.to_owned())) }
}

fn unescape(text: &str) -> Result<String, BadUrl> {
    let bytes = regrow_text::url::unescaped(text.as_bytes()).map_err(|_| BadUrl::Escape)?;
    String::from_utf8(bytes).map_err(|_| BadUrl::Escape)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each scheme is read, with its defaults, and written back without the password.
    #[test]
    fn reads_every_scheme() {
        for (text, shown) in [
            ("redis://h", "redis://h:6379"),
            ("redis://h:1/3", "redis://h:1/3"),
            ("rediss://u:p@[::1]:2", "rediss://[::1]:2"),
            ("redis-sentinel://a,b:9/main", "redis-sentinel://a:26379,b:9/main"),
            ("redis-sentinel://a/main/4", "redis-sentinel://a:26379/main/4"),
            ("redis-cluster://:s@a:1,b:2", "redis-cluster://a:1,b:2"),
            ("rediss-cluster://a", "rediss-cluster://a:6379"),
            ("rediss-sentinel://a/main/4", "rediss-sentinel://a:26379/main/4"),
        ] {
            let url: Url = text.parse().unwrap();
            assert_eq!(url.to_string(), shown);
            assert!(!format!("{url:?}").contains("\"s\"") && !format!("{url:?}").contains("\"p\""));
        }
    }

    #[test]
    fn credentials() {
        for (text, user, password) in [
            ("redis://h", None, None),
            ("redis://:p@h", None, Some("p")),
            ("redis://u:a%40b%3a@h", Some("u"), Some("a@b:")),
            ("redis://u:p@ss@h", Some("u"), Some("p@ss")),
            ("redis://u@h", Some("u"), None),
        ] {
            let url: Url = text.parse().unwrap();
            assert_eq!(
                (url.credentials.user.as_deref(), url.credentials.password.as_ref().map(Secret::expose)),
                (user, password),
                "{text}"
            );
        }
    }

    #[test]
    fn refusals() {
        for (text, part) in [
            ("h:1", "starts with none"),
            ("http://h", "starts with none"),
            ("redis://", "host is empty"),
            ("redis://a,b", "names one server"),
            ("redis://h/x", "database"),
            ("redis-sentinel://h", "name of the master"),
            ("redis-cluster://h/1", "no databases"),
            ("redis://u:%4@h", "percent"),
            ("redis://h?x=1", "nothing may follow"),
        ] {
            let error = text.parse::<Url>().unwrap_err().to_string();
            assert!(error.contains(part), "{text}: {error}");
        }
    }

    /// No refusal repeats a password, wherever people put it.
    #[test]
    fn passwords_stay_unseen() {
        for (text, shown) in [
            ("redis://:geheim@h:1/0?ssl_cert_reqs=none", "redis://…@h:1/0?…"),
            ("redis://u:ge/h?eim@a:1,b:2/x", "redis://…@a:1,b:2/x"),
            ("redis://:geheim", "redis://:…"),
            ("redis://h:1?password=geheim", "redis://h:1?…"),
            ("u:geheim@h", "…@h"),
            ("redis://[::1]:7/geh", "redis://[::1]:7/geh"),
            ("[::1]", "[::1]"),
        ] {
            assert_eq!(without_password(text), shown);
            for error in [
                text.parse::<Url>().map(|_| ()).map_err(|error| error.to_string()),
                Address::parse(text, None).map(|_| ()).map_err(|error| error.to_string()),
            ] {
                assert!(!error.is_err_and(|error| error.contains("geheim")), "{text}");
            }
        }
    }
}

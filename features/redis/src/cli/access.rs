//! Options that connect a command to servers.

use std::ffi::OsStr;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use clap::builder::{TypedValueParser, ValueParserFactory};
use clap::error::ErrorKind;
use regrow_redis_client::address::Address;
use regrow_redis_client::connection::Dialer;
use regrow_redis_client::tls::Tls;
use regrow_redis_client::url::{BadUrl, Credentials, Endpoint, PORT, Url, without_password};
use regrow_text::Secret;

use crate::admin::Cluster;
use crate::compare::Extent;
use crate::topology::Node;

use super::create::AddressList;
use super::failure::Failure;

/// Heading in the help, apart from the options for Regrow's own agent.
const SERVERS: &str = "Connection to the Redis servers";

/// Credentials and time limits.
#[derive(Debug, Clone, clap::Args)]
pub(super) struct Access {
    /// ACL user to log in as
    #[arg(long, value_name = "NAME", env = "REGROW_REDIS_USER", help_heading = SERVERS)]
    user: Option<String>,
    /// Password. Prefer the environment variable: other users of this machine can see flags
    #[arg(long, value_name = "TEXT", env = "REGROW_REDIS_PASSWORD", hide_env_values = true, help_heading = SERVERS)]
    password: Option<String>,
    #[command(flatten)]
    sentinel: Sentinel,
    /// Connect with TLS, as for rediss:// URLs
    #[arg(long, help_heading = SERVERS)]
    tls: bool,
    /// Certificate authority that signed the servers' certificates, PEM. Default: the authorities that this system trusts
    #[arg(long, value_name = "FILE", env = "REGROW_REDIS_CACERT", help_heading = SERVERS)]
    cacert: Option<PathBuf>,
    /// Client certificate for servers that require one, PEM
    #[arg(long, value_name = "FILE", requires = "key", env = "REGROW_REDIS_CERT", help_heading = SERVERS)]
    cert: Option<PathBuf>,
    /// Private key of the client certificate, PEM
    #[arg(long, value_name = "FILE", env = "REGROW_REDIS_KEY", help_heading = SERVERS)]
    key: Option<PathBuf>,
    /// Name in the servers' certificates, if it differs from the host in the address
    #[arg(long, value_name = "NAME", env = "REGROW_REDIS_SNI", help_heading = SERVERS)]
    sni: Option<String>,
    /// Accept any certificate, as the servers of Heroku need it. Somebody on the way could then read the password
    #[arg(long, conflicts_with_all = ["cacert", "cert"], help_heading = SERVERS)]
    insecure: bool,
    /// Seconds to wait for a server's reply
    #[arg(long, value_name = "SECONDS", default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..=3600), help_heading = SERVERS)]
    timeout: u64,
    /// Seconds to wait until all nodes agree on the cluster's configuration
    #[arg(long, value_name = "SECONDS", default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    settle: u64,
    /// Print one JSON object instead of text
    #[arg(long)]
    pub(super) json: bool,
}

/// Credentials for sentinels.
#[derive(Debug, Clone, clap::Args)]
pub(super) struct Sentinel {
    /// ACL user for the sentinels
    #[arg(long, value_name = "NAME", env = "REGROW_REDIS_SENTINEL_USER", help_heading = SERVERS)]
    sentinel_user: Option<String>,
    /// Password for the sentinels. Prefer the environment variable
    #[arg(long, value_name = "TEXT", env = "REGROW_REDIS_SENTINEL_PASSWORD", hide_env_values = true, help_heading = SERVERS)]
    sentinel_password: Option<String>,
}

impl Sentinel {
    fn credentials(&self) -> Credentials {
        let given = |word: &Option<String>| word.clone().filter(|word| !word.is_empty());
        Credentials { user: given(&self.sentinel_user), password: given(&self.sentinel_password).map(Secret::new) }
    }
}

/// How a change is confirmed.
#[derive(Debug, Clone, Copy, clap::Args)]
pub(super) struct Confirmation {
    /// Do not ask for confirmation
    #[arg(long, short)]
    pub(super) yes: bool,
    /// Print the changes without making them
    #[arg(long, conflicts_with = "yes")]
    pub(super) dry_run: bool,
}

/// The servers behind a proxy, or those that a monitor watches.
#[derive(Debug, Clone, clap::Args)]
pub(super) struct Backend {
    /// URL of the server or cluster: redis://, rediss://, redis-sentinel:// or redis-cluster://, without a password
    #[arg(long, value_name = "URL", value_parser = redacting(parsed::<Url>))]
    to: Url,
    /// ACL user to log in as
    #[arg(long, value_name = "NAME", env = "REGROW_REDIS_USER")]
    user: Option<String>,
    /// ACL user for the sentinels. Their password is read from REGROW_REDIS_SENTINEL_PASSWORD
    #[arg(long, value_name = "NAME", env = "REGROW_REDIS_SENTINEL_USER")]
    sentinel_user: Option<String>,
    /// File with the password. Default: REGROW_REDIS_PASSWORD, or no password
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
    /// Certificate authority that signed the servers' certificates, PEM, for rediss://. Default: the authorities that this system trusts
    #[arg(long, value_name = "FILE")]
    backend_ca: Option<PathBuf>,
    /// Client certificate for servers that require one, PEM
    #[arg(long, value_name = "FILE", requires = "backend_key")]
    backend_cert: Option<PathBuf>,
    /// Private key of the client certificate, PEM
    #[arg(long, value_name = "FILE")]
    backend_key: Option<PathBuf>,
    /// Name in the servers' certificates, if it differs from the host in the address
    #[arg(long, value_name = "NAME")]
    backend_sni: Option<String>,
    /// Print one JSON object instead of text
    #[arg(long)]
    json: bool,
}

impl Backend {
    /// The URL with its credentials, and the TLS configuration.
    pub(super) fn url(&self) -> Result<(Url, Option<Tls>), Failure> {
        let mut url = self.to.clone();
        if url.credentials.password.is_some() {
            return Err(Failure::Refused {
                why: "the URL has a password, which other users of this machine can read in the list of processes"
                    .to_owned(),
                hint: "remove it from the URL, and give it in REGROW_REDIS_PASSWORD or with --password-file".to_owned(),
            });
        }
        url.credentials.user = url.credentials.user.or(self.user.clone());
        url.credentials.password = match &self.password_file {
            Some(path) => Some(super::proxy::read_password(path)?),
            None => variable("REGROW_REDIS_PASSWORD"),
        };
        url.sentinel =
            Credentials { user: self.sentinel_user.clone(), password: variable("REGROW_REDIS_SENTINEL_PASSWORD") };
        if !url.tls && self.backend_ca.is_none() {
            return Ok((url, None));
        }
        let shown = self.backend_cert.as_deref().zip(self.backend_key.as_deref());
        let tls = super::tls::client(self.backend_ca.as_deref(), shown, self.backend_sni.as_deref())?;
        Ok((url, Some(tls)))
    }

    pub(super) fn json(&self) -> bool {
        self.json
    }
}

fn variable(name: &str) -> Option<Secret> {
    std::env::var(name).ok().filter(|value| !value.is_empty()).map(Secret::new)
}

/// Parses an argument that can have a password. Unlike clap's own errors, those of this parser leave it out.
pub(super) struct RedactingParser<T>(fn(&str) -> Result<T, String>);

/// A parser that uses a function.
pub(super) fn redacting<T>(read: fn(&str) -> Result<T, String>) -> RedactingParser<T> {
    RedactingParser(read)
}

/// By the type's own `FromStr`.
pub(super) fn parsed<T: FromStr<Err: ToString>>(text: &str) -> Result<T, String> {
    text.parse().map_err(|error: T::Err| error.to_string())
}

impl<T> Clone for RedactingParser<T> {
    fn clone(&self) -> Self {
        Self(self.0)
    }
}

impl<T: Clone + Send + Sync + 'static> TypedValueParser for RedactingParser<T> {
    type Value = T;

    fn parse_ref(
        &self,
        command: &clap::Command,
        argument: Option<&clap::Arg>,
        value: &OsStr,
    ) -> Result<T, clap::Error> {
        let name = argument.map_or_else(|| "…".to_owned(), ToString::to_string);
        let refused = |text: &str| clap::Error::raw(ErrorKind::ValueValidation, text).with_cmd(command);
        let text = value.to_str().ok_or_else(|| refused(&format!("the value for '{name}' is not UTF-8\n")))?;
        (self.0)(text)
            .map_err(|why| refused(&format!("invalid value '{}' for '{name}': {why}\n", without_password(text))))
    }
}

/// Makes clap parse these types this way.
macro_rules! redact {
    ($($of:ty),+) => {
        $(impl ValueParserFactory for $of {
            type Parser = RedactingParser<Self>;

            fn value_parser() -> RedactingParser<Self> {
                RedactingParser(parsed)
            }
        })+
    };
}
redact!(ClusterNodes, ServerOrCluster, AddressList);

/// Nodes of a cluster: `HOST[:PORT][,…]`, or a `redis://` or `redis-cluster://` URL, or the same with TLS.
#[derive(Debug, Clone)]
pub(super) struct ClusterNodes {
    seeds: Vec<Address>,
    credentials: Credentials,
    tls: bool,
}

impl FromStr for ClusterNodes {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if !text.contains("://") {
            let seeds = text.split(',').map(|node| Address::parse(node, Some(PORT))).collect::<Result<_, _>>();
            let seeds = seeds.map_err(|error| error.to_string())?;
            return Ok(Self { seeds, credentials: Credentials::default(), tls: false });
        }
        let url: Url = text.parse().map_err(|error: BadUrl| error.to_string())?;
        let seeds = match url.endpoint {
            Endpoint::Server { address, db: 0 } => vec![address],
            Endpoint::Cluster { nodes } => nodes,
            Endpoint::Server { .. } => {
                return Err("a cluster has only database 0: remove the database from the URL".to_owned());
            }
            Endpoint::Sentinel { .. } => {
                return Err("sentinels do not manage clusters: give a node of the cluster".to_owned());
            }
        };
        Ok(Self { seeds, credentials: url.credentials, tls: url.tls })
    }
}

/// A server or cluster with all its databases: `HOST[:PORT]`, or a URL without a database.
#[derive(Debug, Clone)]
pub(super) struct ServerOrCluster(pub(super) Url);

impl FromStr for ServerOrCluster {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let url = if text.contains("://") { text.to_owned() } else { format!("redis://{text}") };
        let url: Url = url.parse().map_err(|error: BadUrl| error.to_string())?;
        match url.endpoint {
            Endpoint::Server { db: 1.., .. } | Endpoint::Sentinel { db: 1.., .. } => {
                Err("this command uses all databases: remove the database from the URL".to_owned())
            }
            _ => Ok(Self(url)),
        }
    }
}

/// Which keys are compared: `all`, `1/N` (one key in N), `none`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Compare(pub(super) Option<Extent>);

impl FromStr for Compare {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "all" => Ok(Self(Some(Extent::All))),
            "none" => Ok(Self(None)),
            text => match text.strip_prefix("1/").and_then(|n| n.parse().ok()) {
                Some(n) if n >= 1 => Ok(Self(Some(Extent::Sample(n)))),
                _ => Err("write all, none, or 1/N for one key in N".to_owned()),
            },
        }
    }
}

impl Access {
    /// Connection settings, unless a URL specifies them. `tls`: whether a URL asks for TLS.
    pub(super) fn dialer(&self, tls: bool) -> Result<Dialer, Failure> {
        let shown = self.cert.as_deref().zip(self.key.as_deref());
        let tls = (tls || self.tls).then(|| {
            if self.insecure {
                return Ok(Tls::new(regrow_http::tls::unverified(), None));
            }
            super::tls::client(self.cacert.as_deref(), shown, self.sni.as_deref())
        });
        Ok(Dialer {
            credentials: Credentials { user: self.user.clone(), password: self.password.clone().map(Secret::new) },
            timeout: Duration::from_secs(self.timeout),
            tls: tls.transpose()?,
        })
    }

    /// The URL with TLS if `--tls` is given, and with the credentials for its sentinels.
    pub(super) fn secured(&self, url: &Url) -> Url {
        Url { tls: url.tls || self.tls, sentinel: self.sentinel.credentials(), ..url.clone() }
    }

    /// Time limit for all nodes to agree.
    pub(super) fn settle(&self) -> Duration {
        Duration::from_secs(self.settle)
    }

    /// Connection settings for a cluster. Credentials in its URL take precedence over flags and variables.
    pub(super) fn dialer_for(&self, entry: &ClusterNodes) -> Result<Dialer, Failure> {
        let mut dialer = self.dialer(entry.tls)?;
        if entry.credentials != Credentials::default() {
            dialer.credentials = entry.credentials.clone();
        }
        Ok(dialer)
    }

    /// Connects to a cluster.
    pub(super) async fn open(&self, entry: &ClusterNodes) -> Result<Cluster, Failure> {
        Ok(Cluster::open(&self.dialer_for(entry)?, &entry.seeds).await?)
    }
}

/// The node with this address or ID prefix.
pub(super) fn find<'a>(cluster: &'a Cluster, text: &str) -> Result<&'a Node, Failure> {
    cluster.picture().find(text).map_err(|fits| Failure::Node { text: without_password(text), fits })
}

/// A node as text: address and short ID.
pub(super) fn name(node: &Node) -> String {
    format!("{} ({})", node.address, node.id.short())
}

/// Refuses to change a cluster that has problems: the change could make them worse.
pub(super) fn require_healthy(cluster: &Cluster) -> Result<(), Failure> {
    let problems = cluster.picture().problems();
    match problems.as_slice() {
        [] => Ok(()),
        [first, ..] => Err(Failure::Refused {
            why: format!("the cluster has {} problem(s), the first: {first}", problems.len()),
            hint: "to list them, run `regrow redis check`; to repair them, `regrow redis fix`".to_owned(),
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn extents() {
        let of = |text: &str| text.parse::<Compare>().map(|compare| compare.0);
        assert_eq!(of("all"), Ok(Some(Extent::All)));
        assert_eq!(of("none"), Ok(None));
        assert_eq!(of("1/10"), Ok(Some(Extent::Sample(10))));
        for bad in ["1/0", "some", "10", ""] {
            assert!(of(bad).is_err(), "{bad}");
        }
    }
}

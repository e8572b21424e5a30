//! Checks that speak the protocol of their endpoint, and their options.

mod database;
mod network;
mod request;

pub use database::{Galera, Mysql, Postgres, Redis, ReplicationRole};
pub use network::{Dns, Grpc, RecordType, Udp};
pub use request::HttpRequest;

use super::Secret;
use serde::{Deserialize, Serialize};

/// Most bytes of a name in the options: a user, a database, a gRPC service.
const NAME_BYTES_MAX: usize = 255;

/// A protocol with the options of its check. Shape: `{"redis": {"role": "primary"}}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Protocol {
    /// The gRPC health service reports `SERVING`.
    Grpc(Grpc),
    /// A DNS server has a record.
    Dns(Dns),
    /// A UDP port is reachable.
    Udp(Udp),
    /// Redis answers `PING`.
    Redis(Redis),
    /// PostgreSQL accepts connections.
    Postgres(Postgres),
    /// MySQL or MariaDB accepts connections.
    Mysql(Mysql),
    /// A Galera node is in sync with the primary component.
    Galera(Galera),
}

impl Protocol {
    /// The key that names it in a check.
    pub fn key(&self) -> &'static str {
        match self {
            Protocol::Grpc(_) => "grpc",
            Protocol::Dns(_) => "dns",
            Protocol::Udp(_) => "udp",
            Protocol::Redis(_) => "redis",
            Protocol::Postgres(_) => "postgres",
            Protocol::Mysql(_) => "mysql",
            Protocol::Galera(_) => "galera",
        }
    }

    /// Where the password is, if the check has one.
    pub fn secret(&self) -> Option<&Secret> {
        match self {
            Protocol::Grpc(_) | Protocol::Dns(_) | Protocol::Udp(_) => None,
            Protocol::Redis(Redis { password, .. })
            | Protocol::Postgres(Postgres { password, .. })
            | Protocol::Mysql(Mysql { password, .. })
            | Protocol::Galera(Galera { password, .. }) => password.as_ref(),
        }
    }

    /// Applies the rules that the types cannot express.
    ///
    /// Errors: the first option that is wrong, for people.
    pub fn validate(&self) -> Result<(), String> {
        self.secret().map_or(Ok(()), validate_password)?;
        match self {
            Protocol::Grpc(grpc) => grpc.validate(),
            Protocol::Dns(dns) => dns.validate(),
            Protocol::Udp(udp) => udp.validate(),
            Protocol::Redis(redis) => redis.validate(),
            Protocol::Postgres(postgres) => postgres.validate(),
            Protocol::Mysql(mysql) => mysql.validate(),
            Protocol::Galera(galera) => galera.validate(),
        }
    }

    /// The words of its label: the key, and the options that tell two checks of one protocol apart.
    pub(super) fn label_words(&self) -> Vec<String> {
        let details = match self {
            Protocol::Grpc(grpc) => vec![Some(grpc.service.as_str())],
            Protocol::Dns(dns) => {
                vec![Some(&*dns.name), Some(dns.record_type.as_str()), dns.expect.as_deref(), dns.tcp.then_some("tcp")]
            }
            Protocol::Udp(udp) => vec![udp.expect.as_deref()],
            Protocol::Redis(redis) => vec![redis.role.map(ReplicationRole::as_str)],
            Protocol::Postgres(postgres) => {
                vec![postgres.database.as_deref(), postgres.role.map(ReplicationRole::as_str)]
            }
            Protocol::Mysql(mysql) => vec![mysql.user.as_deref()],
            Protocol::Galera(_) => Vec::new(),
        };
        let details = details.into_iter().flatten().filter(|detail| !detail.is_empty());
        std::iter::once(self.key()).chain(details).map(|word| word.escape_debug().to_string()).collect()
    }
}

fn validate_password(password: &Secret) -> Result<(), String> {
    match (&password.file, &password.env, &password.key) {
        _ if password.secret.is_some() => {
            Err("a check cannot read its password from a `secret`: use `file` or `env`".into())
        }
        (_, _, Some(_)) => {
            Err("a check cannot read its password from a `key` of the store: use `file` or `env`".into())
        }
        (Some(file), None, None) if file.trim().is_empty() => Err("the path of the password file is empty".into()),
        (Some(_), None, None) => Ok(()),
        (None, Some(variable), None) => validate_name("env", Some(variable)),
        (Some(_), Some(_), None) | (None, None, None) => Err("`password` needs exactly one of `file` and `env`".into()),
    }
}

/// Protocols end a name with a zero byte, so a control character could change the meaning of a message.
fn validate_name(key: &str, name: Option<&str>) -> Result<(), String> {
    if name.is_some_and(|name| name.is_empty() || name.len() > NAME_BYTES_MAX || name.contains(char::is_control)) {
        return Err(format!("`{key}` must have 1 to {NAME_BYTES_MAX} bytes on one line"));
    }
    Ok(())
}

fn validate_tls(tls: bool, skip_verify: bool) -> Result<(), String> {
    if skip_verify && !tls { Err("`skip_verify` needs `tls: true`".into()) } else { Ok(()) }
}

//! Checks that speak the protocol of their endpoint.
//!
//! Each run opens its own connection, which proves that a new client would get one. Time and bytes read are bounded.
//! Each protocol's `check` returns a text for people: `Ok` passes, `Err` fails.

mod connection;
pub(crate) mod dns;
mod galera;
mod grpc;
mod mysql;
mod password;
mod postgres;
mod redis;
mod udp;

use regrow_model::spec::protocol::{Protocol, ReplicationRole};
use std::time::Duration;

/// Most bytes of a result's text, which can quote the server.
const TEXT_BYTES_MAX: usize = 512;

/// Runs a check once: whether it passes, and one line for people.
///
/// `host`: a name or an IP address without brackets. `directory`: where the relative path of a password file starts.
pub async fn look(protocol: &Protocol, host: &str, port: u16, directory: &str, timeout: Duration) -> (bool, String) {
    // TLS makes the future large. Boxed, it costs nothing between runs or in checks of other kinds.
    let run = Box::pin(check(protocol, Endpoint { host, port }, directory, timeout));
    let address = regrow_http::authority(host, port);
    let (passing, text) = match tokio::time::timeout(timeout, run).await {
        Ok(Ok(text)) => (true, text),
        Ok(Err(why)) => (false, format!("{address}: {why}")),
        Err(_) => (false, format!("{address}: no answer within {timeout:?}")),
    };
    (passing, regrow_text::truncated(&text.trim().replace(char::is_control, " "), TEXT_BYTES_MAX))
}

#[derive(Clone, Copy)]
struct Endpoint<'a> {
    host: &'a str,
    port: u16,
}

async fn check(
    protocol: &Protocol,
    endpoint: Endpoint<'_>,
    directory: &str,
    timeout: Duration,
) -> Result<String, String> {
    protocol.validate()?;
    // The password is read first, so that a missing file does not interrupt a handshake.
    let password = match protocol.secret() {
        Some(source) => Some(password::read(source, directory).await?),
        None => None,
    };
    let password = password.as_ref();
    match protocol {
        Protocol::Grpc(options) => grpc::check(options, endpoint).await,
        Protocol::Dns(options) => dns::check(options, endpoint).await,
        Protocol::Udp(options) => udp::check(options, endpoint, timeout).await,
        Protocol::Redis(options) => redis::check(options, endpoint, password).await,
        Protocol::Postgres(options) => postgres::check(options, endpoint, password).await,
        Protocol::Mysql(options) => mysql::check(options, endpoint, password).await,
        Protocol::Galera(options) => galera::check(options, endpoint, password).await,
    }
}

fn judge_role(server: &str, found: ReplicationRole, wanted: Option<ReplicationRole>) -> Result<String, String> {
    match wanted.filter(|wanted| *wanted != found) {
        Some(wanted) => Err(format!("{server} is a {}, not a {}", found.as_str(), wanted.as_str())),
        None => Ok(format!("{server} is a {}", found.as_str())),
    }
}

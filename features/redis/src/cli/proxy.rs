//! `regrow redis proxy`.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use regrow_redis_client::url::Url;
use tokio::signal::unix::{SignalKind, signal};

use crate::proxy::{Config, Limits, Password, Proxy};

use super::access::Backend;
use super::failure::{Exit, Failure};
use super::io::Io;

/// Arguments of `proxy`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  regrow redis proxy --listen 127.0.0.1:6379 --to redis-cluster://10.0.0.1:7001,10.0.0.2:7001
  REGROW_PROXY_PASSWORD=… REGROW_REDIS_PASSWORD=… regrow redis proxy --listen 10.0.0.9:6379 \\
      --to redis-cluster://10.0.0.1:7001 --admin /run/regrow/proxy.sock --metrics 127.0.0.1:9121
  regrow redis switch /run/regrow/proxy.sock --to redis://10.0.0.5:6379")]
pub struct Args {
    /// Address for clients: IP:PORT. Addresses other than loopback need a client password
    #[arg(long, value_name = "ADDR")]
    listen: SocketAddr,
    #[command(flatten)]
    backend: Backend,
    /// File with the password that clients must send. Default: REGROW_PROXY_PASSWORD, or no password
    #[arg(long, value_name = "FILE")]
    client_password_file: Option<PathBuf>,
    /// Certificate chain for TLS connections of clients, PEM
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    tls_cert: Option<PathBuf>,
    /// Private key of the certificate, PEM
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    tls_key: Option<PathBuf>,
    /// Path of a Unix socket (mode 600) for `regrow redis switch`, metrics and health
    #[arg(long, value_name = "PATH")]
    admin: Option<PathBuf>,
    /// Address for HTTP requests to metrics and health: IP:PORT
    #[arg(long, value_name = "ADDR")]
    metrics: Option<SocketAddr>,
    /// Number of threads. Each has its own connections to every server [default: one per core, at most 8]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=256))]
    threads: Option<u16>,
    #[command(flatten)]
    bounds: LimitOptions,
}

/// Limits of the proxy.
#[derive(Debug, clap::Args)]
struct LimitOptions {
    /// Maximum number of connected clients
    #[arg(long, value_name = "N", default_value_t = Limits::default().clients_max, help_heading = "Limits")]
    clients_max: usize,
    /// Maximum size of a command, in bytes
    #[arg(long, value_name = "BYTES", default_value_t = Limits::default().request_bytes_max, help_heading = "Limits")]
    request_bytes_max: usize,
    /// Maximum number of pending commands per client
    #[arg(long, value_name = "N", default_value_t = Limits::default().in_flight_max, help_heading = "Limits")]
    in_flight_max: usize,
    /// Disconnect a client with more than this many bytes of unread replies
    #[arg(long, value_name = "BYTES", default_value_t = Limits::default().output_bytes_max, help_heading = "Limits")]
    output_bytes_max: usize,
    /// Maximum size of incomplete commands and unread replies of all clients, in bytes
    #[arg(long, value_name = "BYTES", default_value_t = Limits::default().buffered_bytes_max, help_heading = "Limits")]
    buffered_bytes_max: usize,
    /// Disconnect clients that are idle for this many seconds. 0: never
    #[arg(long, value_name = "SECONDS", default_value_t = 0, help_heading = "Limits")]
    idle: u64,
    /// Seconds to retry a command that was not executed; longer than a failover takes
    #[arg(long, value_name = "SECONDS", default_value_t = 30, help_heading = "Limits")]
    retry_for: u64,
    /// Reconnect to a server that answers no command for this many seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 15, value_parser = clap::value_parser!(u64).range(1..=3600), help_heading = "Limits")]
    answer_within: u64,
    /// Longest time that a switch can hold commands, in seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 30, value_parser = clap::value_parser!(u64).range(1..=3600), help_heading = "Limits")]
    pause_max: u64,
}

impl LimitOptions {
    fn limits(&self) -> Limits {
        Limits {
            clients_max: self.clients_max.max(1),
            request_bytes_max: self.request_bytes_max.max(1024),
            in_flight_max: self.in_flight_max.max(1),
            output_bytes_max: self.output_bytes_max.max(1024),
            buffered_bytes_max: self.buffered_bytes_max.max(1 << 20),
            idle: Some(Duration::from_secs(self.idle)).filter(|idle| !idle.is_zero()),
            retry_for: Duration::from_secs(self.retry_for),
            answer_within: Duration::from_secs(self.answer_within),
            pause_max: Duration::from_secs(self.pause_max),
            ..Limits::default()
        }
    }
}

/// Default limit for the number of threads.
const THREADS_MAX: usize = 8;
/// Environment variable with the password that clients must send.
const PASSWORD: &str = "REGROW_PROXY_PASSWORD";

#[derive(serde::Serialize)]
struct Listening {
    listen: SocketAddr,
    to: String,
    cluster: bool,
    metrics: Option<SocketAddr>,
    admin: Option<PathBuf>,
}

pub(super) async fn run(args: Args, io: &mut Io) -> Result<Exit, Failure> {
    let (to, backend_tls): (Url, _) = args.backend.url()?;
    let password = match &args.client_password_file {
        Some(path) => Some(read_password(path)?.expose().to_owned()),
        None => std::env::var(PASSWORD).ok(),
    };
    let tls = match (&args.tls_cert, &args.tls_key) {
        (Some(certificate), Some(key)) => Some(super::tls::server(certificate, key)?),
        _ => None,
    };
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    // Before the proxy listens, so that no signal is missed.
    let (mut interrupt, mut terminate) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
    let proxy = Proxy::start(Config {
        listen: args.listen,
        to,
        backend_tls,
        password: password.and_then(Password::new),
        tls: tls.map(Arc::new),
        admin: args.admin.clone(),
        metrics: args.metrics,
        threads: args.threads.map_or(cores.min(THREADS_MAX), usize::from),
        limits: args.bounds.limits(),
    })
    .await?;
    let status = proxy.status();
    let listening = Listening {
        listen: proxy.address(),
        to: status.to,
        cluster: status.cluster,
        metrics: proxy.metrics_address(),
        admin: args.admin,
    };
    io.data(args.backend.json(), &listening, || {
        let what = if listening.cluster { "the cluster" } else { "the server" };
        format!("listening on {} for {what} {}", listening.listen, listening.to)
    })?;
    tokio::select! {
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
    }
    Ok(Exit::Done)
}

/// Reads a password from the first line of a file.
pub(super) fn read_password(path: &Path) -> Result<regrow_text::Secret, Failure> {
    let text = regrow_text::Secret::read(path)?;
    let line = text.expose().lines().next().unwrap_or_default();
    if line.is_empty() {
        return Err(Failure::Refused {
            why: format!("{} has no password in its first line", path.display()),
            hint: "write the password into the file, or omit the option".to_owned(),
        });
    }
    Ok(regrow_text::Secret::new(line))
}

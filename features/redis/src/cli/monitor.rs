//! `regrow redis monitor`.

use regrow_sys::error::with_causes;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use regrow_redis_client::address::Address;
use regrow_redis_client::connection::Dialer;
use regrow_redis_client::url::Endpoint;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex, Semaphore};
use tokio::time::{Instant, timeout};

use crate::monitor::{Report, look, metrics};
use crate::proxy::http::{Response, read, write};

use super::access::Backend;
use super::failure::{Exit, Failure};
use super::io::Io;

/// Arguments of `monitor`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  regrow redis monitor --to redis-cluster://10.0.0.1:7001 --once
  regrow redis monitor --to redis-cluster://10.0.0.1:7001 --listen 127.0.0.1:9121")]
pub struct Args {
    #[command(flatten)]
    backend: Backend,
    /// Address for HTTP requests to /metrics, /health and /report: IP:PORT
    #[arg(long, value_name = "ADDR", required_unless_present = "once")]
    listen: Option<SocketAddr>,
    /// Check once, print the result and exit. The exit code is 1 if there are problems
    #[arg(long, conflicts_with = "listen")]
    once: bool,
    /// Seconds to wait for a server's reply
    #[arg(long, value_name = "SECONDS", default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..=3600))]
    timeout: u64,
}

/// A result is reused for this long, so that frequent requests do not load the servers.
const FRESH: Duration = Duration::from_secs(1);
/// Maximum number of parallel requests; more wait.
const REQUESTS_MAX: usize = 32;
/// Time limit for receiving a request.
const REQUEST_WITHIN: Duration = Duration::from_secs(5);

type Look = Result<Report, String>;

struct Watch {
    dialer: Dialer,
    seeds: Vec<Address>,
    last: Mutex<Option<(Instant, Arc<Look>)>>,
}

pub(super) async fn run(args: Args, io: &mut Io) -> Result<Exit, Failure> {
    let (url, tls) = args.backend.url()?;
    let refused = |why: &str, hint: &str| Failure::Refused { why: why.to_owned(), hint: hint.to_owned() };
    let seeds = match &url.endpoint {
        Endpoint::Server { address, .. } => vec![address.clone()],
        Endpoint::Cluster { nodes } => nodes.clone(),
        Endpoint::Sentinel { .. } => {
            return Err(refused("the monitor does not support sentinels", "give the server itself: redis://HOST:PORT"));
        }
    };
    let dialer = Dialer {
        credentials: url.credentials.clone(),
        timeout: Duration::from_secs(args.timeout),
        tls: tls.filter(|_| url.tls),
    };
    let Some(listen) = args.listen else {
        let report = look(&dialer, &seeds).await?;
        io.data(args.backend.json(), &report, || shown(&report))?;
        return Ok(if report.healthy { Exit::Done } else { Exit::Failed });
    };
    let listener = TcpListener::bind(listen).await?;
    io.data(args.backend.json(), &serde_json::json!({ "listen": listener.local_addr()?.to_string() }), || {
        format!("serving metrics of {url} at http://{}/metrics", listener.local_addr().unwrap_or(listen))
    })?;
    let watch = Arc::new(Watch { dialer, seeds, last: Mutex::new(None) });
    let room = Arc::new(Semaphore::new(REQUESTS_MAX));
    while let Ok(permit) = Arc::clone(&room).acquire_owned().await {
        let Ok((stream, _)) = listener.accept().await else { continue };
        let watch = Arc::clone(&watch);
        tokio::spawn(async move {
            watch.serve(stream).await;
            drop(permit);
        });
    }
    Ok(Exit::Done)
}

impl Watch {
    async fn look(&self) -> Arc<Look> {
        let mut last = self.last.lock().await;
        if let Some((when, look)) = &*last
            && when.elapsed() < FRESH
        {
            return Arc::clone(look);
        }
        let fresh = Arc::new(look(&self.dialer, &self.seeds).await.map_err(|error| with_causes(&error)));
        *last = Some((Instant::now(), Arc::clone(&fresh)));
        fresh
    }

    async fn serve(&self, mut stream: TcpStream) {
        let answer = match timeout(REQUEST_WITHIN, read(&mut stream)).await {
            Ok(Ok(request)) if request.method != "GET" => Response::error(405, "only GET is allowed"),
            Ok(Ok(request)) => self.answer(&request.path).await,
            Ok(Err(error)) => Response::error(400, &error.to_string()),
            Err(_) => Response::error(408, "the request took too long"),
        };
        // The client may have disconnected.
        let _ = write(&mut stream, &answer).await;
    }

    async fn answer(&self, path: &str) -> Response {
        if !["/metrics", "/health", "/report"].contains(&path) {
            return Response::error(404, "not found: use /metrics, /health or /report");
        }
        let look = self.look().await;
        match (path, &*look) {
            ("/metrics", look) => Response::text(200, metrics(look.as_ref().map_err(String::as_str))),
            ("/health", Ok(report)) if report.healthy => Response::text(200, "ok\n"),
            ("/health", Ok(report)) => Response::text(503, report.problems.join("\n") + "\n"),
            (_, Ok(report)) => Response::json(report),
            (_, Err(why)) => Response::error(503, why),
        }
    }
}

fn shown(report: &Report) -> String {
    let mut rows =
        vec![["NODE", "ROLE", "SLOTS", "KEYS", "MEMORY", "CLIENTS", "LAG", "VERSION"].map(str::to_owned).to_vec()];
    for node in &report.nodes {
        let lag = match (node.linked, node.lag_bytes) {
            (Some(false), _) => "disconnected".to_owned(),
            (_, Some(lag)) => regrow_text::size(lag),
            _ => String::new(),
        };
        rows.push(vec![
            node.address.to_string(),
            node.role.to_owned(),
            if node.role == "master" { node.slots.to_string() } else { String::new() },
            node.keys.to_string(),
            regrow_text::size(node.memory_bytes),
            node.clients.to_string(),
            lag,
            node.version.clone(),
        ]);
    }
    let mut text = regrow_text::columns(&rows);
    report.problems.iter().for_each(|problem| text += &format!("problem: {problem}\n"));
    text += if report.healthy { "healthy\n" } else { "not healthy\n" };
    text
}

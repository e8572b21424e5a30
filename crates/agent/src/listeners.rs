//! The listeners of an agent: bound before anything starts, served when everything is ready.

use super::task::{TaskSet, spawn};
use crate::config::registry::DNS_DEFAULT;
use crate::config::{ListenAddress, Settings};
use crate::store_location::SOCKET as STORE_SOCKET;
use axum::Router;
use regrow_api::access::Keys;
use regrow_api::wire::{Refusal, RefusalKind};
use regrow_api::{BoxFuture, DnsListener, Listener, http};
use regrow_client::exit::Failure;
use regrow_sys::file::if_exists;
use std::net::{IpAddr, SocketAddr};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, UnixListener, UnixStream};

/// Longest path of a Unix socket: `sun_path` has 108 bytes with its end (unix(7)).
const SOCKET_PATH_BYTES_MAX: usize = 107;

/// How long a request that is refused may take to arrive.
const REQUEST_MAX: Duration = Duration::from_secs(1);

/// The listeners of one agent. The core serves the HTTP API; features take and serve the others.
pub struct Listeners {
    unix: Option<UnixListener>,
    http: Option<TcpListener>,
    /// `--etcd` and `--etcd-legacy`: both serve the whole etcd API.
    pub etcd: Vec<Listener>,
    /// The URLs that clients of the etcd API are told.
    pub etcd_urls: Vec<String>,
    /// The socket for the store in this node's data folder.
    pub hosted_store: Option<UnixListener>,
    /// `--rpc`.
    pub rpc: Option<TcpListener>,
    /// `--dns`.
    pub dns: Option<Arc<DnsListener>>,
    keys: Option<Keys>,
    socket: PathBuf,
    serving: TaskSet,
    /// Where other nodes reach them.
    pub urls: Urls,
}

/// URLs of an agent's listeners for other nodes.
#[derive(Clone, Debug, Default)]
pub struct Urls {
    /// The HTTP API; `None` if only this machine reaches it.
    pub http: Option<String>,
    /// The etcd API; empty if only this machine reaches it.
    pub(super) etcd: Vec<String>,
}

impl Listeners {
    /// Binds the Unix socket in the data folder, and the TCP listeners that the settings ask for. Writes their
    /// addresses to `doors.json`, with the address of a store elsewhere. `own`: the address of this node's instances.
    pub async fn bind(
        data: &Path,
        settings: &Settings,
        own: IpAddr,
        keys: Option<Keys>,
        gossip: Option<SocketAddr>,
    ) -> Result<Listeners, Failure> {
        let socket = data.join("regrow.sock");
        if socket.as_os_str().len() > SOCKET_PATH_BYTES_MAX {
            return Err(Failure::failed(format!(
                "the socket {} has a path of more than {SOCKET_PATH_BYTES_MAX} bytes: choose a shorter --data",
                socket.display()
            )));
        }
        let (unix, hosted_store) = (listen_private(&socket)?, Some(listen_private(&data.join(STORE_SOCKET))?));
        let mut addresses = serde_json::Map::new();
        if keys.is_some() {
            addresses.insert("tls".into(), true.into());
        }
        if settings.worker.is_some() {
            addresses.insert("worker".into(), true.into());
        }
        addresses.insert("address".into(), own.to_string().into());
        let scheme = if keys.is_some() { "https" } else { "http" };
        // Others cannot use the address of a listener on all interfaces: they get the agent's own address.
        let url = |address: SocketAddr| {
            let ip = if address.ip().is_unspecified() { own } else { address.ip() };
            format!("{scheme}://{}", SocketAddr::new(ip, address.port()))
        };
        // An agent whose instances are on loopback has the other nodes on this machine.
        let is_reachable = |address: SocketAddr| !address.ip().is_loopback() || own.is_loopback();
        let mut urls = Urls::default();
        let http = match settings.http {
            None => None,
            Some(address) => {
                let (listener, address) = listen("HTTP", "--http", address).await?;
                addresses.insert("http".into(), address.to_string().into());
                urls.http = is_reachable(address).then(|| url(address));
                Some(listener)
            }
        };
        let (mut etcd, mut local) = (Vec::new(), Vec::new());
        for (name, flag, address) in
            [("etcd", "--etcd", settings.etcd), ("etcd-legacy", "--etcd-legacy", settings.etcd_legacy)]
        {
            let Some(address) = address else { continue };
            let (listener, address) = listen("etcd", flag, address).await?;
            addresses.insert(name.into(), address.to_string().into());
            if is_reachable(address) { &mut urls.etcd } else { &mut local }.push(url(address));
            etcd.push(Listener::with_keys(listener, keys.clone()));
        }
        let etcd_urls = if urls.etcd.is_empty() { local } else { urls.etcd.clone() };
        if let Some(store) = &settings.store {
            addresses.insert("store".into(), store.0.clone().into());
        }
        let rpc = match settings.rpc {
            None => None,
            Some(address) if gossip.is_none() => {
                tracing::info!("Serf's RPC is not served at {address}: gossip is off (--gossip off)");
                None
            }
            Some(address) => {
                let (listener, address) = listen("RPC", "--rpc", address).await?;
                addresses.insert("rpc".into(), address.to_string().into());
                if keys.is_some() && !address.ip().is_loopback() {
                    tracing::warn!("Serf's RPC at {address} is not encrypted: others on the network can read it");
                }
                Some(listener)
            }
        };
        let dns = listen_dns(settings.registry.dns_address)?.map(Arc::new);
        if let Some(listener) = &dns {
            addresses.insert("dns".into(), listener.address.to_string().into());
        }
        if let Some(address) = gossip {
            addresses.insert("gossip".into(), address.to_string().into());
        }
        let addresses = serde_json::Value::Object(addresses);
        let path = data.join("doors.json");
        std::fs::write(&path, format!("{addresses}\n"))
            .map_err(|error| Failure::failed(format!("cannot write {}: {error}", path.display())))?;
        Ok(Listeners {
            unix: Some(unix),
            http,
            etcd,
            etcd_urls,
            hosted_store,
            keys,
            rpc,
            dns,
            socket,
            serving: TaskSet::new(),
            urls,
        })
    }

    /// Starts to serve the HTTP API, and the listeners of features. `plain`: the prefixes that need no TLS on loopback.
    pub fn serve(&mut self, routes: Router, plain: Arc<[&'static str]>, servers: Vec<BoxFuture<'static, ()>>) {
        if let Some(listener) = self.unix.take() {
            self.serving.spawn(http::serve(listener, routes.clone()));
        }
        if let Some(listener) = self.http.take() {
            let listener = Listener::with_keys(listener, self.keys.clone()).plain_on_loopback(plain);
            self.serving.spawn_apart(http::serve(listener, routes));
        }
        servers.into_iter().for_each(|server| drop(self.serving.spawn(server)));
    }

    /// Tells commands on this machine for some time why the agent does not serve them yet.
    pub(super) async fn refuse_for(&self, time: Duration, why: String) {
        let refusal = Refusal { kind: RefusalKind::Unavailable, error: why };
        let body = serde_json::to_string(&refusal).expect("two texts always serialise");
        let answer = format!(
            "HTTP/1.1 503 Service Unavailable\r\ncontent-type: application/json\r\ncontent-length: {}\r\nconnection: \
             close\r\n\r\n{body}",
            body.len()
        );
        let end = tokio::time::sleep(time);
        tokio::pin!(end);
        let Some(listener) = &self.unix else { return end.await };
        loop {
            tokio::select! {
                () = &mut end => return,
                Ok((stream, _)) = listener.accept() => drop(spawn(refuse(stream, answer.clone()))),
            }
        }
    }

    /// Closes all listeners and connections.
    pub fn close(mut self) {
        self.serving.abort_all();
        let _ = std::fs::remove_file(&self.socket);
    }
}

/// Reads a request and sends a response that does not depend on it.
async fn refuse(mut stream: UnixStream, answer: String) -> std::io::Result<()> {
    let mut request = [0; 4096];
    let _ = tokio::time::timeout(REQUEST_MAX, stream.read(&mut request)).await;
    stream.write_all(answer.as_bytes()).await?;
    stream.shutdown().await
}

/// Binds a listener; also returns its address, with the port that the kernel chose for port 0.
async fn listen(name: &str, flag: &str, address: SocketAddr) -> Result<(TcpListener, SocketAddr), Failure> {
    let refuse = |error| cannot_bind(name, flag, address, &error);
    let listener = TcpListener::bind(address).await.map_err(refuse)?;
    let address = listener.local_addr().map_err(refuse)?;
    Ok((listener, address))
}

/// `wanted`: `None` for the default address, which may be taken.
fn listen_dns(wanted: Option<ListenAddress>) -> Result<Option<DnsListener>, Failure> {
    let bind = |address| DnsListener::bind(address).map_err(|error| cannot_bind("DNS", "--dns", address, &error));
    match wanted {
        Some(ListenAddress::Off) => Ok(None),
        Some(ListenAddress::At(address)) => bind(address).map(Some),
        None => Ok(bind(DNS_DEFAULT).inspect_err(|failure| tracing::warn!("DNS is off: {failure}")).ok()),
    }
}

fn cannot_bind(name: &str, flag: &str, address: SocketAddr, error: &std::io::Error) -> Failure {
    let hint = format!("choose another with {flag} IP:PORT, any free one with {flag} 127.0.0.1:0, or {flag} off");
    Failure::failed(format!("cannot bind the {name} listener to {address}: {error}")).with_hint(hint)
}

/// Binds a Unix socket for the owner of the data folder alone.
fn listen_private(socket: &Path) -> Result<UnixListener, Failure> {
    let refuse =
        |error: std::io::Error| Failure::failed(format!("cannot bind the socket {}: {error}", socket.display()));
    // This agent holds the lock on the data folder, so an agent that failed has left an existing socket.
    if_exists(std::fs::remove_file(socket)).map_err(refuse)?;
    let listener = UnixListener::bind(socket).map_err(refuse)?;
    std::fs::set_permissions(socket, std::fs::Permissions::from_mode(0o600)).map_err(refuse)?;
    Ok(listener)
}

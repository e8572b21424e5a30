//! The listeners of an agent: bound before anything starts, served when everything is ready.

use super::registry::DNS_DEFAULT;
use super::task::{TaskSet, spawn};
use crate::config::{ListenAddress, Settings};
use regrow_api::access::{Guard, Keys};
use regrow_api::dns::{DnsConfig, DnsListener};
use regrow_api::mount::mount;
use regrow_api::wire::{Refusal, RefusalKind};
use regrow_api::{Backends, Listener, apis, etcd, http, serf};
use regrow_client::exit::Failure;
use regrow_model::Name;
use regrow_store::Store;
use std::convert::Infallible;
use std::net::{IpAddr, SocketAddr};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, UnixListener, UnixStream};
use tokio::sync::watch;

/// Longest path of a Unix socket: `sun_path` has 108 bytes with its end (unix(7)).
const SOCKET_PATH_BYTES_MAX: usize = 107;

/// How long a request that is refused may take to arrive.
const REQUEST_MAX: Duration = Duration::from_secs(1);

/// How long DNS queries wait for an agent that starts.
const QUICK_START: Duration = Duration::from_secs(2);

/// The listeners of one agent.
pub(super) struct Listeners {
    unix: Option<UnixListener>,
    http: Option<TcpListener>,
    /// `--etcd` and `--etcd-legacy`: both serve the whole etcd API.
    etcd: Vec<TcpListener>,
    keys: Option<Keys>,
    /// Of this agent among the members of the etcd API.
    pub(super) identity: etcd::Identity,
    rpc: Option<(TcpListener, Option<Arc<str>>)>,
    dns: Option<(DnsListener, DnsConfig)>,
    socket: PathBuf,
    serving: TaskSet,
    /// Where other nodes reach them.
    pub(super) urls: Urls,
}

/// URLs of an agent's listeners for other nodes.
#[derive(Clone, Debug, Default)]
pub(super) struct Urls {
    /// The HTTP API; `None` if only this machine reaches it.
    pub(super) http: Option<String>,
    /// The etcd API; empty if only this machine reaches it.
    pub(super) etcd: Vec<String>,
}

impl Listeners {
    /// Binds the Unix socket in the data folder, and the TCP listeners that the settings ask for. Writes their
    /// addresses to `doors.json`, with the address of a store elsewhere. `own`: the address of this node's instances.
    pub(super) async fn bind(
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
        let refuse =
            |error: std::io::Error| Failure::failed(format!("cannot bind the socket {}: {error}", socket.display()));
        // This agent holds the lock on the data folder, so an agent that failed has left an existing socket.
        match std::fs::remove_file(&socket) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(refuse(error)),
            _ => {}
        }
        let unix = UnixListener::bind(&socket).map_err(refuse)?;
        std::fs::set_permissions(&socket, std::fs::Permissions::from_mode(0o600)).map_err(refuse)?;
        let mut addresses = serde_json::Map::new();
        if keys.is_some() {
            addresses.insert("tls".into(), true.into());
        }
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
            etcd.push(listener);
        }
        let reached = if urls.etcd.is_empty() { local } else { urls.etcd.clone() };
        let identity = etcd::Identity::new(settings.node.as_str(), reached);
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
                Some((listener, settings.rpc_auth.as_ref().map(|key| Arc::from(key.expose()))))
            }
        };
        let dns = listen_dns(settings.registry.dns_address)?.map(|listener| (listener, settings.registry.dns.clone()));
        if let Some((listener, _)) = &dns {
            addresses.insert("dns".into(), listener.address.to_string().into());
        }
        if let Some(address) = gossip {
            addresses.insert("gossip".into(), address.to_string().into());
        }
        let addresses = serde_json::Value::Object(addresses);
        let path = data.join("doors.json");
        std::fs::write(&path, format!("{addresses}\n"))
            .map_err(|error| Failure::failed(format!("cannot write {}: {error}", path.display())))?;
        Ok(Listeners { unix: Some(unix), http, etcd, keys, identity, rpc, dns, socket, serving: TaskSet::new(), urls })
    }

    /// Tells clients of the etcd API the cluster's id and its members.
    pub(super) fn among(self, cluster: u64, members: watch::Receiver<Vec<etcd::Member>>) -> Listeners {
        Listeners { identity: self.identity.among(cluster, members), ..self }
    }

    /// Whether DNS has its address.
    pub(super) fn has_dns(&self) -> bool {
        self.dns.is_some()
    }

    /// Starts to serve the APIs.
    pub(super) fn serve(mut self, backends: Backends, store: Arc<dyn Store>, guard: Guard) -> Listeners {
        let membership = backends.membership.clone();
        if let Some((listener, config)) = self.dns.take() {
            let (catalogs, node) = (backends.services.catalogs(), backends.services.node());
            self.serving.spawn(async move {
                if let Err(error) = listener.serve(config, catalogs, node).await {
                    tracing::error!("DNS has ended: {error}");
                }
            });
        }
        let routes = mount(apis(backends), guard.clone());
        if let (Some((listener, auth)), Some(membership)) = (self.rpc.take(), membership) {
            let api = serf::RpcApi { membership, auth, guard: guard.clone() };
            self.serving.spawn(serf::serve(listener, api));
        }
        if let Some(listener) = self.unix.take() {
            self.serving.spawn(http::serve(listener, routes.clone()));
        }
        if let Some(listener) = self.http.take() {
            self.serving.spawn_apart(http::serve(Listener::with_keys(listener, self.keys.clone()), routes));
        }
        let etcd_api = etcd::EtcdApi::new(store, self.identity.clone(), guard);
        for listener in self.etcd.drain(..) {
            let listener = Listener::with_keys(listener, self.keys.clone());
            self.serving.spawn(etcd::serve(listener, etcd_api.clone()));
        }
        self
    }

    /// Serves DNS without a catalog while a start waits for the store: SERVFAIL for the zones, and other names are
    /// forwarded. During a quick start, queries wait in the kernel and get their real answers.
    pub(super) async fn serve_dns_early(&self, node: &Name) -> Infallible {
        tokio::time::sleep(QUICK_START).await;
        if let Some((listener, config)) = &self.dns {
            let _ = listener.serve(config.clone(), watch::channel(Arc::default()).1, node.into()).await;
        }
        std::future::pending().await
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
    pub(super) fn close(mut self) {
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
    Failure::failed(format!("cannot bind the {name} listener to {address}: {error}\n  {hint}"))
}

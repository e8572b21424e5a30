//! Serf's RPC: MessagePack over TCP, for `serf`, its libraries and its scripts.
//!
//! **Flow.** A client sends a header `{Command, Seq}` and, for most commands, a body; the response is a header
//! `{Seq, Error}` and, for most, a body. After `stream`, `monitor` and `query` further records with the same `Seq`
//! follow until `stop`.
//!
//! **Guarantees.** All commands of Serf 0.8 to 0.10 work, with the same error texts. A slow client loses records of its
//! streams and blocks no other. Everything that a client sends has a limit.
//!
//! Source: Serf's documentation of its RPC protocol, version 1.

mod allowed;
mod body;
mod request;
mod session;
mod stream;

use regrow_agent::gossip::GossipHandle;
use regrow_api::access::{Guard, Origin, Peer, peer_user};
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;

/// Clients at a time; further ones wait.
const CLIENTS_MAX: usize = 256;

/// The state of Serf's RPC server.
#[derive(Clone)]
pub struct RpcApi {
    /// The membership.
    pub membership: GossipHandle,
    /// A key that clients may send with `auth`. They must if they have no other credentials.
    pub auth: Option<Arc<str>>,
    /// The access control. The key that a client sends may also be a token.
    pub guard: Guard,
}

/// Serves clients until the future is dropped.
pub async fn serve(listener: TcpListener, api: RpcApi) {
    let places = Arc::new(Semaphore::new(CLIENTS_MAX));
    loop {
        let Ok(place) = places.clone().acquire_owned().await else { return };
        match listener.accept().await {
            Ok((stream, from)) => {
                let api = api.clone();
                let origin = Origin::Tcp { remote: from, tls: false, user: peer_user(&stream) };
                let peer = Peer { origin, certificate: None };
                tokio::spawn(async move {
                    if let Err(error) = session::run(stream, peer, api).await {
                        tracing::debug!(%from, "closed the connection of an RPC client: {error}");
                    }
                    drop(place);
                });
            }
            Err(error) => {
                // Mostly there are no file descriptors left: an immediate retry would only use up processor time.
                tracing::warn!("cannot accept a connection to Serf's RPC: {error}");
                tokio::time::sleep(std::time::Duration::from_millis(100)).await;
            }
        }
    }
}

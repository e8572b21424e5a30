//! The etcd API on a worker: its connections go to a control node unread, so clients show their own credentials there.

use super::Uplink;
use crate::task::TaskSet;
use regrow_api::access::peer_user;
use regrow_api::{Incoming, Listener};
use std::io;
use std::time::Duration;
use tokio::net::TcpStream;

/// Further connections wait in the kernel's queue.
const CONNECTIONS_MAX: usize = 1_024;
/// The pause after an error of `accept`, as when there are too many open files.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Relays the connections of a listener until the future is dropped.
pub(crate) async fn relay_etcd(listener: Listener, uplink: Uplink) {
    let (mut connections, owner) = (TaskSet::new(), rustix::process::geteuid().as_raw());
    loop {
        let incoming = tokio::select! {
            incoming = listener.next(), if connections.len() < CONNECTIONS_MAX => incoming,
            Some(_) = connections.join_next() => continue,
        };
        let Ok(Incoming::Tcp(client, _, keys)) = incoming else {
            tokio::time::sleep(ACCEPT_PAUSE).await;
            continue;
        };
        // Without keys, the control node would take any client for this agent's user.
        if keys.is_some() || peer_user(&client).is_some_and(|user| user == 0 || user == owner) {
            connections.spawn(relay(client, uplink.clone()));
        }
    }
}

/// It ends with the session, so that the client connects again and reaches a control node that works.
async fn relay(mut client: TcpStream, uplink: Uplink) -> io::Result<()> {
    let session = uplink.session().await.map_err(io::Error::other)?;
    let Some((_, address)) = session.etcd.as_deref().and_then(|url| url.split_once("://")) else {
        tracing::warn!(
            "closed a client of the etcd API: the control node at {} needs --etcd 0.0.0.0:2379",
            session.http
        );
        return Ok(());
    };
    let copy = async {
        let mut server = TcpStream::connect(address).await?;
        server.set_nodelay(true)?;
        tokio::io::copy_bidirectional(&mut client, &mut server).await.map(drop)
    };
    tokio::select! {
        result = copy => result,
        () = session.calls.closed() => Ok(()),
    }
}

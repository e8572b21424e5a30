//! Tells HAProxy of each change of the catalog.

use crate::Proxy;
use crate::client::haproxy::{SocketError, Sockets};
use crate::decide::rotation::{Resolve, Rotation, Sources, server_id};
use regrow_agent::Ticker;
use regrow_node::clock::now;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Interval between two rounds of deleting old servers and refreshing host names.
const UPKEEP: Duration = Duration::from_secs(10);

pub(crate) async fn run(proxy: Arc<Proxy>, mut ticker: Ticker) {
    let (mut catalogs, mut upkeep_at) = (proxy.agent.published.catalogs.clone(), Instant::now());
    let (mut attached, mut routing) = (proxy.sockets.subscribe(), proxy.routing.clone());
    loop {
        let has_haproxy = attached.borrow_and_update().is_some();
        let is_upkeep = tokio::select! {
            Ok(()) = catalogs.changed(), if has_haproxy => false,
            Ok(()) = routing.changed(), if has_haproxy => false,
            Ok(()) = attached.changed(), if !has_haproxy => false,
            () = proxy.resolver.changed.notified() => true,
            () = ticker.tick_within(upkeep_at - Instant::now()) => true,
        };
        if is_upkeep {
            upkeep_at = Instant::now() + UPKEEP;
        }
        let mut known = proxy.rotation.lock().await;
        let Some((rotation, sockets)) = known.as_mut().zip(proxy.sockets.borrow().clone()) else { continue };
        if is_upkeep {
            delete_expired(rotation, &sockets).await;
            if proxy.resolver.prune() {
                rotation.compare_all();
            }
        }
        if let Err(why) = proxy.follow_catalog(rotation, &sockets).await {
            tracing::warn!("cannot change HAProxy's servers: {why}");
            *known = None;
            proxy.lost_track.notify_one();
        }
    }
}

impl Proxy {
    pub(super) async fn follow_catalog(&self, rotation: &mut Rotation, sockets: &Sockets) -> Result<(), SocketError> {
        let commands = rotation.follow(self.sources(&|host| self.resolver.addresses(host)), now());
        sockets.tell(&commands).await
    }

    pub(super) fn sources<'a>(&self, resolve: Resolve<'a>) -> Sources<'a> {
        let catalog = self.agent.published.catalogs.borrow().clone();
        Sources { catalog, routing: self.routing.borrow().clone().unwrap_or_default(), resolve }
    }
}

async fn delete_expired(rotation: &mut Rotation, sockets: &Sockets) {
    for (route, server) in rotation.expired(now()) {
        // HAProxy refuses while it has a connection.
        if sockets.tell(&[format!("del server {}", server_id(&route, &server))]).await.is_ok() {
            rotation.forget(&route, &server);
        }
    }
}

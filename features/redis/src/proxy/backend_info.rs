//! Connects to a backend and finds out its masters, its commands and its version.

use regrow_sys::error::with_causes;
use std::sync::Arc;

use regrow_redis_client::address::Address;
use regrow_redis_client::connection::Dialer;
use regrow_redis_client::info::Info;
use regrow_redis_client::resp::Command;
use regrow_redis_client::sentinel;
use regrow_redis_client::tls::Tls;
use regrow_redis_client::url::{Endpoint, Url};

use crate::topology::View;

use super::command_table::CommandTable;
use super::limits::Limits;
use super::server_connection::{Connector, Proto, ServerConnection, ServerError};
use super::slot_map::SlotMap;

/// A backend that cannot be used; nothing was changed.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// No server of it lets us in.
    #[error("the backend {url} cannot be used: {why}")]
    Unusable {
        /// The backend, without its password.
        url: String,
        /// The error from each server.
        why: String,
    },
    /// `rediss://`, for a proxy that was started without the certificates to trust.
    #[error("the backend {url} is reached by TLS, and the proxy was started without --backend-ca")]
    NoAuthority {
        /// The backend, without its password.
        url: String,
    },
}

/// A backend that has been looked at.
pub(crate) struct BackendInfo {
    pub(crate) url: Url,
    pub(crate) connector: Connector,
    pub(crate) map: SlotMap,
    pub(crate) table: CommandTable,
    /// Version of the server that was asked.
    pub(crate) version: String,
    /// The name that the server reports: `redis` or `valkey`.
    pub(crate) server: String,
    /// Whether it is a cluster; else one server has all slots.
    pub(crate) cluster: bool,
    /// Bytes of one word that the servers take.
    pub(crate) word_bytes_max: usize,
}

/// Connects to a backend and learns what is needed to serve clients.
pub(crate) async fn open(url: &Url, tls: Option<&Tls>, limits: &Arc<Limits>) -> Result<BackendInfo, OpenError> {
    let tls = match (url.tls, tls) {
        (false, _) => None,
        (true, Some(tls)) => Some(tls.clone()),
        (true, None) => return Err(OpenError::NoAuthority { url: url.to_string() }),
    };
    let db = match url.endpoint {
        Endpoint::Server { db, .. } | Endpoint::Sentinel { db, .. } => db,
        Endpoint::Cluster { .. } => 0,
    };
    let dialer = Dialer { credentials: url.credentials.clone(), timeout: limits.connect_within, tls };
    let connector = Connector { dialer, db, limits: Arc::clone(limits) };
    let mut why = Vec::new();
    let candidates = match candidates(url, &connector).await {
        Ok(candidates) => candidates,
        Err(error) => return Err(OpenError::Unusable { url: url.to_string(), why: with_causes(&error) }),
    };
    for address in candidates {
        match inspect(url, &connector, &address).await {
            Ok(info) => return Ok(info),
            Err(error) => why.push(with_causes(&error)),
        }
    }
    Err(OpenError::Unusable { url: url.to_string(), why: why.join("; ") })
}

async fn inspect(url: &Url, connector: &Connector, address: &Address) -> Result<BackendInfo, ServerError> {
    let mut connection = connector.connect(address, Proto::Two).await?;
    let info = connection.ask(&Command::new("INFO")).await?;
    let info = Info::parse(info.text().unwrap_or_default());
    let table = CommandTable::parse(&connection.ask(&Command::new("COMMAND")).await?);
    if table.len() == 0 {
        let message = "it tells of no commands".to_owned();
        return Err(ServerError::Refused { address: address.clone(), message });
    }
    let longest = connection.ask(&Command::new("CONFIG GET proto-max-bulk-len")).await;
    let word_bytes_max =
        longest.ok().and_then(|answer| usize::try_from(answer.array()?.get(1)?.int()?).ok()).unwrap_or(usize::MAX);
    let cluster = info.flag("cluster_enabled");
    let map = if cluster { view(&mut connection, url, connector).await? } else { SlotMap::single(address.clone()) };
    Ok(BackendInfo {
        url: url.clone(),
        connector: connector.clone(),
        map,
        table,
        version: info.own_version().to_owned(),
        server: info.text("server_name").unwrap_or("redis").to_owned(),
        cluster,
        word_bytes_max,
    })
}

/// The servers that a URL leads to; of sentinels, the master that they name.
async fn candidates(url: &Url, connector: &Connector) -> Result<Vec<Address>, ServerError> {
    match &url.endpoint {
        Endpoint::Server { address, .. } => Ok(vec![address.clone()]),
        Endpoint::Cluster { nodes } => Ok(nodes.clone()),
        Endpoint::Sentinel { sentinels, master, .. } => {
            let dialer = Dialer { credentials: url.sentinel.clone(), ..connector.dialer.clone() };
            Ok(vec![sentinel::master(&dialer, sentinels, master).await?])
        }
    }
}

/// Asks a node which master serves which slot.
async fn view(connection: &mut ServerConnection, url: &Url, connector: &Connector) -> Result<SlotMap, ServerError> {
    let address = connection.address.clone();
    let refused = |message: String| ServerError::Refused { address: address.clone(), message };
    let nodes = connection.ask(&Command::new("CLUSTER NODES")).await?;
    let view =
        View::parse(nodes.text().unwrap_or_default(), "", &address).map_err(|error| refused(error.to_string()))?;
    if let Some(tls) = &connector.dialer.tls {
        tls.learn(view.names());
    }
    let seeds: &[Address] = match &url.endpoint {
        Endpoint::Server { address, .. } => std::slice::from_ref(address),
        Endpoint::Cluster { nodes } => nodes,
        Endpoint::Sentinel { .. } => &[],
    };
    let map = SlotMap::of_view(&view, seeds);
    if map.nodes().is_empty() { Err(refused("it knows of no master with slots".to_owned())) } else { Ok(map) }
}

/// Learns again which master serves which slot. `turn`: which of those known is asked first.
pub(crate) async fn refresh(
    url: &Url,
    connector: &Connector,
    cluster: bool,
    known: &[Address],
    turn: usize,
) -> Result<SlotMap, ServerError> {
    if !cluster {
        let mut addresses = candidates(url, connector).await?;
        return match addresses.pop() {
            Some(address) => Ok(SlotMap::single(address)),
            None => Err(ServerError::Closed { address: Address::new("?", 0) }),
        };
    }
    let mut last = None;
    for offset in 0..known.len() {
        let address = &known[(turn + offset) % known.len()];
        let asked = async {
            let mut connection = connector.connect(address, Proto::Two).await?;
            view(&mut connection, url, connector).await
        };
        match tokio::time::timeout(connector.limits.connect_within, asked).await {
            Ok(Ok(map)) => return Ok(map),
            Ok(Err(error)) => last = Some(error),
            Err(_) => {
                last = Some(ServerError::Silent { address: address.clone(), after: connector.limits.connect_within });
            }
        }
    }
    Err(last.unwrap_or_else(|| ServerError::Closed { address: Address::new("?", 0) }))
}

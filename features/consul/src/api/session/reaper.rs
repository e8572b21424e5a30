//! The leader ends sessions whose checks fail, and frees the keys of those whose TTL has expired.

use super::record::{self, Session};
use crate::api::blocking;
use crate::api::error::{Error, Result};
use crate::api::kv::layout::{HELD, SESSION};
use crate::registry::RegistryApi;

use futures_util::FutureExt;
use regrow_store::{RangeRequest, Store, WatchRequest};
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

/// Least time between two looks at all sessions.
const PAUSE: Duration = Duration::from_millis(100);
/// The pause after an error of the store.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Runs until it is dropped. Two at once do no harm.
pub async fn reap(store: &dyn Store, registry: &RegistryApi) {
    loop {
        let Err(error) = follow(store, registry).await;
        tracing::debug!("cannot look after the sessions of Consul's API: {error}");
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

async fn follow(store: &dyn Store, registry: &RegistryApi) -> Result<Infallible> {
    let mut watch = store.watch(WatchRequest::prefix(SESSION)).await?;
    let mut catalogs = registry.catalogs();
    loop {
        let sessions = sweep(store, registry).await?;
        loop {
            tokio::time::sleep(PAUSE).await;
            let mut item = tokio::select! {
                item = watch.next() => Some(item),
                Ok(()) = catalogs.changed(), if !sessions.is_empty() => None,
            };
            let catalog = catalogs.borrow().clone();
            let is_due = item.is_some() || sessions.iter().any(|session| session.failed_check(&catalog).is_some());
            while let Some(next) = item {
                next.ok_or_else(|| Error::failed("the watch has ended"))??;
                item = watch.next().now_or_never();
            }
            if is_due {
                break;
            }
        }
    }
}

/// Ends what is to be ended. Returns the sessions that it found.
async fn sweep(store: &dyn Store, registry: &RegistryApi) -> Result<Vec<Session>> {
    let (_, found) = blocking::read(store, [SESSION, HELD].map(RangeRequest::prefix)).await?;
    let [sessions, held] = <[_; 2]>::try_from(found).map_err(|_| Error::failed("the store left out a range"))?;
    let sessions: Vec<Session> = sessions.iter().filter_map(Session::read).collect();
    // A session from another node may name a check that this catalog does not have yet.
    registry.catch_up().await?;
    let catalog = registry.catalogs().borrow().clone();
    let mut ended: BTreeSet<&str> = held.iter().filter_map(record::holder_and_key).map(|(id, _)| id).collect();
    for session in &sessions {
        match session.failed_check(&catalog) {
            Some(check) => {
                tracing::info!(
                    "session {} has ended: check {check} on {} is critical or gone",
                    session.id,
                    session.node
                );
                ended.insert(&session.id)
            }
            None => ended.remove(session.id.as_str()),
        };
    }
    for id in ended {
        record::end(store, id).await?;
    }
    Ok(sessions)
}

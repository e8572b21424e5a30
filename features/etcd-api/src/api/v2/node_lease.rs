//! The leases of nodes with a time to live.
//!
//! This API grants a lease for each node with a `ttl`, and recognises it by its id. Nodes below a directory with a
//! lease are attached to that lease, unless their own ends sooner. So one revision removes the whole directory.

use std::{
    hash::{BuildHasher, RandomState},
    sync::atomic::{AtomicU64, Ordering},
};

use regrow_store::{
    Error, LeaseGrantRequest, LeaseGrantResponse, LeaseId, LeaseTimeToLiveRequest, Store, limits::LEASE_TTL_SECONDS_MIN,
};

use super::{node::Life, state::State};

/// The upper 16 bits in the id of a lease for one node: "v2".
const OURS: i64 = 0x7632;

/// A lease with less time left is not reused for its node: it could end before it is renewed.
const LEFT_SECONDS_MIN: i64 = 2;

/// Generates ids for leases.
#[derive(Debug, Default)]
pub(super) struct LeaseIds {
    state: RandomState,
    next: AtomicU64,
}

impl LeaseIds {
    fn next(&self) -> LeaseId {
        let hash = self.state.hash_one(self.next.fetch_add(1, Ordering::Relaxed));
        LeaseId(OURS << 48 | (hash >> 16) as i64)
    }
}

/// The lease for a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct NodeLease {
    pub(super) lease: LeaseId,
    /// The node already has it: it must be renewed after the node is written.
    pub(super) is_kept: bool,
    /// The lease of the directories above that ends first. Directories that the write creates get it.
    pub(super) inherited: LeaseId,
    /// The node's own time to live.
    pub(super) life: Option<Life>,
}

/// Chooses the lease for a write. Grants at most one, however often the write is tried.
#[derive(Debug, Default)]
pub(super) struct LeaseChooser {
    granted: Option<LeaseGrantResponse>,
}

impl LeaseChooser {
    /// The lease for a node that lives for `ttl` seconds, or until it is deleted.
    pub(super) async fn choose(
        &mut self,
        store: &dyn Store,
        ids: &LeaseIds,
        ttl: Option<u64>,
        state: &State,
    ) -> Result<NodeLease, Error> {
        let above = state.leases_above();
        let mut soonest: Option<(i64, LeaseId)> = None;
        for lease in &above {
            let asked = store.lease_time_to_live(LeaseTimeToLiveRequest { id: *lease, keys: false }).await;
            match asked {
                Ok(found) => soonest = soonest.into_iter().chain([(found.ttl, *lease)]).min(),
                // It is ending now: the directory will be gone when this write is tried.
                Err(Error::LeaseNotFound(_)) => {}
                Err(error) => return Err(error),
            }
        }
        let inherited = soonest.map_or(LeaseId::NONE, |(_, lease)| lease);
        let Some(ttl) = ttl else {
            return Ok(NodeLease { lease: inherited, is_kept: false, inherited, life: None });
        };
        let ttl = i64::try_from(ttl).unwrap_or(i64::MAX).max(LEASE_TTL_SECONDS_MIN);
        if let Some((left, lease)) = soonest.filter(|(left, _)| *left < ttl) {
            return Ok(NodeLease { lease, is_kept: false, inherited, life: Some(Life::new(left)) });
        }
        let had = state.here.file.as_ref().or(state.here.marker.as_ref()).map(|kv| kv.lease);
        if let Some(lease) = had.filter(|lease| is_ours(*lease) && !above.contains(lease)) {
            match store.lease_time_to_live(LeaseTimeToLiveRequest { id: lease, keys: false }).await {
                Ok(found) if found.granted_ttl == ttl && found.ttl >= LEFT_SECONDS_MIN => {
                    return Ok(NodeLease { lease, is_kept: true, inherited, life: Some(Life::new(ttl)) });
                }
                Ok(_) | Err(Error::LeaseNotFound(_)) => {}
                Err(error) => return Err(error),
            }
        }
        let granted = match self.granted {
            Some(granted) => granted,
            None => grant(store, ids, ttl).await?,
        };
        self.granted = Some(granted);
        Ok(NodeLease { lease: granted.id, is_kept: false, inherited, life: Some(Life::new(granted.ttl)) })
    }

    /// Revokes the granted lease if no node uses it.
    pub(super) async fn give_back(self, store: &dyn Store) {
        if let Some(granted) = self.granted {
            release(store, granted.id).await;
        }
    }
}

async fn grant(store: &dyn Store, ids: &LeaseIds, ttl: i64) -> Result<LeaseGrantResponse, Error> {
    loop {
        // A random id of 48 bits is hardly ever taken. The next try uses another one.
        match store.lease_grant(LeaseGrantRequest { id: ids.next(), ttl }).await {
            Err(Error::LeaseExists(_)) => {}
            other => return other,
        }
    }
}

/// Revokes a lease for one node when it has no keys left. An error is only logged, because the lease also expires by
/// itself.
pub(super) async fn release(store: &dyn Store, lease: LeaseId) {
    if !is_ours(lease) {
        return;
    }
    let ended = match store.lease_time_to_live(LeaseTimeToLiveRequest { id: lease, keys: true }).await {
        Ok(found) if found.keys.is_empty() => store.lease_revoke(lease).await.map(drop),
        Ok(_) => Ok(()),
        Err(error) => Err(error),
    };
    match ended {
        Ok(()) | Err(Error::LeaseNotFound(_)) => {}
        Err(error) => tracing::warn!(%lease, %error, "a lease that nothing hangs on was not ended"),
    }
}

fn is_ours(lease: LeaseId) -> bool {
    lease.0 >> 48 == OURS
}

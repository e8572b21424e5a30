//! Spreads what is revoked: `keys/ca.crl` of the machine where the authority is, through the store, to all agents.
//!
//! **Flow.** Whoever has a newer list than the store puts it there; whoever has an older one takes it from there, and the
//! TLS reloader finds the changed file. So `regrow key revoke` needs no agent and no network, and yet reaches all.
//!
//! **Guarantees.** A list is taken only if an authority that this node believes has signed it, and only if its number is
//! higher than that of the node's own: who can write to the store can neither revoke nor bring back. If two nodes
//! revoke at the same time, a node with the authority's key signs a list with the entries of both.

use crate::background::{Task, Ticker};
use regrow_client::exit::Failure;
use regrow_client::keys::{CA, CA_KEY, CRL, Folder, RevocationLists, revocation};
use regrow_store::{PutRequest, RangeRequest, Store, WatchRequest};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// Where the newest list is.
const KEY: &str = "/regrow/access/revoked";
/// Interval between two checks of the file, and between two tries while the store is down.
const POLL: Duration = Duration::from_secs(1);
/// Longest list that is taken: some thousands of certificates.
const LIST_BYTES_MAX: usize = 1 << 20;

pub(super) fn task(folder: Folder, store: Arc<dyn Store>) -> Task {
    Task::new("revocation", (folder, store), run).every(POLL)
}

async fn run((folder, store): (Folder, Arc<dyn Store>), mut ticker: Ticker) {
    loop {
        let result = spread(&folder, &*store, &mut ticker).await;
        if let Some(why) = ticker.report(&result) {
            tracing::warn!("revoked certificates are not distributed: {why}");
        }
        if result.is_err() {
            ticker.tick().await;
        }
    }
}

/// Brings file and store to the same, then waits until one of them changes.
async fn spread(folder: &Folder, store: &dyn Store, ticker: &mut Ticker) -> Result<(), String> {
    let text = |error: regrow_store::Error| error.to_string();
    let mut watch = store.watch(WatchRequest::key(KEY)).await.map_err(text)?;
    let stamp = folder.stamp();
    exchange(folder, store).await?;
    ticker.report(&Ok::<_, String>(()));
    loop {
        tokio::select! {
            item = watch.next() => return item.map(|item| item.map(drop)).unwrap_or(Ok(())).map_err(text),
            () = ticker.tick() => {
                if folder.stamp() != stamp {
                    return Ok(());
                }
            }
        }
    }
}

/// Gives the store this node's revocation list, or takes the store's, whichever is newer.
pub async fn exchange(folder: &Folder, store: &dyn Store) -> Result<(), String> {
    let found = store.range(RangeRequest::key(KEY)).await.map_err(|error| error.to_string())?;
    let theirs = found.kvs.first().map_or(&b""[..], |kv| &kv.value);
    if let Some(ours) = compare(folder, theirs).map_err(|failure| failure.to_string())? {
        store.put(PutRequest::new(KEY, ours)).await.map_err(|error| error.to_string())?;
    }
    Ok(())
}

/// Whether the store has the list with this number, or a later one.
pub(super) async fn is_spread(store: &dyn Store, number: u64) -> Result<bool, String> {
    let found = store.range(RangeRequest::key(KEY)).await.map_err(|error| error.to_string())?;
    Ok(found.kvs.first().and_then(|kv| RevocationLists::read(&kv.value).ok()).is_some_and(|it| it.number() >= number))
}

/// Takes what the store has, if it is newer; returns our own if that is.
pub(crate) fn compare(folder: &Folder, theirs: &[u8]) -> Result<Option<String>, Failure> {
    let lock = folder.lock()?;
    let ours = folder.read_if_there(CRL)?.unwrap_or_default();
    let believed = regrow_client::keys::certificates(&folder.path(CA))?;
    let (own, serials) =
        RevocationLists::read(ours.as_bytes()).map(|it| (it.number(), it.serials())).unwrap_or_default();
    let would_lose = |other: &RevocationLists| {
        let [ours, theirs] = [serials.clone(), other.serials()].map(BTreeSet::from_iter);
        own >= other.number() && !ours.is_superset(&theirs) || own <= other.number() && !theirs.is_superset(&ours)
    };
    let new = if theirs.len() > LIST_BYTES_MAX { None } else { RevocationLists::read(theirs).ok() };
    let new = new.filter(|lists| !lists.is_empty()).map(|lists| lists.signed_by(&believed));
    match new {
        // Two that do not believe each other must not go on putting theirs in its place.
        Some(lists) if lists.is_empty() => {
            let hint = "copy keys/ca.pem from the node that has the authority";
            Err(Failure::failed(format!(
                "the revocation list at {KEY} was issued by an authority that is not in this node's ca.pem: {hint}"
            )))
        }
        Some(lists) if folder.path(CA_KEY).exists() && would_lose(&lists) => {
            drop(lock);
            revocation::extend(folder, lists.serials(), lists.number())?;
            folder.read_if_there(CRL)
        }
        Some(lists) if lists.number() > own => {
            folder.write(CRL, &lists.pem())?;
            tracing::info!("certificates were revoked: installed revocation list {}", lists.number());
            Ok(None)
        }
        Some(lists) if lists.number() == own => Ok(None),
        _ => Ok((own > 0).then_some(ours)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use regrow_client::keys::{Authority, revoked_serials};

    #[test]
    fn revocations_on_two_nodes_are_merged() {
        let place = tempfile::tempdir().expect("a folder");
        let folder = Folder::at(place.path().to_owned());
        let (authority, own) = Authority::create().expect("made");
        folder.write(CA, &own.certificate).and(folder.write(CA_KEY, &own.key)).expect("written");
        for number in [4, 5, 6] {
            folder.write(CRL, &authority.revoke(&[vec![1]], 5).expect("signed")).expect("written");
            let theirs = authority.revoke(&[vec![2]], number).expect("signed");
            let merged = compare(&folder, theirs.as_bytes()).expect("compared").expect("the store gets it");
            assert_eq!(revoked_serials(&folder.path(CRL)), Ok((vec![vec![1], vec![2]], number.max(5) + 1)));
            assert_eq!(compare(&folder, merged.as_bytes()), Ok(None));
        }
    }
}

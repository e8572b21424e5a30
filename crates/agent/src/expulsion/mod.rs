//! Expels a node when all of its certificates are revoked: its tokens end, and the other nodes change the gossip key.
//!
//! **Flow.** A node with the authority's key waits until the store refuses the revoked node, and adds a
//! [`Rotation`] to a record there. Each agent whose key it names derives the next key from that key and the rotation's salt.
//!
//! **Guarantees.** The store never has a key. The revoked node lacks the salt, and a reader of the store or of a backup lacks
//! the old key. A node that was off follows all rotations when it is back.

mod tokens;

pub use tokens::{detach_tokens, revoke_tokens, valid_tokens};

use crate::Agent;
use crate::api::membership::MembershipError;
use crate::background::{Task, Ticker};
use crate::gossip::GossipHandle;
use crate::json_key::JsonKey;
use regrow_client::credentials::Access;
use regrow_client::keys::{CRL, CertificateInfo, Folder, revoked_serials};
use regrow_gossip::wire::Key;
use regrow_gossip::{Input, Status};
use regrow_model::{Digest, Name, Standing, View};
use regrow_store::{RangeRequest, Store, WatchRequest};
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// Where the rotations are, the oldest first.
const ROTATIONS: &str = "/regrow/access/gossip-rotations";
/// Between two checks of the revocation list.
const POLL: Duration = Duration::from_millis(500);
/// Time from a revocation until the store has closed the node's connections: if this agent hosts it, and if not.
const SETTLE_HOSTED: Duration = Duration::from_millis(1_500);
const SETTLE: Duration = Duration::from_secs(10);
/// Time for gossip to find that a node with the old key does not answer.
const FAILED_MAX: Duration = Duration::from_secs(60);

/// One change of the gossip key.
#[derive(Serialize, Deserialize)]
struct Rotation {
    /// The fingerprint of the key that it replaces.
    replaces: Digest,
    salt: [u8; 32],
    /// The serial numbers of the newest certificates of the nodes that it expels.
    serials: BTreeSet<String>,
}

impl Rotation {
    /// The key that follows `key`, if this rotation replaces it.
    fn apply(&self, key: &Key) -> Option<Key> {
        if fingerprint(key) != self.replaces {
            return None;
        }
        let next = digest(&SHA256, &[&self.salt[..], key.as_bytes()].concat());
        Key::new(next.as_ref()).ok()
    }
}

fn fingerprint(key: &Key) -> Digest {
    Digest::of([b"fingerprint", key.as_bytes()])
}

/// The key that a node with `key` has after all rotations.
fn newest_key(key: Key, rotations: &[Rotation]) -> Key {
    rotations.iter().fold(key, |key, rotation| rotation.apply(&key).unwrap_or(key))
}

pub(crate) fn tasks(agent: &Agent, gossip: &GossipHandle, folder: &Folder, access: &Access) -> [Task; 2] {
    [
        Task::new("gossip-key", (agent.store.clone(), gossip.clone()), follow).every(Duration::from_secs(1)),
        Task::new("expulsion", (agent.clone(), gossip.clone(), folder.clone(), access.clone()), watch_revocations)
            .every(POLL),
    ]
}

async fn read(store: &dyn Store) -> Result<Vec<Rotation>, String> {
    let found = store.range(RangeRequest::key(ROTATIONS)).await.map_err(|error| error.to_string())?;
    let parse = |value| serde_json::from_slice(value).map_err(|error| format!("{ROTATIONS}: {error}"));
    found.kvs.first().map_or(Ok(Vec::new()), |kv| parse(&kv.value))
}

/// Applies the rotations that this node has missed.
pub(crate) async fn catch_up(store: &dyn Store, gossip: &GossipHandle) -> Result<(), String> {
    let Some(own) = gossip.primary_key()? else { return Ok(()) };
    let next = newest_key(own.clone(), &read(store).await?);
    if next.as_bytes() != own.as_bytes() {
        gossip.replace_keys(&next).await?;
        tracing::info!("changed the gossip key, because a node was revoked");
    }
    Ok(())
}

async fn follow((store, gossip): (Arc<dyn Store>, GossipHandle), mut ticker: Ticker) {
    loop {
        let result = async {
            let mut watch = store.watch(WatchRequest::key(ROTATIONS)).await.map_err(|error| error.to_string())?;
            catch_up(&*store, &gossip).await?;
            ticker.report(&Ok::<_, String>(()));
            ticker.ran();
            watch.next().await.transpose().map(drop).map_err(|error| error.to_string())
        };
        let result: Result<(), String> = result.await;
        if let Some(why) = ticker.report(&result) {
            tracing::debug!("cannot follow the rotations of the gossip key: {why}");
        }
        ticker.tick().await;
    }
}

async fn watch_revocations((agent, gossip, folder, access): (Agent, GossipHandle, Folder, Access), mut ticker: Ticker) {
    let mut done = None;
    loop {
        let changed = std::fs::metadata(folder.path(CRL)).and_then(|file| file.modified()).ok();
        if let Some(at) = changed.filter(|_| changed != done) {
            let result = expel(&agent, &gossip, &folder, &access, at.elapsed().unwrap_or(SETTLE)).await;
            if let Some(why) = ticker.report(&result) {
                tracing::warn!("a revoked node is still a member of gossip: {why}");
            }
            match result {
                Ok(true) => done = changed,
                Ok(false) => {}
                Err(_) => ticker.tick_within(SETTLE).await,
            }
        }
        ticker.tick().await;
    }
}

/// Rotates the key for the revoked nodes that need it. `false`: it is too early.
async fn expel(
    agent: &Agent,
    gossip: &GossipHandle,
    folder: &Folder,
    access: &Access,
    age: Duration,
) -> Result<bool, String> {
    let (serials, number) = revoked_serials(&folder.path(CRL)).map_err(|failure| failure.to_string())?;
    if serials.is_empty() || folder.last_issued().is_none() {
        return Ok(true);
    }
    // A node of that name may have joined again while this one was off.
    crate::issued::fetch(&*agent.store, folder).await?;
    // Workers never had the key.
    let issued =
        Vec::from_iter(folder.issued_to_nodes().into_iter().map(|(_, info)| info).filter(|it| !it.is_of_worker()));
    let mut revoked = revoked_nodes(&issued, &serials);
    // A revoked node must not choose the salt.
    let has_work = !revoked.is_empty() && !revoked.contains_key(agent.node.as_str());
    let Some(key) = gossip.primary_key()?.filter(|_| has_work) else { return Ok(true) };
    let unchanged = JsonKey::read::<serde::de::IgnoredAny>(&agent.store, ROTATIONS.to_owned());
    let (mut unchanged, _) = unchanged.await.map_err(|error| error.to_string())?;
    let mut rotations = read(&*agent.store).await?;
    revoked.retain(|_, serial| !rotations.iter().any(|rotation| rotation.serials.contains(serial)));
    if revoked.is_empty() {
        return Ok(true);
    }
    let names: BTreeSet<String> = revoked.keys().cloned().collect();
    for node in names.iter().filter_map(|name| name.parse().ok()) {
        revoke_tokens(&agent.store, &node).await.map_err(|error| error.to_string())?;
        // A member would get the salt with all other keys.
        crate::store_members::expel_member(agent, access, &node).await?;
    }
    let is_ready = agent.inspect(move |it| is_ready(it.view(), it.node(), &names, age));
    if !is_ready.await.map_err(|error| error.to_string())??
        || !crate::revocation::is_spread(&*agent.store, number).await?
    {
        return Ok(false);
    }
    rotations.push(Rotation {
        replaces: fingerprint(&newest_key(key, &rotations)),
        salt: regrow_sys::random::random_bytes(),
        serials: revoked.values().cloned().collect(),
    });
    if !unchanged.write(&rotations).await.map_err(|error| error.to_string())? {
        return Ok(false);
    }
    revoked.keys().for_each(|name| tracing::info!("node {name} is revoked, and is expelled from gossip"));
    let _ = tokio::time::timeout(FAILED_MAX, force_leave(gossip, revoked.into_keys().collect())).await;
    Ok(true)
}

/// Whether the gossip key was changed because of the certificate with this serial number.
pub async fn is_finished(store: &dyn Store, serial: &str) -> Result<bool, String> {
    Ok(read(store).await?.iter().any(|rotation| rotation.serials.contains(serial)))
}

/// Marks members as left, so that nobody waits for them. Each must have failed first: one that answers would refute it.
async fn force_leave(gossip: &GossipHandle, mut names: BTreeSet<String>) -> Result<(), MembershipError> {
    while !names.is_empty() {
        let mut members = gossip.member_list().await?.members;
        members.retain(|member| names.contains(&member.name) && member.status != Status::Left);
        names = members.iter().map(|member| member.name.clone()).collect();
        for member in members.into_iter().filter(|member| member.status == Status::Failed) {
            gossip.command(Input::ForceLeave { name: member.name, prune: false }).await?;
        }
        tokio::time::sleep(POLL).await;
    }
    Ok(())
}

/// The nodes whose newest key is revoked together with all earlier ones, and the serial number of their newest certificate.
fn revoked_nodes(issued: &[CertificateInfo], serials: &[Vec<u8>]) -> BTreeMap<String, String> {
    let mut nodes: BTreeMap<String, String> = issued.iter().map(|it| (it.subject.clone(), it.serial.clone())).collect();
    let now = regrow_client::keys::now();
    nodes.retain(|node, _| {
        let own = || issued.iter().filter(|it| it.subject == *node);
        let is_revoked = |it: &CertificateInfo| serials.contains(&it.raw_serial);
        own().next_back().is_some_and(is_revoked) && own().all(|it| is_revoked(it) || it.until < now)
    });
    nodes
}

/// Whether the revoked nodes can no longer read the store. Errors: a member could not follow.
fn is_ready(view: &View, own: &Name, revoked: &BTreeSet<String>, age: Duration) -> Result<bool, String> {
    let stays = |name: &Name| !revoked.contains(name.as_str());
    let mut members = view.members.iter().filter(|(name, member)| stays(name) && member.standing == Standing::Alive);
    if let Some((name, _)) = members.find(|(_, member)| !member.agent) {
        return Err(format!(
            "{name} runs Serf, and cannot take a new gossip key from the store: write a new key into the key file of each member"
        ));
    }
    let settle = if view.nodes.get(own).is_some_and(|node| node.hosts_store) { SETTLE_HOSTED } else { SETTLE };
    Ok(age >= settle && !view.store_member_status.iter().any(|(name, status)| stays(name) && status.awaits_restart))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_follows_only_the_rotations_that_name_it() {
        let rotation =
            |key: &Key, salt| Rotation { replaces: fingerprint(key), salt: [salt; 32], serials: BTreeSet::new() };
        let [first, other] = [1, 2].map(|byte| Key::new(&[byte; 32]).expect("fits"));
        let mut rotations = vec![rotation(&first, 7)];
        let second = newest_key(first.clone(), &rotations);
        rotations.push(rotation(&second, 8));
        let newest = |key: &Key| newest_key(key.clone(), &rotations).to_base64();
        assert_eq!(newest(&first), newest(&second), "a node that was off catches up");
        assert!(![first.to_base64(), second.to_base64()].contains(&newest(&first)));
        assert_eq!(newest(&other), other.to_base64(), "a key that was set by hand stays");
    }
}

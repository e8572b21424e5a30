//! Repairs the keys that list the members that are alive, when other clients have changed them.
//!
//! **Flow.** The planner writes a member's key together with its record (`scheduler::member`). Any client with
//! permission for users' keys can change it, and add others. So one agent, the first by name among those alive,
//! compares the keys with the records at one revision, each [`PERIOD`]. Members whose names are not a [`Name`], such as
//! Serf's `web1.example.com`, have no record. Only this module writes their keys, from gossip.
//!
//! **Guarantees.** A key is put or deleted only if it and its record have not changed since they were read. A key whose
//! value is not that of a member belongs to another program, and stays.

use super::Agent;
use super::gossip::GossipHandle;
use crate::api::membership::TimedEvent;
use crate::background::{Task, Ticker};
use regrow_control::reconcile::Reconciler;
use regrow_gossip::{Event, Member, Status};
use regrow_model::observed::{self, Listing};
use regrow_model::{Name, Standing};
use regrow_store::{
    Compare, CompareOp, CompareTarget, DeleteRangeRequest, Error, KeyValue, Op, OpResponse, PutRequest, RangeRequest,
    Revision, Store, TxnRequest,
};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::broadcast::{self, error::RecvError};
use tokio::time::sleep;

/// How long a key may be wrong.
const PERIOD: Duration = Duration::from_secs(3);

/// The same for each member of a large cluster, because a comparison reads the keys of all.
const PERIOD_PER_MEMBER: Duration = Duration::from_millis(30);

/// Most keys under the prefix. If there are more, other programs use the prefix too, and reading it would cost too
/// much.
const KEYS_MAX: i64 = 10_000;

/// The prefix of members' records.
const RECORDS: &str = "/regrow/observed/member/";

pub(super) fn task(gossip: &GossipHandle, agent: &Agent, prefix: String) -> Task {
    Task::new("member-keys", (gossip.clone(), agent.clone(), prefix), run).every(PERIOD)
}

async fn run((gossip_handle, agent, under): (GossipHandle, Agent, String), mut ticker: Ticker) {
    let mut events = gossip_handle.events();
    // An agent that has just started does not know the other members yet.
    sleep(PERIOD).await;
    loop {
        let Ok(list) = gossip_handle.member_list().await else { return };
        let is_member = list.members.iter().any(|member| member.name == list.name && member.status == Status::Alive);
        let Ok((is_first, count)) = agent.inspect(|it| (is_first(it), it.view().members.len())).await else { return };
        if is_member
            && is_first
            && let Err(error) = repair(&*agent.store, &under, &list.members).await
        {
            tracing::debug!("the keys of members were not compared: {error}");
        }
        let next = async {
            sleep(PERIOD_PER_MEMBER.mul_f64(count as f64).saturating_sub(PERIOD)).await;
            ticker.tick().await;
        };
        tokio::select! {
            () = next => {}
            () = member_without_record(&mut events) => {}
        }
    }
}

/// Whether this agent is the one that repairs the keys. The others need not read them.
fn is_first(reconciler: &Reconciler) -> bool {
    let lists = |member: &observed::Member| {
        member.agent && !member.worker && member.standing == Standing::Alive && member.listing.is_some()
    };
    let first = reconciler.view().members.iter().find(|(_, member)| lists(member));
    first.is_some_and(|(name, _)| name == reconciler.node())
}

/// Returns after an event about a member without a record.
async fn member_without_record(events: &mut broadcast::Receiver<Arc<TimedEvent>>) {
    loop {
        match events.recv().await {
            Ok(event) => match &event.event {
                Event::Member { member, .. } if has_no_record(&member.name) => return,
                _ => {}
            },
            Err(RecvError::Lagged(_)) => return,
            Err(RecvError::Closed) => std::future::pending().await,
        }
    }
}

async fn repair(store: &dyn Store, under: &str, members: &[Member]) -> Result<(), Error> {
    let keys = RangeRequest { limit: KEYS_MAX, ..RangeRequest::prefix(under.to_owned()) };
    let success = vec![Op::Range(RangeRequest::prefix(RECORDS)), Op::Range(keys)];
    let request = TxnRequest { success, ..TxnRequest::default() };
    let answer = store.txn(request).await?;
    let [OpResponse::Range(records), OpResponse::Range(keys)] = &answer.responses[..] else { return Ok(()) };
    if keys.more {
        return Ok(());
    }
    for (key, Change { given, listing }) in changes(under, &records.kvs, &keys.kvs, members) {
        tracing::info!("repairing the key {key} of the list of members");
        let change = match &listing {
            Some(listing) => {
                let value = serde_json::to_vec(listing).expect("model types always serialise");
                Op::Put(PutRequest::new(key, value))
            }
            None => Op::DeleteRange(DeleteRangeRequest::key(key)),
        };
        store.txn(TxnRequest { compare: given, success: vec![change], failure: Vec::new() }).await?;
    }
    Ok(())
}

/// A repair of a key, and its conditions.
#[derive(Debug)]
struct Change {
    given: Vec<Compare>,
    /// The right value; `None`: the key is deleted.
    listing: Option<Listing>,
}

/// The repairs of all wrong keys.
fn changes(under: &str, records: &[KeyValue], keys: &[KeyValue], members: &[Member]) -> BTreeMap<String, Change> {
    let as_read = |key: &[u8], at| Compare::new(key.to_vec(), CompareOp::Equal, CompareTarget::ModRevision(at));
    let mut changes = BTreeMap::new();
    for kv in records {
        let Ok(record) = serde_json::from_slice::<observed::Member>(&kv.value) else { continue };
        let name = String::from_utf8_lossy(&kv.key[RECORDS.len()..]);
        let listing = Listing::of(&name, &record.address, &record.tags).filter(|_| record.standing == Standing::Alive);
        // Another agent may use another prefix.
        if let (Some(key), Some(listing)) = (record.listing.filter(|key| key.starts_with(under)), listing) {
            changes.insert(key, Change { given: vec![as_read(&kv.key, kv.mod_revision)], listing: Some(listing) });
        }
    }
    for member in members.iter().filter(|member| has_no_record(&member.name)) {
        let listing =
            Listing::of(&member.name, &member.address.to_string(), &member.tags.clone().into_iter().collect());
        if let (Status::Alive | Status::Leaving, Some(listing)) = (member.status, listing) {
            changes.insert(format!("{under}{}", member.name), Change { given: Vec::new(), listing: Some(listing) });
        }
    }
    let mut there: BTreeMap<String, Revision> = BTreeMap::new();
    for kv in keys {
        let Ok(key) = String::from_utf8(kv.key.to_vec()) else { continue };
        let found = serde_json::from_slice::<Listing>(&kv.value).ok();
        match changes.get(&key) {
            Some(wanted) if wanted.listing == found => drop(changes.remove(&key)),
            Some(_) => {}
            None if found.is_some_and(|found| key[under.len()..] == found.name) => {
                changes.insert(key.clone(), Change { given: Vec::new(), listing: None });
            }
            None => continue,
        }
        there.insert(key, kv.mod_revision);
    }
    for (key, change) in &mut changes {
        change.given.push(as_read(key.as_bytes(), there.get(key).copied().unwrap_or(Revision(0))));
    }
    changes
}

/// Whether a member has no record, and its name can be part of a key.
fn has_no_record(name: &str) -> bool {
    Name::new(name).is_err() && !name.is_empty() && !name.contains(|c: char| c == '/' || c.is_control())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(name: &str, status: Status) -> Member {
        Member {
            name: name.to_owned(),
            address: "10.0.0.1:7946".parse().expect("an address"),
            tags: Default::default(),
            status,
            suspect: false,
            incarnation: 1,
            versions: [0; 6],
            quarantined_until: None,
        }
    }

    /// Members of Serf, whose names are often host names, are listed while they are alive. Names that cannot be in a
    /// key are not listed. Members with a record are listed by it.
    #[test]
    fn host_names_are_listed() {
        let members = [
            member("web1.example.com", Status::Alive),
            member("WEB2", Status::Leaving),
            member("web3.example.com", Status::Failed),
            member("a/b", Status::Alive),
            member("a\nb", Status::Alive),
            member("n1", Status::Alive),
        ];
        let changes = changes("/members/", &[], &[], &members);
        assert_eq!(changes.keys().collect::<Vec<_>>(), ["/members/WEB2", "/members/web1.example.com"]);
        let kvs: Vec<KeyValue> = changes
            .into_iter()
            .map(|(key, change)| KeyValue {
                key: key.into(),
                value: serde_json::to_vec(&change.listing).expect("JSON").into(),
                ..KeyValue::default()
            })
            .collect();
        assert!(super::changes("/members/", &[], &kvs, &members).is_empty(), "they are right");
        let gone = super::changes("/members/", &[], &kvs, &[]);
        assert!(gone.len() == 2 && gone.values().all(|change| change.listing.is_none()), "{gone:?}");
    }
}

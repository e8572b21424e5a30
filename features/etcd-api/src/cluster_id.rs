//! The cluster's id, which all agents on a store tell their clients alike.

use regrow_agent::record_store::unavailable;
use regrow_agent::{Setup, when_available};
use regrow_client::exit::Failure;
use regrow_model::key::CLUSTER_ID;
use regrow_store::{
    Compare, CompareOp, CompareTarget, Error, Op, OpResponse, PutRequest, RangeRequest, RangeResponse, Store,
    TxnRequest,
};

/// The cluster's id for clients of the etcd API, which all agents on a store tell alike: the recorded one.
///
/// Without a record it is `own` if the store is hosted here. Otherwise it is what the store itself tells, so that clients
/// can change between its members and agents, and is recorded.
pub async fn cluster_id(Setup { agent, settings, listeners, .. }: &Setup, own: u64) -> Result<u64, Failure> {
    let store = &*agent.store;
    if let Some(endpoints) = &settings.store {
        let remote = settings.access.open(endpoints, "--store")?;
        let record = || async { record_cluster_id(store, remote.cluster().await?).await };
        return when_available(listeners, record).await.map_err(unavailable);
    }
    let found = when_available(listeners, || store.range(RangeRequest::key(CLUSTER_ID))).await.map_err(unavailable)?;
    Ok(recorded(&found).unwrap_or(own))
}

/// Records the id that a store tells, unless it has a record; the id in force.
pub(crate) async fn record_cluster_id(store: &dyn Store, told: u64) -> Result<u64, Error> {
    let value = serde_json::to_vec(&format!("{told:x}")).expect("a text always serialises");
    let request = TxnRequest {
        compare: vec![Compare::new(CLUSTER_ID, CompareOp::Equal, CompareTarget::Version(0))],
        success: vec![Op::Put(PutRequest::new(CLUSTER_ID, value))],
        failure: vec![Op::Range(RangeRequest::key(CLUSTER_ID))],
    };
    match store.txn(request).await?.responses.first() {
        Some(OpResponse::Range(found)) => Ok(recorded(found).unwrap_or(told)),
        _ => Ok(told),
    }
}

fn recorded(found: &RangeResponse) -> Option<u64> {
    let id: String = serde_json::from_slice(&found.kvs.first()?.value).ok()?;
    u64::from_str_radix(&id, 16).ok()
}

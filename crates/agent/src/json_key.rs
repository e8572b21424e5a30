//! A key with a JSON value that is changed by compare-and-swap.

use regrow_store::{
    Compare, CompareOp, CompareTarget, DeleteRangeRequest, Error, Op, PutRequest, RangeRequest, Revision, Store,
    TxnRequest,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::sync::Arc;

/// A key, and the revision at which it was last read or written here.
pub struct JsonKey {
    store: Arc<dyn Store>,
    key: String,
    revision: Revision,
}

impl JsonKey {
    /// Reads a key. A value that does not fit counts as missing.
    pub async fn read<T: DeserializeOwned>(store: &Arc<dyn Store>, key: String) -> Result<(JsonKey, Option<T>), Error> {
        let found = store.range(RangeRequest::key(key.clone())).await?.kvs.pop();
        let revision = found.as_ref().map_or(Revision(0), |found| found.mod_revision);
        let value = found.and_then(|found| {
            serde_json::from_slice(&found.value).inspect_err(|error| tracing::warn!("ignoring {key}: {error}")).ok()
        });
        Ok((JsonKey { store: store.clone(), key, revision }, value))
    }

    /// Replaces the value; `false`: somebody else has changed it.
    pub async fn write(&mut self, value: &impl Serialize) -> Result<bool, Error> {
        self.swap(Op::Put(put(self.key.clone(), value))).await
    }

    /// Deletes the key; `false`: somebody else has changed it.
    pub async fn delete(mut self) -> Result<bool, Error> {
        self.swap(Op::DeleteRange(DeleteRangeRequest::key(self.key.clone()))).await
    }

    async fn swap(&mut self, op: Op) -> Result<bool, Error> {
        let compare = vec![Compare::new(self.key.clone(), CompareOp::Equal, CompareTarget::ModRevision(self.revision))];
        let response = self.store.txn(TxnRequest { compare, success: vec![op], failure: Vec::new() }).await?;
        if response.succeeded {
            self.revision = response.revision;
        }
        Ok(response.succeeded)
    }
}

/// A request that puts a value as JSON.
pub fn put(key: String, value: &impl Serialize) -> PutRequest {
    PutRequest::new(key, serde_json::to_vec(value).expect("records always serialise"))
}

/// The keys under a prefix, without it, the oldest first.
pub async fn list(store: &dyn Store, prefix: &'static str) -> Result<Vec<String>, Error> {
    let mut all = store.range(RangeRequest { keys_only: true, ..RangeRequest::prefix(prefix) }).await?.kvs;
    all.sort_by_key(|kv| kv.create_revision);
    Ok(all.iter().map(|kv| String::from_utf8_lossy(&kv.key[prefix.len()..]).into_owned()).collect())
}

/// The values under a prefix, by the rest of their keys. Those that do not fit are left out.
pub async fn read_all<T: DeserializeOwned>(store: &dyn Store, prefix: &'static str) -> Result<Vec<(String, T)>, Error> {
    let (mut pages, mut all) = (regrow_store::Pages::of(store, prefix, Revision(0)), Vec::new());
    while let Some(kv) = pages.next().await? {
        let name = String::from_utf8_lossy(&kv.key[prefix.len()..]).into_owned();
        all.extend(serde_json::from_slice(&kv.value).ok().map(|value| (name, value)));
    }
    Ok(all)
}

//! Bounds what one caller keeps the agent busy with.
//!
//! A limit on the rate is not enough: one request can take seconds and tens of megabytes. So each caller has a few places in each
//! [`CostClass`], a request holds one while it is answered, and further requests of that caller wait. Other callers do not notice, and
//! neither do the caller's other lanes: a heartbeat never waits for a search.

use super::RequestContext;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, TryAcquireError};

/// The places of the callers that have requests under way.
static PLACES: Mutex<BTreeMap<(String, CostClass), Weak<Semaphore>>> = Mutex::new(BTreeMap::new());

/// KiB of responses that one caller may leave [unread](super::unread).
pub(super) const UNREAD_KIB_MAX: usize = 16 << 10;

/// Requests of a similar cost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CostClass {
    /// They cost little, and mostly wait.
    Small,
    /// They cost as much as the cluster holds, and are answered from memory.
    Report,
    /// The same, but they wait while the store or another node is down.
    Stored,
    /// The caller chooses their cost, as for a plan or a search.
    Chosen,
    /// A large body, beside the place of its request.
    LargeBody,
    /// A call of the etcd API that returns single keys, until its response is counted as unread.
    KeyResponse,
    /// The same for a call that may return many keys.
    RangeResponse,
    /// Not requests: each place is one KiB of an unread response.
    UnreadKib,
}

impl CostClass {
    fn places(self) -> usize {
        match self {
            CostClass::Small => 512,
            CostClass::UnreadKib => UNREAD_KIB_MAX,
            CostClass::KeyResponse => 16,
            CostClass::Report | CostClass::Stored | CostClass::RangeResponse => 8,
            CostClass::LargeBody => 2,
            CostClass::Chosen => 1,
        }
    }
}

/// One lane of one caller.
#[derive(Clone)]
pub struct Claim(Arc<Semaphore>);

impl Claim {
    /// `None`: the caller may apply a spec, and so could use up the machine anyway.
    pub fn new(context: &RequestContext, lane: CostClass) -> Option<Claim> {
        let caller = context.caller();
        if caller.may_apply() {
            return None;
        }
        let name = match context.from().remote {
            Some(remote) if caller.name() == "anonymous" => remote.ip().to_string(),
            _ => caller.account().unwrap_or(caller.name()).to_owned(),
        };
        let (key, mut all) = ((name, lane), PLACES.lock().unwrap_or_else(PoisonError::into_inner));
        if let Some(places) = all.get(&key).and_then(Weak::upgrade) {
            return Some(Claim(places));
        }
        all.retain(|_, places| places.strong_count() > 0);
        let places = Arc::new(Semaphore::new(lane.places()));
        all.insert(key, Arc::downgrade(&places));
        Some(Claim(places))
    }

    /// Waits for a place. It is free again when the result is dropped.
    pub async fn take(&self) -> OwnedSemaphorePermit {
        self.take_many(1).await
    }

    pub(super) fn try_take_many(&self, places: u32) -> Result<OwnedSemaphorePermit, TryAcquireError> {
        self.0.clone().try_acquire_many_owned(places)
    }

    pub(super) async fn take_many(&self, places: u32) -> OwnedSemaphorePermit {
        self.0.clone().acquire_many_owned(places).await.expect("it is never closed")
    }
}

//! Bounds what one caller keeps the agent busy with.
//!
//! A limit on the rate is not enough: one request can take seconds and tens of megabytes. So each caller has [`UNITS`], a
//! request holds some of them while it is answered, and further requests of that caller wait. Other callers do not notice.

use super::RequestContext;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

const UNITS: u32 = 128;

/// Bytes of a body that take one unit.
const UNIT_BYTES: u64 = 128 << 10;

/// Largest body of a caller with a share: half of its units.
pub(crate) const BODY_BYTES_MAX: u64 = UNITS as u64 / 2 * UNIT_BYTES;

/// The units of the callers that have requests under way.
static CALLERS: Mutex<BTreeMap<String, Weak<Semaphore>>> = Mutex::new(BTreeMap::new());

/// What a request costs, beside its body.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Cost {
    /// Little, or mostly waiting.
    Small,
    /// As much as the cluster or the store holds: eight at a time.
    Report,
    /// What the caller chooses, as for a plan or a search: one at a time.
    Chosen,
}

/// The part of its caller's share that one request needs.
#[derive(Clone)]
pub(crate) struct Claim {
    of_caller: Arc<Semaphore>,
    units: u32,
}

impl Claim {
    /// `None`: the caller may apply a spec, and so could use up the machine anyway.
    pub(crate) fn new(context: &RequestContext, cost: Cost, body_bytes: u64) -> Option<Claim> {
        let caller = context.caller();
        if caller.may_apply() {
            return None;
        }
        let units = match cost {
            Cost::Small => 1,
            Cost::Report => UNITS / 8,
            Cost::Chosen => UNITS / 2 + 1,
        };
        let for_body = u32::try_from(body_bytes / UNIT_BYTES).unwrap_or(UNITS);
        let name = match context.from().remote {
            Some(remote) if caller.name() == "anonymous" => remote.ip().to_string(),
            _ => caller.name().to_owned(),
        };
        Some(Claim { of_caller: units_of(name), units: units.saturating_add(for_body).min(UNITS) })
    }

    /// Waits for the units. They are free again when the result is dropped.
    pub(crate) async fn take(&self) -> OwnedSemaphorePermit {
        self.of_caller.clone().acquire_many_owned(self.units).await.expect("it is never closed")
    }
}

fn units_of(caller: String) -> Arc<Semaphore> {
    let mut all = CALLERS.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(units) = all.get(&caller).and_then(Weak::upgrade) {
        return units;
    }
    all.retain(|_, units| units.strong_count() > 0);
    let units = Arc::new(Semaphore::new(UNITS as usize));
    all.insert(caller, Arc::downgrade(&units));
    units
}

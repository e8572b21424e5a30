//! Saves the slots whose data is on this node, so that the next agent knows them without the store.

use crate::background::{Task, Ticker};
use regrow_model::{InstanceId, observed};
use regrow_node::LocalNode;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::watch;

/// Time until a write that failed is tried again.
const RETRY: Duration = Duration::from_secs(10);

/// See [`regrow_model::view::Local::data`].
pub(super) type DataSlots = BTreeMap<InstanceId, observed::Data>;

pub(super) fn task(world: LocalNode, slots: watch::Receiver<DataSlots>) -> Task {
    Task::new("data-slots", (world, slots), save).every(RETRY)
}

async fn save((world, mut slots): (LocalNode, watch::Receiver<DataSlots>), mut ticker: Ticker) {
    while slots.changed().await.is_ok() {
        let (world, newest) = (world.clone(), slots.borrow_and_update().clone());
        let saved = tokio::task::spawn_blocking(move || world.save_data_slots(&newest)).await;
        let saved = saved.map_err(std::io::Error::other).flatten();
        if let Some(error) = ticker.report(&saved) {
            tracing::warn!("cannot save which instances have their data on this node: {error}");
        }
        ticker.ran();
        if saved.is_err() {
            ticker.tick().await;
            slots.mark_changed();
        }
    }
}

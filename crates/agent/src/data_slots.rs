//! Saves the slots whose data is on this node, so that the next agent knows them without the store.

use regrow_model::{InstanceId, observed};
use regrow_node::World;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::watch;

/// Time until a write that failed is tried again.
const RETRY: Duration = Duration::from_secs(10);

/// See [`regrow_model::view::Local::data`].
pub(super) type DataSlots = BTreeMap<InstanceId, observed::Data>;

/// Saves each change, until the loop ends.
pub(super) async fn save(world: World, mut slots: watch::Receiver<DataSlots>) {
    while slots.changed().await.is_ok() {
        let (world, newest) = (world.clone(), slots.borrow_and_update().clone());
        if let Ok(Err(error)) = tokio::task::spawn_blocking(move || world.save_data_slots(&newest)).await {
            tracing::warn!("cannot save which instances have their data on this node: {error}");
            tokio::time::sleep(RETRY).await;
            slots.mark_changed();
        }
    }
}

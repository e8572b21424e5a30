//! Opens the queue of runs.

use crate::config::jobs::QueueLocation;
use regrow_queue::{Clock, Error, Queue, RedisQueue, StoreQueue};
use regrow_store::Store;
use std::sync::Arc;
use tokio::sync::watch;

/// The clock of queues and workers.
pub fn clock() -> Clock {
    Arc::new(regrow_node::clock::now)
}

/// Opens a queue. `store`: where it is if it is in a store; `moved`: told when that has gone to another place.
pub async fn open(
    place: &QueueLocation,
    store: Arc<dyn Store>,
    moved: watch::Receiver<u64>,
) -> Result<Arc<dyn Queue>, Error> {
    Ok(match place {
        QueueLocation::Store => Arc::new(StoreQueue::open_moving(store, clock(), moved).await?),
        QueueLocation::Redis(url) => Arc::new(RedisQueue::new(url.expose(), clock())?),
    })
}

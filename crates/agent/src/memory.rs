//! Returns the memory that a burst of changes has left free to the system.

use crate::{Agent, Task, Ticker};
use std::time::Duration;

/// More revisions than this in one period are a burst.
const QUIET_REVISIONS_MAX: i64 = 200;

pub(crate) fn task(agent: &Agent) -> Task {
    Task::new("memory", agent.clone(), run).every(Duration::from_secs(10))
}

async fn run(agent: Agent, mut ticker: Ticker) {
    let (revision, mut was_busy) = (|| agent.published.revision.borrow().0, false);
    loop {
        let before = revision();
        ticker.tick().await;
        let is_busy = revision() - before > QUIET_REVISIONS_MAX;
        if std::mem::replace(&mut was_busy, is_busy) && !is_busy {
            regrow_node::allocator::trim();
        }
    }
}

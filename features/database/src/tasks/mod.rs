//! The tasks of the agent.

pub(crate) mod leader;
pub(crate) mod store_access;
pub(crate) mod update;

use regrow_agent::{Agent, Ticker};
use regrow_model::View;
use std::time::Duration;

/// Least time between two rounds.
pub(crate) const GAP: Duration = Duration::from_millis(500);
/// The time between two rounds while nothing is to do for any database, and the view does not change.
const IDLE_PERIOD: Duration = Duration::from_secs(3_600);

/// Waits for the next round: at most `period` if the view `has_work`.
async fn next_round(
    agent: &Agent,
    ticker: &mut Ticker,
    period: Duration,
    has_work: fn(&View, &regrow_model::Name) -> bool,
) {
    let is_busy = || agent.inspect(move |reconciler| has_work(reconciler.view(), reconciler.node()));
    loop {
        let wait = if is_busy().await == Ok(true) { period } else { IDLE_PERIOD };
        ticker.tick_within(wait).await;
        if is_busy().await == Ok(true) {
            return;
        }
        ticker.ran();
    }
}

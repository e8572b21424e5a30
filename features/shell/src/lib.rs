//! `regrow shell`: a terminal or one command with the files or image, environment, secrets and user of a group. Jobs with `in`
//! use it too.
//!
//! **Flow.** The command sends one request whose body and response are streams of frames. The agent chooses a node
//! (`control::features::group::one_off`), and starts the command (`node::one_off`) or passes the frames on to that node's agent.
//!
//! **Guarantees.** The command is killed when its client is gone or silent, or its credentials end. Neither side keeps more
//! than a window of input or output. Design: `docs/design/0071-shell.md`.

mod api;
/// `regrow shell`.
pub mod cli;
mod frame;
mod masking;
mod session;

use regrow_agent::{Agent, Feature, Task, Ticker};
use std::time::Duration;

/// Interval between two attempts to remove what an earlier agent has left, while Docker does not answer.
const CLEAN_UP_RETRY: Duration = Duration::from_secs(10);

/// Starts the API.
pub fn start(agent: &Agent) -> Feature {
    let tasks = vec![Task::new("old-shells", agent.clone(), clean_up)];
    Feature { tasks, apis: vec![api::api(agent.clone())], ..Feature::default() }
}

async fn clean_up(agent: Agent, mut ticker: Ticker) {
    // A stopped Docker is reported where a group needs it.
    while agent.world.remove_old_one_offs().await.is_err() {
        ticker.tick_within(CLEAN_UP_RETRY).await;
    }
    ticker.ran();
    std::future::pending().await
}

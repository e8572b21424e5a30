//! Waits until a change of an app has worked or failed, and shows its steps. No other app holds it up.

mod groups;
mod output;
mod release;
mod sandbox_hint;
mod steps;

pub(super) use groups::groups;
pub use groups::until_settled;
pub use release::change;
pub(super) use release::{Purpose, run};

use regrow_client::connection::Client;
use regrow_client::exit::{Code, Failure};
use regrow_client::wait::Wait;
use serde::de::DeserializeOwned;
use std::time::Duration;
use steps::Steps;

const POLL: Duration = Duration::from_millis(100);
/// How long groups may take to become healthy outside a rollout. A rollout has the same limit.
const STALL_MAX: Duration = Duration::from_secs(900);

/// A `GET` that outlasts a restart of the agent.
async fn get<T: DeserializeOwned>(client: &Client, steps: &Steps, path: &str) -> Result<T, Failure> {
    let mut wait = Wait::without_limit().showing(|line| steps.note(line.trim_start()));
    wait.request(async || client.get(path).await).await.map_err(|failure| match failure.code {
        Code::Unreachable | Code::TimedOut => failure.with_hint("the change goes on: see `regrow status`"),
        _ => failure,
    })
}

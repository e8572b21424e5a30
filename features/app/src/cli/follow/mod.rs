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
use serde::de::DeserializeOwned;
use std::time::{Duration, Instant};
use steps::Steps;

const POLL: Duration = Duration::from_millis(100);
/// How long the agent may be away, as for a restart.
const OUTAGE_MAX: Duration = Duration::from_secs(60);
/// How long groups may take to become healthy outside a rollout. A rollout has the same limit.
const STALL_MAX: Duration = Duration::from_secs(900);

/// A `GET` that outlasts a restart of the agent.
async fn get<T: DeserializeOwned>(client: &Client, steps: &Steps, path: &str) -> Result<T, Failure> {
    let start = Instant::now();
    loop {
        match client.get(path).await {
            Err(Failure { code: code @ (Code::Unreachable | Code::TimedOut), message }) => {
                if start.elapsed() > OUTAGE_MAX {
                    return Err(Failure::new(code, format!("{message}\n  the change goes on: see `regrow status`")));
                }
                steps.waiting_for("the agent does not answer; the change goes on");
            }
            response => return response,
        }
        tokio::time::sleep(5 * POLL).await;
    }
}

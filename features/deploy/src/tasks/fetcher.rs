//! Fetches a deploy's branch: at its interval, and when a webhook or an operator asks.

use crate::context::{Context, Task};
use regrow_control::features::deploy::{Deploy, Fetched, Request};
use std::time::Duration;
use tokio::time::Instant;

/// The wait after the first failure. It doubles up to the interval, so that a push is not late for one lost packet.
const RETRY_MIN: Duration = Duration::from_secs(2);

pub(crate) async fn run(mut task: Task) -> Option<()> {
    let (mut due, mut retry) = (Instant::now(), RETRY_MIN);
    loop {
        let snapshot = task.next().await?;
        let Ok(deploy @ Deploy { wanted, state, .. }) = Deploy::of(&snapshot.view, &task.name) else { continue };
        if Instant::now() < due && state.fetches_done >= state.fetches_asked {
            continue;
        }
        let result = fetch(&task.context, deploy).await.map_err(|why| format!("node/{}: {why}", snapshot.node));
        let (settings, after, is_fetched) = (wanted.cause.clone(), state.head.clone(), result.is_ok());
        let is_recorded = task.submit(Request::Fetched { settings, after, asked: state.fetches_asked, result }).await;
        let interval = wanted.spec.interval.0;
        let wait = if is_fetched && is_recorded { interval } else { retry.min(interval) };
        (due, retry) = (Instant::now() + wait, if is_fetched && is_recorded { RETRY_MIN } else { 2 * wait });
    }
}

async fn fetch(context: &Context, deploy: Deploy<'_>) -> Result<Fetched, String> {
    let mirror = context.mirror(deploy.name);
    let head = mirror.fetch_branch(&context.remote(deploy.wanted).await?).await?;
    mirror.commits_since(deploy.state.head.as_ref(), &head).await
}

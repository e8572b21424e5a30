//! Fetches a deploy's branch: at its interval, and when a webhook or an operator asks.

use crate::Repositories;
use crate::client::GitError;
use regrow_app::context::Task;
use regrow_app_planner::{Deploy, Fetched, Reason, Request};
use regrow_model::app::{App, ReleaseId as CommitId};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The wait after the first failure. It doubles up to the interval, so that a push is not late for one lost packet.
const RETRY_MIN: Duration = Duration::from_secs(2);

/// Failures in a row that are not recorded, so that one bad answer of a forge opens no incident.
const SILENT_FAILURES: u32 = 2;

pub(crate) async fn run(mut task: Task, git: Arc<Repositories>) -> Option<()> {
    let mut due = Instant::now();
    let mut retry = RETRY_MIN;
    let mut failures = 0;
    loop {
        let snapshot = task.next().await?;
        let Ok(deploy @ Deploy(App { wanted, state, .. })) = Deploy::of(&snapshot.view, &task.name) else { continue };
        let Some(interval) = wanted.git().map(|spec| spec.interval.0) else { continue };
        if Instant::now() < due && state.fetches_done >= state.fetches_asked {
            continue;
        }
        let fetched = fetch(&git, deploy).await.map_err(|why| Reason(format!("node/{}: {why}", snapshot.node)));
        let settings = wanted.cause.clone();
        let after = state.head.clone();
        let is_fetched = fetched.is_ok();
        failures = if is_fetched { 0 } else { failures + 1 };
        let is_awaited = state.head.is_none() || state.fetches_done < state.fetches_asked;
        // Before the fetch is recorded, so that the previews are there when `regrow deploy sync --wait` ends.
        if let Ok((_, Some(heads))) = &fetched {
            task.submit(Request::Branches { settings: settings.clone(), heads: heads.clone() }).await;
        }
        let request =
            Request::Fetched { settings, after, asked: state.fetches_asked, result: fetched.map(|result| result.0) };
        let is_recorded = (is_awaited || !(1..=SILENT_FAILURES).contains(&failures)) && task.submit(request).await;
        let wait = if is_fetched && is_recorded { interval } else { retry.min(interval) };
        due = Instant::now() + wait;
        retry = if is_fetched && is_recorded { RETRY_MIN } else { 2 * wait };
    }
}

/// The new commits, and the branches that match `previews`.
async fn fetch(
    git: &Repositories,
    deploy: Deploy<'_>,
) -> Result<(Fetched, Option<BTreeMap<String, CommitId>>), GitError> {
    let mirror = git.mirror(deploy.name);
    let remote = git.remote(deploy.wanted).await?;
    let spec = remote.spec;
    let head = mirror.fetch_branch(&remote).await?;
    // The commits between two tags are no releases.
    let known = deploy.state.head.as_ref().filter(|old| spec.tag.is_none() || **old == head);
    let branches = match &spec.previews {
        Some(previews) => Some(mirror.list(&remote, "refs/heads/", &previews.branches).await?.into_iter().collect()),
        None => None,
    };
    Ok((mirror.commits_since(known, &head).await?, branches))
}

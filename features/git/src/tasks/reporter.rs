//! Sends verdicts to the forge, until it has taken them.

use crate::client::forge::{StatusError, Statuses};
use regrow_app::context::{Context, Task};
use regrow_app_planner::{Deploy, Request};
use regrow_backoff::Backoff;
use regrow_model::Name;
use regrow_model::app::App;
use regrow_model::app::Commit;
use regrow_node::clock::now;
use std::time::Duration;

/// The first and the longest wait after a failure.
const RETRY: Backoff = Backoff::secs(1, 60);
/// The longest `Retry-After` that is kept. GitHub's limits last an hour.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(3_600);
/// A verdict of this age is given up when it fails once more.
const AGE_MAX: Duration = Duration::from_secs(24 * 3_600);

pub(crate) async fn run(mut task: Task) -> Option<()> {
    let mut failures = 0_u32;
    loop {
        let snapshot = task.next().await?;
        let (Ok(deploy), Some(cluster)) = (Deploy::of(&snapshot.view, &task.name), &snapshot.view.cluster) else {
            continue;
        };
        if cluster.is_drill {
            continue;
        }
        let mut commits: Vec<&Commit> = deploy.state.commits.iter().rev().filter(|commit| commit.unreported).collect();
        // Each attempt begins with another commit, so that one which the forge refuses does not block the rest.
        let Some(first) = (failures as usize).checked_rem(commits.len()) else { continue };
        commits.rotate_left(first);
        let mut done = Vec::new();
        let mut failure = None;
        for commit in commits {
            match report(&task.context, &cluster.name, deploy, commit).await {
                Err(error) if now().since(commit.at) < AGE_MAX => {
                    failure = Some(error);
                    break;
                }
                _ => done.push((commit.info.id.clone(), commit.verdict)),
            }
        }
        let error = failure.as_ref().map(|error| format!("cannot set the status of commits: {error}"));
        if let Some(error) = error.as_ref().filter(|_| failures == 0) {
            tracing::warn!("deploy/{}: {error}", task.name);
        }
        task.submit(Request::Reported { done, error }).await;
        let Some(failure) = failure else {
            failures = 0;
            continue;
        };
        let backoff = RETRY.after(failures.saturating_add(1));
        failures = failures.saturating_add(1);
        tokio::time::sleep(failure.retry_after().unwrap_or_default().clamp(backoff, RETRY_AFTER_MAX)).await;
    }
}

async fn report(context: &Context, cluster: &Name, deploy: Deploy<'_>, commit: &Commit) -> Result<(), StatusError> {
    let App { name, wanted, .. } = *deploy;
    let Some(spec) = wanted.git() else { return Ok(()) };
    let Some(settings) = &spec.status else { return Ok(()) };
    let token = context.secret(wanted, "status.token", settings.token.as_ref().or(spec.token.as_ref())).await?;
    let token = token.ok_or(StatusError::NoToken)?;
    Statuses { spec, root: &wanted.root, settings, token, context: format!("regrow/{cluster}/{name}") }
        .set(commit)
        .await
}

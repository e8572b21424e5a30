//! Follows a release from a folder to its verdict, and then until the app works.

use crate::api::{AppDetails, Queued};
use regrow_client::connection::Client;
use regrow_client::exit::{Code, Failure, print, print_json, say};
use regrow_control::features::app::{DeployDetails, DeployError, Health};
use regrow_control::features::route::{RouteState, RouteStatus};
use regrow_model::Name;
use regrow_model::app::{Commit, Verdict};
use serde::de::DeserializeOwned;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

const POLL: Duration = Duration::from_millis(100);
/// Least time between two lines that differ only in their figures, as those of a canary do.
const FIGURES_GAP: Duration = Duration::from_secs(10);

/// How long the agent may be away, as for a restart.
const OUTAGE_MAX: Duration = Duration::from_secs(60);
/// How long a new domain may take to get its certificate.
const CERTIFICATE_WAIT_MAX: Duration = Duration::from_secs(60);
/// How long the groups may make no progress with a new secret. A rollout has the same limit.
const STALL_MAX: Duration = Duration::from_secs(900);

pub(super) async fn run(client: &Client, app: &Name, queued: &Queued, json: bool) -> Result<(), Failure> {
    let mut follower =
        Follower { client, app, last_line: String::new(), said_at: Instant::now(), canaries: BTreeSet::new() };
    let (Commit { info, verdict, reason, .. }, position) = follower.verdict(queued).await?;
    let is_running = matches!(verdict, Verdict::Deployed | Verdict::Unchanged);
    let failure = if is_running { follower.failure().await? } else { None };
    let routes = if is_running && failure.is_none() { follower.routes().await? } else { Vec::new() };
    let urls: Vec<&String> = routes.iter().flat_map(|route| &route.urls).collect();
    if json {
        print_json(&serde_json::json!({
            "app": app, "release": info.id, "verdict": verdict, "reason": reason, "urls": urls, "failure": failure
        }))?;
    }
    let id = info.id;
    let word = verdict.as_str();
    if !is_running {
        let reason = reason.replace('\n', "\n    ");
        return Err(Failure::failed(format!("release {id} was {word}: {reason}\n  {app} stays {position}")));
    }
    if let Some(why) = failure {
        let why = why.replace('\n', "\n    ");
        return Err(Failure::failed(format!("{app} fails with release {id} and its variables: {why}")));
    }
    say(format!("Release {id} is {word}."));
    for route in &routes {
        if route.state == RouteState::Starting {
            say(format!("warning: route/{0} does not serve yet; see `regrow explain route/{0}`", route.name));
        }
        route.problems.iter().for_each(|problem| say(format!("warning: route/{}: {problem}", route.name)));
    }
    match (json, urls.is_empty()) {
        (true, _) => {}
        (false, true) => say("It has no domain."),
        (false, false) => urls.iter().try_for_each(|url| print(&format!("{url}\n")))?,
    }
    Ok(())
}

struct Follower<'a> {
    client: &'a Client,
    app: &'a Name,
    last_line: String,
    said_at: Instant,
    /// The groups whose canary was seen without a verdict.
    canaries: BTreeSet<Name>,
}

impl Follower<'_> {
    /// Also waits for the end of a rollback, and returns the deploy's position then.
    async fn verdict(&mut self, queued: &Queued) -> Result<(Commit, String), Failure> {
        let start = Instant::now();
        let mut was_seen = false;
        loop {
            tokio::time::sleep(POLL).await;
            let deploy: DeployDetails = match self.get("deploys").await {
                // The agent may not have seen its own write yet.
                Err(failure) if failure.code == Code::NotFound && !was_seen && start.elapsed() < OUTAGE_MAX => continue,
                answer => answer?,
            };
            was_seen = true;
            for canary in deploy.canaries.iter().filter(|_| deploy.rollout.as_ref() == Some(&queued.commit)) {
                match &canary.verdict {
                    None => _ = self.canaries.insert(canary.group.clone()),
                    Some(_) if self.canaries.remove(&canary.group) => {
                        self.report(format!("group/{}: {}", canary.group, canary.summary));
                    }
                    Some(_) => {}
                }
            }
            match deploy.commits.iter().find(|commit| commit.info.id == queued.commit) {
                Some(own) if !own.verdict.is_pending() && deploy.rollout.as_ref() != Some(&queued.commit) => {
                    return Ok((own.clone(), deploy.status.position()));
                }
                None if Some(deploy.revision) >= queued.revision => {
                    return Err(Failure::failed(DeployError::NoCommit {
                        deploy: self.app.clone(),
                        digits: queued.commit.to_string(),
                    }));
                }
                Some(_) | None => deploy.status.notes.into_iter().take(1).for_each(|note| self.report(note)),
            }
        }
    }

    /// Waits for the groups that the verdict does not cover, and returns why one has failed.
    async fn failure(&mut self) -> Result<Option<String>, Failure> {
        self.said_at = Instant::now();
        loop {
            let AppDetails { health, groups_down, postponed, .. } = self.get("apps").await?;
            match health {
                Health::Healthy => {
                    postponed.iter().for_each(|update| say(format!("warning: {update}")));
                    for group in groups_down {
                        say(format!(
                            "warning: group/{group} has no healthy instance; see `regrow explain group/{group}`"
                        ));
                    }
                    return Ok(None);
                }
                Health::Waiting(why) if self.said_at.elapsed() < STALL_MAX => self.report(why),
                Health::Waiting(why) | Health::Failed(why) => return Ok(Some(why)),
            }
            tokio::time::sleep(2 * POLL).await;
        }
    }

    async fn routes(&mut self) -> Result<Vec<RouteStatus>, Failure> {
        let start = Instant::now();
        loop {
            let AppDetails { routes, .. } = self.get("apps").await?;
            match routes
                .iter()
                .find(|route| route.state == RouteState::Starting && start.elapsed() < CERTIFICATE_WAIT_MAX)
            {
                Some(route) => self.report(format!("route/{} waits for its certificate", route.name)),
                None => return Ok(routes),
            }
            tokio::time::sleep(5 * POLL).await;
        }
    }

    async fn get<T: DeserializeOwned>(&mut self, collection: &str) -> Result<T, Failure> {
        let app = self.app;
        let start = Instant::now();
        loop {
            match self.client.get(&format!("/api/{collection}/{app}")).await {
                Err(Failure { code: code @ (Code::Unreachable | Code::TimedOut), message }) => {
                    if start.elapsed() > OUTAGE_MAX {
                        return Err(Failure::new(
                            code,
                            format!("{message}\n  the release goes on: see `regrow deploy ls {app}`"),
                        ));
                    }
                    self.report("the agent does not answer; the release goes on".to_owned());
                }
                answer => return answer,
            }
            tokio::time::sleep(5 * POLL).await;
        }
    }

    fn report(&mut self, line: String) {
        let words = |line: &str| line.replace(|c: char| c.is_ascii_digit(), "");
        let is_update = !self.canaries.is_empty() && words(&line) == words(&self.last_line);
        if line != self.last_line && (!is_update || self.said_at.elapsed() >= FIGURES_GAP) {
            say(format!("  {line}"));
            self.last_line = line;
            self.said_at = Instant::now();
        }
    }
}

//! Follows a release to its verdict, and then until the app works.

use super::output::CommandOutput;
use super::sandbox_hint;
use super::{POLL, STALL_MAX, Steps, get};
use crate::cli::{choice, git};
use crate::wire::{Amended, AppDetails, BAD_REQUEST_ADVICE, NewChange, Queued, SiteResponse};
use regrow_app_planner::{AppError, DeployDetails, Health, Progress, Step};
use regrow_client::connection::Client;
use regrow_client::exit::{Code, Failure, print, print_json, say};
use regrow_client::plan::differences;
use regrow_client::wait::Wait;
use regrow_model::Name;
use regrow_model::app::{Commit, SiteRequest, Verdict};
use regrow_model::database::InstallationStep;
use regrow_proxy_planner::{RouteState, RouteStatus};
use serde_json::json;
use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

/// How long an agent may take to see what it has written itself.
const OWN_WRITE_WAIT_MAX: Duration = Duration::from_secs(60);
/// How long a new domain may take to get its certificate.
const CERTIFICATE_WAIT_MAX: Duration = Duration::from_secs(60);

/// How long a site may respond that its app is not there yet, as a front server in a container does.
const GATEWAY_WAIT_MAX: Duration = Duration::from_secs(30);

/// The command that has queued a release.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    Deploy,
    Amendment,
    Rollback,
}

struct Follower<'a> {
    client: &'a Client,
    app: &'a Name,
    queued: &'a Queued,
    purpose: Purpose,
    steps: Steps,
    /// The groups whose canary was seen without a verdict.
    canaries: BTreeSet<Name>,
    output: Option<CommandOutput>,
    warnings: Vec<String>,
}

/// Sends a change of settings, and follows its release.
pub async fn change(client: &Client, app: &DeployDetails, change: NewChange, json: bool) -> Result<(), Failure> {
    let change = NewChange { author: git::author(Path::new(".")), ..change };
    let Amended { queued } = client.post(&choice::route(app, "changes"), &change).await?;
    if let Some(queued) = queued {
        return run(client, &app.status.name, &queued, Purpose::Amendment, json).await;
    }
    let name = app.status.shown_name();
    say(format!("{name} has no healthy release yet. Its next deploy gets this change."));
    if json { print_json(&json!({"app": name, "release": null})) } else { Ok(()) }
}

pub(crate) async fn run(
    client: &Client,
    app: &Name,
    queued: &Queued,
    purpose: Purpose,
    json: bool,
) -> Result<(), Failure> {
    let start = Instant::now();
    let mut follower = Follower {
        client,
        app,
        queued,
        purpose,
        steps: Steps::new(),
        canaries: BTreeSet::new(),
        output: queued.at.map(|since| CommandOutput::new(queued.commands.clone(), since)),
        warnings: Vec::new(),
    };
    let (Commit { info, verdict, reason, .. }, details) = follower.verdict().await?;
    let is_running = matches!(verdict, Verdict::Deployed | Verdict::Unchanged);
    let is_checked = is_running && follower.may_check().await;
    let mut failure = if is_checked { follower.failure_of_groups().await? } else { None };
    // A change of domains touches no group.
    if purpose == Purpose::Amendment && verdict == Verdict::Deployed && queued.variables.is_empty() {
        follower.warnings.extend(failure.take());
    }
    let mut urls = Vec::new();
    if is_checked && failure.is_none() {
        let routes = follower.routes().await?;
        failure = follower.failure_of_sites(&routes).await;
        urls.extend(routes.into_iter().flat_map(|route| route.urls).filter(|_| failure.is_none()));
    }
    follower.steps.end();

    for database in &details.managed_databases {
        follower.warnings.extend(database.notes.iter().map(|note| format!("database {}: {note}", database.name)));
    }
    let app = details.status.shown_name();
    let id = info.id;
    if json {
        print_json(&json!({
            "app": app, "release": id, "verdict": verdict, "reason": reason, "urls": urls, "failure": failure,
            "variables": queued.variables, "warnings": follower.warnings
        }))?;
    }
    let word = verdict.as_str();
    if !is_running {
        let mut reason = reason.replace('\n', "\n    ");
        if let Some(hint) = sandbox_hint::for_output(&reason).filter(|_| details.sandbox.is_on()) {
            reason += &format!("\n  hint: {hint}");
        }
        return Err(Failure::failed(format!(
            "release {id} was {word}: {reason}\n  {app} stays {}",
            details.status.position()
        )));
    }
    if let Some(why) = failure {
        let why = why.replace('\n', "\n    ");
        return Err(Failure::failed(format!("{app} fails with release {id} and its variables: {why}")));
    }
    say(format!("  Done after {:.0} s", start.elapsed().as_secs_f32().ceil()));
    say(format!("Release {id} is {word}."));
    follower.warnings.iter().for_each(|warning| say(format!("warning: {warning}")));
    if json {
        return Ok(());
    }
    if urls.is_empty() && purpose == Purpose::Deploy {
        say("It has no domain. `regrow domain add` gives it one.");
    }
    urls.iter().try_for_each(|url| print(&format!("{url}\n")))
}

/// The problems of its route say more than the error of the request, above all for a certificate that has not come.
fn unreachable_site(url: &str, error: &str, route: Option<&RouteStatus>) -> String {
    let Some(route) = route else { return format!("cannot request {url}: {error}") };
    let why = match route.problems.first() {
        Some(problem) => problem,
        None if route.state == RouteState::Starting => "its certificate has not come yet",
        None => return format!("{url} does not serve: {error}\nthe release stays"),
    };
    format!(
        "{url} does not serve: {why}\nthe release stays, and Regrow keeps trying; see `regrow explain route/{}`",
        route.name
    )
}

impl Follower<'_> {
    /// Also waits for the end of a rollback.
    async fn verdict(&mut self) -> Result<(Commit, DeployDetails), Failure> {
        let id = &self.queued.commit;
        let mut details = self.first_details().await?;
        self.announce(&details);
        loop {
            let Some(own) = details.commits.iter().find(|commit| commit.info.id == *id) else {
                return Err(Failure::failed(AppError::NoCommit { deploy: self.app.clone(), digits: id.to_string() }));
            };
            let is_rolling = details.rollout.as_ref() == Some(id);
            // An earlier release has its old verdict until its rollout starts.
            let is_awaited = self.purpose == Purpose::Rollback && details.status.state == Progress::Deploying;
            if !own.verdict.is_pending() && !is_rolling && !is_awaited {
                if let Some(output) = &mut self.output {
                    output.finish(self.client, &self.steps).await;
                }
                return Ok((own.clone(), details));
            }
            if is_rolling {
                self.show_progress(&details).await;
            }
            match details.installation.as_ref().map(|installation| installation.step) {
                Some(InstallationStep::Fetching { done_bytes, total_bytes }) => {
                    let [done, total] = [done_bytes, total_bytes].map(|bytes| (bytes >> 20) as usize);
                    self.steps.counted("Fetching the database's programs, in MiB", done, total);
                }
                Some(InstallationStep::Unpacking) => self.steps.at("Unpacking the database's programs"),
                None => {}
            }
            details.status.notes.iter().take(1).for_each(|note| self.steps.waiting_for(note));
            tokio::time::sleep(POLL).await;
            details = self.details().await?;
        }
    }

    /// The agent may not have seen its own write yet.
    async fn first_details(&self) -> Result<DeployDetails, Failure> {
        let mut wait = Wait::up_to(OWN_WRITE_WAIT_MAX).showing(|line| self.steps.note(line));
        loop {
            let response = self.details().await;
            let is_behind = match &response {
                Ok(details) => Some(details.revision) < self.queued.revision,
                Err(failure) => failure.code == Code::NotFound,
            };
            if !is_behind || wait.pause("the agent has not seen the release yet").await.is_err() {
                return response;
            }
        }
    }

    fn announce(&self, details: &DeployDetails) {
        let Queued { commit, variables, unreached, .. } = self.queued;
        let title = if self.purpose == Purpose::Rollback { "Rolling back to release" } else { "Release" };
        say(format!("{title} {commit} of {}", details.status.shown_name()));
        let mut changes = self.queued.differences.clone();
        if !variables.is_empty() {
            say(format!("Changed variables: {}", Vec::from_iter(variables.iter().map(String::as_str)).join(", ")));
            // Each group would repeat them.
            let is_variable = |field: &str| {
                let name = field.strip_prefix("environment.").and_then(|rest| rest.split([':', '.']).next());
                name.is_some_and(|name| variables.contains(name))
            };
            changes.iter_mut().for_each(|change| change.fields.retain(|field| !is_variable(field)));
        }
        if !changes.is_empty() {
            say(differences(&changes).trim_end());
        }
        for group in unreached {
            let name = details.prefix().short(group);
            if details.databases.contains(group) {
                say(format!(
                    "The database {name} keeps its variables; `regrow env set --databases` restarts it with them."
                ));
            } else {
                say(format!("The group {name} keeps the values that the spec gives it."));
            }
        }
    }

    async fn show_progress(&mut self, details: &DeployDetails) {
        if let Some(output) = &mut self.output {
            match details.step {
                Some(Step::Files) | None => {}
                Some(Step::Commands) => {
                    self.steps.at("Running the release command");
                    output.show(self.client, &self.steps).await;
                }
                Some(Step::Instances { .. } | Step::RollingBack) => output.finish(self.client, &self.steps).await,
            }
        }
        match details.step {
            Some(Step::Files) if self.purpose == Purpose::Deploy => self.steps.at("Copying files to the nodes"),
            Some(Step::Instances { ready, wanted: wanted @ 1.. }) => {
                self.steps.counted("Starting instances", ready, wanted)
            }
            Some(Step::RollingBack) => self.steps.at("Rolling back"),
            Some(Step::Files | Step::Commands | Step::Instances { .. }) | None => {}
        }
        for canary in &details.canaries {
            let is_news = match canary.verdict {
                None => self.canaries.insert(canary.group.clone()),
                Some(_) => self.canaries.remove(&canary.group),
            };
            if is_news {
                self.steps.note(&format!("group/{}: {}", canary.group, canary.summary));
            }
        }
    }

    /// A token can permit a rollback and nothing else.
    async fn may_check(&self) -> bool {
        self.purpose != Purpose::Rollback || !self.running().await.is_err_and(|failure| failure.code == Code::Refused)
    }

    /// Waits for the groups that the verdict does not cover, and returns why one has failed.
    async fn failure_of_groups(&mut self) -> Result<Option<String>, Failure> {
        let mut last_reason = String::new();
        let mut changed_at = Instant::now();
        loop {
            let AppDetails { health, groups_down, postponed, settings, .. } = self.running().await?;
            match health {
                Health::Healthy => {
                    self.warnings.extend(postponed);
                    for group in groups_down {
                        self.warnings
                            .push(format!("group/{group} has no healthy instance; see `regrow explain group/{group}`"));
                    }
                    if settings.sizes.values().all(|size| *size == 0) && !settings.sizes.is_empty() {
                        self.warnings.push("all its groups have the size 0; `regrow scale` starts them".to_owned());
                    }
                    return Ok(None);
                }
                Health::Waiting(why) if changed_at.elapsed() < STALL_MAX => {
                    self.steps.at("Waiting for the other groups");
                    self.steps.waiting_for(&why);
                    if why != last_reason {
                        last_reason = why;
                        changed_at = Instant::now();
                    }
                }
                Health::Waiting(why) | Health::Failed(why) => return Ok(Some(why)),
            }
            tokio::time::sleep(2 * POLL).await;
        }
    }

    async fn routes(&mut self) -> Result<Vec<RouteStatus>, Failure> {
        let start = Instant::now();
        let is_starting = |route: &RouteStatus| route.state == RouteState::Starting;
        let mut routes = self.running().await?.routes;
        while routes.iter().any(is_starting) && start.elapsed() < CERTIFICATE_WAIT_MAX {
            self.steps.at("Getting the certificate");
            tokio::time::sleep(5 * POLL).await;
            routes = self.running().await?.routes;
        }
        for RouteStatus { name, state, problems, .. } in &routes {
            match state {
                RouteState::Starting => {
                    self.warnings.push(format!("route/{name} does not serve yet; see `regrow explain route/{name}`"))
                }
                RouteState::Empty => self.warnings.push(format!("route/{name} has no instance to send requests to")),
                _ => {}
            }
            self.warnings.extend(problems.iter().map(|problem| format!("route/{name}: {problem}")));
        }
        Ok(routes)
    }

    /// Requests each site. An error is a failure only if no check says that the site works.
    async fn failure_of_sites(&mut self, routes: &[RouteStatus]) -> Option<String> {
        routes.first()?;
        for SiteResponse { route, status, error, is_only_evidence } in self.visit().await {
            let Some(url) = routes.iter().find(|known| known.name == route).and_then(|known| known.urls.first()) else {
                continue;
            };
            if let Some(why) = error {
                // A domain is often added before DNS points to it, and a rollback must not fail for that.
                if self.purpose == Purpose::Deploy {
                    return Some(unreachable_site(url, &why, routes.iter().find(|known| known.name == route)));
                }
                self.warnings.push(format!("cannot request {url}: {why}"));
            }
            let Some(status) = status else { continue };
            let advice = match status {
                400 => BAD_REQUEST_ADVICE.to_owned(),
                _ if SiteRequest::is_error(status) => format!("see `regrow logs --app {}`", self.app),
                _ => continue,
            };
            let finding = format!("{url} responds with status {status}; {advice}");
            // An API with a check of its own may refuse a request without parameters.
            let is_broken = status >= 500 && self.purpose == Purpose::Deploy;
            if is_only_evidence || is_broken {
                return Some(finding);
            }
            self.warnings.push(finding);
        }
        None
    }

    async fn visit(&mut self) -> Vec<SiteResponse> {
        let start = Instant::now();
        loop {
            let responses: Vec<SiteResponse> =
                match self.client.post(&format!("/api/apps/{}/visit", self.app), &()).await {
                    Ok(responses) => responses,
                    Err(failure) => {
                        self.warnings.push(format!("its URLs were not requested: {failure}"));
                        Vec::new()
                    }
                };
            let is_starting = |site: &SiteResponse| site.is_only_evidence && matches!(site.status, Some(502..=504));
            if !responses.iter().any(is_starting) || start.elapsed() >= GATEWAY_WAIT_MAX {
                return responses;
            }
            self.steps.at("Waiting for the site");
            tokio::time::sleep(10 * POLL).await;
        }
    }

    async fn details(&self) -> Result<DeployDetails, Failure> {
        get(self.client, &self.steps, &format!("/api/deploys/{}", self.app)).await
    }

    async fn running(&self) -> Result<AppDetails, Failure> {
        get(self.client, &self.steps, &format!("/api/apps/{}", self.app)).await
    }
}

//! `--wait` of the commands that change a deploy.

use clap::Args;
use regrow_api::wire::Applied;
use regrow_app_planner::{DeployDetails, Progress};
use regrow_client::connection::Client;
use regrow_client::exit::{Code, Failure, print_json, say};
use regrow_client::wait::{Wait, WaitTimeout};
use std::time::Duration;

#[derive(Args)]
pub(super) struct WaitFlags {
    /// Wait for the verdicts, at most this long. The exit code is 1 if the last commit fails
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    wait: Option<Duration>,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
}

impl WaitFlags {
    /// Prints new verdicts until the deploy is idle. The branch's head must run then.
    pub(super) async fn run(&self, client: &Client, before: &DeployDetails, applied: &Applied) -> Result<(), Failure> {
        let Some(wait) = self.wait else { return if self.json { print_json(applied) } else { Ok(()) } };
        let mut waiting = Wait::up_to(wait);
        let name = &before.status.name;
        let path = format!("/api/deploys/{name}");
        let mut known = before.commits.clone();
        loop {
            let now: DeployDetails = waiting.request(async || client.get(&path).await).await?;
            for commit in now.commits.iter().rev().filter(|commit| !commit.verdict.is_pending()) {
                if !known
                    .iter()
                    .any(|old| (&old.info.id, old.verdict, old.at) == (&commit.info.id, commit.verdict, commit.at))
                {
                    say(format!("{} {}", commit.info.id, commit.summary()));
                }
            }
            if Some(now.revision) >= applied.revision && !now.fetching && now.status.state != Progress::Deploying {
                return self.json.then(|| print_json(&now)).transpose().and_then(|_| result(&now));
            }
            let why = now.status.notes.first().map_or("it fetches", String::as_str);
            if let Err(WaitTimeout) = waiting.pause(&format!("Waiting: {why}")).await {
                let wait = humantime::format_duration(wait);
                return Err(Failure::new(
                    Code::TimedOut,
                    format!("deploy {name} has not finished after {wait}: {why}"),
                ));
            }
            known = now.commits;
        }
    }
}

fn result(DeployDetails { status, head, commits, release, .. }: &DeployDetails) -> Result<(), Failure> {
    let on = if status.source.is_git() { "on " } else { "" };
    let failure = |code, why: &str| {
        Failure::new(code, format!("deploy {} stays {on}{}\n  {why}", status.name, status.position()))
    };
    match status.state {
        Progress::Unreachable => Err(failure(Code::Failed, &status.notes.join("\n  "))),
        Progress::Paused => Err(failure(Code::Refused, &status.notes.join("\n  "))),
        _ => match commits.iter().find(|commit| Some(&commit.info.id) == head.as_ref()) {
            Some(commit) if ![status.commit.as_ref(), release.as_ref()].contains(&Some(&commit.info.id)) => {
                let id = &commit.info.id;
                let verdict = commit.verdict.as_str();
                let reason = commit.reason.replace('\n', "\n  ");
                Err(failure(Code::Failed, &format!("{} {id} was {verdict}: {reason}", status.source.noun())))
            }
            _ => {
                say(format!("Deploy {} runs {}.", status.name, status.position()));
                Ok(())
            }
        },
    }
}

//! `regrow deploy diff`.

use crate::wire::{Diff, Revision};
use regrow_app_planner::DeployDetails;
use regrow_client::connection::Client;
use regrow_client::exit::{Code, Failure, plain, print, print_json, say};
use regrow_client::plan::differences;
use serde_json::json;

pub(super) async fn run(
    client: &Client,
    deploy: &DeployDetails,
    revision: &Revision,
    json: bool,
) -> Result<(), Failure> {
    // First, because it needs no git server.
    if !json && !deploy.drift.is_empty() {
        print(&format!("Changed by hand. Reverting would change:\n{}\n", differences(&deploy.drift)))?;
    }
    if !deploy.status.source.is_git() && revision.revision.is_none() {
        say("`regrow deploy --dry-run` in the app's folder shows what a new release would change.");
        return if json { print_json(&json!({"drift": deploy.drift})) } else { Ok(()) };
    }
    if deploy.build && revision.revision.is_none() {
        say("The changes of a commit are not known before it is built.");
        return if json { print_json(&json!({"drift": deploy.drift})) } else { Ok(()) };
    }
    let diff: Diff = client.post(&super::route(deploy, "diff"), revision).await?;
    let title = &format!("commit {}", diff.commit);
    if json {
        let Diff { commit, differences, refused, .. } = &diff;
        print_json(&json!({"commit": commit, "differences": differences, "refused": refused, "drift": deploy.drift}))?;
        return accepted(&diff, title);
    }
    show(&diff, title, false)
}

/// `title`: as `commit 3f9a1c07`.
pub(crate) fn show(diff: &Diff, title: &str, json: bool) -> Result<(), Failure> {
    if json {
        return print_json(diff).and_then(|()| accepted(diff, title));
    }
    accepted(diff, title)?;
    let title = title[..1].to_uppercase() + &title[1..];
    match diff.differences.as_slice() {
        [] => print(&format!("{title} would change nothing.\n")),
        all => print(&format!("{title} would change:\n{}\n", plain_lines(&differences(all)))),
    }
}

pub(crate) fn accepted(Diff { refused, .. }: &Diff, title: &str) -> Result<(), Failure> {
    let Some(why) = refused else { return Ok(()) };
    Err(Failure::new(Code::Refused, format!("{title} would be refused: {}", plain_lines(why))))
}

/// The text is from a branch that nobody may have reviewed yet.
pub(super) fn plain_lines(text: &str) -> String {
    text.lines().map(plain).collect::<Vec<_>>().join("\n")
}

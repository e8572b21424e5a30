//! `regrow deploy diff`.

use crate::api::{Diff, Revision};
use regrow_client::connection::Client;
use regrow_client::exit::{Code, Failure, plain, print, print_json};
use regrow_client::plan::differences;
use regrow_control::features::deploy::DeployDetails;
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
    let diff: Diff = client.post(&super::route(deploy, "diff"), revision).await?;
    if json {
        let Diff { commit, differences, refused } = &diff;
        print_json(&json!({"commit": commit, "differences": differences, "refused": refused, "drift": deploy.drift}))?;
        return accepted(&diff);
    }
    show(&diff, false)
}

pub(super) fn show(diff: &Diff, json: bool) -> Result<(), Failure> {
    if json {
        return print_json(diff).and_then(|()| accepted(diff));
    }
    accepted(diff)?;
    match diff.differences.as_slice() {
        [] => print(&format!("Commit {} would change nothing.\n", diff.commit)),
        all => print(&format!("Commit {} would change:\n{}\n", diff.commit, plain_lines(&differences(all)))),
    }
}

fn accepted(Diff { commit, refused, .. }: &Diff) -> Result<(), Failure> {
    let Some(why) = refused else { return Ok(()) };
    Err(Failure::new(Code::Refused, format!("commit {commit} would be refused: {}", plain_lines(why))))
}

/// The text is from a branch that nobody may have reviewed yet.
fn plain_lines(text: &str) -> String {
    text.lines().map(plain).collect::<Vec<_>>().join("\n")
}

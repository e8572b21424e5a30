//! `regrow deploy ls`.

use regrow_app_planner::DeployDetails;
use regrow_client::exit::{Failure, print, print_json, say};
use regrow_client::format;
use regrow_model::app::{Commit, Verdict};

/// Commits of each deploy in the list of all.
const RECENT: usize = 10;

pub(super) fn all(deploys: &[DeployDetails], json: bool) -> Result<(), Failure> {
    if json {
        return print_json(&deploys);
    }
    if deploys.is_empty() {
        say("Nothing is deployed. Run `regrow deploy` in an app's folder, or add a section `deploy` to the spec.");
    }
    print(&deploys.iter().map(|deploy| text(deploy, RECENT, 1)).collect::<Vec<_>>().join("\n"))
}

pub(super) fn one(deploy: &DeployDetails, json: bool) -> Result<(), Failure> {
    if json { print_json(deploy) } else { print(&text(deploy, usize::MAX, usize::MAX)) }
}

/// The newest `count` commits. Those that were not applied have `reason_lines` lines of their reason below them.
fn text(
    DeployDetails { status, git, commits, release, .. }: &DeployDetails,
    count: usize,
    reason_lines: usize,
) -> String {
    let source = if status.source.is_git() { git } else { "from a folder" };
    let mut out = format!("deploy/{}  {}  {}  {source}\n", status.name, status.state.as_str(), status.position());
    out.extend(status.notes.iter().map(|note| format!("  {note}\n")));
    let row = |Commit { info, verdict, at, .. }: &Commit| {
        let mark = if release.as_ref().or(status.commit.as_ref()) == Some(&info.id) { '*' } else { ' ' };
        vec![
            format!("{mark} {}", info.id),
            verdict.as_str().to_owned(),
            format::at(*at),
            info.author.clone(),
            info.subject.clone(),
        ]
    };
    let rows: Vec<_> = commits.iter().take(count).map(row).collect();
    let table = format::columns(
        &[&format!("  {}", status.source.noun().to_uppercase()), "VERDICT", "AT", "AUTHOR", "SUBJECT"],
        &rows,
    );
    let mut lines = table.split_inclusive('\n');
    out.extend(lines.next().filter(|_| !rows.is_empty()));
    for (line, commit) in lines.zip(commits) {
        out.push_str(line);
        if commit.verdict.is_bad() || commit.verdict == Verdict::Skipped {
            out.extend(commit.reason.lines().take(reason_lines).map(|line| format!("{:12}{line}\n", "")));
        }
    }
    out
}

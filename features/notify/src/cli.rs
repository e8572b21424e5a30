use crate::api::TargetStatus;
use crate::decide::Notice;
use clap::{Args, Subcommand};
use regrow_client::exit::{Failure, plain, print, print_json, say};
use regrow_client::format::{at, columns};
use regrow_client::target::Target;
use regrow_model::Name;

/// List open incidents and test notification targets
///
/// The targets are those in the spec's `notify`.
///
/// Examples:
///   regrow notify ls
///   regrow notify test ops
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Notify {
    #[command(subcommand)]
    verb: Verb,
    /// Print JSON
    #[arg(long, global = true)]
    json: bool,
}

#[derive(Subcommand)]
enum Verb {
    /// List the targets with their last errors and open incidents
    ///
    /// Example:
    ///   regrow notify ls --json
    #[command(verbatim_doc_comment)]
    Ls,
    /// Send a test message from the agent's node
    ///
    /// Example:
    ///   regrow notify test ops
    #[command(verbatim_doc_comment)]
    Test {
        /// The target's name in the spec
        name: Name,
    },
}

impl Notify {
    /// Runs the command.
    pub async fn run(self, target: &Target) -> Result<(), Failure> {
        let client = target.client()?;
        match self.verb {
            Verb::Ls => {
                let targets: Vec<TargetStatus> = client.get("/api/notify").await?;
                if self.json { print_json(&targets) } else { print(&tables(&targets)) }
            }
            Verb::Test { name } => {
                let notice: Notice = client.post(&format!("/api/notify/{name}/test"), &()).await?;
                say(format!("Sent a test message to {name}."));
                if self.json { print_json(&notice) } else { Ok(()) }
            }
        }
    }
}

fn tables(targets: &[TargetStatus]) -> String {
    let (mut rows, mut open) = (Vec::new(), Vec::new());
    for TargetStatus { name, kind, last_sent, failure, incidents } in targets {
        let error = plain(failure.as_ref().map_or("-", |failure| &failure.error));
        rows.push(vec![
            name.to_string(),
            kind.clone(),
            incidents.len().to_string(),
            last_sent.map_or("-".to_owned(), at),
            error,
        ]);
        for Notice { object, opened, events, summary, .. } in incidents {
            open.push(vec![object.to_string(), name.to_string(), at(*opened), events.to_string(), plain(summary)]);
        }
    }
    let table = columns(&["TARGET", "KIND", "OPEN", "LAST SENT", "ERROR"], &rows);
    if open.is_empty() {
        return table;
    }
    format!("{table}\n{}", columns(&["INCIDENT", "TARGET", "SINCE", "EVENTS", "LAST FAILURE"], &open))
}

use crate::api::{SilenceRequest, TargetStatus, UnsilenceRequest};
use crate::decide::{Notice, Silence};
use clap::{Args, Subcommand};
use regrow_client::exit::{Failure, plain, print, print_json, say};
use regrow_client::format::{at, columns};
use regrow_client::target::Target;
use regrow_model::duration::Span;
use regrow_model::{Kind, Name, Ref};
use std::time::Duration;

const SILENCES: &str = "/api/notify/silences";

/// List open incidents, silence them, and test notification targets
///
/// The targets are those in the spec's `notify`.
///
/// Examples:
///   regrow notify ls
///   regrow notify test ops
///   regrow notify silence node/n2 --for 2h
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
    /// Report no incidents of an object for a time
    ///
    /// An incident that is still open at the end is reported then. A new silence replaces that of the same object.
    ///
    /// Examples:
    ///   regrow notify silence group/web --for 30m
    ///   regrow notify silence cluster/shop --for 2h --reason 'moving the rack'
    #[command(verbatim_doc_comment)]
    Silence {
        /// KIND/NAME; the cluster stands for all objects
        object: Ref,
        /// How long, at most 31d
        #[arg(long = "for", value_name = "DURATION", value_parser = humantime::parse_duration)]
        length: Duration,
        /// Why, for the others in the team
        #[arg(long, value_name = "TEXT")]
        reason: Option<String>,
    },
    /// End a silence now
    ///
    /// Example:
    ///   regrow notify unsilence group/web
    #[command(verbatim_doc_comment)]
    Unsilence {
        /// KIND/NAME
        object: Ref,
    },
    /// List the silences
    ///
    /// Example:
    ///   regrow notify silences --json
    #[command(verbatim_doc_comment)]
    Silences,
}

impl Notify {
    /// Runs the command.
    pub async fn run(self, target: &Target) -> Result<(), Failure> {
        let client = target.client()?;
        match self.verb {
            Verb::Ls => {
                let targets: Vec<TargetStatus> = client.get("/api/notify").await?;
                if self.json {
                    return print_json(&targets);
                }
                print(&tables(&targets))?;
                let silences: Vec<Silence> = client.get(SILENCES).await?;
                if silences.is_empty() { Ok(()) } else { print(&format!("\n{}", silence_table(&silences))) }
            }
            Verb::Silences => {
                let silences: Vec<Silence> = client.get(SILENCES).await?;
                if self.json { print_json(&silences) } else { print(&silence_table(&silences)) }
            }
            Verb::Silence { object, length, reason } => {
                let request = SilenceRequest { object, length: Span(length), reason: reason.unwrap_or_default() };
                let silence: Silence = client.post(SILENCES, &request).await?;
                say(format!("Silenced {} until {}.", silence.object, at(silence.until)));
                if matches!(silence.object.kind, Kind::Node | Kind::Service) {
                    say("Groups and other services have incidents of their own, which are still reported.");
                }
                if self.json { print_json(&silence) } else { Ok(()) }
            }
            Verb::Unsilence { object } => {
                let silence: Silence = client.post("/api/notify/unsilence", &UnsilenceRequest { object }).await?;
                say(format!("Ended the silence of {}.", silence.object));
                if self.json { print_json(&silence) } else { Ok(()) }
            }
            Verb::Test { name } => {
                let notice: Notice = client.post(&format!("/api/notify/{name}/test"), &()).await?;
                say(format!("Sent a test message to {name}."));
                if self.json { print_json(&notice) } else { Ok(()) }
            }
        }
    }
}

fn silence_table(silences: &[Silence]) -> String {
    let row = |it: &Silence| vec![it.object.to_string(), at(it.until), plain(&it.by), plain(&it.reason)];
    columns(&["SILENCED", "UNTIL", "BY", "REASON"], &Vec::from_iter(silences.iter().map(row)))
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

use clap::{Args, Subcommand};
use regrow_client::context::{Context as Saved, LOCAL};
use regrow_client::exit::{Failure, print, print_json, say};
use regrow_client::keys::CLIENT;
use regrow_client::target::Target;
use regrow_model::Name;
use regrow_text::columns;
use serde::Serialize;

/// List your clusters, and choose the one that commands use
///
/// `regrow node add` saves a context: the addresses of a cluster and your credentials.
/// The context `local` is the agent on this machine.
///
/// Examples:
///   regrow context ls
///   regrow context use prod
///   regrow --context staging status
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Context {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    /// List contexts
    Ls {
        /// Print JSON instead of text
        #[arg(long)]
        json: bool,
    },
    /// Choose the context that commands use
    Use {
        /// Its name, or `local`
        name: Name,
    },
    /// Delete a context and its credentials. The cluster keeps running
    Rm {
        /// Its name
        name: Name,
    },
}

#[derive(Serialize)]
struct Line {
    name: String,
    current: bool,
    nodes: Vec<String>,
}

impl Context {
    /// Runs the command.
    pub fn run(self, target: &Target) -> Result<(), Failure> {
        match self.verb {
            Verb::Ls { json: true } => print_json(&lines()?)?,
            Verb::Ls { json: false } => {
                let mut rows = vec![["CONTEXT", "CURRENT", "NODES"].map(str::to_owned).to_vec()];
                let row = |it: Line| vec![it.name, if it.current { "*" } else { "" }.to_owned(), it.nodes.join(", ")];
                rows.extend(lines()?.into_iter().map(row));
                print(&columns(&rows))?;
            }
            Verb::Use { name } => {
                if name.as_str() != LOCAL {
                    Saved::open(&name)?;
                }
                Saved::set_current(name.as_str())?;
                say(format!("Commands use the context {name} now."));
            }
            Verb::Rm { name } => remove(name)?,
        }
        say_if_overridden(target);
        Ok(())
    }
}

/// Warns if commands in this folder and environment do not use the current context.
pub(super) fn say_if_overridden(target: &Target) {
    let Some(current) = Saved::current().ok().flatten().filter(|name| name.as_str() != LOCAL) else { return };
    let reason = match target {
        Target { context: Some(other), .. } if *other != current => "REGROW_CONTEXT",
        Target { context: Some(_), .. } => return,
        Target { agent: Some(_), .. } => "REGROW_AGENT",
        Target { data: Some(_), .. } => "REGROW_DATA",
        _ if std::path::Path::new(".regrow").exists() => "the folder ./.regrow",
        _ => return,
    };
    say(format!("Note: here, {reason} counts more than the current context."));
}

fn lines() -> Result<Vec<Line>, Failure> {
    let current = Saved::current()?.map_or(LOCAL.to_owned(), |name| name.to_string());
    let line = |name: &str, nodes| Line { name: name.to_owned(), current: name == current, nodes };
    let mut lines = vec![line(LOCAL, Vec::new())];
    for name in Saved::names()? {
        let routes = Saved::open(&name).inspect_err(|failure| say(failure)).map(|it| it.routes).unwrap_or_default();
        lines.push(line(name.as_str(), routes.agents.keys().map(Name::to_string).collect()));
    }
    Ok(lines)
}

fn remove(name: Name) -> Result<(), Failure> {
    // A damaged one can be removed too.
    let context = if Saved::names()?.contains(&name) { Saved::new(name) } else { Saved::open(&name) }?;
    let (certificate, path) = (context.folder.certificate(CLIENT), context.folder.as_path());
    super::add::recovery_key::set_aside(&context.folder)?;
    if Saved::current()?.as_ref() == Some(&context.name) {
        Saved::set_current(LOCAL)?;
    }
    std::fs::remove_dir_all(path)
        .map_err(|error| Failure::failed(format!("cannot remove {}: {error}", path.display())))?;
    say(format!("Deleted the context {}.", context.name));
    if let Ok((_, info)) = certificate {
        say(format!("If there are copies of it, run on a node: regrow key revoke {}", info.serial));
    }
    Ok(())
}

mod backend;
pub mod import;
mod run;
mod runner;

pub(super) use run::read_settings as read_confd_settings;
pub use run::with_two_dashes;

use clap::{Args, Subcommand};
use regrow_api::wire::RenderedTemplate;
use regrow_client::exit::{Failure, print, print_json};
use regrow_client::target::Target;
use regrow_control::status::Status;
use regrow_model::Name;

/// Show templates, or run those of confd
///
/// Examples:
///   regrow template ls
///   regrow template render haproxy
///   regrow template diff haproxy
///   regrow template run --confdir /etc/confd
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Template {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    /// List templates
    Ls {
        /// Print JSON instead of text
        #[arg(long)]
        json: bool,
    },
    /// Print the current output of a template
    Render {
        /// The template
        name: Name,
    },
    /// Print the difference between a template's output and the file on disk
    Diff {
        /// The template
        name: Name,
    },
    Run(Box<run::Run>),
}

impl Template {
    /// Runs the command.
    pub async fn run(self, target: &Target) -> Result<(), Failure> {
        match self.verb {
            Verb::Run(command) => command.run(target).await,
            Verb::Ls { json } => {
                let status: Status = target.client()?.get("/api/status").await?;
                if json { print_json(&status.templates) } else { print(&list(&status)) }
            }
            Verb::Render { name } => {
                let rendered: RenderedTemplate = target.client()?.get(&format!("/api/templates/{name}")).await?;
                let several = rendered.files.len() > 1;
                for file in &rendered.files {
                    if several {
                        print(&format!("==> {} <==\n", file.destination))?;
                    }
                    print(&file.content)?;
                }
                Ok(())
            }
            Verb::Diff { name } => {
                let rendered: RenderedTemplate = target.client()?.get(&format!("/api/templates/{name}")).await?;
                for file in &rendered.files {
                    let current = file.current.as_deref().unwrap_or("");
                    print(&unified(&file.destination, current, &file.content))?;
                }
                Ok(())
            }
        }
    }
}

fn list(status: &Status) -> String {
    let width = status.templates.iter().map(|template| template.name.as_str().len()).max().unwrap_or(0).max(8);
    let mut out = format!("{:<width$}  STATE    SET\n", "TEMPLATE");
    for template in &status.templates {
        let digest = template.digest.as_deref().unwrap_or("-");
        out.push_str(&format!("{:<width$}  {:<7}  {digest}\n", template.name.as_str(), template.state));
        if let Some(problem) = &template.problem {
            out.push_str(&format!("{:width$}    {}\n", "", problem.trim_end()));
        }
    }
    out
}

/// A unified diff with three lines around each change; empty when the texts are equal.
fn unified(name: &str, old: &str, new: &str) -> String {
    if old == new {
        return String::new();
    }
    similar::TextDiff::from_lines(old, new).unified_diff().header(name, &format!("{name} (rendered now)")).to_string()
}

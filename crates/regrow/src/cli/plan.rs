use super::replace_cluster::ReplaceCluster;
use clap::Args;
use regrow_api::wire::Applied;
use regrow_client::bundle;
use regrow_client::exit::{Failure, print, print_json, say};
use regrow_client::target::Target;
use regrow_control::apply::Difference;
use std::fmt::Write;
use std::path::PathBuf;

/// Show what would change and why, without changing it
///
/// With a spec, shows what `regrow apply` would change. Without one, shows what the
/// agent is about to do.
///
/// Examples:
///   regrow plan
///   regrow plan regrow.yaml
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Plan {
    /// The spec: a file, or a folder with *.yaml, *.yml and *.json files
    #[arg(value_name = "FILE")]
    file: Option<PathBuf>,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
}

impl Plan {
    pub(super) async fn run(self, target: &Target) -> Result<(), Failure> {
        let client = target.client()?;
        let Some(file) = &self.file else { return print_plan(&client.get("/api/plan").await?, self.json) };
        let bundle = bundle::read(file)?;
        print_plan(&client.post("/api/plan", &bundle).await?, self.json)?;
        if let Some(why) = ReplaceCluster::refusal(&client, &bundle, None).await? {
            say(format!("`regrow apply` would refuse this: {why}"));
        }
        Ok(())
    }
}

/// Prints a plan.
pub(super) fn print_plan(planned: &Applied, json: bool) -> Result<(), Failure> {
    if json {
        return print_json(planned);
    }
    let mut out = differences(&planned.differences);
    if !planned.actions.is_empty() {
        out.push_str(if out.is_empty() { "Next actions:\n" } else { "\nFirst actions:\n" });
    }
    for action in &planned.actions {
        let _ = writeln!(out, "  {:<8} {:<24} {}", action.verb, action.object, action.why);
    }
    if !planned.held.is_empty() {
        out.push_str(if out.is_empty() { "Held back:\n" } else { "\nHeld back:\n" });
    }
    for held in &planned.held {
        let _ = writeln!(out, "  {:<24} {}: {}", held.object, held.what, held.why);
    }
    print(if out.is_empty() { "Nothing to do: the cluster matches the spec.\n" } else { &out })
}

/// The differences between two specs, as text.
pub(super) fn differences(all: &[Difference]) -> String {
    all.iter().map(Difference::to_string).collect()
}

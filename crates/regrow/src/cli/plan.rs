use super::replace_cluster::ReplaceCluster;
use clap::Args;
use regrow_client::bundle;
use regrow_client::exit::{Failure, say};
use regrow_client::plan::print_plan;
use regrow_client::target::Target;
use std::path::{Path, PathBuf};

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
        let Some(file) = &self.file else {
            print_plan(&client.get("/api/plan").await?, self.json)?;
            if !self.json && Path::new("regrow.yaml").exists() {
                say("This is for the spec that was last applied. For your edits, run `regrow plan regrow.yaml`.");
            }
            return Ok(());
        };
        let bundle = bundle::read(file)?;
        print_plan(&client.post("/api/plan", &bundle).await?, self.json)?;
        if let Some(why) = ReplaceCluster::refusal(&client, &bundle, None).await? {
            say(format!("`regrow apply` would refuse this: {why}"));
        }
        Ok(())
    }
}

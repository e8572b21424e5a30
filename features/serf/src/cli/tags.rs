use clap::Args;
use regrow_api::wire::members::TagsChange;
use regrow_client::exit::Failure;
use regrow_client::target::Target;
use serde_json::{Map, Value};
use std::collections::BTreeMap;

/// Change the tags of this node
///
/// The change lasts until the agent restarts. For permanent tags, use `--tag` of
/// `regrow agent`.
///
/// Examples:
///   regrow serf tags --set role=web --set zone=2
///   regrow serf tags --delete zone
#[derive(Args)]
#[command(verbatim_doc_comment, arg_required_else_help = true)]
pub(super) struct Tags {
    /// Set this tag; can be repeated
    #[arg(long, value_name = "NAME=VALUE")]
    set: Vec<String>,
    /// Remove this tag; can be repeated
    #[arg(long, value_name = "NAME")]
    delete: Vec<String>,
}

impl Tags {
    pub(super) async fn run(self, target: &Target) -> Result<(), Failure> {
        let mut set = BTreeMap::new();
        for tag in &self.set {
            let (name, value) =
                tag.split_once('=').ok_or_else(|| Failure::usage(format!("--set: write `{tag}` as NAME=VALUE")))?;
            set.insert(name.to_owned(), value.to_owned());
        }
        let _: Map<String, Value> =
            target.client()?.post("/api/gossip/tags", &TagsChange { set, delete: self.delete }).await?;
        Ok(())
    }
}

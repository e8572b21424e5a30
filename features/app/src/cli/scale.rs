use super::choice::{AppChoice, route};
use super::follow;
use clap::Args;
use regrow_client::connection::Client;
use regrow_client::exit::Failure;
use regrow_model::Name;
use std::collections::BTreeMap;

/// Set the number of instances of the app's groups
///
/// The sizes outlast deploys and rollbacks, until `size` changes in the spec.
///
/// Examples:
///   regrow scale web=3 worker=1
///   regrow scale worker=0 --app staging-shop
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Scale {
    /// The groups with their sizes
    #[arg(required = true, value_name = "GROUP=N")]
    sizes: Vec<String>,
    #[command(flatten)]
    app: AppChoice,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
}

impl Scale {
    pub(super) async fn run(self, client: &Client) -> Result<(), Failure> {
        let mut sizes = BTreeMap::new();
        for word in &self.sizes {
            let (group, size) =
                parse(word).ok_or_else(|| Failure::usage(format!("`{word}` is not GROUP=N, such as web=3")))?;
            sizes.insert(group, size);
        }
        let app = self.app.find(client).await?;
        let applied = client.post(&route(&app, "scale"), &sizes).await?;
        follow::groups(client, &app, &Vec::from_iter(sizes.into_keys()), &applied, self.json).await
    }
}

fn parse(word: &str) -> Option<(Name, u32)> {
    let (group, size) = word.split_once('=')?;
    Some((Name::new(group).ok()?, size.parse().ok()?))
}

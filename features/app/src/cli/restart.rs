use super::choice::{AppChoice, route};
use super::follow;
use clap::Args;
use regrow_client::connection::Client;
use regrow_client::exit::{Failure, say};
use regrow_model::Name;

/// Replace the app's instances, a few at a time
///
/// A database restarts only if it is named, because its callers notice that.
/// The exit code is 1 if the new instances do not become healthy.
///
/// Examples:
///   regrow restart
///   regrow restart worker --app shop
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Restart {
    /// Only these groups
    groups: Vec<Name>,
    #[command(flatten)]
    app: AppChoice,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
}

impl Restart {
    pub(super) async fn run(self, client: &Client) -> Result<(), Failure> {
        let app = self.app.find(client).await?;
        let applied = client.post(&route(&app, "restart"), &self.groups).await?;
        for database in app.databases.iter().filter(|_| self.groups.is_empty()) {
            let name = app.prefix().short(database);
            say(format!("The database {name} keeps running; `regrow restart {name}` restarts it."));
        }
        follow::groups(client, &app, &self.groups, &applied, self.json).await
    }
}

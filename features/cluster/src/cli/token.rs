use crate::wire::{CreatedToken, TOKENS, TokenLine, TokenRequest};
use clap::Args;
use regrow_client::exit::{Failure, plain, print, print_json, say};
use regrow_client::format::at;
use regrow_client::target::Target;
use regrow_model::Name;
use regrow_text::{columns, counted};
use std::time::Duration;

/// Create a token with which a machine joins the cluster
///
/// The token names some nodes and pins the cluster's certificate authority. A control
/// node has all rights in its cluster, and a worker gets the secrets of its instances,
/// so keep the token secret.
///
/// Examples:
///   regrow node token >join.token
///   regrow node token --worker --uses 20 --expires 1d
///   regrow node token --list
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Token {
    /// How long it is valid
    #[arg(long, value_name = "TIME", default_value = "1h", value_parser = humantime::parse_duration)]
    expires: Duration,
    /// How many machines can join with it
    #[arg(long, value_name = "N", default_value_t = 1)]
    uses: usize,
    /// Admit workers instead of control nodes
    #[arg(long, conflicts_with_all = ["list", "revoke"])]
    worker: bool,
    /// List the tokens that can still be used
    #[arg(long, conflicts_with_all = ["expires", "uses"])]
    list: bool,
    /// Revoke a token. Nodes that have joined with it stay
    #[arg(long, value_name = "ID", conflicts_with_all = ["expires", "uses", "list"])]
    revoke: Option<String>,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
}

impl Token {
    pub(super) async fn run(self, target: &Target) -> Result<(), Failure> {
        let client = target.client()?;
        if let Some(id) = self.revoke {
            // The message must not repeat a token that was given in its place.
            let id =
                Name::new(&id).map_err(|_| Failure::usage("--revoke takes an ID of `regrow node token --list`"))?;
            client.post::<()>(&format!("{TOKENS}/{id}/revoke"), &()).await?;
            say(format!("The join token {id} is revoked."));
            return Ok(());
        }
        if self.list {
            let lines: Vec<TokenLine> = client.get(TOKENS).await?;
            return if self.json { print_json(&lines) } else { print(&table(&lines)) };
        }
        let created: CreatedToken = client
            .post(TOKENS, &TokenRequest { seconds: self.expires.as_secs(), uses: self.uses, worker: self.worker })
            .await?;
        if self.json {
            return print_json(&created);
        }
        print(&format!("{}\n", created.token))?;
        let (id, machines, end) = (
            created.line.id,
            counted(self.uses, if self.worker { "worker" } else { "machine" }),
            at(created.line.expires),
        );
        say(format!("The join token {id} admits {machines} until {end}. Run there: regrow node join FILE"));
        Ok(())
    }
}

fn table(lines: &[TokenLine]) -> String {
    let mut rows = vec![["ID", "USES LEFT", "EXPIRES", "CREATED BY"].map(str::to_owned).to_vec()];
    rows.extend(
        lines.iter().map(|it| vec![it.id.to_string(), it.uses_left.to_string(), at(it.expires), plain(&it.created_by)]),
    );
    columns(&rows)
}

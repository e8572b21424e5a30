use clap::{Args, Subcommand};
use regrow_agent::api::pools::Holder;
use regrow_client::connection::Client;
use regrow_client::exit::{Code, Failure, print, print_json, say};
use regrow_client::format;
use regrow_client::target::Target;
use regrow_ec2_planner::pool::{AddressStatus, PoolStatus};
use regrow_model::Name;
use regrow_model::pool::ClaimPhase;
use std::time::{Duration, Instant};

const POLL: Duration = Duration::from_millis(200);

/// List, claim and release the addresses of pools
///
/// Examples:
///   regrow pool ls
///   regrow pool claim web-prod i-0123456789abcdef0
///   regrow pool release office printer-3
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Pool {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    /// List all addresses with their holders
    Ls {
        /// Print JSON instead of text
        #[arg(long)]
        json: bool,
    },
    /// Give a holder an address and print it. A second claim prints the same one
    Claim(Change),
    /// Free a holder's address. Make sure first that it no longer uses it
    Release(Change),
}

#[derive(Args)]
pub(super) struct Change {
    /// The pool
    pub(super) pool: Name,
    /// For elastic IPs the id of an instance; otherwise any name
    pub(super) holder: String,
    /// Wait at most this long until EC2 has made the change
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration, default_value = "1m")]
    pub(super) wait: Duration,
}

impl Pool {
    /// Runs the command.
    pub async fn run(self, target: &Target) -> Result<(), Failure> {
        let client = target.client()?;
        match self.verb {
            Verb::Ls { json } => {
                let pools: Vec<PoolStatus> = client.get("/api/pools").await?;
                if json { print_json(&pools) } else { print(&table(&pools)) }
            }
            Verb::Claim(change) => print(&format!("{}\n", change.claim(&client).await?.address)),
            Verb::Release(change) => {
                let Change { pool, holder, .. } = &change;
                let before: PoolStatus = client.get(&format!("/api/pools/{pool}")).await?;
                let named = before.addresses.iter().find(|it| it.address.to_string() == *holder);
                if let Some(real) = named.and_then(|it| it.holder.as_ref()).filter(|real| *real != holder) {
                    return Err(Failure::usage(format!(
                        "name the holder, not the address: {holder} is held by {real}"
                    )));
                }
                change.make(&client, "release", |_| false).await?;
                say(match before.held_by(holder) {
                    Some(held) => format!("Released {}.", held.address),
                    None => format!("Nothing to do: {holder} holds no address of {pool}."),
                });
                Ok(())
            }
        }
    }
}

/// Fails if a claim would find no address now.
pub(super) async fn check_free(client: &Client, name: &Name) -> Result<(), Failure> {
    let pool: PoolStatus = client.get(&format!("/api/pools/{name}")).await?;
    if pool.addresses.iter().any(|address| address.holder.is_none() && address.problem.is_none()) {
        return Ok(());
    }
    Err(Failure::new(Code::Refused, format!("the pool {name} has no free address: `regrow pool ls` shows the holders")))
}

/// Frees the addresses of a holder in all pools, and waits until they can be claimed.
pub(super) async fn release_all(client: &Client, holder: &str, wait: Duration) -> Result<(), Failure> {
    let pools: Vec<PoolStatus> = client.get("/api/pools").await?;
    for pool in pools.into_iter().filter(|pool| pool.held_by(holder).is_some()) {
        Change { pool: pool.name, holder: holder.to_owned(), wait }.make(client, "release", |_| false).await?;
    }
    Ok(())
}

impl Change {
    /// Claims an address, and waits until the holder has it.
    pub(super) async fn claim(&self, client: &Client) -> Result<AddressStatus, Failure> {
        let held = self.make(client, "claim", |address| address.phase == Some(ClaimPhase::Held)).await?;
        held.ok_or_else(|| {
            Failure::failed(format!("the claim has ended: `regrow explain pool/{}` says why", self.pool))
        })
    }

    /// Makes the change, and waits until the holder has no address, or one that `is_done`.
    async fn make(
        &self,
        client: &Client,
        verb: &str,
        is_done: fn(&AddressStatus) -> bool,
    ) -> Result<Option<AddressStatus>, Failure> {
        let (path, start) = (format!("/api/pools/{}", self.pool), Instant::now());
        let mut pool: PoolStatus =
            client.post(&format!("{path}/{verb}"), &Holder { holder: self.holder.clone() }).await?;
        while let Some(address) = pool.held_by(&self.holder).filter(|address| !is_done(address)) {
            if start.elapsed() >= self.wait {
                let why = address.problem.as_ref().or(pool.problem.as_ref()).map(|why| format!(": {why}"));
                let message = format!("{} is still {}{}", address.address, address.state(), why.unwrap_or_default());
                return Err(Failure::new(Code::TimedOut, message).with_hint("the agent keeps trying"));
            }
            tokio::time::sleep(POLL).await;
            pool = client.get(&path).await?;
        }
        Ok(pool.held_by(&self.holder).cloned())
    }
}

fn table(pools: &[PoolStatus]) -> String {
    let row = |pool: &PoolStatus, address: &AddressStatus| {
        vec![
            pool.name.to_string(),
            address.address.to_string(),
            address.state().to_owned(),
            address.holder.clone().unwrap_or_else(|| "-".to_owned()),
            address.since.map_or_else(|| "-".to_owned(), format::at),
            address.problem.clone().unwrap_or_default(),
        ]
    };
    let rows = pools.iter().flat_map(|pool| pool.addresses.iter().map(move |address| row(pool, address)));
    format::columns(&["POOL", "ADDRESS", "STATE", "HOLDER", "SINCE", "PROBLEM"], &rows.collect::<Vec<_>>())
}

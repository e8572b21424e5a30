use clap::Args;
use regrow_api::wire::members::Rtt as Found;
use regrow_client::connection::escaped;
use regrow_client::exit::{Failure, print};
use regrow_client::target::Target;

/// Estimate the round-trip time between two members
///
/// The estimate comes from the members' network coordinates; nothing is sent.
///
/// Examples:
///   regrow serf rtt web-2
///   regrow serf rtt web-1 web-2
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Rtt {
    /// A member
    #[arg(value_name = "NAME")]
    one: String,
    /// Another. Default: this node
    #[arg(value_name = "NAME")]
    other: Option<String>,
}

impl Rtt {
    pub(super) async fn run(self, target: &Target) -> Result<(), Failure> {
        let path = match &self.other {
            Some(other) => format!("/api/gossip/rtt?from={}&to={}", escaped(&self.one), escaped(other)),
            None => format!("/api/gossip/rtt?to={}", escaped(&self.one)),
        };
        let found: Found = target.client()?.get(&path).await?;
        print(&format!("{} to {}: {:.3} ms\n", found.from, found.to, found.seconds * 1000.0))
    }
}

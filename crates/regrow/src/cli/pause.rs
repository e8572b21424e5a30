use clap::Args;
use regrow_api::wire::{self, Applied};
use regrow_client::exit::{Failure, say};
use regrow_client::target::Target;
use std::time::Duration;

/// Pause planned changes; failed instances are still replaced
///
/// `regrow status` shows the pause and its reason until it ends.
///
/// Example:
///   regrow pause "database failover in progress" --for 30m
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Pause {
    /// The reason, for others who look at the cluster meanwhile
    why: String,
    /// End the pause after this time. Default: it lasts until `regrow resume`
    #[arg(long = "for", value_name = "TIME", value_parser = humantime::parse_duration)]
    length: Option<Duration>,
}

impl Pause {
    pub(super) async fn run(self, target: &Target) -> Result<(), Failure> {
        let pause = wire::Pause { why: self.why, seconds: self.length.map(|length| length.as_secs().max(1)) };
        let _: Applied = target.client()?.post("/api/pause", &pause).await?;
        match self.length {
            Some(length) => say(format!("Planned changes are paused for {}.", humantime::format_duration(length))),
            None => say("Planned changes are paused until `regrow resume`."),
        }
        Ok(())
    }
}

/// Resume planned changes
#[derive(Args)]
pub(super) struct Resume {}

impl Resume {
    pub(super) async fn run(self, target: &Target) -> Result<(), Failure> {
        let _: Applied = target.client()?.post("/api/resume", &()).await?;
        say("Planned changes have resumed.");
        Ok(())
    }
}

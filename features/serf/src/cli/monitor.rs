use clap::Args;
use regrow_client::exit::{Failure, print};
use regrow_client::target::Target;

/// Follow the agent's log until Ctrl-C
///
/// Example:
///   regrow serf monitor --level debug
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Monitor {
    /// Lowest level to show: error, warn, info, debug or trace
    #[arg(long, value_name = "LEVEL", default_value = "info", value_parser = ["error", "warn", "info", "debug", "trace"])]
    level: String,
}

impl Monitor {
    pub(super) async fn run(self, target: &Target) -> Result<(), Failure> {
        let path = format!("/api/gossip/monitor?level={}", self.level);
        let client = target.client()?;
        tokio::select! {
            result = client.lines(&path, |line| print(&format!("{line}\n"))) => result,
            _ = tokio::signal::ctrl_c() => Ok(()),
        }
    }
}

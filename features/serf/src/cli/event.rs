use clap::Args;
use regrow_api::wire::members::UserEvent;
use regrow_client::exit::Failure;
use regrow_client::target::Target;
use serde_json::{Map, Value};

/// Send a user event to all members, whose event handlers run
///
/// Example:
///   regrow serf event deploy 1.4.2
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Event {
    /// Name of the event
    #[arg(value_name = "NAME")]
    name: String,
    /// Payload. Name and payload together can have 512 bytes, or as many as the agent's --user-event-size-limit allows
    #[arg(value_name = "PAYLOAD", default_value = "")]
    payload: String,
    /// Allow members to deliver only the latest of several events with this name
    #[arg(long)]
    coalesce: bool,
}

impl Event {
    pub(super) async fn run(self, target: &Target) -> Result<(), Failure> {
        let fire = UserEvent { name: self.name, payload: self.payload, coalesce: self.coalesce };
        let _: Map<String, Value> = target.client()?.post("/api/gossip/event", &fire).await?;
        Ok(())
    }
}

use clap::Args;
use regrow_client::exit::{Failure, plain, print};
use regrow_client::target::Target;
use regrow_model::{Event, Ref};

/// Show past events, oldest first
///
/// Examples:
///   regrow events --follow
///   regrow events --object template/haproxy --last 20
///   regrow events --cause 1h7t3k9qa2m4x
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Events {
    /// Keep printing new events until Ctrl-C
    #[arg(long, short)]
    follow: bool,
    /// Show the last N events
    #[arg(long, value_name = "N", default_value_t = 100)]
    last: usize,
    /// Only events of this object, as kind/name
    #[arg(long, value_name = "OBJECT")]
    object: Option<Ref>,
    /// Only events that this cause led to. The ID is in brackets at the end of each event
    #[arg(long, value_name = "ID")]
    cause: Option<String>,
    /// Print one JSON object per line instead of text
    #[arg(long)]
    json: bool,
}

impl Events {
    pub(super) async fn run(self, target: &Target) -> Result<(), Failure> {
        let mut path = format!("/api/events?last={}&follow={}", self.last, self.follow);
        if let Some(object) = &self.object {
            path.push_str(&format!("&object={object}"));
        }
        if let Some(cause) = &self.cause {
            if !cause.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
                return Err(Failure::usage(format!(
                    "--cause: `{cause}` is not an ID: copy one from the brackets at the end of an event"
                )));
            }
            path.push_str(&format!("&cause={cause}"));
        }
        let json = self.json;
        let show = |line: &str| {
            if json {
                return print(&format!("{line}\n"));
            }
            // A newer agent can have events about objects that this release does not know.
            print(&serde_json::from_str(line).map_or_else(|_| format!("{line}\n"), |event: Event| text(&event)))
        };
        let client = target.client()?;
        tokio::select! {
            result = client.lines(&path, show) => result,
            _ = tokio::signal::ctrl_c() => Ok(()),
        }
    }
}

fn text(event: &Event) -> String {
    let at = event.at.time_of_day();
    let kind = event.kind;
    let object = event.object.to_string();
    let mut line = format!("{at}Z  {object:<20}  {kind:<15}  {}  [{}]\n", plain(&event.message), event.cause);
    for detail in event.detail.iter().flat_map(|detail| detail.trim_end().lines()) {
        line.push_str(&format!("{:15}{}\n", "", plain(detail)));
    }
    line
}

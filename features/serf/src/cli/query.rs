use clap::Args;
use regrow_api::wire::members::{ClusterQuery as Ask, MemberLine, QueryLine as Told};
use regrow_client::exit::{Code, Failure, print, say};
use regrow_client::target::Target;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Send a query to members and print their responses
///
/// The event handlers of the members produce the responses.
///
/// Examples:
///   regrow serf query load
///   regrow serf query --node web-1 --tag role=web --timeout 2s uptime
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Query {
    /// Name of the query
    #[arg(value_name = "NAME")]
    name: String,
    /// Payload of the query
    #[arg(value_name = "PAYLOAD", default_value = "")]
    payload: String,
    /// Only query this member; can be repeated
    #[arg(long, value_name = "NAME")]
    node: Vec<String>,
    /// Only query members whose tag matches this regular expression; can be repeated
    #[arg(long, value_name = "NAME=REGEX")]
    tag: Vec<String>,
    /// Also print which members received the query
    #[arg(long)]
    ack: bool,
    /// Number of other members that relay each response, in case the direct path fails
    #[arg(long, value_name = "N", default_value_t = 0)]
    relay_factor: u8,
    /// How long to wait for responses. Default: depends on the size of the cluster; 3.2s for up to nine members
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    timeout: Option<Duration>,
    /// Print one JSON object per line instead of text
    #[arg(long)]
    json: bool,
}

impl Query {
    pub(super) async fn run(self, target: &Target) -> Result<(), Failure> {
        let mut tags = BTreeMap::new();
        for tag in &self.tag {
            let (name, regex) =
                tag.split_once('=').ok_or_else(|| Failure::usage(format!("--tag: write `{tag}` as NAME=REGEX")))?;
            tags.insert(name.to_owned(), regex.to_owned());
        }
        let ask = Ask {
            name: self.name,
            payload: self.payload,
            nodes: self.node,
            tags,
            ack: self.ack,
            relay_factor: self.relay_factor,
            timeout_ms: self.timeout.map(|timeout| u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX)),
        };
        let json = self.json;
        target
            .client()?
            .post_lines("/api/gossip/query", &ask, |line| {
                if json {
                    return print(&format!("{line}\n"));
                }
                match told(line)? {
                    Told::Ack { from } => say(format!("{from} received the query")),
                    Told::Reply { from, payload } => return print(&format!("{from}: {}\n", payload.trim_end())),
                }
                Ok(())
            })
            .await
    }
}

fn told(line: &str) -> Result<Told, Failure> {
    serde_json::from_str(line)
        .map_err(|error| Failure::failed(format!("cannot read a response from the agent: {error}")))
}

/// Test whether every member can be reached
///
/// Sends a query to every member that is alive or suspected to have failed, and
/// waits for an acknowledgement. The exit code is 1 if one does not answer.
///
/// Example:
///   regrow serf reachability --timeout 10s
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Reachability {
    /// How long to wait for acknowledgements. Default: as for `regrow serf query`
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    timeout: Option<Duration>,
}

impl Reachability {
    pub(super) async fn run(self, target: &Target) -> Result<(), Failure> {
        let client = target.client()?;
        let members: Vec<MemberLine> = client.get("/api/members").await?;
        let living = members.into_iter().filter(|member| matches!(member.status.as_str(), "alive" | "suspect"));
        let mut silent: BTreeSet<String> = living.map(|member| member.name).collect();
        let all = silent.len();
        let ask = Ask {
            name: "_serf_ping".to_owned(),
            ack: true,
            timeout_ms: self.timeout.map(|timeout| u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX)),
            ..Ask::default()
        };
        client
            .post_lines("/api/gossip/query", &ask, |line| {
                if let Told::Ack { from } = told(line)? {
                    silent.remove(&from);
                }
                Ok(())
            })
            .await?;
        if silent.is_empty() {
            return print(&format!("all {all} members can be reached\n"));
        }
        let silent: Vec<String> = silent.into_iter().collect();
        Err(Failure::new(
            Code::Failed,
            format!("{} of {all} members did not answer: {}", silent.len(), silent.join(", ")),
        )
        .with_hint(
            "run `regrow explain node/NAME` for details; firewalls must allow \
                                 UDP and TCP on the gossip port in both directions",
        ))
    }
}

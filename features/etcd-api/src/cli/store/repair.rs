//! `store replace` and `store recover`.

use clap::Args;
use futures_util::future::{join_all, select_all};
use regrow_agent::RECOVERY_REQUEST;
use regrow_api::wire::Applied;
use regrow_client::confirm::{can_ask, confirm};
use regrow_client::credentials::{Endpoints, data_folder};
use regrow_client::exit::{Code, Failure, say};
use regrow_client::target::Target;
use regrow_control::status::Status;
use regrow_model::Name;
use regrow_model::desired::StoreMember;
use regrow_model::key::LEADER;
use regrow_store::{RangeRequest, Remote, Store};
use serde::Deserialize;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Between two questions to the agent or the member.
const POLL: Duration = Duration::from_millis(300);
/// A store with a majority answers within this time, also during an election.
const ANSWER_MAX: Duration = Duration::from_secs(8);
/// Time for the member to restart.
const RECOVERY_MAX: Duration = Duration::from_secs(120);

/// Replace a member of the replicated store with a new one
///
/// The new member copies the data from the others. Regrow does this by itself when a
/// member is damaged, has a new address, or has failed with its node for 10 minutes.
///
/// Example:
///   regrow store replace n3
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Replace {
    /// The node of the member
    node: Name,
    /// How long to wait until the new member has joined
    #[arg(long, value_name = "TIME", default_value = "5m", value_parser = humantime::parse_duration)]
    wait: Duration,
}

/// Go on with this node's member, after the store has lost its majority for good
///
/// Run it on a node whose member has survived; of several, on one only. The store keeps
/// all that this member has. As nodes are added, it gets its other members back.
///
/// Do not use it while the other members are only cut off or switched off: they could
/// go on as a second cluster.
///
/// Example:
///   regrow store recover --yes
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Recover {
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

impl Replace {
    pub(super) async fn run(self, target: &Target) -> Result<(), Failure> {
        let (client, node) = (target.client()?, &self.node);
        let before = client.get::<Status>("/api/status").await?.store_members;
        let _: Applied = client.post(&format!("/api/store/members/{node}/replace"), &()).await?;
        say(format!("Replacing the store's member on {node}"));
        let replaced = async {
            loop {
                let members = client.get::<Status>("/api/status").await?.store_members;
                let new = members.iter().find(|member| !before.iter().any(|old| old.name == member.name));
                if let Some(new) = new.filter(|new| new.has_joined) {
                    say(format!("The new member runs on {}.", new.node));
                    return Ok(());
                }
                sleep(POLL).await;
            }
        };
        let late = "the new member has not joined yet; the replacement goes on, and `regrow status` shows problems";
        timeout(self.wait, replaced).await.unwrap_or_else(|_| Err(Failure::new(Code::TimedOut, late)))
    }
}

/// The agent's note of its member.
#[derive(Deserialize)]
struct Noted {
    member: StoreMember,
}

impl Recover {
    pub(super) async fn run(self, target: &Target) -> Result<(), Failure> {
        target.require_node("store recover")?;
        let data = data_folder(target.data.as_deref(), false);
        let refused = |why: String| Failure::new(Code::Refused, format!("nothing was changed: {why}"));
        let noted =
            std::fs::read(data.join("etcd/member.json")).ok().and_then(|text| serde_json::from_slice(&text).ok());
        let Some(Noted { member }) = noted.filter(|noted: &Noted| noted.member.has_run) else {
            return Err(refused(format!(
                "{} has no member of the store: run this on a node that has one",
                data.display()
            )));
        };
        let access = target.access.clone().or_of(&data);
        let open = |url: &String| access.open(&Endpoints(vec![url.clone()]), "--store");
        let own = open(&member.client)?;
        // This node's member may be the only one that is broken, and then it names no others.
        let mut urls = regrow_agent::store_location::known_urls(&data)?;
        urls.retain(|url| *url != member.client);
        let others = urls.iter().map(open).collect::<Result<Vec<_>, _>>()?;
        say("Checking that the store has no majority");
        let any_answer = select_all(others.iter().chain([&own]).map(|member| Box::pin(until_it_answers(member))));
        if timeout(ANSWER_MAX, any_answer).await.is_ok() {
            return Err(refused(
                "the store has its majority; `regrow store replace NODE` replaces one member".to_owned(),
            ));
        }
        let revision =
            async |member: &Remote| member.members().await.into_iter().next()?.answer.ok().map(|it| it.revision);
        let (own_revision, revisions) = tokio::join!(revision(&own), join_all(others.iter().map(revision)));
        if let Some((url, _)) = urls.iter().zip(revisions).find(|(_, revision)| *revision > own_revision) {
            return Err(refused(format!("the member at {url} may have more of the store: run this on its node")));
        }
        match (self.yes, can_ask()) {
            (true, _) => {}
            (false, true) => confirm("Are the other members lost for good, and not only cut off or switched off?")?,
            (false, false) => return Err(refused("if the other members are lost for good, add --yes".to_owned())),
        }
        let request = data.join(RECOVERY_REQUEST);
        std::fs::write(&request, "")
            .map_err(|error| Failure::failed(format!("cannot write {}: {error}", request.display())))?;
        say(format!("Restarting the member on {} without the others", member.node));
        if timeout(RECOVERY_MAX, until_it_answers(&own)).await.is_err() {
            let hint = match std::fs::remove_file(&request) {
                Ok(()) => "the agent has not taken the request: start it, and run this again",
                Err(_) => "the agent's log says why",
            };
            return Err(Failure::new(Code::TimedOut, "the store does not answer yet").with_hint(hint));
        }
        say(
            "The store answers again, with one member.\nNext:\n  regrow node remove NODE    for each lost node\n  regrow node add MACHINE    until there are three nodes",
        );
        Ok(())
    }
}

async fn until_it_answers(store: &Remote) {
    while store.range(RangeRequest::key(LEADER)).await.is_err() {
        sleep(POLL).await;
    }
}

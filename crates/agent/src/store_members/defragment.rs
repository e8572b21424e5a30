//! Shrinks the files of the store's members. etcd reuses the space of compacted history, but never gives it back.

use crate::Agent;
use crate::background::{Task, Ticker};
use regrow_client::credentials::{Access, Endpoints};
use regrow_control::reconcile::Reconciler;
use regrow_model::desired::StoreMember;
use regrow_scheduler::condition::has_full_disk;
use regrow_scheduler::store::is_fragmented;
use std::time::Duration;

/// A member does not answer while it is defragmented, so at most one is in this time.
const PERIOD: Duration = Duration::from_secs(60);

pub(super) fn task(agent: Agent, access: Access) -> Task {
    Task::new("store-defragment", (agent, access), run).on_leader().every(PERIOD)
}

async fn run((agent, access): (Agent, Access), mut ticker: Ticker) {
    // Defragmenting writes a second file, and older versions of etcd crash if it does not fit.
    let members_with_room = |it: &Reconciler| {
        let has_room = |member: &StoreMember| !has_full_disk(it.view(), &member.node);
        it.view().store_members.clone().filter(|record| record.in_use && record.members.iter().all(has_room))
    };
    while let Ok(record) = agent.inspect(members_with_room).await {
        if let Some(record) = record {
            let urls = record.members.iter().map(|member| member.client.clone()).collect();
            if let Some(why) = ticker.report(&defragment_one(&access, urls).await) {
                tracing::warn!("cannot defragment the store: {why}");
            }
        }
        ticker.tick().await;
    }
}

/// Only while all members answer, and etcd's leader last.
async fn defragment_one(access: &Access, urls: Vec<String>) -> Result<(), String> {
    let open = |urls| access.open(&Endpoints(urls), "--store").map_err(|failure| failure.to_string());
    let members = open(urls)?.members().await.into_iter().map(|member| Some((member.endpoint, member.answer.ok()?)));
    let members: Vec<_> = members.collect::<Option<_>>().unwrap_or_default();
    let fragmented = members.into_iter().filter(|(_, it)| is_fragmented(it.db_size, it.db_size_in_use));
    let Some((url, _)) = fragmented.min_by_key(|(_, status)| status.leads) else { return Ok(()) };
    tracing::info!("defragmenting the store's member at {url}");
    open(vec![url])?.defragment().await.map(drop).map_err(|error| error.to_string())
}

//! Makes a full store take writes again once it has room.
//!
//! etcd's files never shrink, and its alarm never ends, by themselves. Every node with a member sees to both, for all
//! members: a full store takes no election, and an agent that starts cannot join it. So this runs before it has.

use super::MemberProcess;
use crate::background::{Task, Ticker};
use crate::quota::Quota;
use regrow_client::credentials::{Access, Endpoints};
use regrow_store::{CompactRequest, Error, Remote, Revision, Store};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How often the member is asked. Also how long each node leaves the work to the one before it.
const PERIOD: Duration = Duration::from_secs(2);

/// The alarm ends below this share of the quota, so that the next few writes do not raise it again.
const USED_PERCENT_MAX: u64 = 90;

/// A member does not answer while it is defragmented. So the pause after an attempt is this many times its length.
const PAUSE_FACTOR: u32 = 5;

/// It needs nothing of the store but the member of this node, if there is one.
pub(crate) fn task(process: MemberProcess, access: Access) -> Task {
    Task::new("store-space", (process, access), run).every(PERIOD)
}

async fn run((process, access): (MemberProcess, Access), mut ticker: Ticker) {
    let mut own: Option<(String, Remote)> = None;
    // Only a deletion makes room, and each has a revision of its own.
    let mut too_full_at = None;
    loop {
        ticker.tick().await;
        let url = process.client().await;
        if own.as_ref().map(|(known, _)| known) != url.as_ref() {
            own = url.and_then(|url| Some((url.clone(), open(&access, url)?)));
        }
        let Some((url, remote)) = &own else { continue };
        let is_new = |revision: &Revision| too_full_at != Some(*revision);
        if remote.out_of_space_at().await.ok().flatten().filter(is_new).is_none() {
            continue;
        }
        let before = remote.members().await.into_iter().filter(|member| member.endpoint < *url);
        sleep(before.map(|_| PERIOD).sum()).await;
        let Some(revision) = remote.out_of_space_at().await.ok().flatten().filter(is_new) else { continue };
        let start = Instant::now();
        let reclaimed = reclaim(remote, revision, &access, process.quota().await).await;
        ticker.report(&reclaimed);
        match reclaimed {
            Ok(true) => tracing::info!("the store has room again, and takes writes"),
            Ok(false) => too_full_at = Some(revision),
            Err(error) => tracing::warn!("cannot reclaim space in the full store: {error}"),
        }
        sleep(start.elapsed() * PAUSE_FACTOR).await;
    }
}

/// Gives up the history, shrinks the files of one member after the other, and returns whether that was enough.
async fn reclaim(remote: &Remote, revision: Revision, access: &Access, quota: Quota) -> Result<bool, Error> {
    match remote.compact(CompactRequest { revision, physical: true }).await {
        Ok(_) | Err(Error::Compacted { .. }) => {}
        Err(error) => return Err(error),
    }
    let answering = remote.members().await.into_iter().filter(|member| member.answer.is_ok());
    let members: Vec<Remote> = answering.filter_map(|member| open(access, member.endpoint)).collect();
    for member in members {
        member.defragment().await?;
    }
    let mut sizes = remote.members().await.into_iter().filter_map(|member| Some(member.answer.ok()?.db_size));
    let has_room = sizes.all(|size| size <= quota.0 / 100 * USED_PERCENT_MAX);
    if has_room {
        remote.disarm_no_space().await?;
    }
    Ok(has_room)
}

fn open(access: &Access, url: String) -> Option<Remote> {
    access.open(&Endpoints(vec![url]), "--store").ok()
}

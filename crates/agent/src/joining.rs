//! How an agent takes its place in the cluster and gets its first records: a control node from the store, and a worker from a
//! control node.

use crate::claim::NameTaken;
use crate::driver::Driver;
use crate::inbox::{Message, spawn_essential};
use crate::leadership::{Leadership, LeadershipError};
use crate::listeners::Listeners;
use crate::record_store::{RecordStore, unavailable};
use crate::service_manager::{self, State};
use crate::staged_commits::StagedCommits;
use crate::store_contact::StoreContact;
use crate::store_location::HostedStore;
use crate::store_members::MemberProcess;
use crate::uplink::{CallError, LoopRecipient, Uplink};
use regrow_client::exit::{Code, Failure};
use regrow_model::{Name, Revision};
use regrow_plan::StoreChange;
use regrow_store::Watch;
use regrow_store::relocate::Switch;
use std::time::Duration;
use tokio::sync::{mpsc, watch};

/// How often an agent that starts asks for a store that is not there.
const STORE_PAUSE: Duration = Duration::from_secs(1);

/// How often an agent asks for a name that is taken: for longer than the claim of one that has failed lasts.
const CLAIM_TRIES: u32 = 15;
/// The same for a worker: its lease can last 20 s, and its pause between two connections 5 s.
const WORKER_CLAIM_TRIES: u32 = 27;

/// The store as only a control node has it.
#[derive(Clone)]
pub struct DirectStore {
    /// The store, wherever it is moved to.
    pub switch: Switch,
    /// The store in this node's data folder.
    pub hosted: HostedStore,
    pub(crate) member: MemberProcess,
}

/// The first inputs of the reconciler.
pub(crate) struct Joined {
    pub(crate) records: Vec<StoreChange>,
    pub(crate) revision: Revision,
    /// Where the leader's record was created, if this agent leads.
    pub(crate) lead: Option<Revision>,
    /// `None`: the uplink of a worker feeds the inbox already.
    pub(crate) feeders: Option<StoreFeeders>,
}

/// The tasks that bring a control node's loop the changes of the store and of the leadership.
pub(crate) struct StoreFeeders {
    leadership: Leadership,
    switch: Switch,
    overlay: StagedCommits,
    watch: Watch,
    moved: watch::Receiver<u64>,
}

impl StoreFeeders {
    pub(crate) fn start(self, driver: &Driver, inbox: &mpsc::Sender<Message>, contact: StoreContact) {
        driver.follow_store(self.overlay, self.watch, self.moved);
        spawn_essential(inbox, self.leadership.keep(inbox.clone(), self.switch, contact));
    }
}

/// The time in which a control node that starts cannot use the store.
struct StoreWait<'a> {
    listeners: &'a Listeners,
    is_announced: bool,
}

impl StoreWait<'_> {
    /// Refuses requests until the next attempt. Only the first error goes to the log and to the service manager.
    async fn pause(&mut self, error: &regrow_store::Error) {
        if !self.is_announced {
            tracing::warn!("waiting for the store: {error}");
            service_manager::notify(State::WaitingForStore { error: &error.to_string() });
            self.is_announced = true;
        }
        let reason = format!("the agent is starting, and waits for the store: {error}");
        self.listeners.refuse_for(STORE_PAUSE, reason).await;
    }
}

/// Repeats a later step of the start for as long as the store is unavailable, as during an election.
pub async fn when_available<T, Step>(listeners: &Listeners, step: impl Fn() -> Step) -> regrow_store::Result<T>
where
    Step: Future<Output = regrow_store::Result<T>>,
{
    let mut wait = StoreWait { listeners, is_announced: false };
    loop {
        match step().await {
            Err(error @ regrow_store::Error::Unavailable { .. }) => wait.pause(&error).await,
            result => return result,
        }
    }
}

/// Waits for the store, and reads all records.
pub(crate) async fn as_control_node(
    node: &Name,
    mut leadership: Leadership,
    (records, switch): (&RecordStore, Switch),
    listeners: &Listeners,
) -> Result<Joined, Failure> {
    let mut wait = StoreWait { listeners, is_announced: false };
    loop {
        let lead = take_place(&mut leadership, &mut wait).await?;
        let moved = switch.changes();
        let (changes, revision, watch) = match first_records(node, records).await {
            Ok(loaded) => loaded,
            // The lease can expire during an outage, so the agent takes its place again.
            Err(error @ regrow_store::Error::Unavailable { .. }) => {
                wait.pause(&error).await;
                continue;
            }
            Err(error) => return Err(unavailable(error)),
        };
        let mut overlay = StagedCommits::default();
        let records = overlay.read(changes);
        let feeders = StoreFeeders { leadership, switch, overlay, watch, moved };
        return Ok(Joined { records, revision, lead, feeders: Some(feeders) });
    }
}

/// Waits for the first snapshot of a control node.
pub(crate) async fn as_worker(
    uplink: Uplink,
    recipient: LoopRecipient,
    messages: &mut mpsc::Receiver<Message>,
    listeners: &Listeners,
) -> Result<Joined, Failure> {
    let (mut failure, mut claims) = (recipient.failure.subscribe(), WORKER_CLAIM_TRIES);
    spawn_essential(&recipient.inbox.clone(), uplink.run(recipient));
    loop {
        let wait = async {
            let Some(error) = failure.wait_for(Option::is_some).await.ok().and_then(|it| it.clone()) else {
                return Ok(());
            };
            if matches!(error, CallError::Denied(_)) {
                claims = claims.checked_sub(1).ok_or_else(|| Failure::new(Code::Refused, &error))?;
            }
            service_manager::notify(State::WaitingForStore { error: &error.to_string() });
            listeners.refuse_for(STORE_PAUSE, format!("the agent is starting: {error}")).await;
            Ok::<_, Failure>(())
        };
        tokio::select! {
            first = messages.recv() => return match first {
                Some(Message::Reloaded(records, revision)) => Ok(Joined { records, revision, lead: None, feeders: None }),
                _ => Err(Failure::failed("the connection to the control nodes has ended")),
            },
            result = wait => result?,
        }
    }
}

/// Takes the node's name as soon as the store answers. A lease of an earlier agent on that name, as in a store that was restored,
/// ends soon.
async fn take_place(leadership: &mut Leadership, wait: &mut StoreWait<'_>) -> Result<Option<Revision>, Failure> {
    let mut claims = CLAIM_TRIES;
    loop {
        match leadership.begin().await {
            Ok(lead) => return Ok(lead),
            Err(LeadershipError::Store(
                error @ (regrow_store::Error::Unavailable { .. } | regrow_store::Error::QuotaExceeded),
            )) => wait.pause(&error).await,
            Err(LeadershipError::Store(error)) => return Err(unavailable(error)),
            Err(LeadershipError::NameTaken(NameTaken(name))) if claims > 0 => {
                if claims == CLAIM_TRIES {
                    tracing::warn!("waiting until an earlier agent's lease on the name `{name}` expires");
                }
                claims -= 1;
                tokio::time::sleep(STORE_PAUSE).await;
            }
            Err(error @ (LeadershipError::NameTaken(_) | LeadershipError::NewerFormat(_))) => {
                return Err(Failure::new(Code::Refused, error));
            }
        }
    }
}

async fn first_records(
    node: &Name,
    records: &RecordStore,
) -> regrow_store::Result<(Vec<StoreChange>, Revision, Watch)> {
    records.recover().await?;
    // Before the loop reads them: an agent that starts runs its instances again.
    records.end_halt().await?;
    records.end_leave(node).await?;
    records.load().await
}

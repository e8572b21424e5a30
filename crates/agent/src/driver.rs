//! The loop: feed the reconciler all that has arrived, poll it once, do what it says.

use super::StopReason;
use super::data_slots::DataSlots;
use super::follower::Follower;
use super::loaded_store_keys::LoadedStoreKeys;
use super::published::Publisher;
use super::record_store::RecordStore;
use super::staged_commits::StagedCommits;
use super::task::spawn;
use crate::inbox::{Message, spawn_essential};
use crate::secrets::Secrets;
use regrow_control::reconcile::{Answer, CommandError, Input, Output, Reconciler, Ticket};
use regrow_control::template;
use regrow_model::key::ROOT;
use regrow_model::process::ExitReason;
use regrow_model::view::{SetContents, TableVersion};
use regrow_model::{Action, Name, Observation, Revision, Time, View};
use regrow_node::LocalNode;
use regrow_node::clock::{ClockSteps, now};
use regrow_node::fence::Fence;
use regrow_plan::StoreChange;
use regrow_scheduler::lifecycle::at_most_one;
use regrow_store::Watch;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

/// Observations waiting to be taken in.
pub(super) const SEEN: usize = 4_096;
/// Messages taken in before the reconciler is polled.
const BATCH: usize = 1_024;
/// Longest sleep: the clock may be set while we sleep.
const SLEEP_MAX: Duration = Duration::from_secs(10);
/// Time until keys are asked for again that could not be read.
const READ_PAUSE: Duration = Duration::from_secs(1);

/// The loop's state.
pub(super) struct Driver {
    reconciler: Reconciler,
    record_store: RecordStore,
    world: LocalNode,
    fence: Fence,
    /// A version of the groups, and whether any of them has `at_most_one`. If none has, the instances need no scan.
    needs_fence: Option<(TableVersion, bool)>,
    secrets: Secrets,
    inbox: mpsc::Sender<Message>,
    messages: mpsc::Receiver<Message>,
    asked: BTreeMap<Ticket, oneshot::Sender<Result<Answer, CommandError>>>,
    next_ask: u64,
    /// Prefixes of users' keys that the follower passes on.
    prefixes: tokio::sync::watch::Sender<Vec<String>>,
    /// Those whose keys have been read since.
    read: BTreeSet<String>,
    /// Not before this the store is asked again for keys that it did not give.
    read_again_at: Instant,
    known: LoadedStoreKeys,
    data_slots: tokio::sync::watch::Sender<DataSlots>,
    clock: ClockSteps,
    publisher: Publisher,
}

impl Driver {
    pub(super) fn new(
        reconciler: Reconciler,
        record_store: RecordStore,
        (world, fence): (LocalNode, Fence),
        secrets: Secrets,
        (inbox, messages): (mpsc::Sender<Message>, mpsc::Receiver<Message>),
        known: BTreeSet<String>,
        publisher: Publisher,
    ) -> Driver {
        let (prefixes, _) = tokio::sync::watch::channel(Vec::new());
        let (asked, read, clock) = (BTreeMap::new(), BTreeSet::new(), ClockSteps::default());
        let read_again_at = Instant::now();
        let data_slots = tokio::sync::watch::Sender::default();
        Driver {
            publisher,
            reconciler,
            record_store,
            world,
            fence,
            needs_fence: None,
            secrets,
            inbox,
            messages,
            asked,
            next_ask: 0,
            prefixes,
            read,
            read_again_at,
            known: LoadedStoreKeys::new(known),
            data_slots,
            clock,
        }
    }

    /// The changes of the slots that have their data on this node. `saved`: those on the disk.
    pub(super) fn data_slots(&self, saved: DataSlots) -> tokio::sync::watch::Receiver<DataSlots> {
        self.data_slots.send_replace(saved);
        self.data_slots.subscribe()
    }

    /// Feeds the loop with the store's changes.
    pub(super) fn follow_store(&self, overlay: StagedCommits, watch: Watch, moved: tokio::sync::watch::Receiver<u64>) {
        let follower = Follower {
            record_store: self.record_store.clone(),
            overlay,
            inbox: self.inbox.clone(),
            prefixes: self.prefixes.subscribe(),
            moved,
            node: self.reconciler.node().clone(),
            next: Revision(self.reconciler.view().revision.0 + 1),
        };
        spawn_essential(&self.inbox, follower.run(watch));
    }

    /// Feeds the loop with what is seen on this machine.
    pub(super) fn follow_machine(&self, mut seen: mpsc::Receiver<Observation>) {
        let (inbox, fence) = (self.inbox.clone(), self.fence.clone());
        spawn(async move {
            while let Some(mut observation) = seen.recv().await {
                if let Observation::Exited { instance, exit, .. } = &mut observation
                    && fence.is_stopping(instance)
                {
                    exit.reason = Some(ExitReason::LeaseLost);
                    tracing::warn!("{instance} {exit}");
                }
                if inbox.send(Message::Input(Input::Seen(observation))).await.is_err() {
                    return;
                }
            }
        });
    }

    pub(super) async fn run(mut self) -> StopReason {
        loop {
            let own = &self.reconciler.view().local.data;
            if *self.data_slots.borrow() != *own {
                let before = self.data_slots.send_replace(own.clone());
                if let Some(uplink) = self.record_store.uplink().filter(|_| !before.keys().eq(own.keys())) {
                    uplink.set_data(own.keys().cloned().collect());
                }
            }
            self.secrets.keychain.follow(self.reconciler.view());
            self.publisher.publish(&self.reconciler);
            // Before the poll: what is planned without the keys that a template reads would be wrong.
            let unread = self.read_new_prefixes().await;
            self.update_fence();
            let now = self.now();
            for output in self.reconciler.poll(now) {
                self.carry_out(output);
            }
            // The caller that requested the halt is notified, even when there was nothing to stop.
            if self.reconciler.is_halted() && self.asked.is_empty() {
                return StopReason::Halted;
            }
            if self.reconciler.is_removed() && self.asked.is_empty() {
                return StopReason::Removed;
            }
            let longest = if unread { READ_PAUSE } else { SLEEP_MAX };
            let sleep =
                self.reconciler.wake_at().map_or(longest, |at| at.since(regrow_node::clock::now()).min(longest));
            let first = tokio::select! {
                message = self.messages.recv() => message,
                () = tokio::time::sleep(sleep) => continue,
            };
            let Some(first) = first else { return StopReason::Left };
            let mut message = Some(first);
            for _ in 0..BATCH {
                match message {
                    Some(Message::Leave) => return StopReason::Left,
                    Some(message) => self.take_in(message),
                    None => break,
                }
                message = self.messages.try_recv().ok();
            }
            if let Some(message) = message {
                if matches!(message, Message::Leave) {
                    return StopReason::Left;
                }
                self.take_in(message);
            }
        }
    }

    fn update_fence(&mut self) {
        let (view, node) = (self.reconciler.view(), self.reconciler.node());
        self.needs_fence.take_if(|(version, _)| *version != view.versions.groups);
        let scan = || (view.versions.groups, view.groups.values().any(|group| group.spec.at_most_one));
        let (_, is_needed) = *self.needs_fence.get_or_insert_with(scan);
        let instances = if is_needed { at_most_one::on_node(view, node) } else { BTreeMap::new() };
        if let Err(error) = self.fence.cover(instances) {
            tracing::error!("cannot guard the instances of groups with `at_most_one`: {error}");
        }
    }

    /// The time. When the clock was set the reconciler hears of it first, so that no wait ends early or late.
    fn now(&mut self) -> Time {
        if let Some(by) = self.clock.look() {
            let way = if by < 0 { "back" } else { "forward" };
            tracing::warn!("the clock was set {way} by {:?}", Duration::from_millis(by.unsigned_abs()));
            self.reconciler.input(Input::ClockSet { by }, now());
        }
        now()
    }

    fn take_in(&mut self, message: Message) {
        match message {
            Message::Input(input) => {
                if let Input::Changed { changes, .. } = &input {
                    self.known.note(changes);
                }
                let now = self.now();
                self.publisher.feed(&mut self.reconciler, input, now);
            }
            Message::Reloaded(changes, revision) => self.reload(changes, revision),
            Message::Look(look) => look(&self.reconciler),
            Message::Ask(command, answer) => {
                self.next_ask += 1;
                let ticket = Ticket(self.next_ask);
                self.asked.insert(ticket, answer);
                let now = self.now();
                self.reconciler.input(Input::Asked { ticket, command }, now);
            }
            Message::AfterPublishing(sender) => self.publisher.waiting.push(sender),
            Message::Feed(worker, request) => self.publisher.workers.take_in(worker, *request),
            Message::Leave => {}
        }
    }

    /// Takes in everything that is there, and that the rest is not. The users' own keys are read again.
    fn reload(&mut self, mut changes: Vec<StoreChange>, revision: Revision) {
        let gone = self.known.missing(&changes, revision);
        changes.splice(0..0, gone);
        self.known.note(&changes);
        self.publisher.workers.end_all("it has read the store again");
        self.reconciler.revert(revision);
        let now = self.now();
        self.publisher.feed(&mut self.reconciler, Input::Changed { changes, revision }, now);
        self.prefixes.send_replace(Vec::new());
        self.read.clear();
    }

    fn carry_out(&mut self, output: Output) {
        match output {
            Output::Commit { ticket, transaction } => {
                let (record_store, inbox) = (self.record_store.clone(), self.inbox.clone());
                spawn(async move {
                    let result = record_store.commit(transaction).await;
                    if let Err(regrow_control::reconcile::CommitError::Unavailable(error)) = &result {
                        tracing::warn!("the store cannot take writes: {error}");
                    }
                    let _ = inbox.send(Message::Input(Input::Committed { ticket, result })).await;
                });
            }
            Output::Act { ticket, action, cause } => {
                let (world, secrets, inbox) = (self.world.clone(), self.secrets.clone(), self.inbox.clone());
                let guarded = match &action {
                    Action::Start { instance, workload, .. }
                        if at_most_one::is_set(self.reconciler.view(), &instance.group) =>
                    {
                        self.fence.check(instance, workload.image().is_some())
                    }
                    _ => Ok(()),
                };
                spawn(async move {
                    let outcome = match &action {
                        _ if guarded.is_err() => guarded.into(),
                        Action::Pull { image, name, registry: Some(registry), .. } => world
                            .containers()
                            .pull(image, name, super::docker::login(&secrets, Some(registry)))
                            .await
                            .into(),
                        action => world.act(action).await,
                    };
                    if let regrow_model::Outcome::Failed { error, .. } = &outcome {
                        let object = action.target().map(|object| object.to_string()).unwrap_or_default();
                        tracing::debug!(%cause, object, "{} failed: {error}", action.verb());
                    }
                    let _ = inbox.send(Message::Input(Input::Ended { ticket, outcome })).await;
                });
            }
            Output::Check(targets) => self.world.check(targets),
            Output::Answer { ticket, result } => {
                if let Some(answer) = self.asked.remove(&ticket) {
                    let _ = answer.send(result);
                }
            }
            Output::BadRecord(error) => tracing::warn!("ignored a record: {error}"),
        }
    }

    /// Templates name the users' own keys that they read; what is new among them is read once, then watched. Gives whether
    /// some could not be read: the templates that want them wait.
    async fn read_new_prefixes(&mut self) -> bool {
        let templates = self.reconciler.view().templates.values();
        let wanted: BTreeSet<String> = templates.flat_map(|template| template::watched(&template.spec)).collect();
        if !self.prefixes.borrow().iter().eq(&wanted) {
            self.prefixes.send_replace(wanted.iter().cloned().collect());
            self.read.retain(|prefix| wanted.contains(prefix));
        }
        let mut unread = BTreeSet::new();
        for prefix in wanted.difference(&self.read).cloned().collect::<Vec<String>>() {
            // The loop has other work, too: a store that does not answer is not asked for each prefix, nor each time.
            if Instant::now() < self.read_again_at {
                unread.insert(prefix);
                continue;
            }
            match self.record_store.read(&prefix).await {
                Ok((changes, _)) => {
                    self.take_in_keys(&prefix, changes);
                    self.read.insert(prefix);
                }
                Err(error) => {
                    tracing::warn!("cannot read the keys under {prefix}, its templates wait: {error}");
                    self.read_again_at = Instant::now() + READ_PAUSE;
                    unread.insert(prefix);
                }
            }
        }
        let some = !unread.is_empty();
        if some || !self.reconciler.view().local.unread.is_empty() {
            let now = self.now();
            self.reconciler.input(Input::Unread(unread), now);
        }
        some
    }

    /// Takes in all users' keys that begin with a prefix, and that others which were known are gone.
    fn take_in_keys(&mut self, prefix: &str, mut changes: Vec<StoreChange>) {
        changes.retain(|change| !change.key.starts_with(ROOT));
        // The view's revision stands where the watch stands, not where this read does.
        let revision = self.reconciler.view().revision;
        changes.extend(self.known.missing_under(prefix, &changes, revision));
        self.known.note(&changes);
        let now = self.now();
        self.reconciler.input(Input::Changed { changes, revision }, now);
    }
}

/// The contents of the sets that templates have loaded, from disk.
pub(super) fn kept_sets(world: &LocalNode, view: &View) -> BTreeMap<Name, SetContents> {
    let mut sets = BTreeMap::new();
    for ((name, _), status) in &view.template_status {
        let Some(loaded) = &status.loaded else { continue };
        if let Some(contents) = world.kept_set(name, &loaded.digest) {
            sets.insert(name.clone(), SetContents { digest: loaded.digest, contents });
        }
    }
    sets
}

/// The sets that are in place, from disk.
pub(super) fn placed_sets(world: &LocalNode, view: &View) -> BTreeMap<Name, SetContents> {
    let names = view.template_status.keys().map(|(name, _)| name);
    let placed = names.filter_map(|name| {
        let (digest, contents) = world.placed_set(name)?;
        Some((name.clone(), SetContents { digest, contents }))
    });
    placed.collect()
}

//! The worker: claims, has runs carried out, beats, settles.

use crate::Error;
use crate::limits::{AGAIN, BEAT, CHUNK_BYTES_MAX, CHUNK_WAIT, GIVE_UP, ROOM_MAX, SWEEP_BYTES};
use crate::log::Log;
use crate::queue::{BoxFuture, Claim, Clock, Queue, WorkerSession};
use crate::runner::{Runner, Stop, output};
use regrow_control::job::policy::{self, End, Halt};
use regrow_model::run::{Line, Run, RunEvent, RunResult, State, Task, Worker};
use regrow_model::{Name, RunId};
use regrow_sys::random::random;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

/// A worker's settings.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The node, or machine.
    pub node: Name,
    /// Its labels, for jobs that require them.
    pub labels: Vec<Name>,
    /// Runs at a time, 1 to [`ROOM_MAX`].
    pub room: u32,
    /// Longest that runs may go on when the worker is told to end; then they are given to others by their policy.
    pub drain: Duration,
}

/// A command to a worker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Call {
    /// To take runs.
    #[default]
    Work,
    /// To take no more, and end when all runs have ended, however long they take.
    Finish,
    /// To take no more, and end when what runs has ended, or the drain is over.
    Drain,
    /// To end what runs, and itself.
    Stop,
}

/// A run waiting to be settled.
type Settling = (Claim, Run);

/// Runs settled in one go.
const SETTLED_AT_ONCE: usize = 256;

/// A claim that was under way when the drain began is waited for so long: what it brings must not be lost.
const LAST_CLAIM: Duration = Duration::from_millis(500);

/// The answer to a claim; for ever without one.
async fn answer(claiming: &mut Option<BoxFuture<'_, Result<Vec<Claim>, Error>>>) -> Result<Vec<Claim>, Error> {
    match claiming {
        Some(claiming) => claiming.await,
        None => std::future::pending().await,
    }
}

/// Waits until a channel says so, or is closed; holds nothing of it afterwards.
pub(crate) async fn until<T>(receiver: &mut watch::Receiver<T>, holds: impl FnMut(&T) -> bool) {
    drop(receiver.wait_for(holds).await);
}

/// Works until `call` says otherwise. A lease that ends is taken anew.
pub async fn work(
    queue: Arc<dyn Queue>,
    runner: Arc<dyn Runner>,
    settings: Settings,
    clock: Clock,
    mut call: watch::Receiver<Call>,
) {
    while *call.borrow_and_update() == Call::Work {
        let worker = Worker {
            id: id(&settings.node),
            node: settings.node.clone(),
            labels: settings.labels.clone(),
            room: settings.room.clamp(1, ROOM_MAX),
            since: clock(),
            draining: false,
        };
        let began = Instant::now();
        match queue.enlist(worker).await {
            Ok(session) => {
                let lease = WorkerLease::new(queue.clone(), session, runner.clone(), clock.clone(), began);
                lease.work(&settings, call.clone()).await;
            }
            Err(error) => tracing::debug!(%error, "no lease for the worker"),
        }
        let _ = tokio::time::timeout(AGAIN, until(&mut call, |call| *call != Call::Work)).await;
    }
}

fn id(node: &Name) -> Arc<str> {
    format!("{node}-{}", fresh_id()).into()
}

/// An id that nobody else makes: the time, and a number from the system's randomness.
pub fn fresh_id() -> RunId {
    RunId::new(regrow_model::Time(regrow_sys::clock::now_ms()), random())
}

/// One lease of a worker.
struct WorkerLease {
    queue: Arc<dyn Queue>,
    session: Arc<dyn WorkerSession>,
    runner: Arc<dyn Runner>,
    clock: Clock,
    beat: watch::Sender<Instant>,
    lost: watch::Sender<bool>,
}

impl WorkerLease {
    fn new(
        queue: Arc<dyn Queue>,
        session: Arc<dyn WorkerSession>,
        runner: Arc<dyn Runner>,
        clock: Clock,
        began: Instant,
    ) -> Arc<WorkerLease> {
        let (beat, lost) = (watch::channel(began).0, watch::channel(false).0);
        Arc::new(WorkerLease { queue, session, runner, clock, beat, lost })
    }

    async fn work(self: Arc<WorkerLease>, settings: &Settings, mut call: watch::Receiver<Call>) {
        let room = usize::try_from(settings.room.clamp(1, ROOM_MAX)).unwrap_or(1);
        let (settling, settled) = mpsc::channel::<Settling>(room.max(SETTLED_AT_ONCE));
        let beating = tokio::spawn(self.clone().keep_beating());
        let settler = tokio::spawn(self.clone().settle(settled));
        let mut halts: BTreeMap<RunId, watch::Sender<Halt>> = BTreeMap::new();
        let mut runs: JoinSet<RunId> = JoinSet::new();
        let mut lost = self.lost.subscribe();
        let mut draining = *call.borrow_and_update() != Call::Work;
        let mut stopped = call.clone();
        let mut drained = call.clone();
        let mut patience = std::pin::pin!(async {
            until(&mut drained, |call| *call >= Call::Drain).await;
            tokio::time::sleep(settings.drain).await;
        });
        let session = self.session.clone();
        // Kept from turn to turn: a claim that is given up half way would be found again only later.
        let mut claiming: Option<BoxFuture<'_, Result<Vec<Claim>, Error>>> = None;
        let mut cancelled = session.cancelled();
        let mut telling = JoinSet::new();
        loop {
            let free = room.saturating_sub(runs.len());
            if claiming.is_none() && !draining && free > 0 {
                claiming = Some(session.claim(free));
            }
            if draining && runs.is_empty() {
                let last = tokio::time::timeout(LAST_CLAIM, answer(&mut claiming)).await;
                let Ok(Ok(claims)) = last else { break };
                claiming = None;
                self.begin(claims, &mut halts, &mut runs, &settling);
                continue;
            }
            tokio::select! {
                biased;
                () = until(&mut lost, |lost| *lost) => break,
                () = until(&mut stopped, |call| *call == Call::Stop) => break,
                () = until(&mut call, |call| *call != Call::Work), if !draining => {
                    draining = true;
                    // In a task of its own: it may need a connection that `claiming` or `cancelled` has.
                    let session = self.session.clone();
                    telling.spawn(async move {
                        if let Err(error) = session.drain().await {
                            tracing::debug!(%error, "cannot tell the queue that this worker is draining");
                        }
                    });
                }
                () = &mut patience, if draining => break,
                Some(ended) = runs.join_next() => {
                    // Those that end with it make room for the same claim.
                    tokio::task::yield_now().await;
                    for id in std::iter::once(ended).chain(std::iter::from_fn(|| runs.try_join_next())).flatten() {
                        halts.remove(&id);
                    }
                }
                cancels = &mut cancelled => {
                    for (id, by) in cancels.unwrap_or_default() {
                        if let Some(halt) = halts.get(&id) {
                            halt.send_replace(Halt::Cancelled(by));
                        }
                    }
                    cancelled = session.cancelled();
                }
                claims = answer(&mut claiming), if claiming.is_some() => {
                    claiming = None;
                    match claims {
                        Ok(claims) => self.begin(claims, &mut halts, &mut runs, &settling),
                        Err(Error::Lost) => break,
                        Err(error) => {
                            tracing::debug!(%error, "cannot read runs from the queue");
                            tokio::time::sleep(AGAIN).await;
                        }
                    }
                }
            }
        }
        // Nothing polls these any more, and one that has the connection would keep it for ever.
        drop((claiming, cancelled));
        telling.shutdown().await;
        // Kill the remaining runs before releasing the lease, so that no other worker starts one while it still runs.
        for halt in halts.values() {
            halt.send_replace(Halt::Lost);
        }
        while runs.join_next().await.is_some() {}
        drop(settling);
        let _ = settler.await;
        beating.abort();
        if let Err(error) = self.session.leave().await {
            tracing::debug!(%error, "cannot release the worker's lease; it will expire");
        }
    }

    fn begin(
        self: &Arc<WorkerLease>,
        claims: Vec<Claim>,
        halts: &mut BTreeMap<RunId, watch::Sender<Halt>>,
        runs: &mut JoinSet<RunId>,
        settling: &mpsc::Sender<Settling>,
    ) {
        for claim in claims {
            let (halt, halted) = watch::channel(Halt::No);
            halts.insert(claim.run.id.clone(), halt);
            runs.spawn(self.clone().carry_out(claim, halted, settling.clone()));
        }
    }

    /// Beats until it is too late.
    async fn keep_beating(self: Arc<WorkerLease>) {
        loop {
            tokio::time::sleep(BEAT).await;
            let began = Instant::now();
            let left = GIVE_UP.saturating_sub(self.beat.borrow().elapsed());
            match tokio::time::timeout(left, self.session.beat()).await {
                Ok(Ok(())) => drop(self.beat.send_replace(began)),
                Ok(Err(Error::Lost)) => break,
                Ok(Err(error)) => tracing::debug!(%error, "the worker's beat is not taken"),
                Err(_) => {}
            }
            if self.beat.borrow().elapsed() >= GIVE_UP {
                break;
            }
        }
        tracing::warn!(worker = %self.session.worker().id, "the worker has lost its lease; what it runs is ended");
        self.lost.send_replace(true);
    }

    /// Settles what has ended, as many at once as there are.
    async fn settle(self: Arc<WorkerLease>, mut settled: mpsc::Receiver<Settling>) {
        let mut waiting: Vec<Settling> = Vec::new();
        let mut written = 0;
        while settled.recv_many(&mut waiting, SETTLED_AT_ONCE).await > 0 {
            loop {
                match self.session.settle(waiting.clone()).await {
                    Ok(done) => {
                        for ((claim, _), _) in waiting.iter().zip(done).filter(|(_, done)| !done) {
                            tracing::warn!(run = %claim.run.id, "what became of the run is of no account: it is not ours");
                        }
                        written += waiting.iter().filter_map(|(_, run)| run.log_bytes).sum::<u64>();
                        break;
                    }
                    Err(error) if *self.lost.borrow() => {
                        tracing::warn!(%error, "cannot report results of runs, and the worker's lease has expired");
                        break;
                    }
                    Err(error) => tracing::debug!(%error, "cannot report results of runs yet"),
                }
                tokio::time::sleep(AGAIN).await;
            }
            waiting.clear();
            if written >= SWEEP_BYTES {
                written = 0;
                if let Err(error) = self.queue.sweep().await {
                    tracing::debug!(%error, "what is old cannot be forgotten");
                }
            }
        }
    }

    async fn carry_out(
        self: Arc<WorkerLease>,
        claim: Claim,
        halt: watch::Receiver<Halt>,
        settling: mpsc::Sender<Settling>,
    ) -> RunId {
        let id = claim.run.id.clone();
        let (end, written) = if matches!(&claim.run.order.task, Task::Steps(steps) if steps.is_empty()) {
            (End { state: State::Succeeded, why: String::new(), result: RunResult::default() }, 0)
        } else {
            self.carry_out_task(&claim, halt.clone()).await
        };
        if *halt.borrow() == Halt::Lost {
            return id;
        }
        // Of a try before this one that was lost nobody has counted.
        let before = if claim.run.attempt <= 1 { Some(0) } else { claim.run.log_bytes };
        let run = Run { log_bytes: before.map(|before| before + written), ..(*claim.run).clone() };
        let next = policy::ended(&run, end, (self.clock)());
        // The next one may begin while this is told.
        let _ = settling.send((claim, next)).await;
        id
    }

    async fn carry_out_task(&self, claim: &Claim, halt: watch::Receiver<Halt>) -> (End, u64) {
        let history = if claim.run.resume { self.history(&claim.run).await } else { Vec::new() };
        let (output, lines) = output();
        let begun = RunEvent::Try { attempt: claim.run.attempt, worker: self.session.worker().id.clone() };
        let _ = output.send(Line::event((self.clock)(), begun)).await;
        let stop = Stop { halt, beat: self.beat.subscribe() };
        let run = self.runner.run(claim.run.clone(), history, output, stop);
        tokio::join!(run, self.write(claim, lines))
    }

    /// The step events that earlier tries logged.
    async fn history(&self, run: &Run) -> Vec<Line> {
        let (mut lines, mut after) = (Vec::new(), None);
        while let Ok(chunks) = self.queue.log(run.id.clone(), after.clone()).await {
            let Some(last) = chunks.last() else { break };
            after = Some(last.cursor.clone());
            let text = chunks.iter().flat_map(|chunk| chunk.lines.split(|byte| *byte == b'\n'));
            let read = text.filter_map(|line| serde_json::from_slice::<Line>(line).ok());
            lines.extend(read.filter(|line| matches!(line.event, Some(RunEvent::Step { .. }))));
        }
        lines
    }

    /// Writes lines as they come, within the bound of the job; what is beyond is taken and left out, so that the run
    /// goes on. The answer: bytes that the log has grown by.
    async fn write(&self, claim: &Claim, mut lines: mpsc::Receiver<Line>) -> u64 {
        let mut log = Log::new(usize::try_from(claim.run.order.output_mib).unwrap_or(1) << 20);
        let mut told = LogUpload { lease: self, claim, number: 0, bytes: 0 };
        while let Some(line) = lines.recv().await {
            let due = tokio::time::Instant::now() + CHUNK_WAIT;
            let mut next = Some(line);
            while let Some(line) = next.take() {
                log.add(line);
                if log.waiting() < CHUNK_BYTES_MAX {
                    next = tokio::time::timeout_at(due, lines.recv()).await.ok().flatten();
                }
            }
            told.tell(log.take()).await;
        }
        for piece in log.end((self.clock)()) {
            told.tell(piece).await;
        }
        told.bytes
    }
}

/// A log on its way into the queue.
struct LogUpload<'a> {
    lease: &'a WorkerLease,
    claim: &'a Claim,
    /// Of the next piece.
    number: u32,
    bytes: u64,
}

impl LogUpload<'_> {
    async fn tell(&mut self, piece: bytes::Bytes) {
        if piece.is_empty() {
            return;
        }
        while let Err(error) = self.lease.session.tell(self.claim, self.number, piece.clone()).await {
            if *self.lease.lost.borrow() || !error.is_retryable() {
                tracing::warn!(run = %self.claim.run.id, %error, "output is lost");
                break;
            }
            tokio::time::sleep(AGAIN).await;
        }
        self.number += 1;
        self.bytes += piece.len() as u64;
    }
}

//! A client of all masters of a deployment, which retries until a request is answered, and applies some requests exactly once.
//!
//! A request is a few commands of one partition. A plain request may be repeated: it is sent until it is answered. A request with
//! a [`Checkpoint`] is sent as a transaction that also writes the checkpoint; if its answer is lost, the checkpoint says whether
//! it was applied. The client waits and retries where the command itself is not at fault (`MOVED`, `ASK`, `TRYAGAIN`,
//! `CLUSTERDOWN`, `LOADING`, `OOM`, a broken connection, …).
//!
//! A server may still execute commands of a connection that broke, even after we have read the checkpoint. So the old connection
//! is killed on the server before the checkpoint is read.

use regrow_backoff::Backoff;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use regrow_redis_client::address::Address;
use regrow_redis_client::connection::{Connection, Error};
use regrow_redis_client::resp::{Command, Value};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::deployment::Deployment;
use super::error::MigrateError;
use super::partition::{Partition, Partitions};
use super::progress::Progress;

mod confirm;
mod exchange;

pub(super) use confirm::Watermark;
use exchange::{Attempt, Step, is_wait, lossy, send};

/// Deadline of one exchange: long enough for a server that takes in a big value.
const EXCHANGE: Duration = Duration::from_secs(30);
/// Pauses between attempts: the first, and the longest.
const PAUSE_MIN: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_millis(500);
/// A wait shorter than this is not worth telling.
const TELL_AFTER: Duration = Duration::from_secs(1);

/// Commands of one partition.
#[derive(Debug, Clone)]
pub struct Request {
    /// The partition.
    pub partition: Partition,
    /// The commands, in order.
    pub commands: Vec<Command>,
    /// For a request that must not be repeated.
    pub checkpoint: Option<Checkpoint>,
}

/// The checkpoint of a request.
#[derive(Debug, Clone)]
pub struct Checkpoint {
    /// Its key, in the partition.
    pub key: Bytes,
    /// Its value after the request. If that is the same as before, the request may be executed more than once.
    pub value: Bytes,
    /// Its value before the request. If the partition has changed server and the checkpoint there differs, the
    /// server has lost writes: the answer is [`Answer::Behind`]. `None`: the value is not checked.
    pub before: Option<Bytes>,
}

impl Request {
    /// A request that may be repeated.
    pub fn plain(partition: Partition, commands: Vec<Command>) -> Self {
        Self { partition, commands, checkpoint: None }
    }
}

/// The result of a request.
#[derive(Debug, Clone, PartialEq)]
pub enum Answer {
    /// Executed; the answers of its commands, refusals of single ones among them.
    Values(Vec<Value>),
    /// Executed, but the answers were lost with a connection.
    Done,
    /// Not executed, because the server does not understand one of its commands.
    Rejected {
        /// Which.
        command: usize,
        /// The server's message.
        message: String,
    },
    /// Not executed, because the server has lost what it had.
    Behind,
}

/// The name of a process's connections (`CLIENT SETNAME`).
#[derive(Debug)]
pub struct ClientName {
    /// The same for every process of a migration.
    pub run: String,
    /// Of this process alone.
    pub process: String,
    /// Servers on which the connections of other processes were ended.
    cleared: Mutex<BTreeSet<String>>,
}

impl ClientName {
    /// A process of a migration.
    pub fn new(run: &str, process: &str) -> Self {
        Self { run: run.to_owned(), process: process.to_owned(), cleared: Mutex::default() }
    }

    fn name(&self) -> String {
        format!("regrow-migrate:{}:{}", self.run, self.process)
    }
}

#[derive(Debug)]
struct Link {
    connection: Connection,
    /// The name of the server's process.
    server: Arc<str>,
    client_id: i64,
}

/// Executes requests on the masters of a deployment. Each task has its own.
#[derive(Debug)]
pub struct ReliableClient {
    deployment: Deployment,
    partitions: Arc<Partitions>,
    who: Arc<ClientName>,
    progress: Progress,
    patience: Duration,
    links: BTreeMap<Address, Link>,
    /// Connections that broke: server process and client number.
    stale_connections: BTreeMap<Address, Vec<(Arc<str>, i64)>>,
    /// The master of each partition. Thousands of partitions share one address.
    routes: Vec<Option<Arc<Address>>>,
    /// Which server process has last executed a request of a partition.
    servers: Vec<Option<Arc<str>>>,
    /// Which one has last executed a request with a checkpoint of it: there its checkpoint is known.
    checkpointed: Vec<Option<Arc<str>>>,
    /// How often a partition was served by another server process than before.
    changes: u64,
    /// Servers that have answered something since it was last confirmed.
    unconfirmed: BTreeMap<Address, Arc<str>>,
    /// Server processes that have the last watermark, or of which it is known what they have.
    signed: BTreeSet<Arc<str>>,
}

impl ReliableClient {
    /// A client for one deployment.
    pub fn new(
        deployment: Deployment,
        partitions: Arc<Partitions>,
        who: Arc<ClientName>,
        progress: Progress,
        patience: Duration,
    ) -> Self {
        let count = partitions.count();
        Self {
            deployment,
            partitions,
            who,
            progress,
            patience,
            links: BTreeMap::new(),
            stale_connections: BTreeMap::new(),
            routes: vec![None; count],
            servers: vec![None; count],
            checkpointed: vec![None; count],
            changes: 0,
            unconfirmed: BTreeMap::new(),
            signed: BTreeSet::new(),
        }
    }

    /// The partitions of this deployment.
    pub fn partitions(&self) -> &Arc<Partitions> {
        &self.partitions
    }

    /// The side.
    pub fn deployment(&self) -> &Deployment {
        &self.deployment
    }

    /// How often a partition was found at another server process than before: a fail-over, a restart, or moved slots.
    pub fn changes(&self) -> u64 {
        self.changes
    }

    /// Executes requests until each has an answer, all servers at once. Requests of the same partition in one call are executed in
    /// order only if nothing goes wrong: give one request a partition where order matters. The caller bounds their size.
    ///
    /// Errors: a refusal that waiting does not help; [`MigrateError::Patience`]; [`MigrateError::Stopped`].
    pub async fn execute(&mut self, requests: Vec<Request>) -> Result<Vec<Answer>, MigrateError> {
        let mut answers: Vec<Option<Answer>> = vec![None; requests.len()];
        let mut todo: Vec<Attempt> = requests
            .into_iter()
            .enumerate()
            .map(|(index, request)| Attempt { index, request, ask: None, unsure: false })
            .collect();
        let (mut since, mut pause, mut told) = (Instant::now(), PAUSE_MIN, false);
        while !todo.is_empty() {
            let before = todo.len();
            let (left, why, at_once) = self.round(todo, &mut answers).await?;
            todo = left;
            if todo.len() < before {
                (since, pause) = (Instant::now(), PAUSE_MIN);
            }
            if todo.is_empty() || at_once {
                continue;
            }
            let why = why.unwrap_or_else(|| "nobody serves the slot".to_owned());
            if since.elapsed() >= self.patience {
                return Err(MigrateError::Patience { after: self.patience, why });
            }
            if since.elapsed() >= TELL_AFTER {
                self.progress.waiting(Some(why));
                told = true;
            }
            tokio::select! {
                () = sleep(pause) => {}
                () = self.progress.stopped() => return Err(MigrateError::Stopped),
            }
            pause = Backoff::new(PAUSE_MIN, PAUSE_MAX).following(pause);
            self.refresh().await;
        }
        if told {
            self.progress.waiting(None);
        }
        Ok(answers.into_iter().flatten().collect())
    }

    /// One request.
    pub async fn execute_one(&mut self, request: Request) -> Result<Answer, MigrateError> {
        Ok(self.execute(vec![request]).await?.pop().unwrap_or(Answer::Done))
    }

    /// The answers of a plain request; the first refusal is an error.
    pub async fn values(&mut self, partition: Partition, commands: Vec<Command>) -> Result<Vec<Value>, MigrateError> {
        let name = commands.first().map_or("", Command::name);
        let Answer::Values(values) = self.execute_one(Request::plain(partition, commands)).await? else {
            return Ok(Vec::new());
        };
        match values.iter().find_map(|value| if let Value::Error(message) = value { Some(message) } else { None }) {
            Some(message) => Err(self.refused(partition, name, message)),
            None => Ok(values),
        }
    }

    /// The error for a refusal that waiting does not help.
    pub fn refused(&self, partition: Partition, command: &'static str, message: &[u8]) -> MigrateError {
        let address = self.routes[usize::from(partition)].as_deref().cloned().unwrap_or_else(|| Address::new("?", 0));
        Error::Reply { address, command, message: String::from_utf8_lossy(message).into_owned() }.into()
    }

    async fn round(
        &mut self,
        todo: Vec<Attempt>,
        answers: &mut [Option<Answer>],
    ) -> Result<(Vec<Attempt>, Option<String>, bool), MigrateError> {
        if todo
            .iter()
            .any(|attempt| attempt.ask.is_none() && self.routes[usize::from(attempt.request.partition)].is_none())
        {
            self.refresh().await;
        }
        let (mut left, mut why, mut redirected) = (Vec::new(), None, false);
        // A side has few masters.
        let mut groups: Vec<(Address, bool, Vec<Attempt>)> = Vec::new();
        for attempt in todo {
            let asking = attempt.ask.is_some();
            match attempt.ask.as_ref().or(self.routes[usize::from(attempt.request.partition)].as_deref()) {
                Some(place) => match groups.iter_mut().find(|(at, ask, _)| at == place && *ask == asking) {
                    Some((_, _, attempts)) => attempts.push(attempt),
                    None => groups.push((place.clone(), asking, vec![attempt])),
                },
                None => left.push(attempt),
            }
        }
        let mut sending = JoinSet::new();
        for (address, asking, attempts) in groups {
            let link = match self.links.remove(&address) {
                Some(link) => link,
                None => match self.connect(&address).await {
                    Ok(link) => link,
                    Err(error) if worth_waiting(&error) => {
                        why = Some(regrow_sys::error::with_causes(&error));
                        left.extend(attempts.into_iter().map(|attempt| Attempt { ask: None, ..attempt }));
                        continue;
                    }
                    Err(error) => return Err(error.into()),
                },
            };
            let check: Vec<bool> = attempts
                .iter()
                .map(|attempt| {
                    let other =
                        self.checkpointed[usize::from(attempt.request.partition)].as_ref() != Some(&link.server);
                    let checkpoint = attempt.request.checkpoint.as_ref();
                    !asking
                        && checkpoint.is_some_and(|checkpoint| attempt.unsure || (other && checkpoint.before.is_some()))
                })
                .collect();
            let server = self.unconfirmed.entry(address.clone()).or_insert_with(|| Arc::clone(&link.server));
            if *server != link.server {
                *server = Arc::clone(&link.server);
                self.changes += 1;
            }
            sending.spawn(async move { send(address, link, attempts, check, asking).await });
        }
        while let Some(sent) = sending.join_next().await {
            let Ok((address, link, attempts, steps)) = sent else { continue };
            match steps {
                Err(error) => {
                    self.stale_connections.entry(address).or_default().push((link.server, link.client_id));
                    if !worth_waiting(&error) {
                        return Err(error.into());
                    }
                    why = Some(regrow_sys::error::with_causes(&error));
                    left.extend(attempts.into_iter().map(|attempt| Attempt { ask: None, unsure: true, ..attempt }));
                }
                Ok(steps) => {
                    for (attempt, step) in attempts.into_iter().zip(steps) {
                        let partition = usize::from(attempt.request.partition);
                        let attempt = Attempt { ask: None, unsure: false, ..attempt };
                        match step {
                            Step::Done(answer) => {
                                if self.servers[partition].as_ref() != Some(&link.server) {
                                    self.changes += u64::from(self.servers[partition].is_some());
                                    self.servers[partition] = Some(Arc::clone(&link.server));
                                }
                                if attempt.request.checkpoint.is_some() {
                                    self.checkpointed[partition] = Some(Arc::clone(&link.server));
                                }
                                answers[attempt.index] = Some(answer);
                            }
                            Step::Moved(place) => {
                                redirected |= self.routes[partition].as_deref() != Some(&place);
                                self.routes[partition] = Some(Arc::new(place));
                                left.push(attempt);
                            }
                            Step::Ask(place) => {
                                redirected = true;
                                left.push(Attempt { ask: Some(place), ..attempt });
                            }
                            Step::Retry(reason) => {
                                why = Some(format!("{address}: {reason}"));
                                left.push(attempt);
                            }
                        }
                    }
                    self.links.insert(address, link);
                }
            }
        }
        // The order of the caller, so that it is kept where nothing went wrong.
        left.sort_by_key(|attempt| attempt.index);
        Ok((left, why.clone(), redirected && why.is_none()))
    }

    /// Learns again who serves what. Where nobody says, what was known stays.
    async fn refresh(&mut self) {
        let Ok(shards) = self.deployment.shards().await else { return };
        if !self.partitions.cluster() {
            self.routes[0] = shards.into_iter().next().map(|shard| Arc::new(shard.address));
            return;
        }
        for shard in shards {
            let address = Arc::new(shard.address);
            for slot in shard.slots.iter() {
                self.routes[usize::from(slot.number())] = Some(Arc::clone(&address));
            }
        }
    }

    async fn connect(&mut self, address: &Address) -> Result<Link, Error> {
        let mut connection = self.deployment.dialer().connect(address).await?;
        connection.ok(&Command::new("CLIENT SETNAME").arg(self.who.name())).await?;
        let client_id = connection.int(&Command::new("CLIENT ID")).await?;
        let info = connection.info().await?;
        let server: Arc<str> = info.text("run_id").unwrap_or_default().into();
        // A transaction that may not be begun would let its commands loose one by one.
        connection.ok(&Command::new("MULTI")).await?;
        connection.call(&Command::new("EXEC")).await?;
        for (there, stale) in self.stale_connections.remove(address).unwrap_or_default() {
            if there == server {
                kill(&mut connection, stale).await?;
            }
        }
        let fresh = self.who.cleared.lock().unwrap_or_else(PoisonError::into_inner).insert(server.to_string());
        if fresh {
            let list = connection.text(&Command::new("CLIENT LIST")).await?;
            for stale in others(&list, &self.who) {
                kill(&mut connection, stale).await?;
            }
        }
        connection.set_timeout(EXCHANGE);
        Ok(Link { connection, server, client_id })
    }

    /// The same on every master; refusals are given back. It may be repeated.
    pub async fn on_every_master(&mut self, commands: &[Command]) -> Result<Vec<(Address, Vec<Value>)>, MigrateError> {
        let since = Instant::now();
        loop {
            let why = match self.try_every_master(commands).await {
                Ok(answers) => {
                    let refusal = |value: &Value| match value {
                        Value::Error(message) if is_wait(message) => Some(lossy(message)),
                        _ => None,
                    };
                    match answers.iter().find_map(|(address, values)| Some((address, values.iter().find_map(refusal)?)))
                    {
                        None => return Ok(answers),
                        Some((address, refusal)) => format!("{address} cannot take it now: {refusal}"),
                    }
                }
                Err(error) if worth_waiting(&error) => regrow_sys::error::with_causes(&error),
                Err(error) => return Err(error.into()),
            };
            self.wait(since, why).await?;
        }
    }

    /// Commands that may be repeated, for one server. Waits for it as for any other; when it is no master any more, the error
    /// is [`MigrateError::Behind`].
    pub async fn on_server(&mut self, address: &Address, commands: &[Command]) -> Result<Vec<Value>, MigrateError> {
        let since = Instant::now();
        loop {
            let why = match self.try_on_server(address, commands).await {
                Ok(values) => match values.iter().find_map(|value| match value {
                    Value::Error(message) => Some(message.clone()),
                    _ => None,
                }) {
                    None => return Ok(values),
                    Some(message) if is_wait(&message) => lossy(&message),
                    Some(message) => {
                        let command = commands.first().map_or("", Command::name);
                        let message = lossy(&message);
                        return Err(Error::Reply { address: address.clone(), command, message }.into());
                    }
                },
                Err(error) if worth_waiting(&error) => regrow_sys::error::with_causes(&error),
                Err(error) => return Err(error.into()),
            };
            if let Ok(shards) = self.deployment.shards().await
                && shards.iter().all(|shard| shard.address != *address)
            {
                return Err(MigrateError::Behind);
            }
            self.wait(since, why).await?;
        }
    }

    /// Before the next of several tries that began at `since`: a pause, and why is shown meanwhile.
    async fn wait(&self, since: Instant, why: String) -> Result<(), MigrateError> {
        if since.elapsed() >= self.patience {
            return Err(MigrateError::Patience { after: self.patience, why });
        }
        self.progress.waiting(Some(why));
        tokio::select! {
            () = sleep(PAUSE_MAX) => {}
            () = self.progress.stopped() => return Err(MigrateError::Stopped),
        }
        self.progress.waiting(None);
        Ok(())
    }

    async fn try_on_server(&mut self, address: &Address, commands: &[Command]) -> Result<Vec<Value>, Error> {
        let mut link = match self.links.remove(address) {
            Some(link) => link,
            None => self.connect(address).await?,
        };
        match link.connection.pipeline(commands).await {
            Ok(values) => {
                self.links.insert(address.clone(), link);
                Ok(values)
            }
            Err(error) => {
                self.stale_connections.entry(address.clone()).or_default().push((link.server, link.client_id));
                Err(error)
            }
        }
    }

    async fn try_every_master(&mut self, commands: &[Command]) -> Result<Vec<(Address, Vec<Value>)>, Error> {
        let mut answers = Vec::new();
        for shard in self.deployment.shards().await? {
            let mut link = match self.links.remove(&shard.address) {
                Some(link) => link,
                None => self.connect(&shard.address).await?,
            };
            match link.connection.pipeline(commands).await {
                Ok(values) => {
                    self.links.insert(shard.address.clone(), link);
                    answers.push((shard.address, values));
                }
                Err(error) => {
                    self.stale_connections.entry(shard.address).or_default().push((link.server, link.client_id));
                    return Err(error);
                }
            }
        }
        Ok(answers)
    }
}

/// Whether waiting may help.
fn worth_waiting(error: &Error) -> bool {
    error.retryable() || matches!(error.code(), Some("READONLY" | "MISCONF" | "OOM" | "NOREPLICAS"))
}

/// Connections of other processes of the same migration, in a `CLIENT LIST`.
fn others(list: &str, who: &ClientName) -> Vec<i64> {
    let (run, own) = (format!("name=regrow-migrate:{}:", who.run), format!("name={}", who.name()));
    list.lines()
        .filter(|line| line.split(' ').any(|field| field.starts_with(&run) && field != own))
        .filter_map(|line| line.strip_prefix("id=")?.split(' ').next()?.parse().ok())
        .collect()
}

async fn kill(connection: &mut Connection, client_id: i64) -> Result<(), Error> {
    match connection.call(&Command::new("CLIENT KILL ID").number(client_id)).await {
        // It is gone already.
        Err(Error::Reply { message, .. }) if message.starts_with("ERR") => Ok(()),
        other => other.map(drop),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stale_connections() {
        let who = ClientName::new("r", "b");
        let list = "id=5 addr=1 name=regrow-migrate:r:a age=1\nid=6 addr=1 name=regrow-migrate:r:b age=1\nid=7 addr=1 name= age=1\n";
        assert_eq!(others(list, &who), [5]);
    }
}

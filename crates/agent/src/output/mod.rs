//! Output of instances, from the nodes that have it.
//!
//! **Flow.** The view says which nodes run the wanted instances. Each of them is a [`Stream`]: this node reads its own
//! files ([`files`]), and the agents of the others are asked for theirs. [`Merge`] puts what is there in the order of time.
//! With `follow`, it then passes on new lines as they come, from nodes that get a wanted instance later too.
//!
//! **Between agents.** The agent that a client asks has checked the client's permission. It forwards the request with
//! `forwarded` and the name of the node that it means. That node answers from its files and never forwards. Its response
//! also has marks: [`CAUGHT_UP`] and [`BUSY`].
//!
//! **Errors.** If the output of a node cannot be had, a line with `"missing":true` says so, and why. For a single instance,
//! the request fails instead.

mod files;
mod filter;

pub use filter::time as parse_time;

use super::Agent;
use super::other_agents::{self, OtherAgents};
use super::task::spawn;
use files::{BUSY, CAUGHT_UP, Files, assigned, missing, time_of, time_text};
use filter::Filter;
use regrow_api::wire::LogsQuery;
use regrow_api::{AgentError, Lines, OutputOf};
use regrow_model::event::EventKind;
use regrow_model::{InstanceId, Name, Ref, View};
use regrow_node::LocalNode;
use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// Lines waiting for a slow reader.
const LINES_WAITING: usize = 256;
/// An agent that sends neither lines nor marks for so long is lost.
const SILENCE_MAX: Duration = Duration::from_secs(20);
/// How often a follower looks for nodes that have got an instance.
const LOOK: Duration = Duration::from_secs(1);
/// Time until a follower asks a node again that did not answer.
const RETRY: Duration = Duration::from_secs(5);

/// The sources that output is read from.
#[derive(Clone)]
pub(super) struct Logs {
    pub(super) agent: Agent,
    pub(super) world: LocalNode,
    pub(super) others: OtherAgents,
}

/// A node with wanted instances.
struct Place {
    instances: Vec<InstanceId>,
    /// The URL of its agent, or why it has none; `None`: it is this node.
    url: Option<Result<String, String>>,
}

/// Whether there can be such instances, now or soon.
fn is_wanted(view: &View, of: &OutputOf) -> bool {
    match of {
        OutputOf::Instance(id) => {
            let is_in_group = view.groups.get(&id.group).is_some_and(|group| id.slot < group.spec.size);
            is_in_group || view.assignments.contains_key(id)
        }
        OutputOf::Group(group) => view.groups.contains_key(group) || view.assignments_of(group).next().is_some(),
    }
}

impl Logs {
    /// The lines that a query asks for.
    pub(super) async fn lines(self, of: OutputOf, query: LogsQuery) -> Result<Lines, AgentError> {
        Filter::of(&query)?;
        let own = self.agent.inspect(|reconciler| reconciler.node().clone()).await?;
        let (sender, lines) = mpsc::channel(LINES_WAITING);
        if query.forwarded {
            other_agents::check_addressee(query.node.as_ref(), &own)?;
            let files = Files::open(self.agent, self.world, own, of, query).await?;
            spawn(files.send(sender));
            return Ok(lines);
        }
        let mut merge = Merge { logs: self, own, of, query, streams: BTreeMap::new(), past: BTreeMap::new(), lines: 0 };
        for (node, place) in merge.first_places().await? {
            merge.open(node, place);
        }
        if let (OutputOf::Instance(_), Some(node)) = (&merge.of, merge.streams.keys().next().cloned()) {
            // Only the first answer tells whether there is anything.
            match merge.receive(&node).await {
                Some(Err(AgentError::Unavailable(why))) if node != merge.own => {
                    return Err(AgentError::Unavailable(format!("cannot read the output on node {node}: {why}")));
                }
                Some(Err(error)) => return Err(error),
                Some(Ok(())) | None => {}
            }
        }
        spawn(merge.run(sender));
        Ok(lines)
    }

    /// The nodes that have started an instance, as far as events are kept; the last one first.
    async fn past_nodes(&self, id: &InstanceId) -> Vec<Name> {
        let object = Ref::instance(id);
        let events = self.agent.known_events().await.unwrap_or_default();
        let started = events.iter().rev().map(|(_, event)| event);
        let started = started.filter(|event| event.kind == EventKind::Started && event.object == object);
        let mut seen = BTreeSet::new();
        started.map(|event| event.node.clone()).filter(|node| seen.insert(node.clone())).collect()
    }
}

/// The output of one node.
struct Stream {
    lines: mpsc::Receiver<String>,
    /// Why there are no more lines.
    ended: JoinHandle<Result<(), AgentError>>,
    instances: Vec<InstanceId>,
    /// The next line.
    head: Option<String>,
    /// There are older lines that it has not sent yet.
    is_behind: bool,
    /// Lines at the time of [`Past::last`] that were passed on before.
    known: usize,
}

/// The progress in forwarding a node's output.
struct Past {
    /// The time of the last line, and how many lines have it.
    last: Option<(String, usize)>,
    /// Its output is missing, and the reader knows.
    is_missing: bool,
    /// The earliest time to ask the node again.
    retry_at: Instant,
}

/// Puts the output of all nodes together.
struct Merge {
    logs: Logs,
    /// This node.
    own: Name,
    of: OutputOf,
    query: LogsQuery,
    streams: BTreeMap<Name, Stream>,
    past: BTreeMap<Name, Past>,
    /// How many were sent.
    lines: usize,
}

impl Merge {
    /// The nodes with wanted instances, and whether there can be more later. `removed_from`: the node that has the output of
    /// an instance that was removed.
    async fn places(&self, removed_from: Option<Name>) -> Result<(BTreeMap<Name, Place>, bool), AgentError> {
        let (own, of, only) = (self.own.clone(), self.of.clone(), self.query.node.clone());
        let look = self.logs.agent.inspect(move |reconciler| {
            let view = reconciler.view();
            let mut nodes = assigned(view, &of);
            if let (OutputOf::Instance(id), Some(node)) = (&of, removed_from) {
                nodes = BTreeMap::from([(node, vec![id.clone()])]);
            }
            nodes.retain(|node, _| only.as_ref().is_none_or(|only| only == node));
            let place = |(node, instances): (Name, _)| {
                let url = (node != own).then(|| other_agents::url(view, &node));
                (node, Place { instances, url })
            };
            (nodes.into_iter().map(place).collect::<BTreeMap<_, _>>(), is_wanted(view, &of))
        });
        look.await
    }

    /// The same for the beginning, when the output of an instance that was removed, or has moved, is wanted too.
    async fn first_places(&self) -> Result<BTreeMap<Name, Place>, AgentError> {
        let (places, is_wanted) = self.places(None).await?;
        let id = match &self.of {
            OutputOf::Group(_) if is_wanted => return Ok(places),
            OutputOf::Group(group) => {
                let text = format!("there is no group `{group}`: `regrow group ls` lists them");
                return Err(AgentError::NotFound(text));
            }
            OutputOf::Instance(_) if !places.is_empty() => return Ok(places),
            OutputOf::Instance(id) => id,
        };
        let node = match (&self.query.node, self.logs.world.log_files(id).is_empty()) {
            (Some(node), _) => Some(node.clone()),
            (None, _) if is_wanted && self.query.follow => return Ok(places),
            (None, false) => Some(self.own.clone()),
            (None, true) => self.logs.past_nodes(id).await.into_iter().next(),
        };
        let nowhere = || format!("there is no output of an instance `{id}`: `regrow status` lists instances");
        let node = node.ok_or_else(|| AgentError::NotFound(nowhere()))?;
        Ok(self.places(Some(node)).await?.0)
    }

    /// Begins to read the output of a node: what the query asks for, or what is new since the last time.
    fn open(&mut self, node: Name, place: Place) {
        let last = self.past.get(&node).and_then(|past| past.last.clone());
        let mut query = LogsQuery { node: Some(node.clone()), forwarded: true, ..self.query.clone() };
        let known = last.as_ref().map_or(0, |(_, lines)| *lines);
        if let Some((time, _)) = last {
            (query.since, query.tail) = (Some(time), None);
        }
        let (sender, lines) = mpsc::channel(LINES_WAITING);
        let Logs { agent, world, others } = self.logs.clone();
        let (of, own) = (self.of.clone(), self.own.clone());
        let ended = match place.url {
            None => spawn(async move {
                Files::open(agent, world, own, of, query).await?.send(sender).await;
                Ok(())
            }),
            Some(url) => spawn(async move {
                let url = url.map_err(AgentError::Unavailable)?;
                forward(&others, &url, &query.path(&of), sender).await
            }),
        };
        let stream = Stream { lines, ended, instances: place.instances, head: None, is_behind: true, known };
        self.streams.insert(node, stream);
    }

    /// Waits for the next line or mark of a node; gives how its output has ended, if it has.
    async fn receive(&mut self, node: &Name) -> Option<Result<(), AgentError>> {
        let received = self.streams.get_mut(node)?.lines.recv().await;
        self.take(node, received).await
    }

    async fn take(&mut self, node: &Name, received: Option<String>) -> Option<Result<(), AgentError>> {
        let stream = self.streams.get_mut(node)?;
        match received.as_deref() {
            Some(CAUGHT_UP) => stream.is_behind = false,
            Some(BUSY) => {}
            Some(line) => {
                let last = self.past.get(node).and_then(|past| past.last.as_ref());
                if stream.known > 0 && last.is_some_and(|(time, _)| time == time_of(line)) {
                    stream.known -= 1;
                } else {
                    stream.head = received;
                }
            }
            None => {
                let stream = self.streams.remove(node)?;
                let ended = stream.ended.await;
                return Some(ended.unwrap_or_else(|error| Err(AgentError::Unavailable(error.to_string()))));
            }
        }
        None
    }

    /// Sends the lines until there are no more, or nobody reads them.
    async fn run(mut self, lines: mpsc::Sender<String>) {
        let mut look_at = Instant::now() + LOOK;
        loop {
            let behind = self.streams.iter().find(|(_, stream)| stream.is_behind && stream.head.is_none());
            let (node, ended) = if let Some(node) = behind.map(|(node, _)| node.clone()) {
                let instances = self.streams[&node].instances.clone();
                (node.clone(), self.receive(&node).await.map(|ended| (ended, instances)))
            } else if let Some((node, line)) = self.first() {
                self.note(&node, &line);
                if lines.send(line).await.is_err() {
                    return;
                }
                continue;
            } else if self.streams.is_empty() && !self.query.follow {
                break;
            } else {
                tokio::select! {
                    (node, received) = any(&mut self.streams) => {
                        let instances = self.streams[&node].instances.clone();
                        (node.clone(), self.take(&node, received).await.map(|ended| (ended, instances)))
                    }
                    () = lines.closed() => return,
                    () = tokio::time::sleep_until(look_at), if self.query.follow => {
                        look_at = Instant::now() + LOOK;
                        let Ok((places, is_wanted)) = self.places(None).await else { return };
                        if self.streams.is_empty() && places.is_empty() && !is_wanted {
                            return;
                        }
                        self.reopen(places);
                        continue;
                    }
                }
            };
            if let Some((Err(error), instances)) = ended {
                let past = self.past.entry(node.clone()).or_insert_with(Past::new);
                past.retry_at = Instant::now() + RETRY;
                let is_known = std::mem::replace(&mut past.is_missing, true);
                if !is_known && lines.send(missing(&node, &instances, &error.to_string())).await.is_err() {
                    return;
                }
            }
        }
        if let Some(note) = self.older().await {
            let _ = lines.send(note).await;
        }
    }

    /// Takes the oldest of the next lines.
    fn first(&mut self) -> Option<(Name, String)> {
        let heads = self.streams.iter_mut().filter(|(_, stream)| stream.head.is_some());
        let time = |stream: &Stream| stream.head.as_deref().map(time_of).unwrap_or_default().to_owned();
        let (node, stream) = heads.min_by_key(|(_, stream)| time(stream))?;
        Some((node.clone(), stream.head.take()?))
    }

    /// Remembers what was sent, so that a follower can go on there.
    fn note(&mut self, node: &Name, line: &str) {
        self.lines += 1;
        let past = self.past.entry(node.clone()).or_insert_with(Past::new);
        past.is_missing = false;
        match &mut past.last {
            Some((time, lines)) if time == time_of(line) => *lines += 1,
            last => *last = Some((time_of(line).to_owned(), 1)),
        }
    }

    /// Follows nodes that have got an instance, or that answer again.
    fn reopen(&mut self, places: BTreeMap<Name, Place>) {
        for (node, place) in places {
            let past = self.past.entry(node.clone()).or_insert_with(Past::new);
            if self.streams.contains_key(&node) || past.retry_at > Instant::now() {
                continue;
            }
            self.open(node.clone(), place);
            // The others do not wait for it.
            self.streams.entry(node).and_modify(|stream| stream.is_behind = false);
        }
    }

    /// Says on which other node an instance has older output, if all from here was sent.
    async fn older(&self) -> Option<String> {
        let OutputOf::Instance(id) = &self.of else { return None };
        let is_all = self.query.since.is_some() || self.lines < self.query.tail.unwrap_or(files::TAIL);
        if !is_all || self.query.node.is_some() {
            return None;
        }
        let past = self.logs.past_nodes(id).await;
        let node = past.iter().find(|node| !self.past.contains_key(*node))?;
        let text = format!("{id} also ran on node {node}: `regrow logs {id} --node {node}` shows its output there");
        let line = serde_json::json!({"ts": time_text(), "stream": "regrow", "line": text, "older": node});
        Some(line.to_string())
    }
}

impl Past {
    fn new() -> Past {
        Past { last: None, is_missing: false, retry_at: Instant::now() }
    }
}

/// The next line of any node, or the end of its output.
async fn any(streams: &mut BTreeMap<Name, Stream>) -> (Name, Option<String>) {
    poll_fn(|context| {
        for (node, stream) in streams.iter_mut() {
            if let Poll::Ready(received) = stream.lines.poll_recv(context) {
                return Poll::Ready((node.clone(), received));
            }
        }
        Poll::Pending
    })
    .await
}

/// Passes on what another agent answers.
async fn forward(others: &OtherAgents, url: &str, path: &str, lines: mpsc::Sender<String>) -> Result<(), AgentError> {
    let mut response = others.client(url)?.stream(path).await.map_err(other_agents::refused)?;
    loop {
        let more = tokio::select! {
            more = tokio::time::timeout(SILENCE_MAX, response.more()) => more,
            () = lines.closed() => return Ok(()),
        };
        let silent = |_| AgentError::Unavailable(format!("its agent has not answered for {SILENCE_MAX:?}"));
        let Some(more) = more.map_err(silent)?.map_err(other_agents::refused)? else { return Ok(()) };
        for line in more.split_terminator('\n') {
            if lines.send(line.to_owned()).await.is_err() {
                return Ok(());
            }
        }
    }
}

//! Output in this node's files.

use super::super::Agent;
use super::OutputOf;
use super::filter::Filter;
use regrow_api::AgentError;
use regrow_api::wire::LogsQuery;
use regrow_model::{InstanceId, Name, View};
use regrow_node::clock::now;
use regrow_node::{LocalNode, Reader};
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::time::{Duration, Instant};
use tokio::sync::{Semaphore, mpsc};

/// Lines without a `tail`.
pub(super) const TAIL: usize = 100;
/// Largest `tail`.
const TAIL_MAX: usize = 100_000;
/// Instances of a group that are read at the same time: each needs some open files.
const INSTANCES_MAX: usize = 256;
/// How often followed instances are looked at.
const LOOK: Duration = Duration::from_millis(100);
/// How often it is looked which instances there are.
const LOOK_FOR_INSTANCES: Duration = Duration::from_secs(1);
/// Longest silence towards another agent.
const MARK_EVERY: Duration = Duration::from_secs(5);
/// One search at a time, so that searches use at most one core.
static SEARCHES: Semaphore = Semaphore::const_new(1);

/// The output of instances in this node's files.
pub(super) struct Files {
    agent: Agent,
    world: LocalNode,
    node: Name,
    of: OutputOf,
    query: LogsQuery,
    filter: Filter,
    sources: BTreeMap<InstanceId, Source>,
}

impl Files {
    /// Opens the files. `node`: this node.
    pub(super) async fn open(
        agent: Agent,
        world: LocalNode,
        node: Name,
        of: OutputOf,
        query: LogsQuery,
    ) -> Result<Files, AgentError> {
        let filter = Filter::of(&query)?;
        let mut files = Files { agent, world, node, of, query, filter, sources: BTreeMap::new() };
        let ids = match &files.of {
            OutputOf::Instance(id) if files.world.log_files(id).is_empty() && !files.query.follow => {
                return Err(AgentError::NotFound(format!("there is no output of an instance `{id}` on this node")));
            }
            OutputOf::Instance(id) => vec![id.clone()],
            OutputOf::Group(_) => files.instances().await?,
        };
        if ids.len() > INSTANCES_MAX {
            return Err(AgentError::Refused(format!(
                "{} instances are too many to read at a time: name one of them",
                ids.len()
            )));
        }
        for id in ids {
            let source = files.source(&id, files.query.tail);
            let source =
                source.map_err(|error| AgentError::Unavailable(format!("cannot read the output of {id}: {error}")))?;
            files.sources.insert(id, source);
        }
        Ok(files)
    }

    fn source(&self, id: &InstanceId, tail: Option<usize>) -> io::Result<Source> {
        let (filter, since) = (self.filter.clone(), self.filter.since);
        let tail = tail.or((since.is_none()).then_some(TAIL)).map(|tail| tail.min(TAIL_MAX));
        let (reader, count) = match tail {
            Some(tail) if !filter.is_needed() => (self.world.logs(id, tail)?, None),
            Some(tail) => {
                let reader = self.world.logs_since(id, since)?;
                let count = Count { reader: self.world.logs_since(id, since)?, filter: filter.clone(), lines: 0, tail };
                (reader, Some(count))
            }
            None => (self.world.logs_since(id, since)?, None),
        };
        Ok(Source { reader, filter, count, skip: 0, ready: VecDeque::new(), is_read: false })
    }

    /// The wanted instances that are assigned to this node.
    async fn instances(&self) -> Result<Vec<InstanceId>, AgentError> {
        let (of, node) = (self.of.clone(), self.node.clone());
        self.agent.inspect(move |reconciler| assigned(reconciler.view(), &of).remove(&node).unwrap_or_default()).await
    }

    /// Sends all lines by time, and with `follow` new ones as they come, until no wanted instance is assigned to this node
    /// any more. Sends marks in between.
    pub(super) async fn send(mut self, lines: mpsc::Sender<String>) {
        let mut looked_at: Option<Instant> = None;
        let mut marked_at = Instant::now();
        let mut is_marked = false;
        loop {
            // One that has gone may have written until then.
            let mut gone = Vec::new();
            if self.query.follow && looked_at.is_none_or(|at| at.elapsed() >= LOOK_FOR_INSTANCES) {
                looked_at = Some(Instant::now());
                let Ok(ids) = self.instances().await else { return };
                gone.extend(self.sources.keys().filter(|id| !ids.contains(id)).cloned());
                for id in ids.into_iter().take(INSTANCES_MAX) {
                    if !self.sources.contains_key(&id)
                        && let Ok(source) = self.source(&id, Some(TAIL_MAX))
                    {
                        self.sources.insert(id, source);
                    }
                }
            }
            loop {
                let mut failed = Vec::new();
                for (id, source) in &mut self.sources {
                    while source.ready.is_empty() && !source.is_read {
                        if let Err(error) = source.read().await {
                            failed.push((id.clone(), error.to_string()));
                            break;
                        }
                        if marked_at.elapsed() >= MARK_EVERY {
                            marked_at = Instant::now();
                            if lines.send(BUSY.to_owned()).await.is_err() {
                                return;
                            }
                        }
                        if lines.is_closed() {
                            return;
                        }
                    }
                }
                for (id, error) in failed {
                    self.sources.remove(&id);
                    if lines.send(missing(&self.node, &[id], &error)).await.is_err() {
                        return;
                    }
                }
                let first = self.sources.iter_mut().filter(|(_, source)| !source.ready.is_empty());
                let first = first.min_by(|(_, a), (_, b)| time_of(&a.ready[0]).cmp(time_of(&b.ready[0])));
                let Some((id, source)) = first else { break };
                let line = source.ready.pop_front().unwrap_or_default();
                let line = match (&self.of, line.strip_suffix('}')) {
                    (OutputOf::Group(_), Some(open)) => format!("{open},\"instance\":\"{id}\"}}"),
                    _ => line,
                };
                is_marked = false;
                if lines.send(line).await.is_err() {
                    return;
                }
            }
            self.sources.retain(|id, _| !gone.contains(id));
            if !self.query.follow || self.sources.is_empty() {
                return;
            }
            self.sources.values_mut().for_each(|source| source.is_read = false);
            if !is_marked || marked_at.elapsed() >= MARK_EVERY {
                (is_marked, marked_at) = (true, Instant::now());
                if lines.send(CAUGHT_UP.to_owned()).await.is_err() {
                    return;
                }
            }
            tokio::select! {
                () = lines.closed() => return,
                () = tokio::time::sleep(LOOK) => {}
            }
        }
    }
}

/// One instance's output.
struct Source {
    reader: Reader,
    filter: Filter,
    /// Finds out how many lines to skip.
    count: Option<Count>,
    /// Wanted lines that are older than the last ones that were asked for.
    skip: usize,
    ready: VecDeque<String>,
    /// There is no more for now.
    is_read: bool,
}

/// Counts the wanted lines of an instance.
struct Count {
    reader: Reader,
    filter: Filter,
    lines: usize,
    tail: usize,
}

impl Source {
    /// Reads the next part of the files.
    async fn read(&mut self) -> io::Result<()> {
        let _permit = if self.filter.is_needed() { SEARCHES.acquire().await.ok() } else { None };
        tokio::task::block_in_place(|| {
            let mut wanted = VecDeque::new();
            if let Some(count) = &mut self.count {
                let more = count.reader.more()?;
                if more.is_empty() {
                    self.skip = count.lines.saturating_sub(count.tail);
                    self.count = None;
                    return Ok(());
                }
                more.into_iter().for_each(|line| count.filter.take(line, &mut wanted));
                count.lines += wanted.iter().filter(|line| is_end(line)).count();
                return Ok(());
            }
            let more = self.reader.more()?;
            self.is_read = more.is_empty();
            more.into_iter().for_each(|line| self.filter.take(line, &mut wanted));
            for line in wanted {
                if self.skip == 0 {
                    self.ready.push_back(line);
                } else if is_end(&line) {
                    self.skip -= 1;
                }
            }
            Ok(())
        })
    }
}

/// Whether it is a whole line or the last piece of one.
fn is_end(line: &str) -> bool {
    !line.ends_with(",\"more\":true}")
}

/// Mark between lines: everything that there was has been sent.
pub(crate) const CAUGHT_UP: &str = "";

/// Mark between lines: the files are still being searched.
pub(crate) const BUSY: &str = " ";

/// The instances by the node that they are assigned to.
pub(crate) fn assigned(view: &View, of: &OutputOf) -> BTreeMap<Name, Vec<InstanceId>> {
    let mut nodes: BTreeMap<Name, Vec<InstanceId>> = BTreeMap::new();
    let all: Vec<_> = match of {
        OutputOf::Instance(id) => view.assignments.get_key_value(id).into_iter().collect(),
        OutputOf::Group(group) => view.assignments_of(group).collect(),
    };
    for (id, assignment) in all {
        nodes.entry(assignment.node.clone()).or_default().push(id.clone());
    }
    nodes
}

/// The line for output that cannot be had.
pub(crate) fn missing(node: &Name, instances: &[InstanceId], why: &str) -> String {
    const NAMED: usize = 5;
    let names: Vec<String> = instances.iter().take(NAMED).map(InstanceId::to_string).collect();
    let more = if instances.len() > NAMED { format!(" and {} more", instances.len() - NAMED) } else { String::new() };
    let text = format!("the output of {}{more} on node {node} is missing: {why}", names.join(", "));
    serde_json::json!({"ts": time_text(), "stream": "regrow", "line": text, "node": node, "missing": true}).to_string()
}

/// The time of a line, as text: all have the same format.
pub(crate) fn time_of(line: &str) -> &str {
    const START: &str = "{\"ts\":\"";
    const LENGTH: usize = "2026-01-02T03:04:05.678Z".len();
    line.get(START.len()..START.len() + LENGTH).unwrap_or_default()
}

pub(crate) fn time_text() -> String {
    let now = std::time::UNIX_EPOCH + Duration::from_millis(now().0);
    humantime::format_rfc3339_millis(now).to_string()
}

//! Scans logs on several threads, the newest chunks first.

use crate::decide::line::Span;
use crate::{Found, Grouping, Hit, Line, Log, Positions, Query, Source};
use regrow_sys::lock;

use std::cmp::Reverse;
use std::num::NonZeroU64;
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Instant;

/// Leaves the other cores of a large machine to its instances.
const THREADS_MAX: usize = 4;

/// A search on one node.
#[derive(Debug)]
pub struct Search {
    /// The name of the node, for the hits.
    pub node: String,
    /// Which lines.
    pub query: Query,
    /// When they were written.
    pub times: Range<u64>,
    /// Most hits. Without a histogram or a grouping, the search ends as soon as it has the newest.
    pub limit: usize,
    /// Counts all matches in steps of so many milliseconds.
    pub step: Option<NonZeroU64>,
    /// Groups all matches.
    pub grouping: Option<Grouping>,
    /// No chunk is begun after this.
    pub deadline: Instant,
}

/// The lines that a thread scans at a time.
struct Task<'a> {
    source: &'a Source,
    log: &'a Log,
    numbers: Range<u64>,
    oldest: u64,
    newest: u64,
}

/// The state that the threads share.
#[derive(Default)]
struct Progress<'a> {
    /// The newest last.
    tasks: Vec<Task<'a>>,
    found: Found,
    problem: Option<String>,
}

impl Search {
    /// Searches the lines from `positions` on, and moves those to the ends of the logs: a second call finds only what is
    /// new. Returns what was found and, if some lines could not be searched, why.
    pub fn run(&self, logs: &[(Source, Arc<Log>)], positions: &mut Positions) -> (Found, Option<String>) {
        let mut tasks = Vec::new();
        for (source, log) in logs {
            let position = positions.entry(source.clone()).or_default();
            if *position > log.numbers().end {
                // The log was removed, and counts from 0 again.
                *position = 0;
            }
            for span @ Span { first, oldest, newest, .. } in log.spans(*position) {
                if newest >= self.times.start && oldest < self.times.end {
                    tasks.push(Task { source, log, numbers: first.max(*position)..span.end(), oldest, newest });
                }
                *position = span.end();
            }
        }
        tasks.sort_by_key(|task| task.newest);
        let threads = std::thread::available_parallelism().map_or(1, usize::from).min(THREADS_MAX).min(tasks.len());
        let progress = Mutex::new(Progress { tasks, ..Progress::default() });
        std::thread::scope(|scope| (0..threads).for_each(|_| _ = scope.spawn(|| self.work(&progress))));
        let Progress { found, problem, .. } = std::mem::take(&mut *lock(&progress));
        (found, problem)
    }

    fn work(&self, progress: &Mutex<Progress<'_>>) {
        // Threads that share a regular expression contend for its cache.
        let (query, mut lines) = (self.query.clone(), Vec::new());
        // With many values, a merge after each chunk would take longer than its scan, and hold the lock meanwhile.
        let mut groups = None;
        while let Some((task, has_all_hits)) = self.next_task(progress) {
            if has_all_hits
                && self.grouping.is_none()
                && let Some(found) = self.count(&task, &query)
            {
                lock(progress).found.merge(found, self.limit);
                continue;
            }
            match task.log.read(task.numbers.start, &query, &mut lines) {
                Ok(None) => {}
                Ok(Some(first)) => {
                    let matches = query.candidates(&lines, first).filter(|(number, line)| {
                        task.numbers.contains(number) && self.times.contains(&line.time) && query.matches(line)
                    });
                    let matches = Vec::from_iter(matches);
                    if let Some(grouping) = &self.grouping {
                        grouping.apply(
                            matches.iter().map(|(_, line)| *line),
                            self.step,
                            groups.get_or_insert_default(),
                        );
                    }
                    let found = self.summarize(task.source, matches);
                    lock(progress).found.merge(found, self.limit);
                }
                Err(error) => {
                    let problem = format!("cannot read lines {:?} of {}: {error}", task.numbers, task.source.name());
                    lock(progress).problem = Some(problem);
                }
            }
        }
        lock(progress).found.merge(Found { groups, ..Found::default() }, self.limit);
    }

    /// Counts a chunk that lies within one step, without a scan.
    fn count(&self, task: &Task<'_>, query: &Query) -> Option<Found> {
        let start = task.newest - task.newest % self.step?;
        if task.oldest < start.max(self.times.start) || task.newest >= self.times.end {
            return None;
        }
        let count = task.log.count(&task.numbers, query)?;
        let histogram = (count > 0).then_some((start, count)).into_iter().collect();
        Some(Found { histogram, has_more: count > 0, ..Found::default() })
    }

    /// Also tells whether its lines are too old to be among the hits.
    fn next_task<'a>(&self, progress: &Mutex<Progress<'a>>) -> Option<(Task<'a>, bool)> {
        let mut progress = lock(progress);
        let newest = progress.tasks.last()?.newest;
        let is_full = self.limit == 0 || progress.found.cutoff().is_some_and(|cutoff| newest < cutoff.time);
        if is_full && self.step.is_none() && self.grouping.is_none() {
            return None;
        }
        if Instant::now() >= self.deadline {
            progress.problem = Some(format!("the time limit ended the search at lines of {}", crate::rfc3339(newest)));
            return None;
        }
        Some((progress.tasks.pop()?, is_full))
    }

    fn summarize(&self, source: &Source, mut matches: Vec<(u64, Line<'_>)>) -> Found {
        let mut found = Found { has_more: matches.len() > self.limit, ..Found::default() };
        if let Some(step) = self.step {
            let mut times = matches.iter().map(|(_, line)| line.time).peekable();
            // Consecutive lines are mostly in the same step, and share one division and one lookup.
            while let Some(time) = times.next() {
                let start = time - time % step;
                let same_step = start..start.saturating_add(step.get());
                let following = std::iter::from_fn(|| times.next_if(|time| same_step.contains(time))).count();
                *found.histogram.entry(start).or_default() += 1 + following as u64;
            }
        }
        if self.limit == 0 {
            return found;
        }
        matches.sort_by_key(|(number, line)| Reverse((line.time, *number)));
        let newest = matches.into_iter().take(self.limit);
        found.hits.extend(newest.map(|(number, line)| Hit::new(&self.node, source, number, line)));
        found
    }
}

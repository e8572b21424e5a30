//! The lines around the matches of a search: the rest of their stack traces, and their neighbours.

use crate::decide::entry::{self, Entry};
use crate::decide::found::TEXT_BYTES_MAX;
use crate::{Hit, Line, Log, Search, Source};
use std::collections::{BTreeSet, VecDeque};
use std::ops::{ControlFlow, Range};
use std::sync::Arc;
use std::time::Instant;

/// Walks through consecutive lines, and keeps those around matches.
struct Surroundings<'a> {
    matches: &'a BTreeSet<u64>,
    /// Lines to keep before and after an entry with a match.
    width: u64,
    entry: Option<Entry>,
    has_match: bool,
    /// Lines below this number follow a match closely enough.
    wanted_end: u64,
    /// Lines that the next match would want.
    recent: VecDeque<Hit>,
}

impl Search {
    /// The lines around `hits`, without those. Returns an error instead if they are too many, or cannot be read in time.
    pub fn context(&self, logs: &[(Source, Arc<Log>)], hits: &[Hit], width: u64) -> Result<Vec<Hit>, String> {
        let (mut found, mut bytes) = (Vec::new(), 0);
        for (source, log) in logs {
            let is_alone = |hit: &Hit| width == 0 && Entry::new(hit.number, hit.as_line()).is_complete();
            let matches =
                hits.iter().filter(|hit| hit.source == *source && !is_alone(hit)).map(|hit| hit.number).collect();
            for numbers in ranges(&matches, width + entry::LINES_MAX) {
                let mut walk = Surroundings::new(&matches, width);
                let read = log.for_each(numbers, &mut Default::default(), |number, line| {
                    let wanted = walk.take(Hit::new(&self.node, source, number, line), line);
                    found.extend(wanted.inspect(|hit| bytes += size_of::<Hit>() + hit.line.len()));
                    if bytes > TEXT_BYTES_MAX { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
                });
                read.map_err(|error| format!("cannot read the lines of {}: {error}", source.name()))?;
                if bytes > TEXT_BYTES_MAX || Instant::now() >= self.deadline {
                    return Err("the lines around the matches are too many: lower --context or --limit".to_owned());
                }
            }
        }
        Ok(found)
    }
}

impl<'a> Surroundings<'a> {
    fn new(matches: &'a BTreeSet<u64>, width: u64) -> Surroundings<'a> {
        Surroundings { matches, width, entry: None, has_match: false, wanted_end: 0, recent: VecDeque::new() }
    }

    /// Returns the lines that turn out to be wanted with this one.
    fn take(&mut self, hit: Hit, line: Line<'_>) -> impl Iterator<Item = Hit> {
        let number = hit.number;
        if !self.entry.as_mut().is_some_and(|entry| entry.extend(number, line)) {
            (self.entry, self.has_match) = (Some(Entry::new(number, line)), false);
            self.recent.drain(..self.recent.partition_point(|it| it.number + self.width < number));
        }
        if self.matches.contains(&number) {
            self.has_match = true
        } else {
            self.recent.push_back(hit)
        }
        if self.has_match {
            self.wanted_end = number + 1 + self.width;
        }
        self.recent.drain(..if number < self.wanted_end { self.recent.len() } else { 0 })
    }
}

/// The numbers within `reach` of a match, as ranges that do not overlap.
fn ranges(matches: &BTreeSet<u64>, reach: u64) -> Vec<Range<u64>> {
    let mut all: Vec<Range<u64>> = Vec::new();
    for range in matches.iter().map(|number| number.saturating_sub(reach)..number + reach + 1) {
        match all.last_mut().filter(|last| last.end >= range.start) {
            Some(last) => last.end = range.end,
            None => all.push(range),
        }
    }
    all
}

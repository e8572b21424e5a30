//! The result of a search, and how those of chunks and of nodes add up.

use crate::decide::grouping::Aggregates;
use crate::decide::line::{Line, Stream};
use crate::decide::source::Source;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Most text in a result, whatever its limit of lines.
pub(crate) const TEXT_BYTES_MAX: usize = 32 << 20;

/// The result of a search.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct Found {
    /// The newest first.
    pub hits: Vec<Hit>,
    /// Older matches were left out.
    pub has_more: bool,
    /// The number of matches by the start of each step that has any.
    pub histogram: BTreeMap<u64, u64>,
    /// The groups of all matches, until they have become a table.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub groups: Option<Aggregates>,
}

/// A line that a search shows. Hits are ordered by time, and within a millisecond as their source wrote them.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct Hit {
    /// When it was written.
    pub time: u64,
    /// The node that has it.
    pub node: String,
    /// The instance or job that wrote it.
    pub source: Source,
    /// Its number in the source's log.
    pub number: u64,
    /// Where it was written.
    pub stream: Stream,
    /// See [`crate::Line::run`].
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub run: String,
    /// See [`crate::Line::host`].
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub host: String,
    /// Its text.
    pub line: String,
}

/// Consecutive lines of one log, each with whether it matches.
pub type Passage<'a> = Vec<(&'a Hit, bool)>;

impl Hit {
    pub(crate) fn new(
        node: &str,
        source: &Source,
        number: u64,
        Line { time, stream, run, host, text }: Line<'_>,
    ) -> Hit {
        let (node, source) = (node.to_owned(), source.clone());
        Hit { time, node, source, number, stream, run: run.into(), host: host.into(), line: text.into() }
    }

    pub(crate) fn as_line(&self) -> Line<'_> {
        Line { time: self.time, stream: self.stream, run: &self.run, host: &self.host, text: &self.line }
    }
}

impl Found {
    /// The hits with their `context`: the newest passage first, and its lines as they were written.
    pub fn passages<'a>(&'a self, context: &'a [Hit]) -> Vec<Passage<'a>> {
        let mut lines =
            Vec::from_iter(self.hits.iter().map(|hit| (hit, true)).chain(context.iter().map(|hit| (hit, false))));
        let place = |hit: &'a Hit, offset| (&hit.node, &hit.source, hit.number + offset);
        lines.sort_by_key(|(hit, _)| place(hit, 0));
        let mut passages: Vec<Passage<'a>> = Vec::new();
        for run in lines.chunk_by(|(one, _), (next, _)| place(one, 1) == place(next, 0)) {
            match run.iter().filter(|(_, is_match)| *is_match).count() {
                // Its match was too old for the limit.
                0 => {}
                matches if matches == run.len() => passages.extend(run.chunks(1).map(Vec::from)),
                _ => passages.push(run.to_vec()),
            }
        }
        passages.sort_by_cached_key(|lines| std::cmp::Reverse(lines.iter().rfind(|(_, is_match)| *is_match).copied()));
        passages
    }

    /// Adds another result, and keeps the newest `limit` hits. No match is missing between those.
    pub fn merge(&mut self, other: Found, limit: usize) {
        let cutoff = self.cutoff().max(other.cutoff()).cloned();
        other.histogram.into_iter().for_each(|(start, count)| *self.histogram.entry(start).or_default() += count);
        if let Some(groups) = other.groups {
            self.groups.get_or_insert_default().merge(groups);
        }
        self.hits.extend(other.hits);
        self.hits.sort_by(|one, other| other.cmp(one));
        let mut bytes = 0;
        let fits = |hit: &&Hit| {
            bytes += hit.line.len();
            bytes <= TEXT_BYTES_MAX && Some(*hit) >= cutoff.as_ref()
        };
        let kept = self.hits.iter().take(limit).take_while(fits).count();
        self.has_more |= other.has_more || kept < self.hits.len();
        self.hits.truncate(kept);
    }

    /// The hit before which matches are left out.
    pub(crate) fn cutoff(&self) -> Option<&Hit> {
        self.hits.last().filter(|_| self.has_more)
    }
}

//! The result of a search, and how those of chunks and of nodes add up.

use crate::decide::line::Stream;
use crate::decide::source::Source;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Most text in a result, whatever its limit of lines.
const TEXT_BYTES_MAX: usize = 32 << 20;

/// The result of a search.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Found {
    /// The newest first.
    pub hits: Vec<Hit>,
    /// Older matches were left out.
    pub has_more: bool,
    /// The number of matches by the start of each step that has any.
    pub histogram: BTreeMap<u64, u64>,
}

/// A line that matches. Hits are ordered by time, and within a millisecond as their source wrote them.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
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

impl Found {
    /// Adds another result, and keeps the newest `limit` hits. No match is missing between those.
    pub fn merge(&mut self, other: Found, limit: usize) {
        let cutoff = self.cutoff().max(other.cutoff()).cloned();
        other.histogram.into_iter().for_each(|(start, count)| *self.histogram.entry(start).or_default() += count);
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

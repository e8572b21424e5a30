//! Shipping, without the network.
//!
//! An [`Outbox`] reads the next [`Batch`] for a target and encodes it by the target's [`Protocol`]. The batch's [`Delivery`]
//! says what to send, until the server has accepted or refused every line. Only then the outbox moves its cursor on disk,
//! so each line arrives at least once.

use crate::archive::file;
use crate::archive::log::ReadBuffer;
pub use crate::decide::clashes::Clashes;
pub use crate::decide::delivery::{Delivery, Refused, Reply, Verdict};
pub use crate::decide::encoder::Encoder;
use crate::decide::entry::Entry;
pub use crate::decide::protocol::{Document, Protocol};
use crate::{Archive, Log, Positions, Source};
use regrow_sys::lock;
use schemars::JsonSchema;

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

const CURSOR: &str = "cursor.json";
/// At this size the file of refused lines is rotated. One older file is kept.
const REFUSED_BYTES_MAX: u64 = 10 << 20;

/// Reads the archive for one target, one batch at a time.
#[derive(Debug)]
pub struct Outbox {
    archive: Arc<Archive>,
    folder: PathBuf,
    only: Option<Vec<String>>,
    cursor: Mutex<Cursor>,
    /// Of the source in which the last batch got full.
    unfinished: Mutex<Option<(Source, ReadBuffer)>>,
}

/// Lines that are on their way.
#[derive(Debug)]
pub struct Batch {
    /// The documents that remain to be sent.
    pub delivery: Delivery,
    /// More lines are waiting.
    pub has_more: bool,
    /// The cursor after them.
    cursor: Cursor,
}

/// Lines of one node for one target, since the target was added.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ShippedCounts")]
pub struct Counts {
    /// The server has them.
    pub shipped: u64,
    /// The server refused them.
    pub refused: u64,
    /// They expired, or their file was damaged, before they were shipped.
    pub dropped: u64,
    /// They are still to be shipped.
    pub pending: u64,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Cursor {
    positions: Positions,
    shipped: u64,
    refused: u64,
    dropped: u64,
    /// The next batch begins after this source, so that a busy one does not starve the others.
    #[serde(skip)]
    last: Option<Source>,
}

impl Outbox {
    /// A new target begins with the oldest line that is kept. `only`: names of groups and jobs; `None` for all.
    pub fn open(archive: Arc<Archive>, target: &str, only: Option<Vec<String>>) -> io::Result<Outbox> {
        let folder = archive.folder.join(format!("target.{target}"));
        let mut cursor = file::read_json(&folder.join(CURSOR))?.unwrap_or_else(|| Cursor {
            positions: archive.logs(|_| true).into_iter().map(|(source, log)| (source, log.numbers().start)).collect(),
            ..Cursor::default()
        });
        // A log that was removed counts from 0 again, and may pass its old position before it is read.
        let logs: BTreeMap<_, _> = archive.logs(|_| true).into_iter().collect();
        cursor.positions.retain(|source, position| logs.get(source).is_some_and(|log| *position <= log.numbers().end));
        let outbox = Outbox { archive, folder, only, cursor: Mutex::default(), unfinished: Mutex::default() };
        outbox.save(cursor)?;
        Ok(outbox)
    }

    /// The lines after the cursor, as many as fit a request; `None` if there are none.
    pub fn read(&self, encoder: &Encoder, now: u64) -> io::Result<Option<Batch>> {
        let mut batch = Batch { delivery: Delivery::default(), has_more: false, cursor: lock(&self.cursor).clone() };
        let mut logs = self.logs();
        logs.retain(|(source, log)| batch.cursor.position(source, log) < log.numbers().end);
        logs.sort_by_key(|(source, _)| Some(source) <= batch.cursor.last.as_ref());
        let mut unfinished = lock(&self.unfinished).take();
        for (source, log) in &logs {
            let mut buffer = unfinished.take_if(|(of, _)| of == source).map(|(_, buffer)| buffer).unwrap_or_default();
            batch.add(source, log, &mut buffer, encoder, now)?;
            if batch.delivery.is_full() {
                *lock(&self.unfinished) = Some((source.clone(), buffer));
                break;
            }
        }
        batch.has_more |= batch.delivery.is_full();
        Ok((batch.cursor.positions != lock(&self.cursor).positions).then_some(batch))
    }

    /// Sets the refused lines of a delivered batch aside, and moves the cursor past it, durably.
    pub fn commit(&self, Batch { delivery, cursor, .. }: &Batch) -> io::Result<()> {
        assert!(delivery.request().is_none(), "the batch is not delivered");
        if !delivery.refused.is_empty() {
            self.set_aside(&delivery.refused)?;
        }
        let shipped = cursor.shipped + delivery.accepted;
        let refused = cursor.refused + delivery.refused.iter().map(|it| it.document.lines()).sum::<u64>();
        self.save(Cursor { shipped, refused, ..cursor.clone() })
    }

    /// The counts now, also while the server is down.
    pub fn counts(&self) -> Counts {
        let cursor @ Cursor { shipped, refused, dropped, .. } = lock(&self.cursor).clone();
        let mut counts = Counts { shipped, refused, dropped, pending: 0 };
        for (source, log) in self.logs() {
            let (position, kept) = (cursor.position(&source, &log), log.numbers());
            counts.dropped += kept.start.saturating_sub(position);
            counts.pending += kept.end - kept.start.max(position);
        }
        counts
    }

    fn logs(&self) -> Vec<(Source, Arc<Log>)> {
        self.archive
            .logs(|source| self.only.as_ref().is_none_or(|only| only.iter().any(|name| name == source.owner().1)))
    }

    fn save(&self, cursor: Cursor) -> io::Result<()> {
        let _writing = lock(&self.archive.cursors);
        file::replace(&self.folder.join(CURSOR), &serde_json::to_vec(&cursor)?)?;
        *lock(&self.cursor) = cursor;
        Ok(())
    }

    fn set_aside(&self, refused: &[Refused]) -> io::Result<()> {
        file::create_folder(&self.folder)?;
        let path = self.folder.join("refused.jsonl");
        if fs::metadata(&path).is_ok_and(|file| file.len() >= REFUSED_BYTES_MAX) {
            fs::rename(&path, path.with_extension("jsonl.1"))?;
        }
        let mut file = File::options().append(true).create(true).open(path)?;
        let (length, text) = (file.metadata()?.len(), refused.iter().map(Refused::to_line).collect::<String>());
        file.write_all(text.as_bytes()).inspect_err(|_| _ = file.set_len(length))?;
        file.sync_data()
    }
}

impl Batch {
    /// Adds the next entries of a log. The last one waits if more of it may come.
    fn add(
        &mut self,
        source: &Source,
        log: &Log,
        buffer: &mut ReadBuffer,
        encoder: &Encoder,
        now: u64,
    ) -> io::Result<()> {
        let (start, mut end) = (self.cursor.position(source, log), log.numbers().end);
        // After a power cut, a line that was shipped must not come back under another number.
        log.sync()?;
        let (ms_max, mut encoder) = (encoder.protocol.batch_ms_max(), encoder.of(source));
        let (mut open, mut first_time, mut added) = (None::<Entry>, None, 0);
        let mut push = |entry: Entry| {
            added += entry.lines;
            self.delivery.push(encoder.encode(&entry));
            self.delivery.is_full()
        };
        log.for_each(start..end, buffer, |number, line| {
            if !open.as_mut().is_some_and(|entry| entry.extend(number, line)) {
                let is_full = open.take().is_some_and(&mut push);
                if is_full || line.time.abs_diff(*first_time.get_or_insert(line.time)) > ms_max {
                    (end, self.has_more) = (number, true);
                    return ControlFlow::Break(());
                }
                open = Some(Entry::new(number, line));
            }
            ControlFlow::Continue(())
        })?;
        match open {
            Some(entry) if entry.may_grow(now) => end = entry.number,
            Some(entry) => _ = push(entry),
            None => {}
        }
        self.cursor.dropped += end - start - added;
        self.cursor.positions.insert(source.clone(), end);
        self.cursor.last = Some(source.clone());
        Ok(())
    }
}

impl Cursor {
    /// A position beyond the end is from a log whose folder was removed, and that counts from 0 again.
    fn position(&self, source: &Source, log: &Log) -> u64 {
        self.positions.get(source).copied().filter(|position| *position <= log.numbers().end).unwrap_or(0)
    }
}

//! Copies the output files of instances to the archive.
//!
//! Instances write to their files whether an agent runs or not, so nothing here can slow them. The position in those files
//! is appended atomically with the lines: after a crash no line is missing, and none is there twice.

mod pieces;
mod rotation;

use crate::{Archive, Lines, Log, Source};
use pieces::Pieces;
use regrow_sys::file::if_exists;
use rotation::{FileId, Place};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::sync::Arc;

/// Most that is read of one instance before the others have their turn.
const READ_BYTES_MAX: usize = 1 << 20;
const GAP: &str = "lines may be missing here: output files were removed before they were archived; raise logs.keep";

/// Follows `ID/logs/output` and its rotated files, for each `ID` in a folder.
#[derive(Debug)]
pub struct Collector {
    archive: Arc<Archive>,
    instances: PathBuf,
    tails: BTreeMap<String, Tail>,
}

/// Follows one instance.
#[derive(Debug)]
struct Tail {
    folder: PathBuf,
    log: Arc<Log>,
    checkpoint: Checkpoint,
    /// The checkpoint's file. It is held open, so that it can be read to its end after it was removed.
    file: Option<File>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Checkpoint {
    file: Option<FileId>,
    offset: u64,
    pieces: Pieces,
    gaps: u64,
}

impl Collector {
    /// It resumes where the archive ends.
    pub fn new(archive: Arc<Archive>, instances: PathBuf) -> Collector {
        Collector { archive, instances, tails: BTreeMap::new() }
    }

    /// Copies some lines of each instance. Returns whether more are waiting.
    ///
    /// Errors: the last of any instance, after all had their turn. The next call retries those lines.
    pub fn collect(&mut self, now: u64) -> io::Result<bool> {
        let entries = if_exists(fs::read_dir(&self.instances))?.into_iter().flatten();
        let entries = entries.collect::<io::Result<Vec<_>>>()?;
        let (mut gone, mut has_more, mut result) = (std::mem::take(&mut self.tails), false, Ok(()));
        for id in entries.iter().filter_map(|entry| entry.file_name().into_string().ok()) {
            let tail = gone.remove(&id).map_or_else(|| self.open(&id), Ok);
            match tail.and_then(|tail| self.tails.entry(id).or_insert(tail).step(now)) {
                Ok(more) => has_more |= more,
                Err(error) => result = Err(error),
            }
        }
        gone.into_values().try_for_each(Tail::finish).and(result).map(|()| has_more)
    }

    fn open(&self, id: &str) -> io::Result<Tail> {
        let log = self.archive.log(&Source::Instance(id.to_owned()))?;
        let checkpoint = serde_json::from_value(log.checkpoint()).unwrap_or_default();
        Ok(Tail { folder: self.instances.join(id).join("logs"), log, checkpoint, file: None })
    }
}

impl Tail {
    /// Returns whether more is waiting.
    fn step(&mut self, now: u64) -> io::Result<bool> {
        if self.is_at_end() {
            return Ok(false);
        }
        // Before the read: once a newer file exists, the one before it has its last line.
        let Some(Place { own, next }) = rotation::find(&self.folder, self.checkpoint.file.as_ref())? else {
            return Ok(false);
        };
        let has_gap = self.checkpoint.file.is_some() && own.is_none();
        if own.is_some() {
            (self.checkpoint.file, self.file) = own.unzip();
        } else if self.file.as_ref().is_some_and(|file| FileId::of(file).is_ok_and(|id| id != self.checkpoint.file)) {
            // Somebody has emptied it, so the offset means nothing in it.
            self.file = None;
        }
        let (mut checkpoint, mut lines, mut bytes) = (self.checkpoint.clone(), Lines::default(), Vec::new());
        if let Some(file) = &mut self.file {
            // On a full disk, the writer takes back what it could not write completely.
            checkpoint.offset = checkpoint.offset.min(file.metadata()?.len());
            file.seek(SeekFrom::Start(checkpoint.offset))?;
            file.take(READ_BYTES_MAX as u64).read_to_end(&mut bytes)?;
        }
        let is_full = bytes.len() == READ_BYTES_MAX;
        let whole = memchr::memrchr(b'\n', &bytes).map_or(if is_full { bytes.len() } else { 0 }, |end| end + 1);
        checkpoint.pieces.add(&bytes[..whole], now, &mut lines);
        checkpoint.offset += whole as u64;
        let Some((id, file)) = next.filter(|_| !is_full) else {
            if whole > 0 || checkpoint.offset != self.checkpoint.offset {
                self.commit(&lines, checkpoint)?;
            }
            return Ok(is_full);
        };
        if has_gap {
            checkpoint.gaps += 1;
            checkpoint.pieces.note(id.time().unwrap_or(now), GAP, &mut lines);
        }
        self.commit(&lines, Checkpoint { file: Some(id), offset: 0, ..checkpoint })?;
        self.file = Some(file);
        Ok(true)
    }

    /// A quiet instance costs only this system call.
    fn is_at_end(&self) -> bool {
        let (Some(id), Some(_)) = (&self.checkpoint.file, &self.file) else { return false };
        let current = fs::metadata(self.folder.join(rotation::CURRENT));
        current.is_ok_and(|current| (current.ino(), current.len()) == (id.inode, self.checkpoint.offset))
    }

    /// The instance's folder was removed. A later instance of that name begins without a gap.
    fn finish(mut self) -> io::Result<()> {
        let mut lines = Lines::default();
        self.checkpoint.pieces.flush(u64::MAX, &mut lines);
        self.commit(&lines, Checkpoint { gaps: self.checkpoint.gaps, ..Checkpoint::default() })
    }

    fn commit(&mut self, lines: &Lines, checkpoint: Checkpoint) -> io::Result<()> {
        self.log.append(lines, serde_json::to_value(&checkpoint)?)?;
        self.checkpoint = checkpoint;
        Ok(())
    }
}

/// How often output files were removed before they were copied to a log.
pub(crate) fn gaps(log: &Log) -> u64 {
    serde_json::from_value(log.checkpoint()).map_or(0, |checkpoint: Checkpoint| checkpoint.gaps)
}

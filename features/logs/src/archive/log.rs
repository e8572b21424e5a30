//! The lines of one source: a folder with chunks and a head.

use super::chunk::Chunk;
use super::file;
use super::head::Head;
use crate::decide::line::Span;
use crate::{Line, Lines, Query};
use regrow_sys::file::if_exists;
use regrow_sys::lock;

use serde_json::Value;
use std::collections::VecDeque;
use std::ops::{ControlFlow, Range};
use std::path::PathBuf;
use std::sync::Mutex;
use std::{fs, io};

/// A head of this size becomes a chunk: large enough for few files, small enough to be scanned in the processor's cache.
const HEAD_BYTES_MAX: u64 = 2 << 20;

/// The lines of one source, numbered from 0.
#[derive(Debug)]
pub struct Log {
    folder: PathBuf,
    files: Mutex<Files>,
}

#[derive(Debug)]
struct Files {
    /// The oldest first.
    chunks: VecDeque<Chunk>,
    head: Head,
}

/// The lines of the file that was read last. A reader that stops in the middle of one goes on without reading it again.
#[derive(Debug, Default)]
pub(crate) struct ReadBuffer {
    bytes: Vec<u8>,
    /// The lines from `offset` on.
    numbers: Range<u64>,
    offset: usize,
}

impl Log {
    pub(crate) fn open(folder: PathBuf) -> io::Result<Log> {
        file::create_folder(&folder)?;
        let mut chunks: Vec<Chunk> = fs::read_dir(&folder)?.flatten().filter_map(|entry| Chunk::of(&entry)).collect();
        chunks.sort_by_key(|chunk| chunk.span.first);
        let head = Head::open(folder.join("head"), chunks.last().map_or(0, |chunk| chunk.span.end()))?;
        // A crash between writing a chunk and clearing the head has left these lines in both.
        while let Some(chunk) = chunks.pop_if(|chunk| chunk.span.first >= head.span.first) {
            fs::remove_file(chunk.path(&folder))?;
        }
        Ok(Log { folder, files: Mutex::new(Files { chunks: chunks.into(), head }) })
    }

    /// Appends lines, atomically with a checkpoint that tells the writer where to resume. Appends nothing on error.
    pub fn append(&self, lines: &Lines, checkpoint: Value) -> io::Result<()> {
        self.seal_if(|head| head.bytes >= HEAD_BYTES_MAX)?;
        lock(&self.files).head.append(lines, checkpoint)
    }

    /// The checkpoint of the last append; `null` if there was none.
    pub fn checkpoint(&self) -> Value {
        lock(&self.files).head.checkpoint.clone()
    }

    /// The numbers of the lines that are kept. All before them were dropped.
    pub fn numbers(&self) -> Range<u64> {
        let Files { chunks, head } = &*lock(&self.files);
        chunks.front().map_or(head.span, |chunk| chunk.span).first..head.span.end()
    }

    /// The spans of the chunks and the head that have lines from `number` on.
    pub(crate) fn spans(&self, number: u64) -> Vec<Span> {
        let Files { chunks, head } = &*lock(&self.files);
        let all = chunks.iter().map(|chunk| chunk.span).chain([head.span]);
        all.filter(|span| span.count > 0 && span.end() > number).collect()
    }

    /// Reads lines, from `number` or earlier to the end of its span. Returns the number of the first; `None` if they were
    /// dropped, or if none can match the query. `InvalidData`: their file is damaged.
    pub fn read(&self, number: u64, query: &Query, lines: &mut Vec<u8>) -> io::Result<Option<u64>> {
        let files = lock(&self.files);
        if number >= files.head.span.first {
            return files.head.read(number, lines).map(Some);
        }
        let chunk = files.chunks.get(files.chunks.partition_point(|chunk| chunk.span.end() <= number)).copied();
        drop(files);
        let Some(chunk) = chunk.filter(|chunk| chunk.span.first <= number) else { return Ok(None) };
        Ok(chunk.read(&self.folder, query, lines)?.then_some(chunk.span.first))
    }

    /// Visits these lines in order, without those that were dropped or whose file is damaged.
    pub(crate) fn for_each(
        &self,
        numbers: Range<u64>,
        buffer: &mut ReadBuffer,
        mut visit: impl FnMut(u64, Line<'_>) -> ControlFlow<()>,
    ) -> io::Result<()> {
        for span in self.spans(numbers.start).into_iter().take_while(|span| span.first < numbers.end) {
            let wanted = span.first.max(numbers.start)..span.end().min(numbers.end);
            if wanted.start < buffer.numbers.start || buffer.numbers.end < wanted.end {
                (buffer.numbers, buffer.offset) = (0..0, 0);
                let first = match self.read(wanted.start, &Query::default(), &mut buffer.bytes) {
                    Err(error) if error.kind() == io::ErrorKind::InvalidData => None,
                    result => result?,
                };
                let Some(first) = first else { continue };
                buffer.numbers = first..span.end();
            }
            if buffer.for_each(wanted, &mut visit).is_break() {
                break;
            }
        }
        Ok(())
    }

    /// The number of matches, if these lines are one chunk and its counts tell.
    pub(crate) fn count(&self, numbers: &Range<u64>, query: &Query) -> Option<u64> {
        let files = lock(&self.files);
        let chunk = files.chunks[files.chunks.binary_search_by_key(&numbers.start, |chunk| chunk.span.first).ok()?];
        drop(files);
        query.count(&chunk.counts(&self.folder)?).filter(|_| chunk.span.end() == numbers.end)
    }

    /// Makes all lines durable, and with that their numbers.
    pub fn sync(&self) -> io::Result<()> {
        let file = lock(&self.files).head.file()?;
        file.sync_data()
    }

    /// Compresses the head into a chunk.
    pub(crate) fn seal_if(&self, is_due: impl Fn(&Head) -> bool) -> io::Result<()> {
        let Files { chunks, head } = &mut *lock(&self.files);
        if head.is_cut()? {
            // Somebody has removed files to make room. The numbers go on, so cursors stay valid.
            chunks.retain(|chunk| chunk.path(&self.folder).exists());
            return head.clear();
        }
        if head.span.count == 0 || !is_due(head) {
            return Ok(());
        }
        let mut lines = Vec::new();
        match head.read(head.span.first, &mut lines) {
            // Damage must not block all later lines.
            Err(error) if error.kind() == io::ErrorKind::InvalidData => return head.clear().and(Err(error)),
            result => result?,
        };
        let chunk = Chunk::write(&self.folder, head.span, &lines)?;
        head.clear().inspect_err(|_| _ = fs::remove_file(chunk.path(&self.folder)))?;
        chunks.push_back(chunk);
        Ok(())
    }

    /// How many lines are kept, and how many were ever appended.
    pub fn counts(&self) -> (u64, u64) {
        let Files { chunks, head } = &*lock(&self.files);
        (head.span.count + chunks.iter().map(|chunk| chunk.span.count).sum::<u64>(), head.span.end())
    }

    pub(crate) fn bytes(&self) -> u64 {
        let Files { chunks, head } = &*lock(&self.files);
        head.bytes + chunks.iter().map(|chunk| chunk.bytes).sum::<u64>()
    }

    pub(crate) fn first_chunk(&self) -> Option<Chunk> {
        lock(&self.files).chunks.front().copied()
    }

    pub(crate) fn drop_first_chunk(&self) -> io::Result<()> {
        let chunks = &mut lock(&self.files).chunks;
        if let Some(chunk) = chunks.front() {
            if_exists(fs::remove_file(chunk.path(&self.folder)))?;
            chunks.pop_front();
        }
        Ok(())
    }
}

impl ReadBuffer {
    fn for_each(
        &mut self,
        wanted: Range<u64>,
        mut visit: impl FnMut(u64, Line<'_>) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        for number in self.numbers.start..wanted.end {
            let rest = &self.bytes[self.offset..];
            let Some(length) = memchr::memchr(b'\n', rest) else { break };
            if number >= wanted.start
                && let Some(line) = Line::parse(&rest[..length])
            {
                visit(number, line)?;
            }
            (self.numbers.start, self.offset) = (number + 1, self.offset + length + 1);
        }
        ControlFlow::Continue(())
    }
}

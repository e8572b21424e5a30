//! The newest lines of a log, not yet compressed.
//!
//! Each append is one frame: a [`Header`] as a line of JSON, then the lines. A crash therefore keeps both the lines and the
//! writer's checkpoint, or neither.

use super::file;
use crate::decide::line::{Lines, Span};
use regrow_sys::file::if_exists;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

#[derive(Debug)]
pub(crate) struct Head {
    path: PathBuf,
    pub(crate) span: Span,
    pub(crate) bytes: u64,
    pub(crate) checkpoint: Value,
    /// The number of each frame's first line, and the frame's offset.
    frames: Vec<(u64, u64)>,
}

#[derive(Serialize, Deserialize)]
struct Header {
    span: Span,
    checkpoint: Value,
}

impl Head {
    /// Cuts off what a crash has left of the last append. `first`: where numbers start if the file has no frame.
    pub(crate) fn open(path: PathBuf, first: u64) -> io::Result<Head> {
        let content = if_exists(fs::read(&path))?.unwrap_or_default();
        let mut head = Head { path, span: Span::at(first), bytes: 0, checkpoint: Value::Null, frames: Vec::new() };
        let mut rest = content.as_slice();
        while let Ok(payload) = file::read_frame(&mut rest)
            && let Ok(header) = serde_json::from_slice(split(&payload).0)
        {
            head.record(header, (content.len() - rest.len()) as u64);
        }
        head.file()?.set_len(head.bytes)?;
        Ok(head)
    }

    /// After an error, the next append overwrites what was written.
    pub(crate) fn append(&mut self, lines: &Lines, checkpoint: Value) -> io::Result<()> {
        let header = Header { span: Span { first: self.span.end(), ..lines.span }, checkpoint };
        let frame = header.frame(&lines.bytes)?;
        self.file()?.write_all_at(&frame, self.bytes)?;
        self.record(header, self.bytes + frame.len() as u64);
        Ok(())
    }

    /// Removes the lines. Keeps the checkpoint and the next number.
    pub(crate) fn clear(&mut self) -> io::Result<()> {
        let header = Header { span: Span::at(self.span.end()), checkpoint: self.checkpoint.clone() };
        let frame = header.frame(&[])?;
        file::replace(&self.path, &frame)?;
        (self.frames, self.bytes) = (Vec::new(), 0);
        self.record(header, frame.len() as u64);
        Ok(())
    }

    /// Reads from the frame with line `number` to the end. Returns the number of the first line read.
    pub(crate) fn read(&self, number: u64, lines: &mut Vec<u8>) -> io::Result<u64> {
        let (first, offset) = self.frames.iter().rfind(|(first, _)| *first <= number).copied().unwrap_or_default();
        let mut content = vec![0; (self.bytes - offset) as usize];
        self.file()?.read_exact_at(&mut content, offset)?;
        let mut rest = content.as_slice();
        lines.clear();
        while !rest.is_empty() {
            lines.extend_from_slice(split(&file::read_frame(&mut rest)?).1);
        }
        Ok(first)
    }

    /// Whether another program has removed or shortened the file.
    pub(crate) fn is_cut(&self) -> io::Result<bool> {
        Ok(if_exists(fs::metadata(&self.path))?.is_none_or(|file| file.len() < self.bytes))
    }

    /// Not held open, because a node may have thousands of logs.
    pub(crate) fn file(&self) -> io::Result<File> {
        File::options().read(true).write(true).create(true).truncate(false).open(&self.path)
    }

    fn record(&mut self, Header { span, checkpoint }: Header, frame_end: u64) {
        if self.frames.is_empty() {
            self.span = Span::at(span.first);
        }
        self.span.extend(span);
        self.frames.push((span.first, self.bytes));
        (self.bytes, self.checkpoint) = (frame_end, checkpoint);
    }
}

impl Header {
    fn frame(&self, lines: &[u8]) -> io::Result<Vec<u8>> {
        Ok(file::frame(&[&serde_json::to_vec(self)?[..], b"\n", lines].concat()))
    }
}

/// The header and the lines of a frame.
fn split(payload: &[u8]) -> (&[u8], &[u8]) {
    payload.split_at(memchr::memchr(b'\n', payload).map_or(0, |at| at + 1))
}

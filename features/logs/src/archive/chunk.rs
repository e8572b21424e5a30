//! Compressed lines in a file that never changes.
//!
//! The name is the index of times: `FIRST-COUNT-OLDEST-NEWEST.chunk`. The content is the [`Index`], a frame with the
//! lines as one LZ4 block, and one with their [`Counts`]. Older chunks lack the last.

use super::file;
use crate::Query;
use crate::decide::counts::Counts;
use crate::decide::index::Index;
use crate::decide::line::{Span, has_colours};
use regrow_sys::file::if_exists;
use std::collections::BTreeMap;
use std::fs::{DirEntry, File};
use std::io;
use std::io::Read;
use std::path::{Path, PathBuf};

/// Among the ranges, this key marks a chunk whose index and counts cover logfmt and coloured lines. Others are always scanned.
const COVERS_LOGFMT: &str = "=";

#[derive(Clone, Copy, Debug)]
pub(crate) struct Chunk {
    pub span: Span,
    pub bytes: u64,
}

impl Chunk {
    pub(crate) fn write(folder: &Path, span: Span, lines: &[u8]) -> io::Result<Chunk> {
        let block = lz4_flex::block::compress_prepend_size(lines);
        let plain =
            has_colours(lines).then(|| regrow_text::without_colours(&String::from_utf8_lossy(lines)).into_owned());
        let lines = plain.as_ref().map_or(lines, String::as_bytes);
        let counts = serde_json::to_vec(&Counts::of(Query::default().candidates(lines, 0).map(|(_, line)| line)))?;
        let content = [Index::of(lines).encode()?, file::frame(&block), file::frame(&counts)].concat();
        let chunk = Chunk { span, bytes: content.len() as u64 };
        file::replace(&chunk.path(folder), &content)?;
        Ok(chunk)
    }

    /// `None` for other files.
    pub(crate) fn of(entry: &DirEntry) -> Option<Chunk> {
        let name = entry.file_name();
        let mut numbers = name.to_str()?.strip_suffix(".chunk")?.split('-');
        let mut next = || numbers.next()?.parse().ok();
        let span = Span { first: next()?, count: next()?, oldest: next()?, newest: next()? };
        Some(Chunk { span, bytes: entry.metadata().ok()?.len() })
    }

    pub(crate) fn path(&self, folder: &Path) -> PathBuf {
        let Span { first, count, oldest, newest } = self.span;
        folder.join(format!("{first:012}-{count}-{oldest}-{newest}.chunk"))
    }

    /// `None` after any error: a scan then reports it, if it concerns the lines.
    pub(crate) fn counts(&self, folder: &Path) -> Option<Counts> {
        const FRAMES_BETWEEN: usize = 2;
        let mut file = File::open(self.path(folder)).ok()?;
        read_ranges(&mut file).ok()??;
        (0..FRAMES_BETWEEN).try_for_each(|_| file::skip_frame(&mut file)).ok()?;
        serde_json::from_slice(&file::read_frame(&mut file).ok()?).ok()
    }

    /// Decompresses into `lines`. Returns `false` instead if the file was dropped, or its index rules out the query.
    pub(crate) fn read(&self, folder: &Path, query: &Query, lines: &mut Vec<u8>) -> io::Result<bool> {
        let Some(mut file) = if_exists(File::open(self.path(folder)))? else { return Ok(false) };
        if Index::decode(&mut file)?.is_some_and(|index| !query.may_match(&index)) {
            return Ok(false);
        }
        let payload = file::read_frame(&mut file)?;
        let (size, block) = lz4_flex::block::uncompressed_size(&payload).map_err(|_| file::damaged())?;
        lines.resize(size, 0);
        lz4_flex::block::decompress_into(block, lines).map_err(|_| file::damaged())?;
        Ok(true)
    }
}

impl Index {
    /// Two frames: the ranges as JSON, and the filter.
    fn encode(mut self) -> io::Result<Vec<u8>> {
        self.ranges.insert(COVERS_LOGFMT.to_owned(), [0; 2]);
        Ok([file::frame(&serde_json::to_vec(&self.ranges)?), file::frame(&self.bloom)].concat())
    }

    fn decode(from: &mut impl Read) -> io::Result<Option<Index>> {
        let ranges = read_ranges(from)?;
        let bloom = file::read_frame(from)?;
        if bloom.is_empty() { Err(file::damaged()) } else { Ok(ranges.map(|ranges| Index { ranges, bloom })) }
    }
}

/// `None`: they lack [`COVERS_LOGFMT`].
fn read_ranges(from: &mut impl Read) -> io::Result<Option<BTreeMap<String, [u64; 2]>>> {
    let mut ranges: BTreeMap<_, _> = serde_json::from_slice(&file::read_frame(from)?).map_err(|_| file::damaged())?;
    Ok(ranges.remove(COVERS_LOGFMT).map(|_| ranges))
}

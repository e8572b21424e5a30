//! Reading what an instance has printed: JSON lines that its shim keeps.
//!
//! `DATA/instances/<id>/logs/output` is written to; `output.1` was closed last, `output.2` before it, and so on. A line
//! is `{"ts":"2026-01-02T03:04:05.678Z","stream":"stdout","line":"…"}`. `stream` is `stdout`, `stderr`, or `regrow` for
//! what the shim itself has to say: starts, ends, and lines that were dropped because the disk was full. A line longer
//! than 16 KiB comes in pieces; all but the last have `"more":true`.

use crate::shim::line;
use regrow_sys::file::if_exists;
use std::collections::VecDeque;
use std::fs::{self, File, Metadata};
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

/// Name of the file that is written to.
const CURRENT: &str = "output";
/// Most that [`Reader::more`] gives at once, bytes.
const READ_BYTES_MAX: usize = 256 << 10;
/// Files that are held open before they are read, so that what an instance writes fast is not lost to a reader that is a
/// little slower. Their space on disk is free only when they have been read.
const AHEAD_MAX: usize = 16;
/// How often a look at the files is begun anew because they were rotated meanwhile.
const LOOKS_MAX: usize = 10;
/// A file that went so shortly after the last look was the only one: an instance of which no closed files are kept.
const SHORTLY: Duration = Duration::from_secs(1);
/// The suffix of a line fragment that continues in the next one.
const MORE: &[u8] = b",\"more\":true}";

/// The files of an instance, the oldest first.
pub(crate) fn files(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut closed: Vec<(u32, PathBuf)> = entries
        .filter_map(|entry| {
            let number = entry.file_name().to_str()?.strip_prefix(CURRENT)?.strip_prefix('.')?.parse().ok()?;
            Some((number, entry.path()))
        })
        .collect();
    closed.sort();
    let current = folder.join(CURRENT);
    closed.into_iter().rev().map(|(_, path)| path).chain(current.exists().then_some(current)).collect()
}

/// Reads an instance's lines from somewhere near the end, and what is written after.
///
/// It does not wait: call [`Reader::more`] until it gives nothing, and again a little later to follow. Where files went
/// before they were read, a line of the stream `regrow` says so.
#[derive(Debug)]
pub struct Reader {
    folder: PathBuf,
    /// The file that is being read, and the files started after it.
    files: VecDeque<Part>,
    /// The newest of the files that were ever opened.
    newest: Option<Id>,
    looked_at: Instant,
    /// A line whose end has not come yet.
    begun: Vec<u8>,
}

/// A file to be read.
#[derive(Debug)]
struct Part {
    file: File,
    /// Files between the one before and this one are gone.
    behind_gap: bool,
}

/// Which file it is, by whatever name.
type Id = (u64, u64);

fn id(data: &Metadata) -> Id {
    (data.dev(), data.ino())
}

impl Reader {
    fn new(folder: &Path) -> Reader {
        Reader {
            folder: folder.to_owned(),
            files: VecDeque::new(),
            newest: None,
            looked_at: Instant::now(),
            begun: Vec::new(),
        }
    }

    /// Begins with the first line of the oldest file that was written to since then; `None`: of the oldest.
    pub(crate) fn open_since(folder: &Path, since: Option<SystemTime>) -> io::Result<Reader> {
        let mut reader = Reader::new(folder);
        let all = open_all(folder)?.unwrap_or_default();
        reader.newest = all.last().map(|(_, id)| *id);
        let is_older = |file: &File| {
            let written = file.metadata().and_then(|data| data.modified());
            since.is_some_and(|since| written.is_ok_and(|written| written < since))
        };
        // The newest is still written to.
        let older = all.iter().take(all.len().saturating_sub(1)).take_while(|(file, _)| is_older(file)).count();
        reader.files = all.into_iter().skip(older).map(|(file, _)| Part { file, behind_gap: false }).collect();
        Ok(reader)
    }

    /// Begins with the last `lines` lines of the folder's files.
    pub fn open(folder: &Path, lines: usize) -> io::Result<Reader> {
        let mut reader = Reader::new(folder);
        let mut left = lines;
        let all = open_all(folder)?.unwrap_or_default();
        reader.newest = all.last().map(|(_, id)| *id);
        for (mut file, _) in all.into_iter().rev() {
            left -= seek_back(&mut file, left)?;
            reader.files.push_front(Part { file, behind_gap: false });
            if left == 0 {
                break;
            }
        }
        Ok(reader)
    }

    /// The next whole lines, at most some hundred KiB; none when there are no more for now.
    pub fn more(&mut self) -> io::Result<Vec<String>> {
        loop {
            // Before the read: once a newer file is there, the one before it has got its last line.
            self.look_ahead()?;
            let Some(part) = self.files.front_mut() else { return Ok(Vec::new()) };
            if std::mem::take(&mut part.behind_gap) {
                return Ok(vec![gap()]);
            }
            let lines = self.read()?;
            if !lines.is_empty() {
                return Ok(lines);
            }
            if self.files.len() < 2 {
                return Ok(Vec::new());
            }
            self.files.pop_front();
            self.begun.clear();
        }
    }

    /// The next whole lines of the file that is being read.
    fn read(&mut self) -> io::Result<Vec<String>> {
        let Some(part) = self.files.front() else { return Ok(Vec::new()) };
        let mut file = &part.file;
        Read::by_ref(&mut file).take(READ_BYTES_MAX as u64).read_to_end(&mut self.begun)?;
        let whole = self.begun.iter().rposition(|byte| *byte == b'\n').map_or(0, |at| at + 1);
        let rest = self.begun.split_off(whole);
        let lines = std::mem::replace(&mut self.begun, rest);
        Ok(String::from_utf8_lossy(&lines).lines().map(str::to_owned).collect())
    }

    /// Opens the files that were begun since the last look.
    fn look_ahead(&mut self) -> io::Result<()> {
        if self.files.len() >= AHEAD_MAX {
            return Ok(());
        }
        let shortly = self.looked_at.elapsed() < SHORTLY;
        self.looked_at = Instant::now();
        match fs::metadata(self.folder.join(CURRENT)) {
            Ok(data) if Some(id(&data)) != self.newest => {}
            Ok(_) => return Ok(()),
            // Nothing is written yet, or it is being rotated.
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            Err(error) => return Err(error),
        }
        let Some(mut all) = open_all(&self.folder)? else { return Ok(()) };
        let known = all.iter().position(|(_, id)| Some(*id) == self.newest);
        let is_only_one = all.len() == 1 && shortly;
        let mut behind_gap = self.newest.is_some() && known.is_none() && !is_only_one;
        for (file, id) in all.drain(known.map_or(0, |known| known + 1)..) {
            self.files.push_back(Part { file, behind_gap: std::mem::take(&mut behind_gap) });
            self.newest = Some(id);
        }
        Ok(())
    }
}

/// The files of a folder, the oldest first, as they were at one moment; `None` when they are rotated all the time.
fn open_all(folder: &Path) -> io::Result<Option<Vec<(File, Id)>>> {
    for _ in 0..LOOKS_MAX {
        let current = if_exists(fs::metadata(folder.join(CURRENT)))?.map(|data| id(&data));
        let mut all = Vec::new();
        for path in files(folder) {
            match File::open(path) {
                Ok(file) => {
                    let id = id(&file.metadata()?);
                    all.push((file, id));
                }
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
        }
        // The last one has its name since the look before the others were opened: so none has got another meanwhile.
        if all.last().map(|(_, id)| *id) == current {
            return Ok(Some(all));
        }
    }
    Ok(None)
}

/// A line for what went before it was read.
fn gap() -> String {
    let mut out = Vec::new();
    let text = "lines are missing here: the instance writes faster than they are read, and its oldest files have gone";
    line::write(&mut out, &format!("{:.3}", jiff::Timestamp::now()), "regrow", text.as_bytes(), false);
    String::from_utf8_lossy(&out).trim_end().to_owned()
}

/// Goes to where the last `lines` lines begin; gives how many there are. A line in pieces is one.
fn seek_back(file: &mut File, lines: usize) -> io::Result<usize> {
    const BLOCK: u64 = 64 << 10;
    let mut end = file.seek(SeekFrom::End(0))?;
    let mut found = 0;
    let mut block = Vec::new();
    let mut is_last_byte = true;
    while end > 0 {
        let begin = end.saturating_sub(BLOCK);
        file.seek(SeekFrom::Start(begin))?;
        block.clear();
        Read::by_ref(file).take(end - begin).read_to_end(&mut block)?;
        for (at, _) in block.iter().enumerate().rev().filter(|(_, byte)| **byte == b'\n') {
            // The end of the last line begins no other.
            if !std::mem::take(&mut is_last_byte) && !goes_on(file, &block[..at], begin + at as u64) {
                found += 1;
            }
            if found == lines {
                file.seek(SeekFrom::Start(begin + at as u64 + 1))?;
                return Ok(found);
            }
        }
        end = begin;
    }
    file.seek(SeekFrom::Start(0))?;
    // The first line has no end before it.
    Ok(if is_last_byte { 0 } else { found + 1 })
}

/// Whether the line that ends at `end` is a piece and goes on in the next one. `before`: what was read of it.
fn goes_on(file: &File, before: &[u8], end: u64) -> bool {
    if before.len() >= MORE.len() {
        return before.ends_with(MORE);
    }
    let mut bytes = [0; MORE.len()];
    let begin = end.checked_sub(MORE.len() as u64);
    begin.is_some_and(|begin| file.read_exact_at(&mut bytes, begin).is_ok() && bytes == MORE)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all(reader: &mut Reader) -> Vec<String> {
        let mut all = Vec::new();
        loop {
            match reader.more().expect("readable") {
                lines if lines.is_empty() => return all,
                lines => all.extend(lines),
            }
        }
    }

    /// As the shim does it, with `keep` closed files.
    fn rotate(folder: &Path, keep: u32, text: &str) {
        for number in (1..keep).rev() {
            let _ = fs::rename(folder.join(format!("output.{number}")), folder.join(format!("output.{}", number + 1)));
        }
        let _ = fs::rename(folder.join(CURRENT), folder.join("output.1"));
        fs::write(folder.join(CURRENT), text).expect("a file");
    }

    /// Shows that a reader gets every line of files that it had a look at, also when they are gone when it reads them,
    /// and is told where files have gone that it never saw.
    #[test]
    fn nothing_is_left_out_in_silence() {
        let folder = tempfile::tempdir().expect("a folder");
        let folder = folder.path();
        fs::write(folder.join(CURRENT), "1\n2\n").expect("a file");
        let mut reader = Reader::open(folder, 1).expect("readable");
        assert_eq!(reader.more().expect("readable"), ["2"]);
        for number in 3..9 {
            rotate(folder, 2, &format!("{number}\n"));
            reader.look_ahead().expect("readable");
        }
        assert_eq!(all(&mut reader), ["3", "4", "5", "6", "7", "8"]);
        for number in 9..19 {
            rotate(folder, 2, &format!("{number}\n"));
        }
        let lines = all(&mut reader);
        assert!(lines[0].contains("lines are missing here"), "{lines:?}");
        assert_eq!(lines[1..], ["16", "17", "18"]);
        rotate(folder, 2, "19\n");
        assert_eq!(all(&mut reader), ["19"]);
    }

    /// Shows that a line in pieces counts as one from the end.
    #[test]
    fn pieces_are_one_line() {
        let folder = tempfile::tempdir().expect("a folder");
        let piece = |text: &str| format!("{{\"line\":\"{text}\",\"more\":true}}\n");
        let text = format!("one\n{}{}three\nfour\n", piece(&"x".repeat(70_000)), piece("2"));
        fs::write(folder.path().join(CURRENT), text).expect("a file");
        let count = |lines| all(&mut Reader::open(folder.path(), lines).expect("readable")).len();
        assert_eq!([1, 2, 3, 9].map(count), [1, 4, 5, 5]);
    }
}

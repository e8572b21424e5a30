//! The oldest file of the audit log, in which each caller has the same room.

use serde::Deserialize;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Write};
use std::path::Path;

/// The room of all callers together.
const BYTES_MAX: usize = 8 << 20;

#[derive(Deserialize)]
struct Line {
    who: String,
}

/// Moves each caller's newest lines of `expired`, a file that is about to be deleted, to the end of `kept`.
pub(super) fn keep(expired: &Path, kept: &Path) -> io::Result<()> {
    if !expired.exists() {
        return Ok(());
    }
    let lines = || {
        let files = [kept, expired].into_iter().flat_map(File::open);
        let lines = files.flat_map(|file| BufReader::new(file).split(b'\n').map_while(Result::ok));
        lines.filter_map(|line| Some((serde_json::from_slice::<Line>(&line).ok()?.who, line)))
    };
    let mut left: BTreeMap<String, usize> = BTreeMap::new();
    lines().for_each(|(who, line)| *left.entry(who).or_default() += line.len());
    let share = BYTES_MAX / left.len().max(1);
    regrow_sys::file::replace_with(kept, |file| {
        let mut new = BufWriter::new(file);
        for (who, line) in lines() {
            let left = left.entry(who).or_default();
            if *left <= share {
                new.write_all(&line).and_then(|()| new.write_all(b"\n"))?;
            }
            *left = left.saturating_sub(line.len());
        }
        new.flush()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_pushes_out_only_its_own_lines() {
        let folder = tempfile::tempdir().expect("a folder");
        let (expired, kept) = (folder.path().join("expired"), folder.path().join("kept"));
        let line = |who: &str, did: &str| format!("{{\"who\":\"{who}\",\"did\":\"{did}\"}}\n");
        let flood = line("nobody", &"x".repeat(100_000)).repeat(100);
        for text in [line("owner", "apply") + &flood, flood + &line("nobody", "last")] {
            std::fs::write(&expired, text).expect("written");
            keep(&expired, &kept).expect("kept");
        }
        let text = std::fs::read_to_string(&kept).expect("the file");
        assert!(text.starts_with(&line("owner", "apply")) && text.ends_with(&line("nobody", "last")));
        assert!(text.len() <= BYTES_MAX);
    }
}

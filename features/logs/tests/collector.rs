//! Following output files. The cases are from bug reports about other programs that do so.

use regrow_logs::{Archive, Collector, Positions, Query, Search, rfc3339};
use serde_json::json;
use std::fs::{self, File};
use std::io::Write;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

struct Node {
    folder: tempfile::TempDir,
    archive: Arc<Archive>,
    collector: Collector,
}

impl Node {
    fn new() -> Node {
        Node::open(tempfile::tempdir().unwrap())
    }

    fn open(folder: tempfile::TempDir) -> Node {
        let archive = Arc::new(Archive::open(folder.path().join("logs")).unwrap());
        Node { collector: Collector::new(archive.clone(), folder.path().join("instances")), archive, folder }
    }

    fn restart(self) -> Node {
        Node::open(self.folder)
    }

    fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join("instances/web-0/logs").join(name)
    }

    fn write(&self, text: &str) {
        fs::create_dir_all(self.file("")).unwrap();
        File::options()
            .append(true)
            .create(true)
            .open(self.file("output"))
            .unwrap()
            .write_all(text.as_bytes())
            .unwrap();
    }

    /// Keeps two closed files.
    fn rotate(&self) {
        let _ = fs::rename(self.file("output.1"), self.file("output.2"));
        fs::rename(self.file("output"), self.file("output.1")).unwrap();
    }

    /// The first word of each line in the archive.
    fn collect(&mut self) -> String {
        while self.collector.collect(0).unwrap() {}
        let (query, deadline) = (Query::default(), Instant::now() + Duration::from_secs(600));
        let search =
            Search { node: "n1".into(), query, times: 0..u64::MAX, limit: 100, step: None, grouping: None, deadline };
        let mut hits = search.run(&self.archive.logs(|_| true), &mut Positions::new()).0.hits;
        hits.sort_by_key(|hit| hit.number);
        hits.iter().filter_map(|hit| hit.line.split(' ').next()).collect::<Vec<_>>().join(" ")
    }

    fn gaps(&self) -> u64 {
        self.archive.usage()["group/web"].gaps
    }
}

fn record(time: u64, stream: &str, line: &str, more: bool) -> String {
    format!("{{\"ts\":\"{}\",\"stream\":\"{stream}\",\"line\":{},\"more\":{more}}}\n", rfc3339(time), json!(line))
}

fn line(time: u64) -> String {
    record(time, "stdout", &time.to_string(), false)
}

/// fluent-bit#1330, beats#1281. The clock goes back meanwhile.
#[test]
fn rotations_while_the_agent_is_down() {
    let mut node = Node::new();
    node.write(&line(8));
    assert_eq!(node.collect(), "8");
    node.write(&line(9));
    for time in [1, 2] {
        node.rotate();
        node.write(&line(time));
    }
    assert_eq!(node.restart().collect(), "8 9 1 2");
}

/// fluent-bit#8025, #5382.
#[test]
fn the_inode_does_not_identify_a_file() {
    let mut node = Node::new();
    node.write(&line(1));
    node.collect();
    fs::copy(node.file("output"), node.file("copy")).unwrap();
    fs::rename(node.file("copy"), node.file("output")).unwrap();
    node = node.restart();
    assert_eq!(node.collect(), "1");
    fs::write(node.file("output"), line(20) + &line(21)).unwrap();
    assert_eq!(node.restart().collect(), "1 lines 20 21");
}

/// fluent-bit#9580.
#[test]
fn a_file_that_is_emptied() {
    let mut node = Node::new();
    node.write(&line(1));
    node.collect();
    fs::write(node.file("output"), line(20) + &line(21)).unwrap();
    assert_eq!(node.collect(), "1 lines 20 21");
}

/// fluent-bit#2110: what is lost to a quick writer is reported, and the open file is still read to its end.
#[test]
fn a_gap_is_counted() {
    let mut node = Node::new();
    node.write(&line(1));
    node.collect();
    fs::write(node.file("output.3"), line(0)).unwrap();
    node.write(&line(2));
    for time in 3..7 {
        node.rotate();
        node.write(&line(time));
    }
    assert_eq!((&*node.collect(), node.gaps()), ("1 2 lines 4 5 6", 1));
    fs::remove_dir_all(node.folder.path().join("instances")).unwrap();
    node.collect();
    node.write(&line(7));
    assert_eq!((&*node.collect(), node.gaps()), ("1 2 lines 4 5 6 7", 1));
}

/// fluent-bit#821: across the other stream, half a write, a rotation and a restart, but not across the instance's end.
#[test]
fn pieces_become_lines() {
    let mut node = Node::new();
    let second = record(3, "stdout", "b", true);
    node.write(&(record(1, "stdout", "a", true) + &record(2, "stderr", "oh", false) + &second[..40]));
    assert_eq!(node.collect(), "oh");
    node.write(&second[40..]);
    node.rotate();
    node.write(&(line(4) + &record(5, "stdout", "cut", true) + &record(6, "regrow", "started", false) + &line(7)));
    assert_eq!(node.restart().collect(), "oh ab4 cut started 7");
}

/// Zeros after a power cut, and an archive that somebody removes to make room.
#[test]
fn damage_stops_nothing() {
    let mut node = Node::new();
    node.write(&(line(1) + &"\0".repeat(1_500_000) + &line(2)));
    assert_eq!(node.collect(), "1 damaged damaged 2");
    fs::remove_dir_all(node.folder.path().join("logs")).unwrap();
    node.write(&line(3));
    assert_eq!((&*node.collect(), node.archive.usage()["group/web"].dropped), ("3", 4));
}

//! Finds the beginning of a `DROP DATABASE` in a replayed log.
//!
//! A recovery stops only before a commit. The drop marks its database as invalid and deletes the files before it commits, so a
//! recovery to any moment since the previous commit replays that.

use super::client::Server;
use crate::manager::error::{ManagerError, cannot};
use std::path::Path;

/// The table `pg_database`. Its mark is written in place.
const CATALOG: &str = "select format('1664/0/%s', pg_relation_filenode('pg_database'))";
const SEGMENT_NAME_LENGTH: usize = 24;

/// The position of the last record that has marked a database. `server` runs on `data`, which still has the end of that log.
pub(super) async fn start_of_drop(server: &Server, data: &Path) -> Result<Option<String>, ManagerError> {
    let relation = format!("--relation={}", server.query(CATALOG).await?);
    let folder = data.join("pg_wal");
    let entries = std::fs::read_dir(&folder).map_err(cannot("read", &folder))?;
    let names = entries.flatten().filter_map(|entry| entry.file_name().into_string().ok());
    let mut segments = Vec::from_iter(names.filter(|name| name.len() == SEGMENT_NAME_LENGTH));
    segments.sort();
    for segment in segments.iter().rev() {
        let mut waldump = server.command("pg_waldump");
        // It fails at the end of the valid records, after it has printed those.
        let finished = waldump.args(["--rmgr=Heap", &relation]).arg(folder.join(segment)).output().await;
        let output = finished.map_err(cannot("run", "pg_waldump"))?.stdout;
        if let Some(position) = String::from_utf8_lossy(&output).lines().rev().find_map(position_of_mark) {
            return Ok(Some(position.to_owned()));
        }
    }
    Ok(None)
}

/// A line is `rmgr: Heap … lsn: 0/03000120, prev 0/030000E8, desc: INPLACE …`.
fn position_of_mark(line: &str) -> Option<&str> {
    let (position, rest) = line.split_once(" lsn: ")?.1.split_once(',')?;
    rest.contains("desc: INPLACE").then_some(position)
}

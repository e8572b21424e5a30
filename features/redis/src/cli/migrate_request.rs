//! Requests to the process that runs a migration, to cut over, go back or confirm: files in the state folder.

use regrow_sys::file;
use std::fs;
use std::path::Path;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::migrate::MigrateError;
use crate::migrate::cut_over::{CutOver, CutOverReport};
use crate::migrate::journal::State;
use crate::migrate::verify::Comparison;

const REQUEST: &str = "request.json";
const ANSWER: &str = "answer.json";
/// How often the files are checked.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// A request.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Request {
    /// Switch clients to the target.
    CutOver(CutOver),
    /// Switch clients back to the source.
    Back(CutOver),
    /// Stop copying writes back to the source.
    Confirm,
}

/// The response to a request.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Response {
    pub(super) done: bool,
    pub(super) paused_ms: Option<u64>,
    pub(super) text: String,
}

fn disk(path: &Path) -> impl FnOnce(std::io::Error) -> MigrateError {
    let path = path.to_owned();
    move |source| MigrateError::Disk { path, source }
}

/// Writes a file atomically, readable only by its owner: a command for switching can have a password.
fn put(path: &Path, what: &impl Serialize) -> Result<(), MigrateError> {
    file::replace(path, &serde_json::to_vec(what).unwrap_or_default(), file::PRIVATE).map_err(disk(path))
}

/// Whether a process runs a migration with this folder.
pub(super) fn running(folder: &Path) -> Result<bool, MigrateError> {
    if !folder.exists() {
        return Ok(false);
    }
    match State::open(folder) {
        Ok(_) => Ok(false),
        Err(MigrateError::Refused { .. }) => Ok(true),
        Err(error) => Err(error),
    }
}

/// Waits for a request.
pub(super) async fn wait(folder: &Path) -> Result<Request, MigrateError> {
    let path = folder.join(REQUEST);
    loop {
        if let Ok(bytes) = fs::read(&path)
            && let Ok(request) = serde_json::from_slice::<Request>(&bytes)
        {
            fs::remove_file(&path).map_err(disk(&path))?;
            return Ok(request);
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

impl Response {
    /// The request was not carried out.
    pub(super) fn refused(why: impl Into<String>) -> Self {
        Self { done: false, paused_ms: None, text: why.into() }
    }

    /// The result of a cut-over in either direction. `name`: what to call it.
    pub(super) fn of(name: &str, done: Result<(Option<&CutOverReport>, Option<&Comparison>), String>) -> Self {
        match done {
            Ok((Some(report), _)) => Self {
                done: true,
                paused_ms: Some(report.paused_ms),
                text: format!(
                    "{name}: writes were paused for {} ms; {} write(s) copied during the pause",
                    report.paused_ms, report.late_writes
                ),
            },
            Ok((None, verdict)) => Self::refused(verdict.map_or_else(String::new, |verdict| {
                format!(
                    "not {name}: {} of {} keys differ; the output of the migration lists them",
                    verdict.different, verdict.keys
                )
            })),
            Err(why) => Self::refused(format!("not {name}: {why}")),
        }
    }
}

/// Writes the response to a request.
pub(super) fn answer(folder: &Path, answer: &Response) -> Result<(), MigrateError> {
    put(&folder.join(ANSWER), answer)
}

/// Sends a request to the process that runs the migration, and waits for its response. `None`: there is no such process.
pub(super) async fn hand_over(folder: &Path, request: &Request) -> Result<Option<Response>, MigrateError> {
    if !running(folder)? {
        return Ok(None);
    }
    let (path, answer) = (folder.join(REQUEST), folder.join(ANSWER));
    let _ = fs::remove_file(&answer);
    put(&path, request)?;
    loop {
        // First, because the process can respond and exit between the two looks.
        let is_running = running(folder)?;
        if let Ok(bytes) = fs::read(&answer)
            && let Ok(said) = serde_json::from_slice(&bytes)
        {
            let _ = fs::remove_file(&answer);
            return Ok(Some(said));
        }
        if !is_running {
            let _ = fs::remove_file(&path);
            return Err(MigrateError::Stopped);
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

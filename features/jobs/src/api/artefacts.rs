//! Files that runs have left, read from their pieces in the log.
//!
//! **Guarantees.** Only complete files are listed, from the last attempt that left them. Browsers save them and do not
//! display them. A download takes the memory of a few pieces, however large the file is.

use super::Jobs;
use super::http::{Answered, CallerContext, JobsApi, found, run_id};
use crate::wire::{ArtefactLine, ArtefactQuery};
use axum::Json;
use axum::body::Body;
use axum::extract::{Path, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures_util::stream;
use regrow_api::AgentError;
use regrow_api::mount::{Query, not_found};
use regrow_api::openapi::{BYTES, Route, Shape};
use regrow_api::wire::Refusal;
use regrow_model::RunId;
use regrow_model::run::{Line, RunEvent};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The routes.
pub(super) fn routes() -> [Route<JobsApi>; 2] {
    let list = Route::get("/api/runs/{id}/artefacts", "List the files that the run has left.", list);
    let one = Route::get("/api/runs/{id}/artefact", "Download a file that the run has left.", one).answers(
        StatusCode::OK,
        BYTES,
        Shape::Binary,
    );
    [list, one]
}

async fn list(
    State(api): State<JobsApi>,
    caller: CallerContext,
    Path(id): Path<String>,
) -> Answered<Vec<ArtefactLine>> {
    let id = run_id(&id)?;
    found(&api, &caller, &id).await?;
    let _room = api.followers.enter()?;
    let whole = all(&*api.jobs, &id).await?.into_iter().filter(|(_, file)| file.is_whole());
    Ok(Json(whole.map(|(name, file)| ArtefactLine { name, size: file.size }).collect()))
}

async fn one(
    State(api): State<JobsApi>,
    caller: CallerContext,
    Path(id): Path<String>,
    Query(ArtefactQuery { name }): Query<ArtefactQuery>,
) -> Result<Response, Refusal> {
    let id = run_id(&id)?;
    found(&api, &caller, &id).await?;
    let room = api.followers.enter()?;
    let file = all(&*api.jobs, &id).await?.remove(&name).filter(File::is_whole);
    let file = file.ok_or_else(|| not_found(format!("run {id} has left no file `{name}`")))?;
    let size = file.size;
    let download = Download { jobs: api.jobs, id, name, after: file.before, next: 0, size };
    let pieces = stream::try_unfold((download, room), |(mut download, room)| async move {
        Ok::<_, AgentError>(download.more().await?.map(|bytes| (bytes, (download, room))))
    });
    let headers = [
        (header::CONTENT_TYPE, BYTES.to_owned()),
        (header::CONTENT_LENGTH, size.to_string()),
        (header::CONTENT_DISPOSITION, "attachment".to_owned()),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff".to_owned()),
    ];
    Ok((headers, Body::from_stream(pieces)).into_response())
}

/// A file in the log, possibly incomplete.
struct File {
    size: u64,
    /// Bytes found so far.
    found: u64,
    /// The cursor before its first piece.
    before: Option<String>,
}

impl File {
    fn is_whole(&self) -> bool {
        self.found == self.size
    }
}

/// The files of a log.
async fn all(jobs: &dyn Jobs, id: &RunId) -> Result<BTreeMap<String, File>, AgentError> {
    let (mut files, mut after) = (BTreeMap::<String, File>::new(), None);
    loop {
        let pieces = jobs.log(id.clone(), after.clone()).await?;
        if pieces.is_empty() {
            return Ok(files);
        }
        for piece in pieces {
            for Piece { name, size, at, bytes } in artefacts(&piece.lines) {
                if at == 0 {
                    files.insert(name, File { size, found: bytes.len() as u64, before: after.clone() });
                } else if let Some(file) = files.get_mut(&name).filter(|file| file.found == at) {
                    file.found += bytes.len() as u64;
                }
            }
            after = Some(piece.cursor);
        }
    }
}

struct Piece {
    name: String,
    size: u64,
    at: u64,
    bytes: Vec<u8>,
}

fn artefacts(lines: &[u8]) -> impl Iterator<Item = Piece> {
    // Most lines need not be parsed.
    const MARK: &[u8] = b"\"artefact\"";
    let lines = lines.split(|byte| *byte == b'\n').filter(|line| line.windows(MARK.len()).any(|part| part == MARK));
    lines.filter_map(|line| {
        let Some(RunEvent::Artefact { name, size, at, data }) = serde_json::from_slice::<Line>(line).ok()?.event else {
            return None;
        };
        Some(Piece { name, size, at, bytes: STANDARD.decode(data).ok()? })
    })
}

/// A download in progress.
struct Download {
    jobs: Arc<dyn Jobs>,
    id: RunId,
    name: String,
    after: Option<String>,
    next: u64,
    size: u64,
}

impl Download {
    async fn more(&mut self) -> Result<Option<Bytes>, AgentError> {
        while self.next < self.size {
            let pieces = self.jobs.log(self.id.clone(), self.after.clone()).await?;
            if pieces.is_empty() {
                return Err(AgentError::NotFound(format!("run {} is forgotten", self.id)));
            }
            let mut out = Vec::new();
            for piece in pieces {
                for Piece { name, at, bytes, .. } in artefacts(&piece.lines) {
                    if name == self.name && at == self.next && self.next < self.size {
                        self.next += bytes.len() as u64;
                        out.extend_from_slice(&bytes);
                    }
                }
                self.after = Some(piece.cursor);
            }
            if !out.is_empty() {
                return Ok(Some(out.into()));
            }
        }
        Ok(None)
    }
}

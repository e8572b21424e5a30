//! The output of a command as a file.

use super::{NewCommand, start};
use crate::api::viewer::Viewer;
use axum::body::{Body, Bytes};
use axum::http::header;
use axum::response::{IntoResponse, Response};
use futures_util::{StreamExt, stream};
use regrow_api::AgentError;
use regrow_api::wire::Refusal;
use regrow_shell::frame::{Frame, Frames, Message};
use std::io;

/// So much of the command's messages is kept for an error.
const MESSAGE_BYTES_MAX: usize = 4 << 10;

/// If the command fails after its first output, the response is cut off, so that the browser does not take the file for whole.
///
/// `file`: it has only the characters of names.
pub(in crate::api) async fn download(viewer: &Viewer, command: NewCommand, file: &str) -> Result<Response, Refusal> {
    let (sender, mut frames) = start(viewer, command, None).await?;
    let _ = sender.send(Frame::Message(Message::EndOfInput)).await;
    let first = next_part(&mut frames).await.map_err(|error| AgentError::Refused(error.to_string()))?;
    let rest = stream::try_unfold((first.is_some(), frames, sender), async |(goes_on, mut frames, sender)| {
        let part = if goes_on { next_part(&mut frames).await? } else { None };
        Ok(part.map(|part| (part, (true, frames, sender))))
    });
    let headers = [
        (header::CONTENT_TYPE, "application/octet-stream".to_owned()),
        (header::CONTENT_DISPOSITION, format!("attachment; filename=\"{file}\"")),
        (header::CACHE_CONTROL, "no-store".to_owned()),
    ];
    Ok((headers, Body::from_stream(stream::iter(first.map(io::Result::Ok)).chain(rest))).into_response())
}

/// `None`: the command has succeeded.
async fn next_part(frames: &mut Frames) -> io::Result<Option<Bytes>> {
    let mut messages = Vec::new();
    loop {
        match frames.next().await? {
            Frame::Data(bytes) => return Ok(Some(bytes)),
            Frame::Stderr(bytes) => messages.extend(bytes.iter().take(MESSAGE_BYTES_MAX - messages.len())),
            Frame::Message(Message::Exited(0)) => return Ok(None),
            Frame::Message(Message::Exited(code)) => {
                return Err(io::Error::other(format!("exit code {code}: {}", String::from_utf8_lossy(&messages))));
            }
            Frame::Message(Message::Failed(why)) => return Err(io::Error::other(why)),
            Frame::Message(_) => {}
        }
    }
}

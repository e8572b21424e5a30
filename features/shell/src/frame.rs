//! The frames between `regrow shell` and an agent: a byte for the kind, four for the length (big-endian), and the content.

use bytes::{Buf, Bytes, BytesMut};
use futures_util::stream::{self, BoxStream};
use futures_util::{Stream, StreamExt};
use regrow_model::Name;
use regrow_model::terminal::{Control, TerminalSize};
use regrow_scheduler::group::one_off::Request;
use serde::{Deserialize, Serialize};
use std::io;
use std::time::Duration;
use tokio::sync::mpsc;

/// The route, without the group.
pub const SHELLS: &str = "/api/shells";

/// Input that may be on its way. With this bound the agent can always read on, and sees a signal behind unread input.
pub const WINDOW_BYTES: usize = 256 << 10;

/// Most bytes of input or output in one frame.
pub const DATA_BYTES_MAX: usize = 64 << 10;

/// Largest content of any frame. The first one has the command and its variables.
const CONTENT_BYTES_MAX: usize = 2 << 20;

/// Each side sends a frame at least so often, and takes the other for gone after six times as long.
const PING: Duration = Duration::from_secs(5);
const SILENCE_MAX: Duration = Duration::from_secs(30);

const HEAD_BYTES: usize = 5;
const MESSAGE: u8 = 0;
const DATA: u8 = 1;
const STDERR: u8 = 2;

/// One frame in either direction.
pub enum Frame {
    /// As JSON.
    Message(Message),
    /// Standard input, or standard output.
    Data(Bytes),
    /// Standard error.
    Stderr(Bytes),
}

/// A frame that is neither input nor output.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Message {
    /// The client's first.
    Start(Box<Start>),
    /// A signal, or a new size of the terminal.
    Control(Control),
    /// The client sends no more input.
    EndOfInput,
    /// The command has read so many more bytes.
    Read(usize),
    /// The agent's last: the exit code.
    Exited(u8),
    /// The same if there is none.
    Failed(String),
    /// The sender is still there.
    Ping,
}

/// The command to start.
#[derive(Serialize, Deserialize)]
pub struct Start {
    /// Its program, variables and place.
    pub request: Request,
    /// `None`: it gets pipes.
    pub terminal: Option<TerminalSize>,
    /// Hide the group's secrets in its output.
    pub mask: bool,
    /// The node that another agent has chosen.
    pub node: Option<Name>,
}

/// Reads frames from the parts of a body.
pub struct Frames {
    parts: BoxStream<'static, io::Result<Bytes>>,
    buffer: BytesMut,
}

impl Frame {
    pub(crate) fn encode(&self) -> Bytes {
        let (kind, content) = match self {
            Frame::Message(message) => (MESSAGE, serde_json::to_vec(message).expect("messages serialise").into()),
            Frame::Data(bytes) => (DATA, bytes.clone()),
            Frame::Stderr(bytes) => (STDERR, bytes.clone()),
        };
        [&[kind][..], &u32::try_from(content.len()).unwrap_or(u32::MAX).to_be_bytes(), &content].concat().into()
    }
}

impl Frames {
    /// A reader of these parts.
    pub fn new(parts: impl Stream<Item = io::Result<Bytes>> + Send + 'static) -> Frames {
        Frames { parts: parts.boxed(), buffer: BytesMut::new() }
    }

    /// Errors: the other side has ended or is silent, or the bytes are no frame.
    pub async fn next(&mut self) -> io::Result<Frame> {
        loop {
            if let Some(frame) = self.decode()? {
                return Ok(frame);
            }
            let silent = |_| io::Error::other(format!("nothing has arrived for {SILENCE_MAX:?}"));
            let part = tokio::time::timeout(SILENCE_MAX, self.parts.next()).await.map_err(silent)?;
            self.buffer.extend_from_slice(&part.ok_or(io::ErrorKind::UnexpectedEof)??);
        }
    }

    /// All that follows, unread.
    pub(crate) fn rest(self) -> impl Stream<Item = io::Result<Bytes>> {
        stream::iter([Ok(self.buffer.freeze())]).chain(self.parts)
    }

    fn decode(&mut self) -> io::Result<Option<Frame>> {
        let Some(mut head) = self.buffer.get(..HEAD_BYTES) else { return Ok(None) };
        let (kind, length) = (head.get_u8(), head.get_u32() as usize);
        if kind > STDERR || length > CONTENT_BYTES_MAX {
            return Err(io::Error::other("this is no frame of `regrow shell`, or it is larger than 2 MiB"));
        }
        if self.buffer.len() < HEAD_BYTES + length {
            return Ok(None);
        }
        let content = self.buffer.split_to(HEAD_BYTES + length).freeze().split_off(HEAD_BYTES);
        // The parser's own error could quote a variable.
        let unreadable = |_| io::Error::other("a message cannot be read; is it from another version of Regrow?");
        Ok(Some(match kind {
            MESSAGE => Frame::Message(serde_json::from_slice(&content).map_err(unreadable)?),
            DATA => Frame::Data(content),
            _ => Frame::Stderr(content),
        }))
    }
}

/// A body, and the way to add frames to it. It has pings in the pauses, and ends when the last sender is dropped.
pub fn body() -> (mpsc::Sender<Frame>, impl Stream<Item = io::Result<Bytes>> + Send) {
    let (sender, frames) = mpsc::channel(1);
    let parts = stream::unfold(frames, |mut frames: mpsc::Receiver<Frame>| async move {
        let frame = tokio::time::timeout(PING, frames.recv()).await.unwrap_or(Some(Frame::Message(Message::Ping)))?;
        Some((Ok(frame.encode()), frames))
    });
    (sender, parts)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frames(bytes: &[u8], cut: usize) -> Frames {
        Frames::new(stream::iter(bytes.chunks(cut).map(|part| Ok(Bytes::copy_from_slice(part))).collect::<Vec<_>>()))
    }

    #[tokio::test]
    async fn frames_are_read_wherever_the_body_is_cut() {
        let sent = [Frame::Data("out".into()), Frame::Stderr("".into()), Frame::Message(Message::Exited(3))];
        let bytes = sent.each_ref().map(Frame::encode).concat();
        for cut in 1..=bytes.len() {
            let mut frames = frames(&bytes, cut);
            for frame in &sent {
                assert_eq!(frames.next().await.expect("a frame").encode(), frame.encode());
            }
            assert!(frames.next().await.is_err_and(|error| error.kind() == io::ErrorKind::UnexpectedEof));
        }
    }

    #[tokio::test]
    async fn other_bytes_are_refused_by_their_head() {
        for bytes in [b"GET /".as_slice(), &[DATA, 0xff, 0, 0, 0], b"\0\0\0\0\x07hunter2"] {
            let error = frames(bytes, 64).next().await.err().expect("no frame");
            assert!(error.kind() == io::ErrorKind::Other && !error.to_string().contains("hunter2"), "{error}");
        }
    }
}

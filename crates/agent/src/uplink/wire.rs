//! The protocol between a worker and a control node: one request, whose body and response are lines of JSON.
//!
//! Unknown fields are skipped. Messages have no `Debug`, because some have keys or tokens.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::{Bytes, BytesMut};
use futures_util::stream::BoxStream;
use futures_util::{Stream, StreamExt};
use regrow_control::workers::{Departure, Interests, Lookup};
use regrow_model::access::Token;
use regrow_model::key::{Change, ROOT};
use regrow_model::observed::Node;
use regrow_model::{Name, Revision, Time};
use regrow_plan::{StoreChange, Transaction};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::io;
use std::time::Duration;
use tokio::time::timeout;

/// The route of the request.
pub(crate) const UPLINK: &str = "/api/uplink";
/// Calls of one worker that wait for their replies, beside the renewal of its lease.
pub(crate) const CALLS_MAX: usize = 32;

/// The first line of a worker.
#[derive(Clone, Serialize, Deserialize)]
pub struct Hello {
    /// Its name.
    pub node: Name,
    /// Its record.
    pub record: Node,
    /// The id of its data folder, which tells a restart from another agent of the same name.
    pub agent: String,
    /// Tells a restart from an agent on a copy of that folder.
    pub lock: Option<String>,
    /// This agent has had no session yet.
    pub is_first: bool,
    /// The key for which its secrets are sealed. It exists only in the memory of both agents.
    pub key: String,
    /// Its needs.
    pub interests: Interests,
}

/// The further lines of a worker.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum ToControl {
    Ping,
    /// A heartbeat that gets no answer.
    OneWayPing,
    /// Renews its lease.
    Renew,
    Call(u64, Call),
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Call {
    /// A value of `None` is a removal.
    Commit {
        expect: Vec<(String, Revision)>,
        changes: Vec<(String, Option<Box<RawValue>>)>,
    },
    /// Reads keys that are no records.
    Read {
        key: String,
        is_prefix: bool,
    },
    /// Waits until the feed has all that the store has now.
    CatchUp,
    Follow(Lookup),
    /// Looks up a token that a client has shown to the worker.
    Token(String),
    /// Reads the control node's clock.
    Time,
    Depart(Departure),
}

/// The lines of a control node.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum ToWorker {
    Pong,
    /// The worker is recorded, and its lease is new.
    Welcome {
        control: Name,
        etcd: Option<String>,
        lease_seconds: u16,
        /// Every other heartbeat should be a [`ToControl::OneWayPing`].
        wants_one_way_pings: bool,
    },
    Snapshot(Vec<KeyChange>, Revision),
    Changes(Vec<KeyChange>, Revision),
    Renewed(Result<(), String>),
    /// The cluster's `ca.crl`.
    Revocations(String),
    /// All changes up to the revision have come before it.
    Reply(u64, Result<Reply, CallError>, Revision),
    /// The session ends for this reason.
    Closed(CallError),
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Reply {
    Done(Revision),
    Time(Time),
    Keys(Vec<KeyChange>, Revision),
    /// Its id and record, if it is valid.
    Token(Option<(String, Box<Token>)>),
}

/// Why a call or a session has failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "kebab-case")]
pub enum CallError {
    /// Nothing was changed, and the newer records are on their way.
    #[error("the store has changed in between")]
    Conflict,
    /// The worker may not do this. Nothing was changed.
    #[error("{0}")]
    Denied(String),
    /// Retryable. A change may have happened.
    #[error("{0}")]
    Unavailable(String),
}

/// A key, its revision, and its value unless it was removed.
#[derive(Serialize, Deserialize)]
pub(crate) struct KeyChange(String, Revision, Option<Value>);

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Value {
    Json(Box<RawValue>),
    Base64(String),
}

/// Reads the lines of one side.
pub(crate) struct LineReader {
    parts: BoxStream<'static, io::Result<Bytes>>,
    buffer: BytesMut,
    /// So many bytes of the buffer have no line's end.
    searched: usize,
    line_bytes_max: usize,
}

impl Call {
    pub(super) fn commit(transaction: &Transaction) -> Call {
        let change = |change: &Change| match change {
            Change::Put(record) => (record.key().to_string(), serde_json::from_slice(&record.to_json()).ok()),
            Change::Delete(key) => (key.to_string(), None),
        };
        Call::Commit {
            expect: transaction.expect.iter().map(|(key, revision)| (key.to_string(), *revision)).collect(),
            changes: transaction.changes.iter().map(change).collect(),
        }
    }
}

impl CallError {
    pub(crate) fn unavailable(why: impl ToString) -> CallError {
        CallError::Unavailable(why.to_string())
    }
}

impl KeyChange {
    /// Of a feed, whose records are JSON on one line.
    pub(crate) fn of_feed(change: StoreChange) -> KeyChange {
        let json = change.value.as_ref().filter(|_| change.key.starts_with(ROOT));
        match json.and_then(|bytes| serde_json::from_slice(bytes).ok()) {
            Some(json) => KeyChange(change.key, change.revision, Some(Value::Json(json))),
            None => KeyChange::of_bytes(change),
        }
    }

    pub(crate) fn of_bytes(StoreChange { key, value, revision }: StoreChange) -> KeyChange {
        KeyChange(key, revision, value.map(|bytes| Value::Base64(BASE64_STANDARD.encode(bytes))))
    }

    pub(super) fn decode_all(changes: Vec<KeyChange>) -> Result<Vec<StoreChange>, CallError> {
        let decode = |KeyChange(key, revision, value)| {
            let value = match value {
                None => None,
                Some(Value::Json(json)) => Some(json.get().as_bytes().into()),
                Some(Value::Base64(text)) => Some(BASE64_STANDARD.decode(text).map_err(CallError::unavailable)?.into()),
            };
            Ok(StoreChange { key, value, revision })
        };
        changes.into_iter().map(decode).collect()
    }
}

impl LineReader {
    pub(crate) fn new(
        parts: impl Stream<Item = io::Result<Bytes>> + Send + 'static,
        line_bytes_max: usize,
    ) -> LineReader {
        LineReader { parts: parts.boxed(), buffer: BytesMut::new(), searched: 0, line_bytes_max }
    }

    /// The next message, unless no byte comes for `silence_max`. Dropping the future loses nothing.
    pub(crate) async fn next<T: DeserializeOwned>(&mut self, silence_max: Duration) -> Result<T, CallError> {
        loop {
            if let Some(end) = self.buffer[self.searched..].iter().position(|byte| *byte == b'\n') {
                let line = self.buffer.split_to(std::mem::take(&mut self.searched) + end + 1);
                if self.buffer.is_empty() {
                    // Frees the room of a long line.
                    self.buffer = BytesMut::new();
                }
                // The parser's message could quote a secret.
                return serde_json::from_slice(&line).map_err(|_| {
                    CallError::unavailable("a message cannot be read; is the other side a newer release?")
                });
            }
            self.searched = self.buffer.len();
            if self.searched > self.line_bytes_max {
                return Err(CallError::unavailable(format!("a message has more than {} bytes", self.line_bytes_max)));
            }
            match timeout(silence_max, self.parts.next()).await {
                Ok(Some(Ok(part))) => self.buffer.extend_from_slice(&part),
                Ok(Some(Err(_)) | None) => return Err(CallError::unavailable("the connection was closed")),
                Err(_) => return Err(CallError::unavailable(format!("no answer in {} s", silence_max.as_secs()))),
            }
        }
    }
}

/// A message as a line.
pub(crate) fn line(message: &impl Serialize) -> Bytes {
    let mut line = serde_json::to_vec(message).expect("messages always serialise");
    line.push(b'\n');
    line.into()
}

//! Tracks the documents of a batch that remain to be sent.

use crate::decide::protocol::Document;
use serde::{Deserialize, Serialize};

/// The documents of a batch, until the server has accepted or refused each.
#[derive(Debug, Default)]
pub struct Delivery {
    /// The next request last. None is empty.
    requests: Vec<Vec<Document>>,
    bytes: usize,
    /// How many documents the server has.
    pub accepted: u64,
    /// Those that it will never take.
    pub refused: Vec<Refused>,
}

/// A document that was set aside.
#[derive(Debug, Serialize)]
pub struct Refused {
    /// The server's reason for refusing it.
    pub reason: String,
    /// See [`Document::key`].
    pub key: String,
    /// As it was sent.
    pub document: String,
}

/// The server's reply to a request.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Reply {
    /// About the request as a whole.
    All(Verdict),
    /// About each document, in order.
    Each(Vec<Verdict>),
}

/// The outcome of sending documents.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    /// The server has them.
    Accepted,
    /// Sending the same again would not help.
    Refused(String),
    /// The server is unreachable, overloaded or misconfigured.
    Retry(String),
}

impl Refused {
    /// As a line of JSON, with its line end.
    pub fn to_line(&self) -> String {
        format!("{}\n", serde_json::json!(self))
    }
}

impl Delivery {
    /// Adds a document to the next request.
    pub fn push(&mut self, document: Document) {
        self.bytes += document.key.len() + document.body.len();
        match self.requests.last_mut() {
            Some(request) => request.push(document),
            None => self.requests.push(vec![document]),
        }
    }

    /// Whether it has enough for a request: 2 MiB, half of what Loki takes by default.
    pub fn is_full(&self) -> bool {
        self.bytes >= 2 << 20
    }

    /// The documents of the next request; `None` when the delivery is done.
    pub fn request(&self) -> Option<&[Document]> {
        self.requests.last().map(Vec::as_slice)
    }

    /// Takes the reply to [`Delivery::request`]. A refused request is halved until the documents at fault are alone.
    ///
    /// Errors: why some documents must be sent again, after a pause.
    pub fn settle(&mut self, reply: Reply) -> Result<(), String> {
        let mut sent = self.requests.pop().unwrap_or_default();
        let verdicts = match reply {
            Reply::All(Verdict::Refused(_)) if sent.len() > 1 => {
                self.requests.extend([sent.split_off(sent.len() / 2), sent]);
                return Ok(());
            }
            Reply::All(verdict) => vec![verdict; sent.len()],
            Reply::Each(verdicts) if verdicts.len() == sent.len() => verdicts,
            Reply::Each(_) => vec![Verdict::Retry("the response does not list every line".to_owned()); sent.len()],
        };
        let (mut again, mut result) = (Vec::new(), Ok(()));
        for (document, verdict) in sent.into_iter().zip(verdicts) {
            match verdict {
                Verdict::Accepted => self.accepted += 1,
                Verdict::Refused(reason) => {
                    self.refused.push(Refused { reason, key: document.key, document: document.body })
                }
                Verdict::Retry(reason) => {
                    again.push(document);
                    result = Err(reason);
                }
            }
        }
        result.inspect_err(|_| self.requests.push(again))
    }
}

//! Tracks the documents of a batch that remain to be sent.

use crate::decide::protocol::Document;
use serde::{Deserialize, Serialize};

/// The documents of a batch, until the server has accepted or refused each.
#[derive(Debug, Default)]
pub struct Delivery {
    /// The next request last. None is empty.
    requests: Vec<Vec<Document>>,
    bytes: usize,
    /// How many lines the server has.
    pub accepted: u64,
    /// Those that it will never take.
    pub refused: Vec<Refused>,
}

/// A document that was set aside.
#[derive(Debug)]
pub struct Refused {
    /// The server's reason for refusing it.
    pub reason: String,
    /// As it was sent.
    pub document: Document,
    /// No other form of it would be taken.
    is_final: bool,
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
    /// Refused, as all earlier documents with the same key would be.
    TooOld(String),
    /// Over a rate limit. A request that exceeds its burst would never pass.
    Throttled(String),
}

impl Refused {
    /// As a line of JSON, with its line end.
    pub fn to_line(&self) -> String {
        let Document { key, body, .. } = &self.document;
        format!("{}\n", serde_json::json!({"reason": self.reason, "key": key, "document": body}))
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

    /// Sends refused documents again, with the body that `amend` makes of theirs and the reason. Returns whether there are any.
    pub(crate) fn amend(&mut self, mut amend: impl FnMut(&str, &str) -> Option<String>) -> bool {
        for refused in std::mem::take(&mut self.refused) {
            match (!refused.is_final).then(|| amend(&refused.document.body, &refused.reason)).flatten() {
                Some(body) => self.push(Document { body, ..refused.document }),
                None => self.refused.push(Refused { is_final: true, ..refused }),
            }
        }
        self.request().is_some()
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
            Reply::All(Verdict::Throttled(why)) if sent.len() > 1 => {
                self.requests.extend([sent.split_off(sent.len() / 2), sent]);
                return Err(why);
            }
            // The newer half goes first: the newest document that is too old settles all before it.
            Reply::All(Verdict::TooOld(_)) if sent.len() > 1 => {
                sent.sort_by(|one, other| (&one.key, one.time).cmp(&(&other.key, other.time)));
                let newer = sent.split_off(sent.len() / 2);
                self.requests.extend([sent, newer]);
                return Ok(());
            }
            Reply::All(Verdict::Accepted) => {
                self.accepted += sent.iter().map(Document::lines).sum::<u64>();
                return Ok(());
            }
            Reply::All(verdict) => vec![verdict; sent.len()],
            Reply::Each(verdicts) if verdicts.len() == sent.len() => verdicts,
            Reply::Each(_) => vec![Verdict::Retry("the response does not list every line".to_owned()); sent.len()],
        };
        let (mut again, mut result) = (Vec::new(), Ok(()));
        for (document, verdict) in sent.into_iter().zip(verdicts) {
            match verdict {
                Verdict::Accepted => self.accepted += document.lines(),
                Verdict::Refused(reason) => self.refused.push(Refused { reason, document, is_final: false }),
                Verdict::TooOld(reason) => self.refuse_with_older(document, &reason),
                Verdict::Retry(reason) | Verdict::Throttled(reason) => {
                    again.push(document);
                    result = Err(reason);
                }
            }
        }
        result.inspect_err(|_| self.requests.push(again))
    }

    fn refuse_with_older(&mut self, newest: Document, reason: &str) {
        let refused = |document| Refused { reason: reason.to_owned(), document, is_final: true };
        for request in &mut self.requests {
            self.refused
                .extend(request.extract_if(.., |it| it.time <= newest.time && it.key == newest.key).map(refused));
        }
        self.requests.retain(|request| !request.is_empty());
        self.refused.push(refused(newest));
    }
}

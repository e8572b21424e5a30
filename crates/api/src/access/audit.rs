//! The audit log: who changed what through the APIs, from where, with which result; and what was refused.
//!
//! **Flow.** An API puts an [`Entry`] into the queue. One writer takes the entries with [`Queue::take`] and writes them
//! to disk. An entry has the names of keys and objects, never values.
//!
//! **Guarantees.** An API never waits for the log. The queue has up to [`WAITING_MAX`] entries, and up to
//! [`ANONYMOUS_REFUSALS_MAX`] refusals of anonymous callers a second. Further ones are counted, and the next line has
//! their number.

use regrow_sys::lock;
use std::{
    fmt::Write,
    net::SocketAddr,
    sync::{Arc, Mutex},
};

use bytes::Bytes;
use regrow_model::{CauseId, Time};
use serde::Serialize;
use tokio::sync::Notify;

use super::{Caller, Origin, Peer, caller::now};

/// Entries that wait for the writer.
pub const WAITING_MAX: usize = 65_536;

/// Refusals of callers without valid credentials that are logged in a second. Anybody can cause any number of them.
pub const ANONYMOUS_REFUSALS_MAX: u32 = 20;

/// Keys that one entry names. Of further ones it has the number.
pub const NAMED_MAX: usize = 16;

/// Longest name of a key, bytes. The rest is left out.
pub const NAME_BYTES_MAX: usize = 256;

/// Where a request came from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Source {
    /// The API: `etcd`, `http`, `rpc` or `chat`; `unix` for any API on the Unix socket. The log calls this field `door`.
    pub api: &'static str,
    /// The client's address; `None` on the Unix socket.
    pub remote: Option<SocketAddr>,
}

impl Source {
    /// The source of a connection to an API.
    pub fn of(api: &'static str, peer: &Peer) -> Source {
        match peer.origin {
            Origin::Unix { .. } => Source { api: "unix", remote: None },
            Origin::Tcp { remote, .. } => Source { api, remote: Some(remote) },
        }
    }
}

/// The target that a request changed, or would have changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    /// Keys and ranges of keys: first and end, as etcd writes them.
    Keys(Vec<(Bytes, Bytes)>),
    /// One key.
    Key(Bytes),
    /// An object, by its name.
    Named(String),
}

/// The result of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It succeeded; the revision with the change, where there is one.
    Done(Option<i64>),
    /// The caller may not do it, and why.
    Refused(String),
    /// It failed, and why.
    Failed(String),
}

/// One change, or one refusal.
#[derive(Clone, Debug)]
pub struct Entry {
    /// The time.
    pub at: Time,
    /// The caller.
    pub who: Arc<Caller>,
    /// Where the request came from.
    pub from: Source,
    /// The verb: `put`, `delete`, `POST /api/apply`.
    pub did: &'static str,
    /// The target.
    pub what: Target,
    /// The chain of causes that began with it.
    pub cause: Option<CauseId>,
    /// The result.
    pub outcome: Outcome,
}

/// The APIs' end of the queue. Cheap to clone.
#[derive(Clone)]
pub struct Audit(Option<Arc<Queue>>);

/// Entries that wait for the writer.
#[derive(Default)]
pub struct Queue {
    waiting: Mutex<Waiting>,
    more: Notify,
}

#[derive(Default)]
struct Waiting {
    entries: Vec<Entry>,
    lost: u64,
    /// The current second, and the refusals of anonymous callers in it.
    anonymous: (u64, u32),
}

impl Audit {
    /// Without a log.
    pub fn off() -> Audit {
        Audit(None)
    }

    /// With entries that go to this queue.
    pub fn into(queue: Arc<Queue>) -> Audit {
        Audit(Some(queue))
    }

    /// Logs a change or a refusal.
    pub fn record(&self, who: &Arc<Caller>, from: Source, did: &'static str, what: Target, outcome: Outcome) {
        self.record_with_cause(who, from, did, what, None, outcome);
    }

    /// The same, for a change that began a chain of causes.
    pub fn record_with_cause(
        &self,
        who: &Arc<Caller>,
        from: Source,
        did: &'static str,
        what: Target,
        cause: Option<CauseId>,
        outcome: Outcome,
    ) {
        let Some(queue) = &self.0 else { return };
        queue.put(Entry { at: now(), who: who.clone(), from, did, what, cause, outcome });
    }
}

impl Queue {
    fn put(&self, entry: Entry) {
        let is_first = {
            let mut waiting = lock(&self.waiting);
            if matches!(entry.outcome, Outcome::Refused(_)) && entry.who.name() == "anonymous" {
                let second = entry.at.0 / 1000;
                if waiting.anonymous.0 != second {
                    waiting.anonymous = (second, 0);
                }
                waiting.anonymous.1 += 1;
                if waiting.anonymous.1 > ANONYMOUS_REFUSALS_MAX {
                    waiting.lost += 1;
                    return;
                }
            }
            if waiting.entries.len() >= WAITING_MAX {
                waiting.lost += 1;
                return;
            }
            waiting.entries.push(entry);
            waiting.entries.len() == 1
        };
        // The writer sleeps only while the queue is empty.
        if is_first {
            self.more.notify_one();
        }
    }

    /// Waits for entries and takes all of them. Also returns how many were lost since the last call.
    pub async fn take(&self) -> (Vec<Entry>, u64) {
        loop {
            let taken = self.take_now();
            if !taken.0.is_empty() {
                return taken;
            }
            self.more.notified().await;
        }
    }

    /// Takes all entries without waiting.
    pub fn take_now(&self) -> (Vec<Entry>, u64) {
        let mut waiting = lock(&self.waiting);
        if waiting.entries.is_empty() {
            return (Vec::new(), 0);
        }
        (std::mem::take(&mut waiting.entries), std::mem::take(&mut waiting.lost))
    }
}

/// A line of the log.
#[derive(Serialize)]
struct Line<'a> {
    ts: f64,
    who: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    account: Option<&'a str>,
    door: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    from: Option<SocketAddr>,
    did: &'static str,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    to: Vec<String>,
    /// The number of further keys.
    #[serde(skip_serializing_if = "is_zero")]
    more: usize,
    outcome: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    why: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    revision: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    cause: Option<&'a str>,
}

fn is_zero(number: &usize) -> bool {
    *number == 0
}

/// Appends an entry to a text, as a line of JSON.
pub fn write(entry: &Entry, text: &mut String) {
    let (to, more) = match &entry.what {
        Target::Key(key) => (vec![shown(key)], 0),
        Target::Named(name) if name.is_empty() => (Vec::new(), 0),
        Target::Named(name) => (vec![name.clone()], 0),
        Target::Keys(spans) => {
            let named = spans.iter().take(NAMED_MAX).map(|(first, end)| match &end[..] {
                b"" => shown(first),
                b"\0" => format!("{} …", shown(first)),
                end => format!("{} … {}", shown(first), shown(end)),
            });
            (named.collect(), spans.len().saturating_sub(NAMED_MAX))
        }
    };
    let (outcome, why, revision) = match &entry.outcome {
        Outcome::Done(revision) => ("done", None, *revision),
        Outcome::Refused(why) => ("refused", Some(why.as_str()), None),
        Outcome::Failed(why) => ("failed", Some(why.as_str()), None),
    };
    let line = Line {
        ts: entry.at.0 as f64 / 1000.0,
        who: entry.who.name(),
        account: entry.who.account(),
        door: entry.from.api,
        from: entry.from.remote,
        did: entry.did,
        to,
        more,
        outcome,
        why,
        revision,
        cause: entry.cause.as_ref().map(CauseId::as_str),
    };
    text.push_str(&serde_json::to_string(&line).expect("texts and numbers serialise"));
    text.push('\n');
}

/// Appends a line with the number of lost entries.
pub fn write_lost(at: Time, lost: u64, text: &mut String) {
    // Writing to a text does not fail.
    let _ = writeln!(text, "{{\"ts\":{},\"lost\":{lost}}}", at.0 as f64 / 1000.0);
}

fn shown(key: &[u8]) -> String {
    let text = key[..key.len().min(NAME_BYTES_MAX)].utf8_chunks().fold(String::new(), |mut text, chunk| {
        text.push_str(chunk.valid());
        // Writing to a text does not fail.
        let _ = chunk.invalid().iter().try_for_each(|byte| write!(text, "\\x{byte:02x}"));
        text
    });
    if key.len() > NAME_BYTES_MAX { text + "…" } else { text }
}

#[cfg(test)]
mod tests {
    use super::*;
    use regrow_control::access::Identity;

    const HERE: Source = Source { api: "etcd", remote: None };

    /// Each entry is one line. Long lists of keys are cut, and bytes that are not UTF-8 are escaped.
    #[test]
    fn lines() {
        let line = |what, outcome| {
            let who = Caller::of(Identity::Owner);
            let mut text = String::new();
            write(&Entry { at: Time(1500), who, from: HERE, did: "put", what, cause: None, outcome }, &mut text);
            text
        };
        assert_eq!(
            line(Target::Key("a/\u{fc}\n".into()), Outcome::Done(Some(7))),
            "{\"ts\":1.5,\"who\":\"owner\",\"door\":\"etcd\",\"did\":\"put\",\"to\":[\"a/\u{fc}\\n\"],\"outcome\":\"done\",\"revision\":7}\n"
        );
        let many: Vec<_> = (0..20).map(|n| (Bytes::from(format!("k{n}")), Bytes::new())).collect();
        assert!(line(Target::Keys(many), Outcome::Done(None)).contains("\"more\":4"));
        let range = vec![(Bytes::from_static(b"a\xff"), Bytes::from_static(b"\0"))];
        let refused = line(Target::Keys(range), Outcome::Refused("no".into()));
        assert!(refused.contains(r#""to":["a\\xff …"],"outcome":"refused","why":"no""#), "{refused}");
    }

    /// Entries that do not fit are counted, and so are refusals of anonymous callers beyond the limit a second.
    #[test]
    fn the_queue_is_bounded() {
        let queue = Arc::new(Queue::default());
        let audit = Audit::into(queue.clone());
        let owner = Caller::of(Identity::Owner);
        for _ in 0..WAITING_MAX + 5 {
            audit.record(&owner, HERE, "put", Target::Key(Bytes::new()), Outcome::Done(None));
        }
        let (entries, lost) = queue.take_now();
        assert_eq!((entries.len(), lost), (WAITING_MAX, 5));
        let at = Time(5_000);
        for _ in 0..100 {
            let who = Caller::of(Identity::Anonymous);
            let outcome = Outcome::Refused(String::new());
            queue.put(Entry { at, who, from: HERE, did: "put", what: Target::Key(Bytes::new()), cause: None, outcome });
        }
        let (entries, lost) = queue.take_now();
        assert_eq!((entries.len() as u32, lost), (ANONYMOUS_REFUSALS_MAX, 100 - u64::from(ANONYMOUS_REFUSALS_MAX)));
    }
}

//! The requests and replies of each kind of server.

use super::json;
use crate::decide::delivery::{Reply, Verdict};
use crate::decide::line::{Line, Stream, rfc3339};
use crate::decide::source::Source;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Text in one syslog message. By default rsyslog cuts a message at 8 KiB, and loses the framing after one of 200 kB.
const SYSLOG_TEXT_BYTES_MAX: usize = 7 << 10;

/// The protocol of a log server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// The bulk API. Each line is created under its id, so a line that is sent twice is stored once.
    Elasticsearch,
    /// The push API, as JSON. Loki ignores a line with the labels, time and text of one that it has.
    Loki,
    /// `/insert/jsonline`.
    VictoriaLogs,
    /// RFC 5424, framed by octet counting (RFC 6587).
    Syslog,
}

/// One line, encoded.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Document {
    /// The id for Elasticsearch, the labels as JSON for Loki; otherwise unused.
    pub key: String,
    /// The JSON document, Loki's entry, or framed syslog messages.
    pub body: String,
}

/// Encodes the lines of one node.
#[derive(Clone, Debug)]
pub struct Encoder {
    /// For which server.
    pub protocol: Protocol,
    /// The name of the cluster.
    pub cluster: String,
    /// The name of the node.
    pub node: String,
}

#[derive(Serialize)]
struct JsonDocument<'a> {
    #[serde(flatten)]
    labels: BTreeMap<&'a str, &'a str>,
    /// Apart from the labels, so that a program cannot overwrite them.
    #[serde(skip_serializing_if = "Option::is_none")]
    fields: Option<&'a RawValue>,
}

impl Encoder {
    pub(crate) fn encode(&self, source: &Source, number: u64, line: Line<'_>) -> Document {
        let Encoder { protocol, cluster, node } = self;
        let time = rfc3339(line.time);
        // With the time, ids stay unique when a node loses its disk and counts from 0 again.
        let id = format!("{cluster}:{node}:{source}:{}:{number}", line.time);
        let mut labels = BTreeMap::from([("cluster", &**cluster), ("node", node), ("stream", line.stream.as_str())]);
        labels.extend(source.labels());
        match protocol {
            Protocol::Elasticsearch | Protocol::VictoriaLogs => {
                labels
                    .extend([("run", line.run), ("run_host", line.host)].into_iter().filter(|(_, it)| !it.is_empty()));
                labels.extend([("@timestamp", &*time), ("id", &id), ("message", line.text)]);
                let document = JsonDocument { labels, fields: json::object(line.text) };
                Document { body: serde_json::to_string(&document).expect("all keys are strings"), key: id }
            }
            Protocol::Loki => {
                // The number keeps equal lines of one millisecond apart.
                let nanoseconds = format!("{}{:06}", line.time, number % 1_000_000);
                Document { key: json!(labels).to_string(), body: json!([nanoseconds, line.text]).to_string() }
            }
            Protocol::Syslog => {
                let priority = match line.stream {
                    Stream::Stdout => 30, // daemon.info
                    Stream::Stderr => 27, // daemon.err
                    Stream::Regrow => 29, // daemon.notice
                };
                let (application, stream) = (source.owner().1, line.stream.as_str());
                let process = if line.run.is_empty() { source.name() } else { line.run };
                let header = format!("<{priority}>1 {time} {node} {application:.48} {process} {stream} - ");
                Document { key: id, body: syslog_messages(&header, line.text) }
            }
        }
    }
}

impl Document {
    /// For a bulk load: a JSON object on one line stays as it is, and other text becomes the field `message`.
    pub fn into_json(self) -> Document {
        if json::object(&self.body).is_some() && !self.body.contains('\n') {
            return self;
        }
        Document { body: json!({"message": self.body}).to_string(), ..self }
    }
}

impl Protocol {
    /// The path below the target's URL, and the content type. `None`: it is not HTTP.
    pub fn endpoint(self) -> Option<(&'static str, &'static str)> {
        match self {
            Protocol::Elasticsearch => {
                Some(("/_bulk?filter_path=error,items.*.status,items.*.error", "application/x-ndjson"))
            }
            Protocol::Loki => Some(("/loki/api/v1/push", "application/json")),
            Protocol::VictoriaLogs => Some((
                "/insert/jsonline?_time_field=@timestamp&_msg_field=message&_stream_fields=cluster,node,group,instance,job",
                "application/stream+json",
            )),
            Protocol::Syslog => None,
        }
    }

    /// The body of a request.
    pub fn request(self, documents: &[Document]) -> String {
        let each = documents.iter();
        match self {
            Protocol::Elasticsearch => {
                each.map(|it| format!("{{\"create\":{{\"_id\":{}}}}}\n{}\n", json!(it.key), it.body)).collect()
            }
            Protocol::VictoriaLogs => each.flat_map(|it| [&it.body, "\n"]).collect(),
            Protocol::Syslog => each.map(|it| it.body.as_str()).collect(),
            Protocol::Loki => {
                let mut streams: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
                each.for_each(|it| streams.entry(&it.key).or_default().push(&it.body));
                let streams = streams
                    .iter()
                    .map(|(labels, all)| format!(r#"{{"stream":{labels},"values":[{}]}}"#, all.join(",")));
                format!(r#"{{"streams":[{}]}}"#, streams.collect::<Vec<_>>().join(","))
            }
        }
    }

    /// Interprets an HTTP response. `summary`: its status and reason, for people.
    pub fn reply(self, status: u16, body: &[u8], summary: String) -> Reply {
        match (self, status) {
            (Protocol::Elasticsearch, 200..300) => match serde_json::from_slice(body) {
                Ok(BulkResponse { items }) => Reply::Each(items.into_iter().map(BulkItem::verdict).collect()),
                Err(error) => Reply::All(Verdict::Retry(format!("the response is not from a bulk API: {error}"))),
            },
            (_, 200..300) => Reply::All(Verdict::Accepted),
            (_, 413) | (Protocol::Loki | Protocol::VictoriaLogs, 400) => Reply::All(Verdict::Refused(summary)),
            // A wrong password or path is not the fault of the lines.
            _ => Reply::All(Verdict::Retry(summary)),
        }
    }
}

fn syslog_messages(header: &str, mut text: &str) -> String {
    let mut messages = String::new();
    while messages.is_empty() || !text.is_empty() {
        let (part, rest) = text.split_at(text.floor_char_boundary(SYSLOG_TEXT_BYTES_MAX));
        messages += &format!("{} {header}{part}", header.len() + part.len());
        text = rest;
    }
    messages
}

#[derive(Deserialize)]
struct BulkResponse {
    items: Vec<BulkItem>,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum BulkItem {
    Create {
        status: u16,
        #[serde(default)]
        error: Value,
    },
}

impl BulkItem {
    fn verdict(self) -> Verdict {
        /// Errors of status 400 that are about the index: any line would get them.
        const OF_INDEX: [&str; 3] = ["index_closed_exception", "invalid_index_name_exception", "validation_exception"];
        let BulkItem::Create { status, error } = self;
        let [kind, reason] = ["type", "reason"].map(|key| error[key].as_str().unwrap_or_default());
        let is_misconfigured = ["no write index", "pipeline with id"].iter().any(|start| reason.starts_with(start));
        match status {
            // 409: an earlier attempt has created it.
            200..300 | 409 => Verdict::Accepted,
            400 if !OF_INDEX.contains(&kind) && !is_misconfigured => Verdict::Refused(format!("{kind}: {reason:.500}")),
            _ => Verdict::Retry(format!("{status} {kind}: {reason:.500}")),
        }
    }
}

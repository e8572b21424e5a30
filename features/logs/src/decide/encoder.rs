//! Entries as the documents of each kind of server.

use super::clashes::Clashes;
use super::entry::Entry;
use super::line::{Stream, rfc3339};
use super::protocol::{Document, Protocol};
use super::source::Source;
use super::{json, logfmt};
use serde_json::json;
use std::collections::BTreeMap;

/// Text in one syslog message. By default rsyslog cuts a message at 8 KiB, and loses the framing after one of 200 kB.
const SYSLOG_TEXT_BYTES_MAX: usize = 7 << 10;
/// Room for the time, the id and the labels of most documents.
const LABELS_BYTES: usize = 256;

/// Encodes the lines of one node.
#[derive(Clone, Debug)]
pub struct Encoder {
    /// For which server.
    pub protocol: Protocol,
    /// The name of the cluster.
    pub cluster: String,
    /// The name of the node.
    pub node: String,
    /// The fields that the server is known to refuse.
    pub clashes: Clashes,
}

/// Encodes the lines of one source, with the parts that they share.
pub(crate) struct SourceEncoder<'a> {
    of_node: &'a Encoder,
    source: &'a Source,
    id_prefix: String,
    /// The pairs of the last line of logfmt, as JSON.
    pairs: String,
    /// A JSON object without its closing brace.
    labels: String,
    /// Of the last entry. Many have the same.
    time: Time,
}

/// A time in the forms that documents need.
struct Time {
    value: u64,
    digits: String,
    text: String,
}

impl Time {
    fn new(value: u64) -> Time {
        Time { value, digits: value.to_string(), text: rfc3339(value) }
    }
}

impl Encoder {
    pub(crate) fn of<'a>(&'a self, source: &'a Source) -> SourceEncoder<'a> {
        let Encoder { cluster, node, .. } = self;
        let labels = BTreeMap::from_iter([("cluster", &**cluster), ("node", node)].into_iter().chain(source.labels()));
        let labels = json!(labels).to_string().trim_end_matches('}').to_owned();
        SourceEncoder {
            of_node: self,
            source,
            id_prefix: format!("{cluster}:{node}:{source}"),
            labels,
            pairs: String::new(),
            time: Time::new(0),
        }
    }
}

impl SourceEncoder<'_> {
    pub(crate) fn encode(&mut self, entry: &Entry) -> Document {
        if self.time.value != entry.time {
            self.time = Time::new(entry.time);
        }
        // As the digits after the milliseconds, it keeps lines of the same time apart and in order.
        let nanoseconds = entry.number % 1_000_000;
        let number = entry.number.to_string();
        let id = self.id(entry, &number);
        let (body, key) = match self.of_node.protocol {
            Protocol::Elasticsearch => (self.of_node.clashes.avoid_in_labels(self.json(entry, &number, &id, "Z")), id),
            Protocol::VictoriaLogs => (self.json(entry, &number, &id, &format!("{nanoseconds:06}Z")), id),
            Protocol::Loki => {
                let body = json!([format!("{}{nanoseconds:06}", entry.time), entry.text]).to_string();
                (body, format!(r#"{},"stream":"{}"}}"#, self.labels, entry.stream.as_str()))
            }
            Protocol::Syslog => (self.syslog(entry), id),
        };
        Document { key, body, time: entry.time, further_lines: entry.lines - 1 }
    }

    /// With the time, ids stay unique when a node loses its disk and counts from 0 again. With the length, a trace that has grown
    /// since an earlier attempt is not taken for that.
    fn id(&self, Entry { lines, .. }: &Entry, number: &str) -> String {
        let id = [&self.id_prefix, &self.time.digits, number].join(":");
        if *lines == 1 { id } else { format!("{id}+{lines}") }
    }

    /// `sequence` and `fields` come last, where [`Clashes`] can cut them off. `time_end` follows the milliseconds.
    fn json(&mut self, entry: &Entry, number: &str, id: &str, time_end: &str) -> String {
        let mut out = String::with_capacity(LABELS_BYTES + 5 * entry.text.len() / 2);
        out.push_str(&self.labels);
        for (key, value) in [(r#","run":"#, &entry.run), (r#","run_host":"#, &entry.host)] {
            if !value.is_empty() {
                out.push_str(key);
                json::write_string(&mut out, value);
            }
        }
        out.extend([r#","stream":""#, entry.stream.as_str()]);
        out.extend([r#"","@timestamp":""#, self.time.text.trim_end_matches('Z'), time_end]);
        out.push_str(r#"","id":"#);
        json::write_string(&mut out, id);
        out.push_str(r#","message":"#);
        json::write_string(&mut out, &entry.text);
        out.extend([r#","sequence":"#, number]);
        let without_fields = out.len();
        // Apart from the labels, so that a program cannot overwrite them.
        out.push_str(r#","fields":"#);
        if !self.write_fields(&entry.text, &mut out) {
            out.truncate(without_fields);
        }
        out.push('}');
        out
    }

    /// Returns whether the text has any.
    fn write_fields(&mut self, text: &str, out: &mut String) -> bool {
        if json::begins_object(text) {
            return self.of_node.clashes.write_fields(text, out);
        }
        self.pairs.clear();
        logfmt::write_object(text.lines().next().unwrap_or_default(), &mut self.pairs)
            && self.of_node.clashes.write_fields(&self.pairs, out)
    }

    /// A message for each line of a trace, because servers escape line ends.
    fn syslog(&self, entry: &Entry) -> String {
        let priority = match entry.stream {
            Stream::Stdout => 30, // daemon.info
            Stream::Stderr => 27, // daemon.err
            Stream::Regrow => 29, // daemon.notice
        };
        let (time, node, application) = (&self.time.text, &self.of_node.node, self.source.owner().1);
        let process = if entry.run.is_empty() { self.source.name() } else { &entry.run };
        let header = format!("<{priority}>1 {time} {node} {application:.48} {process} {} - ", entry.stream.as_str());
        entry.text.split('\n').map(|line| syslog_messages(&header, line)).collect()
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

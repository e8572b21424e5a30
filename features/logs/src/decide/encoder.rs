//! Entries as the documents of each kind of server.

use super::clashes::Clashes;
use super::entry::Entry;
use super::line::{Stream, rfc3339};
use super::protocol::{Document, Protocol};
use super::source::Source;
use super::{json, logfmt};
use serde_json::json;
use std::collections::BTreeMap;
use std::io::Write;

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
    /// A JSON object without its closing brace.
    labels: String,
    /// The last time, and its text.
    time: (u64, String),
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
            time: (0, rfc3339(0)),
        }
    }
}

impl SourceEncoder<'_> {
    pub(crate) fn encode(&mut self, entry: &Entry) -> Document {
        if self.time.0 != entry.time {
            self.time = (entry.time, rfc3339(entry.time));
        }
        // As the digits after the milliseconds, it keeps lines of the same time apart and in order.
        let nanoseconds = entry.number % 1_000_000;
        let (id, time) = (self.id(entry), &self.time.1);
        let (body, key) = match self.of_node.protocol {
            Protocol::Elasticsearch => (self.of_node.clashes.avoid(self.json(entry, &id, time)), id),
            Protocol::VictoriaLogs => {
                (self.json(entry, &id, &format!("{}{nanoseconds:06}Z", time.trim_end_matches('Z'))), id)
            }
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
    fn id(&self, Entry { time, number, lines, .. }: &Entry) -> String {
        let id = format!("{}:{time}:{number}", self.id_prefix);
        if *lines == 1 { id } else { format!("{id}+{lines}") }
    }

    /// `sequence` and `fields` come last, where [`Clashes`] can cut them off.
    fn json(&self, entry: &Entry, id: &str, time: &str) -> String {
        let mut out = Vec::with_capacity(LABELS_BYTES + 5 * entry.text.len() / 2);
        out.extend_from_slice(self.labels.as_bytes());
        let of_run = [("run", &*entry.run), ("run_host", &entry.host)].into_iter().filter(|(_, it)| !it.is_empty());
        let own = [("stream", entry.stream.as_str()), ("@timestamp", time), ("id", id), ("message", &entry.text)];
        for (key, value) in of_run.chain(own) {
            [",\"", key, "\":"].iter().for_each(|part| out.extend_from_slice(part.as_bytes()));
            json::write_string(&mut out, value);
        }
        // Writing to memory cannot fail.
        let _ = write!(out, r#","sequence":{}"#, entry.number);
        let without_fields = out.len();
        // Apart from the labels, so that a program cannot overwrite them.
        out.extend_from_slice(br#","fields":"#);
        if let Some(object) = json::object(&entry.text) {
            out.extend_from_slice(object.get().as_bytes());
        } else if !logfmt::write_object(entry.text.lines().next().unwrap_or_default(), &mut out) {
            out.truncate(without_fields);
        }
        out.push(b'}');
        String::from_utf8(out).expect("it is made of text")
    }

    /// A message for each line of a trace, because servers escape line ends.
    fn syslog(&self, entry: &Entry) -> String {
        let priority = match entry.stream {
            Stream::Stdout => 30, // daemon.info
            Stream::Stderr => 27, // daemon.err
            Stream::Regrow => 29, // daemon.notice
        };
        let (time, node, application) = (&self.time.1, &self.of_node.node, self.source.owner().1);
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

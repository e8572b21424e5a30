//! The latest output of an instance or a group, from their output files, the oldest first.

use super::Logs;
use regrow_api::OutputOf;
use regrow_api::wire::LogsQuery;
use regrow_client::connection::Client;
use regrow_client::exit::{Code, Failure, plain, print, say};
use regrow_model::{InstanceId, Name};
use serde_json::{Map, Value};
use std::collections::BTreeMap;

impl Logs {
    pub(super) async fn show_output(&self, client: &Client, name: &Name) -> Result<(), Failure> {
        let group = OutputOf::Group(name.clone());
        let Logs { follow, tail, since, grep, node, json, .. } = self.clone();
        let query = LogsQuery { tail, follow, since, grep, node, forwarded: false };
        let mut shown = Shown { json, pieces: Pieces::default(), is_incomplete: false };
        let requests = async {
            let Ok(id) = name.as_str().parse::<InstanceId>() else {
                return client.lines(&query.path(&group), |line| shown.line(line)).await;
            };
            match client.lines(&query.path(&OutputOf::Instance(id)), |line| shown.line(line)).await {
                // A group can have such a name too.
                Err(failure) if failure.code == Code::NotFound => {
                    match client.lines(&query.path(&group), |line| shown.line(line)).await {
                        Err(other) if other.code == Code::NotFound => Err(failure),
                        result => result,
                    }
                }
                result => result,
            }
        };
        let result = tokio::select! {
            result = requests => result,
            _ = tokio::signal::ctrl_c() => Ok(()),
        };
        // Lines that are incomplete.
        let begun = std::mem::take(&mut shown.pieces.begun);
        begun.into_values().try_for_each(|begun| print(&format!("{}\n", text_of(&begun, json))))?;
        result?;
        if shown.is_incomplete {
            return Err(Failure::new(Code::Unreachable, "the output of some instances is missing"));
        }
        Ok(())
    }
}

/// Prints lines as they arrive.
struct Shown {
    json: bool,
    pieces: Pieces,
    /// Output is missing.
    is_incomplete: bool,
}

impl Shown {
    fn line(&mut self, line: &str) -> Result<(), Failure> {
        // The agents' notices about the output are not part of the output.
        if let Ok(Notice { line: text, missing, older }) = serde_json::from_str(line)
            && (missing || older.is_some())
        {
            self.is_incomplete |= missing;
            if !self.json {
                say(format!("regrow: {}", plain(&text)));
                return Ok(());
            }
        }
        match self.pieces.add(line, self.json) {
            Some(line) => print(&format!("{line}\n")),
            None => Ok(()),
        }
    }
}

/// A line about the output: some is missing, or more is on another node.
#[derive(serde::Deserialize)]
struct Notice {
    line: String,
    #[serde(default)]
    missing: bool,
    #[serde(default)]
    older: Option<Name>,
}

/// Longest line that is assembled; a longer one is printed in several parts.
const LINE_BYTES_MAX: usize = 64 << 20;

/// Assembles lines that arrive in several parts. Parts of stdout and stderr, and of several instances, can alternate.
#[derive(Default)]
struct Pieces {
    /// The incomplete lines, by instance and stream.
    begun: BTreeMap<(String, String), Map<String, Value>>,
}

impl Pieces {
    /// Takes a part or a whole line; returns the text to print when a line is complete.
    fn add(&mut self, text: &str, json: bool) -> Option<String> {
        let Ok(Value::Object(mut piece)) = serde_json::from_str(text) else { return Some(text.to_owned()) };
        let field = |name: &str| piece.get(name).and_then(Value::as_str).unwrap_or_default().to_owned();
        let stream = (field("instance"), field("stream"));
        let more = piece.remove("more").is_some_and(|more| more == true);
        let whole = match self.begun.remove(&stream) {
            None if !more => return Some(if json { text.to_owned() } else { text_of(&piece, json) }),
            None => piece,
            Some(mut begun) => {
                let rest = piece.get("line").and_then(Value::as_str).unwrap_or_default();
                if let Some(Value::String(line)) = begun.get_mut("line") {
                    line.push_str(rest);
                }
                begun
            }
        };
        let length = whole.get("line").and_then(Value::as_str).map_or(0, str::len);
        if more && length < LINE_BYTES_MAX {
            self.begun.insert(stream, whole);
            return None;
        }
        Some(text_of(&whole, json))
    }
}

/// A whole line as it is printed.
fn text_of(line: &Map<String, Value>, json: bool) -> String {
    let mark = if line.get("stream").is_some_and(|stream| stream == "stderr") { '!' } else { '|' };
    match (line.get("line"), line.get("instance")) {
        (Some(Value::String(text)), None) if !json => text.clone(),
        (Some(Value::String(text)), Some(Value::String(instance))) if !json => format!("{instance} {mark} {text}"),
        _ => serde_json::to_string(line).unwrap_or_default(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parts become one line, even when the other stream writes in between; whole lines stay as they are.
    #[test]
    fn pieces_become_lines() {
        let kept = [
            r#"{"ts":"1","stream":"stdout","line":"one "}"#,
            r#"{"ts":"2","stream":"stdout","line":"two ","more":true}"#,
            r#"{"ts":"3","stream":"stderr","line":"oh"}"#,
            r#"{"ts":"4","stream":"stdout","line":"and ","more":true}"#,
            r#"{"ts":"5","stream":"stdout","line":"three"}"#,
        ];
        let show = |json| {
            let mut pieces = Pieces::default();
            kept.iter().filter_map(|line| pieces.add(line, json)).collect::<Vec<_>>()
        };
        assert_eq!(show(false), ["one ", "oh", "two and three"]);
        assert_eq!(show(true)[0], kept[0]);
        let last: Value = serde_json::from_str(&show(true)[2]).expect("JSON");
        assert_eq!(last, serde_json::json!({"ts": "2", "stream": "stdout", "line": "two and three"}));
    }
}

//! Prints a spec as block-style YAML, without nulls and empty collections.

use crate::{Note, report};
use serde_json::Value;

pub(crate) fn spec(spec: &Value, notes: &[Note], command: &str) -> String {
    let header = format!("Imported from a Compose file by `regrow {command}`.\n\n{}", report(notes));
    let comments = header.trim_end().lines().map(|line| format!("# {line}").trim_end().to_owned());
    let header: String = comments.map(|line| line + "\n").collect();
    format!("{header}\n{}", to_yaml(spec))
}

/// The text of a spec.
pub fn to_yaml(spec: &Value) -> String {
    lines(spec, 0).iter().map(|line| line.trim_end().to_owned() + "\n").collect()
}

fn lines(value: &Value, depth: usize) -> Vec<String> {
    let mut out = Vec::new();
    match value {
        Value::Null => {}
        Value::Bool(_) | Value::Number(_) => out.push(value.to_string()),
        Value::String(text) => out.push(scalar(text)),
        Value::Array(items) => {
            for (index, line) in items.iter().flat_map(|item| lines(item, depth + 1).into_iter().enumerate()) {
                out.push(format!("{} {line}", if index == 0 { '-' } else { ' ' }));
            }
        }
        Value::Object(map) => {
            for (key, value) in map {
                let inner = lines(value, depth + 1);
                let Some(first) = inner.first() else { continue };
                // An empty line separates sections, and the objects in them.
                out.extend((depth < 2 && !out.is_empty()).then(String::new));
                if value.is_array() || value.is_object() {
                    out.push(format!("{}:", scalar(key)));
                    out.extend(inner.iter().map(|line| format!("  {line}")));
                } else {
                    out.push(format!("{}: {first}", scalar(key)));
                }
            }
        }
    }
    out
}

/// Quotes every text that YAML 1.1 or 1.2 could read as something else.
fn scalar(text: &str) -> String {
    const KEYWORDS: [&str; 9] = ["true", "false", "null", "yes", "no", "on", "off", "y", "n"];
    let is_duration = text.starts_with(|c: char| c.is_ascii_digit()) && text.ends_with(['s', 'm', 'h']);
    let is_word = text.trim_start_matches('-').starts_with(|c: char| c.is_ascii_alphabetic());
    let is_plain = (is_word || is_duration || text.trim_start_matches('.').starts_with('/'))
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "_-./:=@".contains(c))
        && !text.ends_with(':')
        && !KEYWORDS.contains(&text.to_ascii_lowercase().as_str());
    if is_plain {
        return text.to_owned();
    }
    let escape = |c: char| match c {
        '"' | '\\' | '\n' | '\t' => c.escape_default().to_string(),
        '\0'..='\x1f' | '\x7f'..='\u{9f}' | '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}' => {
            format!("\\u{:04x}", u32::from(c))
        }
        _ => c.to_string(),
    };
    format!("\"{}\"", text.chars().map(escape).collect::<String>())
}

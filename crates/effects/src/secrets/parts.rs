//! The parts of a secret that a program may print by themselves.

use percent_encoding::percent_decode_str;

/// Shortest value of a field that counts as a secret by itself. Shorter ones are mostly ordinary words.
const FIELD_BYTES_MIN: usize = 12;

/// The secret, its lines, the values of its fields if it is JSON or a file of settings, and the passwords of its URLs.
pub(super) fn parts(secret: &str) -> Vec<String> {
    let document: serde_json::Map<_, _> = serde_json::from_str(secret).unwrap_or_default();
    let fields = document.values().filter_map(|it| it.as_str()).chain(secret.lines().filter_map(setting));
    let fields = fields.filter(|field| field.len() >= FIELD_BYTES_MIN).flat_map(str::lines);
    let texts: Vec<&str> = secret.lines().chain(fields).collect();
    let passwords = texts.iter().filter_map(|text| password(text));
    texts.iter().chain([&secret]).map(|text| (*text).to_owned()).chain(passwords).collect()
}

/// The value of `NAME=value` or `name: value`, without its quotes.
fn setting(line: &str) -> Option<&str> {
    let line = line.trim().trim_start_matches("export ");
    let rest = line.trim_start_matches(|c: char| c.is_ascii_alphanumeric() || "_-.".contains(c)).trim_start();
    let value = rest.strip_prefix('=').or_else(|| rest.strip_prefix(": "))?;
    Some(value.trim().trim_matches(['"', '\'']))
}

fn password(text: &str) -> Option<String> {
    let url = url::Url::parse(text.trim()).ok()?;
    Some(percent_decode_str(url.password()?).decode_utf8_lossy().into_owned())
}

//! The parts of a secret that a program may print by themselves.

use percent_encoding::percent_decode_str;

/// Shortest value of a field that counts as a secret by itself. Shorter ones are mostly ordinary words.
const FIELD_BYTES_MIN: usize = 12;

/// Most passwords that are looked for in one line.
const NAMED_MAX: usize = 8;

/// The secret, its lines, the values of its fields if it is JSON or a file of settings, and the passwords of its URLs and
/// connection strings.
pub(super) fn parts(secret: &str) -> Vec<String> {
    let document: serde_json::Map<_, _> = serde_json::from_str(secret).unwrap_or_default();
    let fields = document.values().filter_map(|it| it.as_str()).chain(secret.lines().filter_map(setting));
    let fields = fields.filter(|field| field.len() >= FIELD_BYTES_MIN).flat_map(str::lines);
    let texts: Vec<&str> = secret.lines().chain(fields).collect();
    let passwords = texts.iter().flat_map(|text| password(text).into_iter().chain(named_passwords(text)));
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

/// The passwords of `host=db password=…` (libpq), `Server=db;Pwd=…` (ODBC) and `…?password=…` (JDBC).
fn named_passwords(text: &str) -> impl Iterator<Item = String> {
    let starts = text.match_indices('=').filter(|(at, _)| {
        let name = text[..*at].trim_end().as_bytes();
        let ends_with =
            |end: &str| name.len() >= end.len() && name[name.len() - end.len()..].eq_ignore_ascii_case(end.as_bytes());
        ["password", "pwd", "secret", "accountkey"].into_iter().any(ends_with)
    });
    starts.take(NAMED_MAX).filter_map(|(at, _)| {
        let value = text[at + 1..].trim_start();
        let value = match value.chars().next()? {
            quote @ ('\'' | '"') => value[1..].split(quote).next(),
            '{' => value[1..].split('}').next(),
            _ => value.split([' ', ';', '&']).next(),
        };
        value.map(str::to_owned)
    })
}

#[cfg(test)]
mod tests {
    use super::parts;

    #[test]
    fn passwords_of_connection_strings() {
        for (secret, password) in [
            ("host=db user=app password=Sup3r dbname=x", "Sup3r"),
            ("host=db password = 'two words' dbname=x", "two words"),
            ("Server=db;Pwd={a;b};Database=x", "a;b"),
            ("jdbc:postgresql://db/x?user=app&password=Sup3r&ssl=true", "Sup3r"),
        ] {
            assert!(parts(secret).iter().any(|part| part == password), "{:?}", parts(secret));
        }
    }
}

//! `${secret.NAME}` inside the value of an environment variable.

use super::Encoding;
use crate::Name;

/// The secret that `${variable}` stands for.
pub fn named(variable: &str) -> Option<Name> {
    Name::new(variable.strip_prefix("secret.")?).ok()
}

/// Replaces each secret in a value, and leaves all else as it is written.
///
/// In the user or password of a URL it is percent-encoded: an `@` or `/` in it would lead to another host.
pub fn replace(value: &str, mut by: impl FnMut(Name, Encoding) -> String) -> String {
    let (mut out, mut rest, mut in_authority) = (String::new(), value, false);
    let last_at = value.rfind('@');
    while let Some(start) = rest.find('$') {
        let (text, tail) = rest.split_at(start);
        if let Some(end) = text.rfind(['/', '@', '?', ' ']) {
            in_authority = text[..=end].ends_with("://");
        }
        out.push_str(text);
        let variable = tail.strip_prefix("${").and_then(|inside| inside.split_once('}'));
        match variable.and_then(|(variable, after)| Some((named(variable)?, after))) {
            Some((name, after)) => {
                let is_login = in_authority && last_at >= Some(value.len() - after.len());
                out.push_str(&by(name, if is_login { Encoding::Url } else { Encoding::Plain }));
                rest = after;
            }
            None => {
                let dollars;
                (dollars, rest) = tail.split_at(if tail.starts_with("$$") { 2 } else { 1 });
                out.push_str(dollars);
            }
        }
    }
    out + rest
}

/// The secrets in a value.
pub fn all(value: &str) -> Vec<(Name, Encoding)> {
    let mut found = Vec::new();
    replace(value, |name, encoding| {
        found.push((name, encoding));
        String::new()
    });
    found
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_the_login_of_a_url_is_encoded() {
        for (value, expected) in [
            ("pg://${secret.user}:${secret.db}@host/${secret.name}", "pg://user Url:db Url@host/name Plain"),
            ("https://${secret.host}/", "https://host Plain/"),
            ("${secret.user}@example.com", "user Plain@example.com"),
            ("$${secret.a} $$${secret.b} ${PORT} ${secret.} $", "$${secret.a} $$b Plain ${PORT} ${secret.} $"),
        ] {
            assert_eq!(super::replace(value, |name, encoding| format!("{name} {encoding:?}")), expected);
        }
    }
}

//! Reads a file of TOML.

/// Reads TOML. Keys ignore case, as in confd. An error does not quote its line, which may have a password.
pub(crate) fn from_toml<T: serde::de::DeserializeOwned>(text: &str) -> Result<T, String> {
    let table = toml::from_str(text).map_err(|error| {
        let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
        let hint = if error.message().contains("leading zero") { "; put a mode in quotes, as \"0644\"" } else { "" };
        format!("line {}: {}{hint}", before.split('\n').count(), error.message())
    })?;
    lowercase(toml::Value::Table(table)).try_into().map_err(|error| error.to_string().trim().replace('\n', " "))
}

fn lowercase(value: toml::Value) -> toml::Value {
    let toml::Value::Table(table) = value else { return value };
    toml::Value::Table(table.into_iter().map(|(key, value)| (key.to_lowercase(), lowercase(value))).collect())
}

//! `{{…}}` in the texts of a template: the functions of Packer, and pipes between them.

use crate::error::{Error, Result};
use regrow_model::Time;
use regrow_render::format_time;
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::{SystemTime, UNIX_EPOCH};

/// Stand for `{{.Vars}}` and `{{.Path}}` until a script is run. No text of a template has a NUL.
pub(super) const VARS: &str = "\0vars";
pub(super) const PATH: &str = "\0path";

/// Longest text that `{{…}}` may make. Variables that repeat each other would else grow past any memory.
const TEXT_BYTES_MAX: usize = 1 << 20;

/// The values that template functions return.
#[derive(Clone)]
pub(super) struct Context {
    pub(super) variables: BTreeMap<String, String>,
    /// Functions without arguments, and fields such as `.BuildRegion`.
    pub(super) constants: BTreeMap<&'static str, String>,
    pub(super) now: SystemTime,
}

impl Context {
    pub(super) fn value(&self, value: &Value) -> Result<Value> {
        Ok(match value {
            Value::String(text) => self.text(text)?.into(),
            Value::Array(items) => items.iter().map(|item| self.value(item)).collect::<Result<_>>()?,
            Value::Object(map) => {
                let entries = map.iter().filter(|(key, _)| !key.starts_with('_'));
                Value::Object(entries.map(|(key, it)| Ok((self.text(key)?, self.value(it)?))).collect::<Result<_>>()?)
            }
            other => other.clone(),
        })
    }

    /// Expands a text. The result of a function is not expanded again.
    pub(super) fn text(&self, text: &str) -> Result<String> {
        let (mut out, mut rest) = (String::new(), text);
        while let Some((before, action)) = rest.split_once("{{") {
            out.push_str(before);
            let (mut piped, mut words) = (None, Vec::new());
            rest = action.trim_start();
            loop {
                let end = rest.strip_prefix("}}");
                if let Some(after) = end.or_else(|| rest.strip_prefix('|')) {
                    words.extend(piped.map(Word::Text));
                    (piped, rest) = (Some(self.call(&std::mem::take(&mut words))?), after);
                    if end.is_some() {
                        break;
                    }
                } else {
                    let (word, after) =
                        word(rest).ok_or_else(|| Error::Input("a `{{` or a quote is not closed".into()))?;
                    words.push(word);
                    rest = after;
                }
                rest = rest.trim_start();
            }
            out.extend(piped);
            check_length(out.len().saturating_sub(text.len()))?;
        }
        Ok(out + rest)
    }

    fn call(&self, words: &[Word<'_>]) -> Result<String> {
        use Word::{Name, Text};
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || "()[] ./-'@_".contains(c);
        let since_epoch = self.now.duration_since(UNIX_EPOCH).unwrap_or_default();
        let time = |layout| format_time(Time(since_epoch.as_millis() as u64), layout);
        Ok(match words {
            [Text(text)] => text.clone(),
            [Name(name)] if self.constants.contains_key(name) => self.constants[name].clone(),
            [Name("user"), Text(name)] => self.variables.get(name).cloned().ok_or_else(|| {
                Error::Input(format!("the variable `{name}` is not set: add it to `variables`, or give it with --var"))
            })?,
            [Name("env"), Text(name)] => std::env::var(name).unwrap_or_default(),
            [Name("timestamp")] => since_epoch.as_secs().to_string(),
            [Name("isotime")] => time("2006-01-02T15:04:05Z07:00"),
            [Name("isotime"), Text(layout)] => time(layout),
            [Name("lower"), Text(text)] => text.to_lowercase(),
            [Name("upper"), Text(text)] => text.to_uppercase(),
            [Name("clean_resource_name" | "clean_ami_name"), Text(text)] => text.replace(|c| !is_allowed(c), "-"),
            [Name("replace_all"), Text(old), Text(new), Text(text)] => {
                check_length(text.matches(old).count().saturating_mul(new.len()))?;
                text.replace(old, new)
            }
            [Name(name), ..] => {
                return Err(Error::Input(format!("`{name}` in `{{{{…}}}}` is not supported, or has wrong arguments")));
            }
            _ => return Err(Error::Input("a `{{…}}` does not begin with a function".to_owned())),
        })
    }
}

fn check_length(bytes: usize) -> Result<()> {
    if bytes > TEXT_BYTES_MAX {
        return Err(Error::Input(format!("a text grows by more than {TEXT_BYTES_MAX} bytes through its `{{{{…}}}}`")));
    }
    Ok(())
}

enum Word<'a> {
    Name(&'a str),
    Text(String),
}

/// The first word, and what follows it.
fn word(text: &str) -> Option<(Word<'_>, &str)> {
    if let Some(quote) = text.chars().next().filter(|c| matches!(c, '`' | '"')) {
        return text[1..].split_once(quote).map(|(inner, rest)| (Word::Text(inner.to_owned()), rest));
    }
    let end = text.find(|c: char| c.is_whitespace() || "|}`\"".contains(c)).filter(|end| *end > 0)?;
    Some((Word::Name(&text[..end]), &text[end..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Shows each function, and that values stay text.
    #[test]
    fn functions() {
        let context = Context {
            variables: [("name".to_owned(), "Web:{{uuid}}".to_owned()), ("long".to_owned(), "x".repeat(500_000))]
                .into(),
            constants: [("build_name", "east".to_owned())].into(),
            now: UNIX_EPOCH + std::time::Duration::from_secs(1_700_000_000),
        };
        for (text, expect) in [
            ("{{user `name`}} {{ build_name }}", "Web:{{uuid}} east"),
            ("{{ user \"name\" | lower | clean_resource_name }}", "web---uuid--"),
            ("{{timestamp}} {{isotime}}", "1700000000 2023-11-14T22:13:20Z"),
            ("{{isotime `20060102-150405 ü Jan 03`}}", "20231114-221320 ü Nov 10"),
            ("{{isotime `Mon January 2 3:04:05.000PM`}}", "Tue November 14 10:13:20.000PM"),
            ("docker ps -f '{{`{{.ID}}`}}' }}", "docker ps -f '{{.ID}}' }}"),
        ] {
            assert_eq!(context.text(text).expect(text), expect);
        }
        for wrong in ["{{user `other`}}", "{{user `name`", "{{user `name}}", "{{vault `a`}}", "{{}}", "{{a}"] {
            assert!(context.text(wrong).is_err(), "{wrong}");
        }
        let doubled = format!("{{{{`a`{}}}}}", " | replace_all `a` `aa`".repeat(64));
        for endless in [doubled, "{{user `long`}}".repeat(3)] {
            assert!(context.text(&endless).is_err_and(|error| error.to_string().contains("grows by more than")));
        }
    }
}

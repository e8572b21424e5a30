//! `{{…}}` in the texts of a template: the functions of Packer, and pipes between them.

use regrow_build::error::{Error, Result};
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

/// Most parentheses within each other.
const DEPTH_MAX: usize = 16;

/// The values that template functions return.
#[derive(Clone)]
pub(super) struct Context {
    pub(super) variables: BTreeMap<String, String>,
    /// Functions without arguments, and fields such as `.BuildRegion`.
    pub(super) constants: BTreeMap<&'static str, String>,
    pub(super) now: SystemTime,
    /// From then on an unknown one is empty, as in Packer.
    pub(super) has_all_variables: bool,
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
            let (result, after) = self.pipeline(action, "}}", 0)?;
            out.push_str(&result);
            rest = after;
            check_length(out.len().saturating_sub(text.len()))?;
        }
        Ok(out + rest)
    }

    /// Returns its result, and the text after its `closing` sign.
    fn pipeline<'a>(&self, mut rest: &'a str, closing: &str, depth: usize) -> Result<(String, &'a str)> {
        let (mut piped, mut words) = (None, Vec::new());
        loop {
            rest = rest.trim_start();
            if let Some(after) = rest.strip_prefix(closing).or_else(|| rest.strip_prefix('|')) {
                words.extend(piped.map(Word::Text));
                let result = self.call(&std::mem::take(&mut words))?;
                if rest.starts_with(closing) {
                    return Ok((result, after));
                }
                (piped, rest) = (Some(result), after);
                continue;
            }
            let (word, after) = match rest.strip_prefix('(').filter(|_| depth < DEPTH_MAX) {
                Some(inner) => self.pipeline(inner, ")", depth + 1).map(|(text, after)| (Word::Text(text), after))?,
                None => word(rest).ok_or_else(|| Error::Input("a `{{`, a `(` or a quote is not closed".into()))?,
            };
            words.push(word);
            rest = after;
        }
    }

    fn call(&self, words: &[Word<'_>]) -> Result<String> {
        use Word::{Name, Text};
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || "()[] ./-'@_".contains(c);
        let since_epoch = self.now.duration_since(UNIX_EPOCH).unwrap_or_default();
        let time = |layout| format_time(Time(since_epoch.as_millis() as u64), layout);
        Ok(match words {
            [Text(text)] => text.clone(),
            [Name(name), .., Text(text)] if text.contains('\0') => {
                return Err(Error::Unsupported(format!(
                    "`{name}` is not supported for a value that only the build knows"
                )));
            }
            [Name(name)] if self.constants.contains_key(name) => self.constants[name].clone(),
            [Name("user"), Text(name)] if self.has_all_variables && !self.variables.contains_key(name) => {
                regrow_build::say(format!("warning: the variable `{name}` is not set, and counts as empty"));
                String::new()
            }
            [Name("user"), Text(name)] => self.variables.get(name).cloned().ok_or_else(|| {
                Error::Input(format!("the variable `{name}` is not set: add it to `variables`, or give it with --var"))
            })?,
            [Name("env"), Text(name)] => std::env::var(name).unwrap_or_default(),
            [Name("timestamp")] => since_epoch.as_secs().to_string(),
            [Name("isotime")] => time("2006-01-02T15:04:05Z07:00"),
            [Name("isotime"), Text(layout)] => time(layout),
            [Name("strftime"), Text(layout)] => {
                let time = jiff::Timestamp::try_from(self.now).and_then(|now| jiff::fmt::strtime::format(layout, now));
                time.map_err(|error| Error::Input(error.to_string()))?
            }
            [Name("split"), Text(text), Text(separator), Name(index)] if !text.contains('\0') => {
                let part = index.parse().ok().and_then(|index| text.split(separator).nth(index));
                part.ok_or_else(|| Error::Input(format!("`split` finds no part {index}")))?.to_owned()
            }
            [Name("lower"), Text(text)] => text.to_lowercase(),
            [Name("upper"), Text(text)] => text.to_uppercase(),
            [Name("clean_resource_name" | "clean_ami_name"), Text(text)] => text.replace(|c| !is_allowed(c), "-"),
            [Name("replace_all"), Text(old), Text(new), Text(text)] => {
                check_length(text.matches(old).count().saturating_mul(new.len()))?;
                text.replace(old, new)
            }
            [Name(name), ..] => {
                return Err(Error::Unsupported(format!(
                    "`{name}` in `{{{{…}}}}` is not supported, or has wrong arguments"
                )));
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
    // Some templates have their quotes escaped once too often.
    if let Some(quote) = ["`", "\\\""].into_iter().find(|quote| text.starts_with(quote)) {
        return text[quote.len()..].split_once(quote).map(|(inner, rest)| (Word::Text(inner.to_owned()), rest));
    }
    if text.starts_with('"') {
        let mut strings = serde_json::Deserializer::from_str(text).into_iter::<String>();
        let unescaped =
            strings.next()?.ok().filter(|it| !it.contains('\0')).map(|it| (it, &text[strings.byte_offset()..]));
        let (inner, rest) = unescaped.or_else(|| text[1..].split_once('"').map(|(it, rest)| (it.to_owned(), rest)))?;
        return Some((Word::Text(inner), rest));
    }
    let end = text.find(|c: char| c.is_whitespace() || "|}()`\"".contains(c)).filter(|end| *end > 0)?;
    Some((Word::Name(&text[..end]), &text[end..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Shows each function, and that values stay text.
    #[test]
    fn functions() {
        let context = Context {
            has_all_variables: false,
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

//! The expressions of `filter`, such as `"v2" in Service.Tags and Node.Meta.rack != "a"`.
//!
//! A selector that passes through a list matches if any element does. Source: Consul's API, "Filtering".

use regex::{Regex, RegexBuilder};
use serde_json::Value;

/// Most nested brackets and `not`s.
const DEPTH_MAX: usize = 16;
/// Most tokens of an expression.
const TOKENS_MAX: usize = 512;
/// Largest compiled pattern, in bytes.
const PATTERN_BYTES_MAX: usize = 256 << 10;
/// Fields that Consul has, and that answers here may lack.
const OPTIONAL: [&str; 9] =
    ["Kind", "TaggedAddresses", "Connect", "Proxy", "Locality", "SocketPath", "PeerName", "Namespace", "Partition"];

/// A parsed expression.
pub(super) enum Filter {
    Any(Vec<Filter>),
    All(Vec<Filter>),
    Not(Box<Filter>),
    Match { selector: Vec<String>, test: Test, is_negated: bool },
}

/// The test applied to a selected value.
pub(super) enum Test {
    Equals(String),
    Contains(String),
    Matches(Regex),
    IsEmpty,
}

impl Filter {
    pub(super) fn parse(text: &str) -> Result<Filter, String> {
        let mut parser = Parser { rest: text.trim_start(), tokens: 0, depth: 0 };
        let filter = parser.any()?;
        if parser.rest.is_empty() { Ok(filter) } else { Err(parser.expected("`and` or `or`")) }
    }

    /// The items that match. Errors: a selector names a field that they do not have.
    pub(super) fn select(&self, items: impl Iterator<Item = Value>) -> Result<Vec<Value>, String> {
        items.filter_map(|item| self.matches(&item).map(|matches| matches.then_some(item)).transpose()).collect()
    }

    fn matches(&self, item: &Value) -> Result<bool, String> {
        match self {
            Filter::Any(all) => all.iter().try_fold(false, |before, it| Ok(before || it.matches(item)?)),
            Filter::All(all) => all.iter().try_fold(true, |before, it| Ok(before && it.matches(item)?)),
            Filter::Not(inner) => Ok(!inner.matches(item)?),
            Filter::Match { selector, test, is_negated } => any_selected(item, selector, false, &|value| {
                test.check_type(value).map_err(|why| format!("{} {why}", selector.join(".")))?;
                Ok(value.map_or(matches!(test, Test::IsEmpty), |value| test.passes(value)) != *is_negated)
            }),
        }
    }
}

/// `has_free_keys`: users choose the keys of `value`, so a missing one is no mistake. `test` then gets `None`.
fn any_selected(
    value: &Value,
    path: &[String],
    has_free_keys: bool,
    test: &impl Fn(Option<&Value>) -> Result<bool, String>,
) -> Result<bool, String> {
    let Some((key, rest)) = path.split_first() else { return test(Some(value)) };
    if let Value::Array(all) = value {
        return all.iter().try_fold(false, |before, it| Ok(before || any_selected(it, path, false, test)?));
    }
    match value.get(key) {
        Some(inner) => any_selected(inner, rest, key.ends_with("Meta") || key.ends_with("Addresses"), test),
        // No service is part of a mesh.
        None if rest == ["Native"] => test(Some(&Value::Bool(false))),
        None if has_free_keys => test(None),
        None if OPTIONAL.contains(&key.trim_start_matches("Service")) => test(Some(&Value::Null)),
        None => Err(format!("there is no field {key:?}")),
    }
}

impl Test {
    /// A comparison that can never hold would look like a service without endpoints.
    fn check_type(&self, value: Option<&Value>) -> Result<(), &'static str> {
        match (self, value) {
            (Test::Equals(_), Some(Value::Array(_) | Value::Object(_))) => Err("has several values: use `contains`"),
            (Test::Equals(wanted), Some(Value::Number(_))) if wanted.parse::<f64>().is_err() => Err("is a number"),
            _ => Ok(()),
        }
    }

    fn passes(&self, value: &Value) -> bool {
        match (self, value) {
            (Test::Equals(wanted), Value::String(text)) => text == wanted,
            (Test::Equals(wanted), Value::Null) => wanted.is_empty(),
            (Test::Equals(wanted), other) => wanted.parse::<Value>().is_ok_and(|wanted| wanted == *other),
            (Test::Contains(wanted), Value::String(text)) => text.contains(wanted),
            (Test::Contains(wanted), Value::Array(all)) => all.iter().any(|item| item == wanted),
            (Test::Contains(wanted), other) => other.get(wanted).is_some(),
            (Test::Matches(pattern), other) => other.as_str().is_some_and(|text| pattern.is_match(text)),
            (Test::IsEmpty, Value::Array(all)) => all.is_empty(),
            (Test::IsEmpty, Value::Object(all)) => all.is_empty(),
            (Test::IsEmpty, other) => other.is_null() || other == "",
        }
    }
}

struct Parser<'a> {
    rest: &'a str,
    tokens: usize,
    depth: usize,
}

impl<'a> Parser<'a> {
    fn any(&mut self) -> Result<Filter, String> {
        self.list("or", |parser| parser.list("and", Parser::term).map(Filter::All)).map(Filter::Any)
    }

    fn list(&mut self, joint: &str, item: fn(&mut Self) -> Result<Filter, String>) -> Result<Vec<Filter>, String> {
        let mut items = vec![item(self)?];
        while self.eat(joint) {
            items.push(item(self)?);
        }
        Ok(items)
    }

    fn term(&mut self) -> Result<Filter, String> {
        if self.tokens > TOKENS_MAX || self.depth > DEPTH_MAX {
            return Err(format!("it has more than {TOKENS_MAX} words or {DEPTH_MAX} levels"));
        }
        self.depth += 1;
        let term = if self.eat("not") {
            self.term().map(|inner| Filter::Not(Box::new(inner)))
        } else if self.eat("(") {
            self.any().and_then(|inner| if self.eat(")") { Ok(inner) } else { Err(self.expected("`)`")) })
        } else {
            self.comparison()
        };
        self.depth -= 1;
        term
    }

    fn comparison(&mut self) -> Result<Filter, String> {
        let mut selector = self.selector()?;
        let (is, mut is_negated) = (self.eat("is"), self.eat("not"));
        let test = if is && self.eat("empty") {
            Test::IsEmpty
        } else if self.eat("in") {
            Test::Contains(std::mem::replace(&mut selector, self.selector()?).join("."))
        } else if self.eat("contains") {
            Test::Contains(self.value()?)
        } else if self.eat("matches") {
            let pattern = RegexBuilder::new(&self.value()?).size_limit(PATTERN_BYTES_MAX).build();
            Test::Matches(pattern.map_err(|error| error.to_string())?)
        } else if self.eat("==") {
            Test::Equals(self.value()?)
        } else if self.eat("!=") {
            is_negated = !is_negated;
            Test::Equals(self.value()?)
        } else {
            return Err(self.expected("==, !=, in, contains, matches or `is empty`"));
        };
        Ok(Filter::Match { selector, test, is_negated })
    }

    /// `A.b["c"].d`, or a value that stands before `in`.
    fn selector(&mut self) -> Result<Vec<String>, String> {
        let mut path: Vec<String> = self.value()?.split('.').map(str::to_owned).collect();
        while self.eat("[") {
            path.push(self.value()?);
            if !self.eat("]") {
                return Err(self.expected("`]`"));
            }
            if self.rest.starts_with('.') {
                path.extend(self.value()?.split('.').skip(1).map(str::to_owned));
            }
        }
        Ok(path)
    }

    fn value(&mut self) -> Result<String, String> {
        let found = if self.rest.starts_with('"') {
            let mut strings = serde_json::Deserializer::from_str(self.rest).into_iter::<String>();
            strings.next().and_then(Result::ok).map(|text| (text, strings.byte_offset()))
        } else if let Some(raw) = self.rest.strip_prefix('`') {
            raw.split_once('`').map(|(text, _)| (text.to_owned(), text.len() + 2))
        } else {
            Some(self.word()).filter(|word| !word.is_empty()).map(|word| (word.to_owned(), word.len()))
        };
        let (value, length) = found.ok_or_else(|| self.expected("a field or a value"))?;
        self.advance(length);
        Ok(value)
    }

    fn word(&self) -> &'a str {
        self.rest.split(|c: char| !c.is_alphanumeric() && !"_-./".contains(c)).next().unwrap_or_default()
    }

    /// Takes a keyword or a sign if it comes next.
    fn eat(&mut self, token: &str) -> bool {
        let is_next = self.rest.starts_with(token) && self.word().len() <= token.len();
        if is_next {
            self.advance(token.len());
        }
        is_next
    }

    fn advance(&mut self, length: usize) {
        self.rest = self.rest[length..].trim_start();
        self.tokens += 1;
    }

    fn expected(&self, what: &str) -> String {
        format!("expected {what} before {:?}", &self.rest[..self.rest.floor_char_boundary(20)])
    }
}

#[cfg(test)]
mod tests {
    use super::Filter;
    use serde_json::json;

    /// Each operator, the order of `not`, `and` and `or`, and what is refused (`None`).
    #[test]
    fn expressions() {
        let item = json!({"Port": 80, "Tags": ["v1.2"], "Meta": {"a.b": "x"}, "notes": "", "Checks": [{"S": "a"}, {"S": "b"}]});
        for (text, expected) in [
            ("Port==80", Some(true)),
            ("Port != 80", Some(false)),
            (r#""v1.2" in Tags and v1 not in Tags"#, Some(true)),
            (r#"Meta["a.b"] matches `^x$` and Meta contains "a.b""#, Some(true)),
            ("Meta.other == x", Some(false)),
            ("notes is empty and Tags is not empty", Some(true)),
            ("Checks.S == a and Checks.S != a", Some(true)),
            ("Port == 80 or Port == 1 and Port == 2", Some(true)),
            ("not (Port == 80 or Port == 1)", Some(false)),
            ("Connect.Native == false", Some(true)),
            ("Prot == 80", None),
            ("Port == 80 Port", None),
            ("Port == \"80", None),
            (&"(".repeat(10_000), None),
        ] {
            assert_eq!(Filter::parse(text).and_then(|filter| filter.matches(&item)).ok(), expected, "{text}");
        }
    }
}

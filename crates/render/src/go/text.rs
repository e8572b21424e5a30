//! Functions that make text of text, and the engine's own ones with a bound on what they build.

use super::super::context::Context;
use super::value::{CALL_STEPS, CallResult, Called, all, fault, from_json, int, list, paid, printed, string, text};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use gotmpl::{FuncMap, Template, TemplateError, Value};
use std::sync::{Arc, OnceLock};

/// Most arguments of `print`, `printf` and `println`.
const PRINT_ARGUMENTS_MAX: usize = 64;

/// Most that one verb of `printf` adds by its width or precision: the engine's own bound.
const PRINT_WIDTH_MAX: u64 = 1 << 16;

/// confd's functions on text.
pub(super) fn call(context: &Context, name: &str, args: &[Value]) -> CallResult {
    let string = |at: usize| string(args, at);
    let build = |bytes: usize| context.budget.build(bytes as u64);
    Ok(match name {
        "toUpper" => {
            build(3 * string(0)?.len())?;
            text(string(0)?.to_uppercase())
        }
        "toLower" => {
            build(3 * string(0)?.len())?;
            text(string(0)?.to_lowercase())
        }
        "contains" => Value::Bool(string(0)?.contains(string(1)?)),
        "trimSuffix" => text(string(0)?.strip_suffix(string(1)?).unwrap_or(string(0)?)),
        "replace" => text(replace(context, string(0)?, string(1)?, string(2)?, int(args, 3)?)?),
        "split" => {
            let (whole, separator) = (string(0)?, string(1)?);
            let parts = if separator.is_empty() { whole.len() } else { whole.matches(separator).count() + 1 };
            build(whole.len() + parts.saturating_mul(2 * size_of::<Value>()))?;
            all(split(whole, separator).into_iter().map(text))
        }
        "join" => {
            let parts = list(args, 0)?.iter().map(|part| part.as_str().ok_or("an element is not a string"));
            let parts = parts.collect::<Result<Vec<&str>, &str>>()?;
            let separators = parts.len().saturating_mul(string(1)?.len());
            build(separators.saturating_add(parts.iter().map(|part| part.len()).sum()))?;
            text(parts.join(string(1)?))
        }
        "json" => match parsed(context, string(0)?)? {
            Ok(value @ (serde_json::Value::Object(_) | serde_json::Value::Null)) => paid(context, from_json(&value))?,
            Ok(_) => return Err("the text is JSON, but no object: for a list use jsonArray".to_owned()),
            Err(error) => return Err(format!("the text is not JSON: {error}")),
        },
        "jsonArray" => match parsed(context, string(0)?)? {
            Ok(value @ (serde_json::Value::Array(_) | serde_json::Value::Null)) => paid(context, from_json(&value))?,
            Ok(_) => return Err("the text is JSON, but no list: for an object use json".to_owned()),
            Err(error) => return Err(format!("the text is not JSON: {error}")),
        },
        "base64Encode" => {
            build(2 * string(0)?.len())?;
            text(STANDARD.encode(string(0)?))
        }
        "base64Decode" => {
            build(string(0)?.len())?;
            // Broken into lines by `base64` and mail programs; Go passes over the breaks, too.
            let joined: String = string(0)?.chars().filter(|c| !matches!(c, '\r' | '\n')).collect();
            let bytes = STANDARD.decode(joined).map_err(|_| "the text is not base64".to_owned())?;
            text(String::from_utf8(bytes).map_err(|_| "the decoded value is not UTF-8 text".to_owned())?)
        }
        "parseBool" => Value::Bool(match string(0)? {
            "1" | "t" | "T" | "true" | "TRUE" | "True" => true,
            "0" | "f" | "F" | "false" | "FALSE" | "False" => false,
            other => return Err(format!("{} is neither true nor false", context.words.show(other, "the text"))),
        }),
        "atoi" => {
            let digits = string(0)?;
            let fault = |_| format!("{} is not a whole number", context.words.show(digits, "the text"));
            Value::Int(digits.parse().map_err(fault)?)
        }
        other => return Err(format!("no function is called `{other}`")),
    })
}

/// JSON, or why it is none. Each value takes many times the two bytes that it has in the text at least.
fn parsed(context: &Context, text: &str) -> Result<serde_json::Result<serde_json::Value>, String> {
    let values = text.bytes().filter(|byte| matches!(byte, b',' | b'[' | b'{')).count() as u64 + 1;
    context.budget.could_build(values.saturating_mul(2 * size_of::<serde_json::Value>() as u64))?;
    Ok(serde_json::from_str(text))
}

/// Go's `strings.Replace`: the first `count` places, all when it is negative; an empty `old` is before every
/// character and at the end.
fn replace(context: &Context, from: &str, old: &str, new: &str, count: i64) -> Result<String, String> {
    let most = usize::try_from(count).unwrap_or(usize::MAX);
    let places = if old.is_empty() { from.chars().count() + 1 } else { from.matches(old).count() }.min(most);
    context.budget.build((from.len() as u64).saturating_add((places as u64).saturating_mul(new.len() as u64)))?;
    Ok(from.replacen(old, new, places))
}

/// Go's `strings.Split`: an empty separator splits after each character.
fn split<'a>(text: &'a str, separator: &str) -> Vec<&'a str> {
    match separator {
        "" => text.split_inclusive(|_: char| true).collect(),
        separator => text.split(separator).collect(),
    }
}

/// Puts bounded ones in place of the engine's functions that build text.
pub(super) fn bounded(table: &mut FuncMap, context: &Arc<Context>) {
    for (name, growth) in [("html", 6), ("js", 12), ("urlquery", 3), ("print", 1), ("println", 1)] {
        let context = context.clone();
        table.insert(
            name.to_owned(),
            Arc::new(move |args: &[Value]| {
                let bytes = args.iter().map(|arg| printed(arg) + 1).fold(0u64, u64::saturating_add);
                // Go escapes what `print` makes of several arguments.
                if !name.starts_with("print") && args.len() != 1 {
                    return engine(
                        &context,
                        name,
                        &[engine(&context, "print", args, bytes)?],
                        bytes.saturating_mul(growth),
                    );
                }
                engine(&context, name, args, bytes.saturating_mul(growth))
            }),
        );
    }
    let context = context.clone();
    table.insert(
        "printf".to_owned(),
        Arc::new(move |args: &[Value]| {
            let format = args.first().and_then(Value::as_str);
            match format.and_then(|format| spread(&context, format, &args[1..]).transpose()) {
                Some(spread) => printf(&context, &spread?),
                None => printf(&context, args),
            }
        }),
    );
}

/// The engine's `printf`: a format and its arguments.
fn printf(context: &Context, args: &[Value]) -> Called {
    let bytes = args.first().and_then(Value::as_str).map_or(0, |format| formatted(format, &args[1..]));
    engine(context, "printf", args, bytes)
}

/// Go applies a verb to each element of a list or a map, the engine to none. Gives a format and arguments in which they
/// are text already; `None` when there are none, or the format has a fault for the engine to tell.
fn spread(context: &Context, format: &str, args: &[Value]) -> Result<Option<Vec<Value>>, TemplateError> {
    if !args.iter().any(|arg| matches!(arg, Value::List(_) | Value::Map(_))) {
        return Ok(None);
    }
    let (mut next, mut reordered) = (0, false);
    let (mut plain, mut values) = (String::new(), vec![Value::Nil]);
    let mut rest = format;
    while let Some(at) = rest.find('%') {
        plain.push_str(&rest[..at]);
        let Some(found) = Directive::read(&rest[at + 1..], args, &mut next, &mut reordered) else { return Ok(None) };
        rest = &rest[at + 1 + found.length..];
        if found.verb == '%' {
            plain.push_str("%%");
            continue;
        }
        let Some(value) = args.get(next) else {
            plain.push_str(&found.text);
            continue;
        };
        next += 1;
        match value {
            Value::List(_) | Value::Map(_) => {
                let mut shown = String::new();
                found.show(context, value, &mut shown)?;
                plain.push_str("%s");
                values.push(text(shown));
            }
            value => {
                plain.push_str(&found.text);
                values.push(value.clone());
            }
        }
    }
    plain.push_str(rest);
    if !reordered {
        values.extend(args.iter().skip(next).cloned());
    }
    values[0] = text(plain);
    Ok(Some(values))
}

/// One verb of a format with what stands before it: `%-8.3s`.
struct Directive {
    /// The same with numbers in place of `*`, and without `[n]`.
    text: String,
    verb: char,
    /// Bytes that it takes in the format, after its `%`.
    length: usize,
}

impl Directive {
    /// Reads one, and moves `next` to the argument that it shows; `None` when it has a fault.
    fn read(format: &str, args: &[Value], next: &mut usize, reordered: &mut bool) -> Option<Directive> {
        let mut text = "%".to_owned();
        let mut rest = format.chars();
        loop {
            let c = rest.next()?;
            match c {
                '[' => {
                    let (index, after) = rest.as_str().split_once(']')?;
                    *next = index.parse::<usize>().ok()?.checked_sub(1)?;
                    *reordered = true;
                    rest = after.chars();
                }
                '*' => {
                    let Value::Int(number) = args.get(*next)? else { return None };
                    text.push_str(&number.to_string());
                    *next += 1;
                }
                '+' | '-' | '#' | ' ' | '.' | '0'..='9' => text.push(c),
                verb => {
                    text.push(verb);
                    return Some(Directive { text, verb, length: format.len() - rest.as_str().len() });
                }
            }
        }
    }

    /// Shows a value as Go does: `[a b]`, `map[a:1 b:2]`, and a pair of [`Context::pairs`] as `{/a 1}`.
    fn show(&self, context: &Context, value: &Value, out: &mut String) -> Result<(), TemplateError> {
        match value {
            Value::List(list) => {
                out.push('[');
                for (at, element) in list.iter().enumerate() {
                    out.push_str(if at > 0 { " " } else { "" });
                    self.show(context, element, out)?;
                }
                out.push(']');
            }
            Value::Map(map) => {
                let is_pair = map.len() == 2 && map.contains_key("Key") && map.contains_key("Value");
                out.push_str(if is_pair { "{" } else { "map[" });
                for (at, (key, element)) in map.iter().enumerate() {
                    out.push_str(if at > 0 { " " } else { "" });
                    if !is_pair {
                        self.show(context, &text(key), out)?;
                        out.push(':');
                    }
                    self.show(context, element, out)?;
                }
                out.push(if is_pair { '}' } else { ']' });
            }
            Value::String(plain) if matches!(self.text.as_str(), "%s" | "%v") => {
                context.budget.build(plain.len() as u64).map_err(fault)?;
                out.push_str(plain);
            }
            other => {
                let shown = printf(context, &[text(&self.text), other.clone()])?;
                out.push_str(shown.as_str().unwrap_or_default());
            }
        }
        Ok(())
    }
}

/// A bound on what `printf` makes: each verb shows some argument, quoted at worst.
fn formatted(format: &str, args: &[Value]) -> u64 {
    let verbs = format.matches('%').count() as u64;
    let wide = format.contains(|c: char| c.is_ascii_digit() || c == '*');
    let largest = args.iter().map(printed).max().unwrap_or(0);
    let one = largest.saturating_mul(6).saturating_add(32).saturating_add(if wide { PRINT_WIDTH_MAX } else { 0 });
    let rest: u64 = args.iter().map(printed).fold(0, u64::saturating_add);
    verbs.saturating_mul(one).saturating_add(format.len() as u64).saturating_add(rest)
}

/// Calls the engine's own function through a small source that applies it to a list; it builds `most` bytes at most.
fn engine(context: &Context, name: &str, args: &[Value], most: u64) -> Called {
    if args.len() > PRINT_ARGUMENTS_MAX {
        return Err(fault(format!("{name} takes at most {PRINT_ARGUMENTS_MAX} arguments, not {}", args.len())));
    }
    context.budget.step(CALL_STEPS).and_then(|()| context.budget.could_build(most)).map_err(fault)?;
    let built = applied(name, args.len()).execute_to_string(&Value::List(args.into()))?;
    context.budget.build(built.len() as u64).map_err(fault)?;
    Ok(text(built))
}

/// `{{name (index . 0) (index . 1) …}}`, parsed once for each name and number of arguments.
fn applied(name: &str, count: usize) -> &'static Template {
    const NAMES: [&str; 6] = ["html", "js", "urlquery", "print", "println", "printf"];
    static PARSED: [[OnceLock<Template>; PRINT_ARGUMENTS_MAX + 1]; 6] =
        [const { [const { OnceLock::new() }; PRINT_ARGUMENTS_MAX + 1] }; 6];
    let row = NAMES.iter().position(|known| *known == name).expect("one of the bounded functions");
    PARSED[row][count].get_or_init(|| {
        let arguments: String = (0..count).map(|at| format!(" (index . {at})")).collect();
        Template::new(name).parse(&format!("{{{{{name}{arguments}}}}}")).expect("a call of a function is well-formed")
    })
}

//! The functions of a Go source: confd's, the services, and the engine's own that build text, bounded.
//! Source: confd's `docs/templates.md` and `resource/template/template_funcs.go`; Go's packages strings, strconv, path.

use super::super::context::{Context, Member};
use super::super::error::hint;
use super::super::glob;
use super::value::{CALL_STEPS, CallResult, all, fault, from_json, int, list, map, paid, string, text};
use super::{lookup, text, time};
use gotmpl::{FuncMap, Value};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Pays for a run of a named template. No source can name it.
pub(super) const STEP: &str = "\0step";

/// Begins the names of functions that note a place. No source can name them.
pub(super) const PLACE: &str = "\0place";

/// The engine's own functions.
const ENGINE: [&str; 17] = [
    "and", "call", "eq", "ge", "gt", "html", "index", "js", "le", "len", "lt", "ne", "not", "or", "print", "printf",
    "println",
];

/// The engine's own functions, the rest.
const ENGINE_MORE: [&str; 2] = ["slice", "urlquery"];

/// Ours, with the fewest and the most arguments.
const OURS: [(&str, usize, usize); 51] = [
    ("add", 2, 2),
    ("atoi", 1, 1),
    ("base", 1, 1),
    ("base64Decode", 1, 1),
    ("base64Encode", 1, 1),
    ("contains", 2, 2),
    ("datetime", 0, 0),
    (time::FORMAT, 1, 1),
    (time::UNIX, 0, 0),
    (time::UTC, 0, 0),
    ("dir", 1, 1),
    ("div", 2, 2),
    ("exists", 1, 1),
    ("get", 1, 1),
    ("getenv", 1, 2),
    ("gets", 1, 1),
    ("getv", 1, 2),
    ("getvs", 1, 1),
    ("join", 2, 2),
    ("json", 1, 1),
    ("jsonArray", 1, 1),
    ("ls", 1, 1),
    ("lsdir", 1, 1),
    ("map", 0, usize::MAX),
    ("mod", 2, 2),
    ("mul", 2, 2),
    ("parseBool", 1, 1),
    ("replace", 4, 4),
    ("reverse", 1, 1),
    ("seq", 2, 2),
    ("service", 1, 1),
    ("services", 0, 0),
    ("sortByLength", 1, 1),
    ("sortKVByLength", 1, 1),
    ("split", 2, 2),
    ("sub", 2, 2),
    ("toLower", 1, 1),
    ("toUpper", 1, 1),
    ("trimSuffix", 2, 2),
    ("cget", 1, 1),
    ("cgets", 1, 1),
    ("cgetv", 1, 1),
    ("cgetvs", 1, 1),
    ("fileExists", 1, 1),
    ("lookupIP", 1, 1),
    ("lookupIPV4", 1, 1),
    ("lookupIPV6", 1, 1),
    ("lookupSRV", 3, 3),
    ("cluster", 0, 0),
    ("node", 0, 0),
    ("vars", 0, 0),
];

/// The same as [`known`] for a spec. Every reader can see what its templates render to, so they cannot decrypt.
pub(super) fn known_in_spec(name: &str) -> Result<(), String> {
    known(name)?;
    match name.starts_with("cget") {
        true => Err(format!("`{name}` works only in `regrow template run`; in a spec, use the template's `secrets`")),
        false => Ok(()),
    }
}

/// Whether a function is there; else why not, or which was perhaps meant.
pub(super) fn known(name: &str) -> Result<(), String> {
    let engine = ENGINE.iter().chain(&ENGINE_MORE);
    let ours = OURS.iter().map(|(name, ..)| name);
    if engine.clone().chain(ours.clone()).any(|known| *known == name) {
        return Ok(());
    }
    let hint = hint(name, engine.chain(ours).copied());
    Err(format!("no function is called `{name}`{hint}"))
}

/// The function that stands for a method of `datetime`.
pub(super) fn time_method(method: &str) -> String {
    format!("datetime.{method}")
}

/// The table for one rendering.
pub(super) fn table(context: &Arc<Context>) -> FuncMap {
    let mut table = FuncMap::new();
    for (name, fewest, most) in OURS {
        let context = context.clone();
        let function = move |args: &[Value]| {
            if args.len() < fewest || args.len() > most {
                return Err(fault(format!("{name} takes {}, not {}", arity(fewest, most), args.len())));
            }
            context.budget.step(CALL_STEPS).map_err(fault)?;
            call(&context, name, args).map_err(|message| fault(format!("{name}: {message}")))
        };
        table.insert(name.to_owned(), Arc::new(function));
    }
    let shared = context.clone();
    table.insert(
        STEP.to_owned(),
        Arc::new(move |_: &[Value]| {
            shared.budget.step(CALL_STEPS).map_err(fault)?;
            Ok(Value::String("".into()))
        }),
    );
    text::bounded(&mut table, context);
    table
}

fn arity(fewest: usize, most: usize) -> String {
    match (fewest, most) {
        (1, 1) => "1 argument".to_owned(),
        (fewest, most) if fewest == most => format!("{fewest} arguments"),
        (fewest, usize::MAX) => format!("at least {fewest} arguments"),
        (fewest, most) => format!("{fewest} to {most} arguments"),
    }
}

fn call(context: &Context, name: &str, args: &[Value]) -> CallResult {
    let string = |at: usize| string(args, at);
    let int = |at: usize| int(args, at);
    Ok(match name {
        "get" => pair((string(0)?.to_owned(), context.value_or(string(0)?, None)?)),
        "getv" => text(context.value_or(string(0)?, args.get(1).map(|_| string(1)).transpose()?)?),
        "gets" => all(context.pairs(string(0)?)?.into_iter().map(pair)),
        "getvs" => {
            // confd sorts the values themselves, not by their keys.
            let mut values: Vec<String> = context.pairs(string(0)?)?.into_iter().map(|(_, value)| value).collect();
            values.sort();
            all(values.into_iter().map(text))
        }
        "cget" | "cgets" | "cgetv" | "cgetvs" => lookup::decrypted(context, &call(context, &name[1..], args)?)?,
        "fileExists" => lookup::file(context, string(0)?)?,
        "lookupIP" => lookup::addresses(context, string(0)?, "")?,
        "lookupIPV4" => lookup::addresses(context, string(0)?, ".")?,
        "lookupIPV6" => lookup::addresses(context, string(0)?, ":")?,
        "lookupSRV" => lookup::services(context, string(0)?, string(1)?, string(2)?)?,
        "exists" => Value::Bool(context.exists(string(0)?)?),
        "ls" => all(context.list(string(0)?)?.into_iter().map(text)),
        "lsdir" => all(context.list_folders(string(0)?)?.into_iter().map(text)),
        "getenv" => {
            let default = args.get(1).map(|_| string(1)).transpose()?.unwrap_or("");
            // An empty variable counts as missing, as with confd.
            text(context.environment(string(0)?).filter(|value| !value.is_empty()).unwrap_or(default))
        }
        "service" => all(context.service(string(0)?)?.iter().map(member)),
        "services" => all(context.services().iter().map(|name| text(name.as_str()))),
        "cluster" => text(context.cluster()),
        "node" => map([("Name", text(context.node().as_str())), ("Address", text(context.address()))]),
        "vars" => {
            let vars = context.vars().iter().map(|(key, value)| (key.as_str().into(), from_json(value)));
            Value::Map(Arc::new(vars.collect()))
        }
        "datetime" => text(time::display(context.applied())),
        time::FORMAT => text(time::format(context.applied(), string(0)?)),
        time::UNIX => Value::Int(i64::try_from(context.applied().0 / 1_000).unwrap_or(i64::MAX)),
        time::UTC => text(time::display(context.applied())),
        "base" => text(glob::base(string(0)?)),
        "dir" => text(glob::dir(string(0)?)),
        "add" => Value::Int(int(0)?.wrapping_add(int(1)?)),
        "sub" => Value::Int(int(0)?.wrapping_sub(int(1)?)),
        "mul" => Value::Int(int(0)?.wrapping_mul(int(1)?)),
        "div" if int(1)? == 0 => return Err("division by zero".to_owned()),
        "div" => Value::Int(int(0)?.wrapping_div(int(1)?)),
        "mod" if int(1)? == 0 => return Err("division by zero".to_owned()),
        "mod" => Value::Int(int(0)?.wrapping_rem(int(1)?)),
        "seq" => {
            let (first, last) = (int(0)?, int(1)?);
            let length =
                last.checked_sub(first).map_or(u64::MAX, |rest| u64::try_from(rest.saturating_add(1)).unwrap_or(0));
            context.budget.build(length.saturating_mul(size_of::<Value>() as u64))?;
            all((first..=last).map(Value::Int))
        }
        "map" => {
            if !args.len().is_multiple_of(2) {
                return Err("it takes keys and values in turn".to_owned());
            }
            let mut entries = BTreeMap::new();
            for at in (0..args.len()).step_by(2) {
                let key = args[at].as_str().ok_or("its keys are strings")?;
                entries.insert(key.into(), args[at + 1].clone());
            }
            paid(context, Value::Map(Arc::new(entries)))?
        }
        "reverse" => match &args[0] {
            Value::List(list) => all(list.iter().rev().cloned()),
            other => other.clone(),
        },
        "sortByLength" => sorted(list(args, 0)?, |value| value.as_str().map(str::len))?,
        "sortKVByLength" => sorted(list(args, 0)?, |value| value.field("Key")?.as_str().map(str::len))?,
        _ => return text::call(context, name, args),
    })
}

fn sorted(list: &[Value], length: impl Fn(&Value) -> Option<usize>) -> CallResult {
    if list.iter().any(|value| length(value).is_none()) {
        return Err("an element has no length to sort by".to_owned());
    }
    let mut list = list.to_vec();
    list.sort_by_key(|value| length(value));
    Ok(Value::List(list.into()))
}

fn pair((key, value): (String, String)) -> Value {
    map([("Key", text(key)), ("Value", text(value))])
}

fn member(member: &Member) -> Value {
    let id = text(member.id());
    map([
        ("Id", id.clone()),
        ("Name", id.clone()),
        ("Instance", id),
        ("Node", text(member.node())),
        ("Address", text(member.address())),
        ("Port", Value::Int(i64::from(member.port()))),
        ("Tags", all(member.tags().map(text))),
    ])
}

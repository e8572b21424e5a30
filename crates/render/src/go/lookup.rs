//! confd's functions that ask DNS, the disk or a keyring.

use super::super::context::Context;
use super::super::glob::absolute;
use super::value::{all, map, paid, text};
use gotmpl::Value;
use regrow_model::lookup::{Answer, Lookup, SrvRecord};

/// Longest name or path. They are stored with the inputs of a set.
const QUESTION_BYTES_MAX: usize = 512;

/// `mark`: what addresses of the wanted family contain.
pub(super) fn addresses(context: &Context, host: &str, mark: &str) -> Result<Value, String> {
    let found = match context.look_up(&Lookup::Ip(bounded(host.to_owned())?))? {
        Some(Answer::Ip(found)) => found.as_slice(),
        _ => &[],
    };
    paid(context, all(found.iter().filter(|address| address.contains(mark)).map(text)))
}

pub(super) fn services(context: &Context, service: &str, protocol: &str, name: &str) -> Result<Value, String> {
    let is_whole = service.is_empty() && protocol.is_empty();
    let name = if is_whole { name.to_owned() } else { format!("_{service}._{protocol}.{name}") };
    let found = match context.look_up(&Lookup::Srv(bounded(name)?))? {
        Some(Answer::Srv(found)) => found.as_slice(),
        _ => &[],
    };
    let record = |it: &SrvRecord| {
        let [port, priority, weight] = [it.port, it.priority, it.weight].map(|number| Value::Int(number.into()));
        map([("Target", text(&it.target)), ("Port", port), ("Priority", priority), ("Weight", weight)])
    };
    paid(context, all(found.iter().map(record)))
}

pub(super) fn file(context: &Context, path: &str) -> Result<Value, String> {
    let lookup = Lookup::File(bounded(absolute(&context.root, path))?);
    Ok(Value::Bool(!path.is_empty() && context.look_up(&lookup)? == Some(&Answer::File(true))))
}

/// A value, a pair, or a list of either.
pub(super) fn decrypted(context: &Context, value: &Value) -> Result<Value, String> {
    match value {
        Value::List(list) => list.iter().map(|it| decrypted(context, it)).collect::<Result<_, _>>().map(Value::List),
        Value::Map(pair) => Ok(map([("Key", pair["Key"].clone()), ("Value", decrypted(context, &pair["Value"])?)])),
        _ => match context.look_up(&Lookup::Decrypt(value.as_str().unwrap_or_default().to_owned()))? {
            Some(Answer::Decrypt(plain)) => paid(context, text(plain)),
            _ => Ok(text("")),
        },
    }
}

fn bounded(question: String) -> Result<String, String> {
    match question.len() <= QUESTION_BYTES_MAX {
        true => Ok(question),
        false => Err(format!("the name has more than {QUESTION_BYTES_MAX} bytes")),
    }
}

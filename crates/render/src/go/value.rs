//! The arguments and results of functions, and what they cost.

use super::super::budget::{BUILT_FILES_MAX, Limits};
use super::super::context::Context;
use gotmpl::{TemplateError, Value};
use std::sync::Arc;

/// Steps that one call takes, of a function or of a named template: it is that much dearer than an iteration.
pub(super) const CALL_STEPS: u64 = 10;

/// The engine's result type, for functions that it calls itself.
pub(super) type Called = gotmpl::Result<Value>;

pub(super) type CallResult = Result<Value, String>;

pub(super) fn fault(message: String) -> TemplateError {
    TemplateError::Exec(message)
}

pub(super) fn string(args: &[Value], at: usize) -> Result<&str, String> {
    let value = &args[at];
    value.as_str().ok_or_else(|| format!("argument {} is {}, not a string", at + 1, value.type_name()))
}

pub(super) fn int(args: &[Value], at: usize) -> Result<i64, String> {
    let value = &args[at];
    value.as_int().ok_or_else(|| format!("argument {} is {}, not an int", at + 1, value.type_name()))
}

pub(super) fn list(args: &[Value], at: usize) -> Result<&[Value], String> {
    match &args[at] {
        Value::List(list) => Ok(list),
        other => Err(format!("argument {} is {}, not a list", at + 1, other.type_name())),
    }
}

pub(super) fn text(text: impl AsRef<str>) -> Value {
    Value::String(text.as_ref().into())
}

pub(super) fn all(values: impl Iterator<Item = Value>) -> Value {
    Value::List(values.collect())
}

pub(super) fn map<const N: usize>(entries: [(&str, Value); N]) -> Value {
    Value::Map(Arc::new(entries.into_iter().map(|(key, value)| (key.into(), value)).collect()))
}

/// JSON as Go's `encoding/json` makes it of an empty interface: every number is a float.
pub(super) fn from_json(value: &serde_json::Value) -> Value {
    match value {
        serde_json::Value::Null => Value::Nil,
        serde_json::Value::Bool(bool) => Value::Bool(*bool),
        serde_json::Value::Number(number) => Value::Float(number.as_f64().unwrap_or(f64::NAN)),
        serde_json::Value::String(string) => text(string),
        serde_json::Value::Array(list) => all(list.iter().map(from_json)),
        serde_json::Value::Object(entries) => {
            Value::Map(Arc::new(entries.iter().map(|(key, value)| (key.as_str().into(), from_json(value))).collect()))
        }
    }
}

/// A value that was built here, paid for by what printing it takes: maps that hold maps twice grow fast.
pub(super) fn paid(context: &Context, value: Value) -> CallResult {
    context.budget.build(printed(&value))?;
    Ok(value)
}

/// How deep maps may hold each other: printing or dropping deeper ones takes the stack.
const DEPTH_MAX: u32 = 256;

/// Bytes that a value takes, printed or kept, about; counts no further than anyone can pay, which is what one costs that is
/// too deep.
pub(super) fn printed(value: &Value) -> u64 {
    fn count(value: &Value, depth: u32, left: &mut u64) {
        if depth > DEPTH_MAX {
            *left = 0;
            return;
        }
        let own = match value {
            Value::String(text) => text.len() as u64,
            _ => 64,
        };
        *left = left.saturating_sub(own + 1);
        match value {
            Value::List(list) => list
                .iter()
                .take_while(|value| {
                    count(value, depth + 1, left);
                    *left > 0
                })
                .for_each(drop),
            Value::Map(map) => {
                for (key, value) in map.iter() {
                    *left = left.saturating_sub(key.len() as u64);
                    count(value, depth + 1, left);
                    if *left == 0 {
                        break;
                    }
                }
            }
            _ => {}
        }
    }
    let most = Limits::APPLIED.files(2 * BUILT_FILES_MAX);
    let mut left = most;
    count(value, 0, &mut left);
    most - left
}

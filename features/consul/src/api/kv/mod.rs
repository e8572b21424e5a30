//! `/v1/kv` and `/v1/txn`.

pub(super) mod layout;
mod snapshot;
pub(super) mod transaction;
mod writes;

use super::call::{Call, read_body};
use super::error::{Error, Result};
use crate::registrations::fields::Fields;
use axum::body::Bytes;
use axum::extract::Request;
use axum::http::{StatusCode, header};
use axum::response::IntoResponse;
use base64::{Engine, prelude::BASE64_STANDARD};
use regrow_api::access::repeats;
use regrow_api::access::{self, Target};
use regrow_control::access::{Access, Asked, Span};
use regrow_model::key::ROOT;
use regrow_store::RangeRequest;
use serde_json::{Value, json};
use snapshot::Snapshot;
use transaction::{Condition, Conflict, Operation, Outcome, Verb};

/// Consul's limits for a value and for a transaction.
const VALUE_BYTES_MAX: usize = 512 << 10;
const OPERATIONS_MAX: usize = 128;

pub(super) async fn get(call: Call) -> Result {
    let is_tree = call.has("recurse") || call.has("keys");
    let operation = of_path(&call, if is_tree { Verb::GetTree } else { Verb::Get { must_exist: false } });
    let parts = readable_parts(&call, &operation);
    let parts = if parts.is_empty() { std::slice::from_ref(&operation) } else { &parts };
    parts.iter().try_for_each(|part| authorize(&call, part).map(drop))?;
    let values = Vec::from_iter(parts.iter().flat_map(Operation::values));
    let unchanged_since = call.block_on_keys(&values).await?;
    let (keys_only, serializable) = (call.has("keys"), call.has("stale"));
    let ranges = parts.iter().flat_map(Operation::reads).map(|range| RangeRequest { keys_only, serializable, ..range });
    let snapshot = Snapshot::read(&*call.consul.store, ranges.collect()).await?;
    let pairs = snapshot.pairs();
    let single = pairs.values().next().filter(|_| !is_tree);
    let index =
        single.and_then(|pair| pair.modified).max(unchanged_since).unwrap_or(snapshot.revision.0.unsigned_abs());
    let response = if keys_only && (operation.key.is_empty() || !pairs.is_empty()) {
        call.json(folded(pairs.keys(), operation.key.len(), call.get("separator")))
    } else if pairs.is_empty() {
        StatusCode::NOT_FOUND.into_response()
    } else if let Some(pair) = single.filter(|_| call.has("raw")) {
        // A browser must not take a value for a page.
        let headers = [(header::CONTENT_TYPE, "text/plain"), (header::X_CONTENT_TYPE_OPTIONS, "nosniff")];
        (headers, pair.value.clone()).into_response()
    } else {
        call.json(Vec::from_iter(pairs.iter().map(|(key, pair)| pair.describe(key, index))))
    };
    Ok(call.indexed(index, response))
}

/// The prefixes of the caller's token that lie inside a tree, in order. As in Consul, a listing leaves out the other keys.
fn readable_parts(call: &Call, tree: &Operation) -> Vec<Operation> {
    let mut prefixes = Vec::from_iter(call.context.caller().prefixes().iter().map(String::as_str));
    prefixes.sort_unstable();
    prefixes.dedup_by(|inner, outer| inner.starts_with(*outer));
    let inside = prefixes.into_iter().filter(|it| !it.starts_with(ROOT)).filter_map(|it| it.strip_prefix('/'));
    let inside = inside.filter(|prefix| matches!(tree.verb, Verb::GetTree) && prefix.starts_with(&tree.key));
    inside.map(|key| Operation { key: key.to_owned(), verb: Verb::GetTree }).collect()
}

/// Sorted keys, each up to the first `separator` after their common prefix.
fn folded<'a>(keys: impl Iterator<Item = &'a String>, prefix: usize, separator: Option<&str>) -> Vec<&'a str> {
    let end = |key: &str| separator.and_then(|it| Some(prefix + key[prefix..].find(it)? + it.len()));
    let mut keys: Vec<&str> = keys.map(|key| &key[..end(key).unwrap_or(key.len())]).collect();
    keys.dedup();
    keys
}

pub(super) async fn put(call: Call, request: Request) -> Result {
    authorize(&call, &of_path(&call, Verb::Delete(Condition::Always)))?;
    let value = read_body(request).await?;
    let only_if = match (call.number("cas")?, call.all("acquire").next(), call.all("release").next()) {
        (None, None, None) => Condition::Always,
        (Some(index), None, None) => Condition::Index(index),
        (None, Some(session), None) => Condition::FreeFor(session.to_owned()),
        (None, None, Some(session)) => Condition::HeldBy(session.to_owned()),
        _ => return Err(Error::bad("`cas`, `acquire` and `release` exclude each other")),
    };
    write(&call, Verb::Set { value, flags: call.number("flags")?.unwrap_or(0), only_if }).await
}

pub(super) async fn delete(call: Call) -> Result {
    match (call.flag("recurse")?, call.number("cas")?) {
        (true, Some(_)) => Err(Error::bad("`cas` and `recurse` exclude each other")),
        (true, None) => write(&call, Verb::DeleteTree).await,
        (false, index) => write(&call, Verb::Delete(index.map_or(Condition::Always, Condition::Index))).await,
    }
}

async fn write(call: &Call, verb: Verb) -> Result {
    match run(call, &[of_path(call, verb)]).await? {
        Outcome::Done(..) => Ok(call.json(true)),
        Outcome::Failed(_, conflict @ Conflict::NoSession(_)) => Err(Error::failed(conflict.to_string())),
        Outcome::Failed(..) => Ok(call.json(false)),
    }
}

pub(super) async fn txn(call: Call, body: Bytes) -> Result {
    // An operation has fewer than 20 values.
    let body = regrow_api::json::at_most(100 * OPERATIONS_MAX, &body);
    let body = body.map_err(|why| Error(StatusCode::PAYLOAD_TOO_LARGE, why))?;
    let all: Vec<Value> = serde_json::from_slice(body).map_err(|_| Error::bad("the body must be a JSON list"))?;
    if all.len() > OPERATIONS_MAX {
        return Err(Error(
            StatusCode::PAYLOAD_TOO_LARGE,
            format!("a transaction may have {OPERATIONS_MAX} operations"),
        ));
    }
    let operations = all.into_iter().map(of_json).collect::<Result<Vec<_>>>()?;
    Ok(match run(&call, &operations).await? {
        Outcome::Done(index, pairs) => {
            let results: Value = pairs.into_iter().map(|pair| json!({"KV": pair})).collect();
            call.indexed(index, call.json(json!({"Results": results, "Errors": null})))
        }
        Outcome::Failed(position, conflict) => {
            let error = json!({"OpIndex": position, "What": format!("key {:?}: {conflict}", operations[position].key)});
            (StatusCode::CONFLICT, call.json(json!({"Results": null, "Errors": [error]}))).into_response()
        }
    })
}

/// Slashes in a row count as one, as in Consul: clients join `prefix/` and `/key`.
fn of_path(call: &Call, verb: Verb) -> Operation {
    Operation { key: call.subject.split_inclusive('/').filter(|part| *part != "/").collect(), verb }
}

fn of_json(value: Value) -> Result<Operation> {
    let fields = Fields::of(value)?.objects(&["KV"])?.pop();
    let mut fields = fields.ok_or_else(|| Error::bad("a transaction can have only `KV` operations here"))?;
    let value = BASE64_STANDARD.decode(fields.text("Value")?.unwrap_or_default());
    let value = value.map_err(|_| Error::bad("`Value` must be in base64"))?.into();
    let flags = fields.typed("Flags", "a number")?.unwrap_or(0);
    let index = Condition::Index(fields.typed("Index", "a number")?.unwrap_or(0));
    let session = fields.text("Session")?.unwrap_or_default();
    let verb = match fields.text("Verb")?.unwrap_or_default().as_str() {
        "get" => Verb::Get { must_exist: true },
        "get-or-empty" => Verb::Get { must_exist: false },
        "get-tree" => Verb::GetTree,
        "check-index" => Verb::Check(index),
        "check-not-exists" => Verb::Check(Condition::Index(0)),
        "check-session" => Verb::Check(Condition::HeldBy(session)),
        "set" => Verb::Set { value, flags, only_if: Condition::Always },
        "cas" => Verb::Set { value, flags, only_if: index },
        "lock" => Verb::Set { value, flags, only_if: Condition::FreeFor(session) },
        "unlock" => Verb::Set { value, flags, only_if: Condition::HeldBy(session) },
        "delete" => Verb::Delete(Condition::Always),
        "delete-cas" => Verb::Delete(index),
        "delete-tree" => Verb::DeleteTree,
        other => return Err(Error::bad(format!("{other:?} is not a `Verb`"))),
    };
    let key = fields.text("Key")?.unwrap_or_default();
    // A misspelt `Key` must not delete the whole tree.
    fields.finish(&["Namespace", "Partition", "LockIndex", "CreateIndex", "ModifyIndex"])?;
    Ok(Operation { key, verb })
}

/// Runs operations for a caller, and logs its changes.
async fn run(call: &Call, operations: &[Operation]) -> Result<Outcome> {
    let mut written = Vec::new();
    for operation in operations {
        if authorize(call, operation)? == Access::Write {
            written.extend(operation.values().into_iter().map(|range| (range.key, range.range_end)));
        }
    }
    if call.share.is_some() {
        let reads = operations.iter().filter(|it| matches!(it.verb, Verb::Get { .. } | Verb::GetTree));
        repeats::check(&Vec::from_iter(reads.flat_map(Operation::values)))?;
    }
    let outcome = transaction::run(&*call.consul.store, operations).await;
    if !written.is_empty() {
        let logged = match &outcome {
            Ok(Outcome::Done(revision, _)) => access::Outcome::Done(i64::try_from(*revision).ok()),
            Ok(Outcome::Failed(_, conflict)) => access::Outcome::Failed(conflict.to_string()),
            Err(error) => access::Outcome::Failed(error.to_string()),
        };
        call.context.record("txn", Target::Keys(written), logged);
    }
    outcome
}

/// Refuses an operation that is wrong, or that the caller may not do.
pub(super) fn authorize(call: &Call, operation: &Operation) -> Result<Access> {
    let Operation { key, verb } = operation;
    if key.is_empty() && !matches!(verb, Verb::GetTree | Verb::DeleteTree) {
        return Err(Error::bad("the key is missing"));
    }
    if key.starts_with(&ROOT[1..]) {
        return Err(Error(StatusCode::FORBIDDEN, "Permission denied: the keys below regrow/ are Regrow's own".into()));
    }
    let (access, did) = match verb {
        Verb::Set { value, .. } if value.len() > VALUE_BYTES_MAX => {
            return Err(Error(
                StatusCode::PAYLOAD_TOO_LARGE,
                // Terraform splits its state when it finds "too large" here.
                format!("the value is too large: it may have {} KiB", VALUE_BYTES_MAX >> 10),
            ));
        }
        Verb::Get { .. } | Verb::GetTree | Verb::Check(_) => (Access::Read, "read"),
        Verb::Set { .. } | Verb::Delete(_) | Verb::DeleteTree | Verb::Expire { .. } => (Access::Write, "txn"),
    };
    for RangeRequest { key, range_end, .. } in operation.values() {
        let target = || Target::Keys(vec![(key.clone(), range_end.clone())]);
        call.context.may(&Asked::Keys(access, Span::new(&key, &range_end)), did, target)?;
    }
    Ok(access)
}

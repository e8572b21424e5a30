//! `/v1/query`: prepared queries. There is no other datacenter, so none fails over.

use super::call::Call;
use super::error::{Error, Result};
use super::{coordinate, wire};
use crate::registrations::definition::IGNORED;
use crate::registrations::fields::Fields;
use axum::body::Bytes;
use regrow_model::key::{Key, QUERIES, Record};
use regrow_model::registry::{Id, PreparedQuery};
use regrow_scheduler::registry::template_pattern;
use regrow_store::{
    Compare, CompareOp, CompareTarget, DeleteRangeRequest, Op, PutRequest, Revision, TxnRequest, prefix_end,
};
use serde_json::{Value, json};

/// Most queries, and the bytes of each.
const QUERIES_MAX: usize = 1_000;
const QUERY_BYTES_MAX: usize = 4 << 10;

/// How often a query is saved again because another was saved meanwhile.
const TRIES_MAX: u32 = 32;

const TEMPLATE: &str = "name_prefix_match";

/// All queries, or the one in the path.
pub(super) async fn list(call: Call) -> Result {
    let (index, catalog) = call.block(|catalog| catalog.index).await?;
    let wanted = catalog.queries.iter().filter(|(id, _)| call.subject.is_empty() || id.as_str() == call.subject);
    let found: Vec<Value> = wanted.map(|(id, query)| describe(id, query)).collect();
    let is_missing = found.is_empty() && !call.subject.is_empty();
    Ok(call.indexed(index, if is_missing { Err(not_found()) } else { Ok(call.json(found)) }))
}

/// Creates a query, or replaces the one in the path.
pub(super) async fn save(call: Call, body: Bytes) -> Result {
    let (query, is_new) = (read(Fields::parse(&body)?)?, call.subject.is_empty());
    let id = if is_new { Id::derived(wire::random_id()) } else { call.id()? };
    let record = Record::Query(id.clone(), Box::new(query.clone()));
    let name =
        |it: &PreparedQuery| (!it.name.is_empty() || it.template.is_some()).then(|| it.name.to_ascii_lowercase());
    for _ in 0..TRIES_MAX {
        let (revision, catalog) = (call.consul.registry.catch_up().await?, call.catalog());
        if !is_new && !catalog.queries.contains_key(&id) {
            return Err(not_found());
        }
        if is_new && catalog.queries.len() >= QUERIES_MAX || body.len() > QUERY_BYTES_MAX {
            return Err(Error::bad(format!("there may be {QUERIES_MAX} queries of {QUERY_BYTES_MAX} bytes")));
        }
        if catalog.queries.iter().any(|(other, it)| *other != id && name(it).is_some() && name(it) == name(&query)) {
            return Err(Error::bad("another query has this name"));
        }
        let unchanged = Compare::new(QUERIES, CompareOp::Less, CompareTarget::ModRevision(Revision(revision.0).next()));
        let compare = vec![Compare { range_end: prefix_end(QUERIES.as_bytes()), ..unchanged }];
        let success = vec![Op::Put(PutRequest::new(record.key().to_string(), record.to_json()))];
        if call.consul.store.txn(TxnRequest { compare, success, failure: Vec::new() }).await?.succeeded {
            call.consul.registry.catch_up().await?;
            return Ok(call.json(json!({"ID": id})));
        }
    }
    Err(Error::failed("other clients saved queries first: try again"))
}

pub(super) async fn delete(call: Call) -> Result<()> {
    call.consul.store.delete_range(DeleteRangeRequest::key(Key::Query(call.id()?).to_string())).await?;
    Ok(call.consul.registry.catch_up().await.map(drop)?)
}

pub(super) async fn explain(call: Call) -> Result {
    let (index, catalog) = call.block(|catalog| catalog.index).await?;
    let (id, query) = catalog.query(&call.subject).ok_or_else(not_found)?;
    Ok(call.indexed(index, call.json(json!({"Query": describe(id, &query)}))))
}

pub(super) async fn execute(mut call: Call) -> Result {
    let (index, catalog) = call.block(|catalog| catalog.index).await?;
    let (id, query) = catalog.query(&call.subject).ok_or_else(not_found)?;
    call.parameters.push(("near".to_owned(), query.near.clone()));
    let mut nodes: Vec<Value> = catalog.execute(&query).iter().map(|it| wire::health_entry(&call, it)).collect();
    fastrand::shuffle(&mut nodes);
    let mut nodes = coordinate::nearest_first(&call, nodes).await?;
    nodes.truncate(call.number("limit")?.filter(|limit| *limit > 0).map_or(usize::MAX, |limit| limit as usize));
    let answer = json!({
        "Service": query.service, "Nodes": nodes, "DNS": describe(id, &query)["DNS"], "Datacenter": call.datacenter(),
        "Failovers": 0,
    });
    Ok(call.indexed(index, call.json(answer)))
}

fn read(mut fields: Fields) -> Result<PreparedQuery> {
    for part in fields.objects(&["Service", "Template", "DNS"])? {
        fields.merge(part);
    }
    let pattern = fields.text("Regexp")?.unwrap_or_default();
    template_pattern(&pattern).map_err(|error| format!("`Regexp`: {error}"))?;
    let query = PreparedQuery {
        name: fields.text("Name")?.unwrap_or_default(),
        template: match fields.text("Type")?.as_deref() {
            None => None,
            Some(TEMPLATE) => Some(pattern),
            Some(_) => return Err(Error::bad(format!("the `Type` of a template must be {TEMPLATE}"))),
        },
        service: fields.text("Service")?.ok_or_else(|| Error::bad("`Service` is missing"))?,
        tags: fields.texts("Tags")?,
        only_passing: fields.flag("OnlyPassing")?,
        near: fields.text("Near")?.unwrap_or_default(),
        node_meta: fields.labels("NodeMeta")?,
        service_meta: fields.labels("ServiceMeta")?,
        dns_ttl: fields.span("TTL")?,
    };
    fields.finish(&[IGNORED, &["ID", "Failover", "RemoveEmptyTags"]].concat())?;
    Ok(query)
}

fn describe(id: &Id, query: &PreparedQuery) -> Value {
    let (kind, pattern) = query.template.as_deref().map_or(("", ""), |pattern| (TEMPLATE, pattern));
    json!({
        "ID": id, "Name": query.name, "Session": "", "Token": "", "Template": {"Type": kind, "Regexp": pattern},
        "Service": {
            "Service": query.service, "Tags": query.tags, "OnlyPassing": query.only_passing, "Near": query.near,
            "NodeMeta": query.node_meta, "ServiceMeta": query.service_meta,
        },
        "DNS": {"TTL": query.dns_ttl.map(|ttl| format!("{}s", ttl.0.as_secs())).unwrap_or_default()},
    })
}

fn not_found() -> Error {
    Error::not_found("Query not found")
}

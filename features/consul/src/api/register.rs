//! Changes of the registry: by `/v1/agent` on this node, by `/v1/catalog` on any.

use super::call::{Call, read_body};
use super::error::{Error, Result};
use crate::registrations::fields::Fields;
use crate::registrations::{authorize, definition};
use axum::body::Bytes;
use axum::http::StatusCode;
use regrow_api::access::Target;
use regrow_control::access::REGISTER_SOME;
use regrow_model::registry::{Health, Id};
use regrow_scheduler::registry::{Operation, Request};

pub(super) async fn service(call: Call, body: Bytes) -> Result<()> {
    let (definitions, replace_checks) = (definition::service(&body)?, call.flag("replace-existing-checks")?);
    here(&call, Operation::Register { definitions, host: None, replace_checks }).await
}

pub(super) async fn check(call: Call, body: Bytes) -> Result<()> {
    here(&call, Operation::Register { definitions: definition::check(&body)?, host: None, replace_checks: false }).await
}

pub(super) async fn remove_service(call: Call) -> Result<()> {
    here(&call, Operation::Deregister { id: call.id()?, why: None }).await
}

pub(super) async fn remove_check(call: Call) -> Result<()> {
    here(&call, Operation::DeregisterCheck(call.id()?)).await
}

pub(super) async fn heartbeat(call: Call, status: Health) -> Result<()> {
    let output = call.get("note").unwrap_or_default().to_owned();
    here(&call, Operation::Heartbeat { check: call.id()?, status, output }).await
}

pub(super) async fn update_check(call: Call, request: axum::extract::Request) -> Result<()> {
    call.context.may(&REGISTER_SOME, "PUT", || Target::Named(format!("check/{}", call.subject)))?;
    let mut fields = Fields::parse(&read_body(request).await?)?;
    let (status, output) = (fields.text("Status")?.unwrap_or_default(), fields.text("Output")?.unwrap_or_default());
    here(&call, Operation::Heartbeat { check: call.id()?, status: status.parse()?, output }).await
}

/// Of the endpoint in the path, or else of the node.
pub(super) async fn maintenance(call: Call) -> Result<()> {
    call.get("enable").ok_or_else(|| Error::bad("`enable` is missing"))?;
    let reason = call.flag("enable")?.then(|| call.get("reason").unwrap_or("in maintenance").to_owned());
    let endpoint = (!call.subject.is_empty()).then(|| call.id()).transpose()?;
    here(&call, Operation::Maintenance { endpoint, reason }).await
}

pub(super) async fn in_catalog(call: Call, body: Bytes) -> Result {
    let is_known = |node: &Id| call.catalog().nodes.contains_key(node);
    change(&call, definition::catalog(catalog_fields(&call, &body)?, is_known)?).await?;
    Ok(call.json(true))
}

pub(super) async fn remove_from_catalog(call: Call, body: Bytes) -> Result {
    let mut fields = catalog_fields(&call, &body)?;
    let node = fields.id("Node")?.ok_or_else(|| Error::bad("`Node` is missing"))?;
    let operation = match (fields.id("ServiceID")?, fields.id("CheckID")?) {
        (Some(id), _) => Operation::Deregister { id, why: None },
        (None, Some(id)) => Operation::DeregisterCheck(id),
        (None, None) => {
            // A misspelt `ServiceID` must not remove the whole node.
            fields.finish(&["Address", "WriteRequest", "Token", "Namespace", "Partition"])?;
            Operation::DeregisterNode
        }
    };
    match change(&call, Request { node, operation }).await {
        Ok(()) | Err(Error(StatusCode::NOT_FOUND, _)) => Ok(call.json(true)),
        Err(error) => Err(error),
    }
}

fn catalog_fields(call: &Call, body: &[u8]) -> Result<Fields> {
    let mut fields = Fields::parse(body)?;
    call.check_datacenter(fields.text("Datacenter")?.as_deref())?;
    Ok(fields)
}

async fn here(call: &Call, operation: Operation) -> Result<()> {
    change(call, Request { node: call.consul.registry.node(), operation }).await
}

async fn change(call: &Call, request: Request) -> Result<()> {
    authorize(&call.context, &call.consul.registry, &request).await?;
    Ok(call.consul.registry.change(request).await?)
}

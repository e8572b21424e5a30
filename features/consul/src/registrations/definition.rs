//! Consul's definitions of services: in files, for `/v1/agent`, and for `/v1/catalog`.

use super::check;
use super::fields::{self, Fields};
use regrow_model::registry::{Host, Id, Registration, Weights};
use regrow_scheduler::registry::{Definitions, Operation, Request};
use serde_json::{Map, Value, json};

/// Keys that mean nothing here, and that clients send.
pub(crate) const IGNORED: &[&str] =
    &["token", "namespace", "partition", "datacenter", "create_index", "modify_index", "content_hash", "peer_name"];

/// Settings of Consul's agent that have a `name`, as a service does.
const NAMED_SETTINGS: [&str; 3] = ["watches", "segments", "node_meta"];

/// Reads a service file: its `service`, `services`, `check` and `checks`. Other keys are settings of Consul's agent.
/// The error names the definition and its key.
pub fn file(text: &str) -> Result<Definitions, String> {
    let mut fields = Fields::parse(text.as_bytes())?;
    fields::check_unique_keys(text)?;
    let mut definitions = Definitions::default();
    for mut service in fields.objects(&["service", "services"])? {
        // A file has nobody to hand an error to, so the service is registered without its sidecar, with a warning.
        service.take("connect");
        add_service(&mut definitions, service)?;
    }
    for check in fields.objects(&["check", "checks"])? {
        check::add(&mut definitions, check, check::CheckScope::Alone)?;
    }
    // Ignoring a misspelt `service` would deregister it.
    fields.retain(|key, value| {
        let first = value.get(0).unwrap_or(value);
        key == "name" || ["name", "Name"].iter().any(|name| first.get(name).is_some())
    });
    fields.finish(&NAMED_SETTINGS).map_err(|why| format!("{why}: write {{\"service\": {{\"name\": …}}}}"))?;
    Ok(definitions)
}

/// Reads the body of `/v1/agent/service/register`.
pub(crate) fn service(body: &[u8]) -> Result<Definitions, String> {
    let mut definitions = Definitions::default();
    add_service(&mut definitions, Fields::parse(body)?).map(|()| definitions)
}

/// Reads the body of `/v1/agent/check/register`.
pub(crate) fn check(body: &[u8]) -> Result<Definitions, String> {
    let mut definitions = Definitions::default();
    check::add(&mut definitions, Fields::parse(body)?, check::CheckScope::Alone).map(|()| definitions)
}

/// Reads the body of `/v1/catalog/register`. `is_known`: whether a node exists.
pub(crate) fn catalog(mut fields: Fields, is_known: impl Fn(&Id) -> bool) -> Result<Request, String> {
    let node = fields.id("Node")?.ok_or("`Node` is missing")?;
    let host = match fields.flag("SkipNodeUpdate")? && is_known(&node) {
        true => None,
        false => Some(Host {
            address: fields.host("Address")?.ok_or("`Address` is missing")?,
            tagged_addresses: fields.labels("TaggedAddresses")?,
            meta: fields.labels("NodeMeta")?,
        }),
    };
    let mut definitions = Definitions::default();
    for service in fields.objects(&["Service"])? {
        add_service(&mut definitions, service)?;
    }
    for check in fields.objects(&["Check", "Checks"])? {
        check::add(&mut definitions, check, check::CheckScope::Catalog)?;
    }
    Ok(Request { node, operation: Operation::Register { definitions, host, replace_checks: false } })
}

fn add_service(definitions: &mut Definitions, mut fields: Fields) -> Result<(), String> {
    let service = fields.id("name")?.or(fields.id("service")?).ok_or("a service needs a `name`")?;
    let id = fields.id("id")?.unwrap_or_else(|| service.clone());
    let within = |why: String| format!("service {id}: {why}");
    let checks = fields.objects(&["check", "checks"]).map_err(within)?;
    let registration = registration(service.clone(), fields).map_err(within)?;
    if definitions.endpoints.insert(id.clone(), registration).is_some() {
        return Err(within("it is defined twice: give each its own `id`".to_owned()));
    }
    let is_numbered = checks.len() > 1;
    for (index, check) in checks.into_iter().enumerate() {
        let scope = check::CheckScope::Service { service: &service, id: &id, number: is_numbered.then_some(index + 1) };
        check::add(definitions, check, scope)?;
    }
    Ok(())
}

fn registration(service: Id, mut fields: Fields) -> Result<Registration, String> {
    let (address, port) = address_and_port(&mut fields)?;
    let mut registration = Registration {
        // A server that listens on all addresses is reached at that of its node.
        address: address.filter(|address| address != "0.0.0.0" && address != "::"),
        port,
        tags: fields.texts("tags")?,
        meta: fields.labels("meta")?,
        ..Registration::new(service)
    };
    if registration.tags.iter().any(|tag| tag.contains(char::is_control)) {
        return Err("a tag has a control character".to_owned());
    }
    if let Some(mut weights) = fields.objects(&["weights"])?.pop() {
        let passing = weights.number("passing")?.unwrap_or(1);
        registration.weights = Weights { passing, warning: weights.number("warning")?.unwrap_or(1) };
    }
    let has_mesh =
        |connect: Value| connect.as_object().is_some_and(|it| it.values().any(|it| it.is_object() || it == true));
    if fields.take("kind").is_some() || fields.take("connect").is_some_and(has_mesh) {
        return Err("`connect` and `kind` are for Consul's service mesh, which Regrow does not have".to_owned());
    }
    let extra = [
        ("EnableTagOverride", fields.flag("enable_tag_override")?.then_some(Value::Bool(true))),
        ("TaggedAddresses", fields.typed("tagged_addresses", "an object")?.map(tagged_addresses).transpose()?),
        ("SocketPath", fields.text("socket_path")?.map(Value::String)),
        ("Locality", fields.take("locality").and_then(|it| Fields::of(it).ok()).map(locality).transpose()?),
    ];
    registration.extra = extra.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))).collect();
    fields.finish(IGNORED).map(|()| registration)
}

/// Consul takes any text as an address, so some clients send `HOST:PORT`.
fn address_and_port(fields: &mut Fields) -> Result<(Option<String>, u16), String> {
    let port = fields.number("port")?.unwrap_or(0);
    let Some(address) = fields.text("address")? else { return Ok((None, port)) };
    if let Some(host) = fields::host(&address) {
        return Ok((Some(host), port));
    }
    match address.rsplit_once(':').and_then(|(host, own)| Some((fields::host(host)?, own.parse().ok()?))) {
        Some((host, own)) if port == 0 || port == own => Ok((Some(host), own)),
        Some(_) => Err("`address` has another port than `port`".to_owned()),
        None => Err("`address` must be an IP address or a host name".to_owned()),
    }
}

fn tagged_addresses(all: Map<String, Value>) -> Result<Value, String> {
    let one = |(network, address)| {
        let mut fields = Fields::of(address)?;
        let (address, port) = (fields.host("address")?.unwrap_or_default(), fields.number("port")?.unwrap_or(0));
        Ok::<_, String>((network, json!({"Address": address, "Port": port})))
    };
    all.into_iter().map(one).collect::<Result<Value, String>>().map_err(|why| format!("`tagged_addresses`: {why}"))
}

fn locality(mut fields: Fields) -> Result<Value, String> {
    Ok(json!({"Region": fields.text("region")?.unwrap_or_default(), "Zone": fields.text("zone")?.unwrap_or_default()}))
}

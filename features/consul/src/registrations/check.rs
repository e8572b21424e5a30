//! Consul's definitions of checks. Defaults and least values are Consul's.

use super::definition::IGNORED;
use super::fields::{self, Fields};
use regrow_model::duration::Span;
use regrow_model::limits::CHECK_INTERVAL_MIN;
use regrow_model::registry::{Check, Definition, Health, Id, Probe, TlsHandshake};
use regrow_model::spec::protocol::{Grpc, HttpRequest, Protocol};
use regrow_scheduler::registry::Definitions;
use serde_json::{Value, json};
use std::collections::BTreeMap;

const INTERVAL_MIN: Span = Span::secs(1);
const TIMEOUT: Span = Span::secs(10);
const SCRIPT_TIMEOUT: Span = Span::secs(30);
const DEREGISTER_MIN: Span = Span::secs(60);

/// The kinds that take `"HOST:PORT"`, or an object with `address` and the options that they have in a spec.
const PROTOCOLS: [&str; 6] = ["udp", "dns", "redis", "postgres", "mysql", "galera"];

/// Where a check is defined.
#[derive(Clone, Copy)]
pub(super) enum CheckScope<'a> {
    /// Inside a service; `number` if it has several.
    Service { service: &'a Id, id: &'a Id, number: Option<usize> },
    /// By itself.
    Alone,
    /// In the catalog, where it may be only a status.
    Catalog,
}

/// Reads a check, and adds it to `definitions`.
pub(super) fn add(definitions: &mut Definitions, mut fields: Fields, scope: CheckScope<'_>) -> Result<(), String> {
    let (id, name, endpoint) =
        (fields.id("check_id")?.or(fields.id("id")?), fields.id("name")?, fields.id("service_id")?);
    let (id, name, endpoint) = match scope {
        CheckScope::Service { service, id: endpoint, number } => {
            let number = number.map(|number| format!(":{number}")).unwrap_or_default();
            let name = name.map_or_else(|| format!("Service '{service}' check"), |name| name.to_string());
            (id.map_or_else(|| Id::new(&format!("service:{endpoint}{number}")), Ok)?, name, Some(endpoint.clone()))
        }
        CheckScope::Alone | CheckScope::Catalog => {
            let id = id.or(name.clone()).ok_or("a check needs a `name`")?;
            (id.clone(), name.unwrap_or(id).to_string(), endpoint)
        }
    };
    let check = read(name, fields, scope).map_err(|why| format!("check {id}: {why}"))?;
    match definitions.checks.insert(id.clone(), (endpoint, check)) {
        Some(_) => Err(format!("check {id} is defined twice: give each its own `id`")),
        None => Ok(()),
    }
}

fn read(name: String, mut fields: Fields, scope: CheckScope<'_>) -> Result<Check, String> {
    fields.objects(&["Definition"])?.into_iter().for_each(|definition| fields.merge(definition));
    let check = Check {
        name,
        notes: fields.text("notes")?.unwrap_or_default(),
        status: fields.text("status")?.map_or(Ok(Health::Critical), |status| status.parse())?,
        output: fields.text("output")?.unwrap_or_default(),
        definition: definition(&mut fields)?.map(Box::new),
        file: None,
    };
    fields.finish(&[IGNORED, &["output_max_size", "node", "type", "service_name", "service_tags"]].concat())?;
    match (check.definition.as_deref(), scope) {
        (None, CheckScope::Service { .. } | CheckScope::Alone) => {
            Err("add one of `http`, `tcp`, `grpc`, `args` and `ttl`".into())
        }
        (Some(Definition { probe: Probe::Ttl, .. }), CheckScope::Catalog) => Err("`ttl` needs /v1/agent".into()),
        _ => Ok(check),
    }
}

fn definition(fields: &mut Fields) -> Result<Option<Definition>, String> {
    let mut span = |key| fields.span(key).map(|span| span.filter(|span| !span.0.is_zero()));
    let (ttl, interval, timeout) = (span("ttl")?, span("interval")?, span("timeout")?);
    let deregister_after = span("deregister_critical_service_after")?.map(|after| Span(after.0.max(DEREGISTER_MIN.0)));
    if ttl.is_some_and(|ttl| ttl.0 < CHECK_INTERVAL_MIN) || timeout.is_some_and(|timeout| timeout.0.as_millis() == 0) {
        return Err("`ttl` is below 100ms, or `timeout` below 1ms: write it with a unit, as \"10s\"".to_owned());
    }
    let mut count = |key| fields.number(key).map(|count| count.filter(|count| *count > 0).map(u32::from));
    let (rise, fall) = (count("success_before_passing")?.unwrap_or(1), count("failures_before_critical")?.unwrap_or(1));
    let warn = count("failures_before_warning")?.unwrap_or(fall);
    let mut probes = probes(fields)?.into_iter().chain(ttl.map(|_| Probe::Ttl));
    let Some(probe) = probes.next() else { return Ok(None) };
    if let Some(second) = probes.next() {
        return Err(format!("it is `{}` and `{}` at once: make them two checks", probe.key(), second.key()));
    }
    let interval = match (ttl, interval, &probe) {
        (Some(ttl), ..) => ttl,
        (_, Some(interval), _) => Span(interval.0.max(INTERVAL_MIN.0)),
        (_, _, Probe::Alias { .. } | Probe::Clock(_)) => INTERVAL_MIN,
        _ => return Err("`interval` is missing".to_owned()),
    };
    let timeout = timeout.unwrap_or(if matches!(probe, Probe::Script(_)) { SCRIPT_TIMEOUT } else { TIMEOUT });
    Ok(Some(Definition { probe, interval, timeout, rise, warn, fall, deregister_after }))
}

/// The kinds that the check names.
fn probes(fields: &mut Fields) -> Result<Vec<Probe>, String> {
    let (skip_verify, tls) = (fields.flag("tls_skip_verify")?, fields.flag("grpc_use_tls")?);
    let server_name = fields.text("tls_server_name")?;
    let mut probes = Vec::from_iter(http(fields, skip_verify, server_name.clone())?.map(Probe::Http));
    probes.extend(script(fields)?.map(Probe::Script));
    probes.extend(fields.span("clock")?.map(Probe::Clock));
    if let Some(address) = fields.text("tcp")? {
        let (host, port) = host_and_port("tcp", &address)?;
        let tls = fields.flag("tcp_use_tls")?.then_some(TlsHandshake { skip_verify, server_name });
        probes.push(Probe::Tcp { host, port, tls });
    }
    if let Some(target) = fields.text("grpc")? {
        let (address, service) = target.split_once('/').unwrap_or((&target, ""));
        let (host, port) = host_and_port("grpc", address)?;
        let protocol = Protocol::Grpc(Grpc { service: service.to_owned(), tls, skip_verify });
        probes.push(Probe::Protocol { host, port, protocol });
    }
    for key in PROTOCOLS {
        probes.extend(fields.take(key).map(|value| protocol(key, value)).transpose()?);
    }
    let (node, endpoint) = (fields.id("alias_node")?, fields.id("alias_service")?);
    if node.is_some() || endpoint.is_some() {
        probes.push(Probe::Alias { node, endpoint });
    }
    Ok(probes)
}

fn http(fields: &mut Fields, skip_verify: bool, server_name: Option<String>) -> Result<Option<HttpRequest>, String> {
    let headers: Option<BTreeMap<String, Vec<String>>> = fields.typed("header", "an object of lists of strings")?;
    let each = |(name, values): (String, Vec<String>)| values.into_iter().map(move |value| (name.clone(), value));
    let request = HttpRequest {
        url: fields.text("http")?.unwrap_or_default(),
        method: fields.text("method")?.unwrap_or_else(|| "GET".to_owned()),
        headers: headers.into_iter().flatten().flat_map(each).collect(),
        body: fields.text("body")?.unwrap_or_default(),
        skip_verify,
        server_name,
        follow_redirects: !fields.flag("disable_redirects")?,
    };
    match request.url.split_once("://").map(|(scheme, rest)| (scheme.to_ascii_lowercase(), rest)) {
        None if request.url.is_empty() => Ok(None),
        Some((scheme, rest)) if scheme == "http" || scheme == "https" => {
            Ok(Some(HttpRequest { url: format!("{scheme}://{rest}"), ..request }))
        }
        _ => Err("`http` must be an http:// or https:// URL".to_owned()),
    }
}

/// `args`, or the older `script` for a shell; in a container if one is named.
fn script(fields: &mut Fields) -> Result<Option<Vec<String>>, String> {
    let shell = fields.text("shell")?.unwrap_or_else(|| "/bin/sh".to_owned());
    let args = Some([fields.texts("args")?, fields.texts("script_args")?].concat()).filter(|args| !args.is_empty());
    let command = args.or(fields.text("script")?.map(|line| vec![shell, "-c".to_owned(), line]));
    let docker = fields.text("docker_container_id")?.map(|id| ["docker", "exec", "--", &id].map(str::to_owned));
    Ok(command.map(|command| docker.into_iter().flatten().chain(command).collect()))
}

fn protocol(key: &str, value: Value) -> Result<Probe, String> {
    let (address, options) = match value {
        Value::Object(mut options) => (options.remove("address").unwrap_or_default(), options),
        address => (address, Default::default()),
    };
    if options.get("password").is_some_and(|password| !password.is_object()) {
        return Err(format!("`{key}`: `password` must say where it is, as {{\"file\": \"/etc/db.password\"}}"));
    }
    let (host, port) = host_and_port(key, address.as_str().unwrap_or_default())?;
    let protocol: Protocol = serde_json::from_value(json!({key: options})).map_err(|why| format!("`{key}`: {why}"))?;
    protocol.validate().map_err(|why| format!("`{key}`: {why}"))?;
    Ok(Probe::Protocol { host, port, protocol })
}

fn host_and_port(key: &str, address: &str) -> Result<(String, u16), String> {
    let read = address.rsplit_once(':').and_then(|(host, port)| {
        Some((fields::host(if host.is_empty() { "localhost" } else { host })?, port.parse().ok()?))
    });
    read.ok_or_else(|| format!("`{key}` needs an address as HOST:PORT"))
}

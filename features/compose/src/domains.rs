//! The services that get the domains of an app.

use crate::node::Node;
use crate::project::Project;
use crate::{App, Error};
use regrow_model::Domain;
use regrow_model::spec::ExtraPort;
use serde_json::Value;
use std::collections::BTreeMap;

/// Ports that speak no plain HTTP: SSH, SMTP, DNS, HTTPS, SQL Server, MySQL, PostgreSQL, AMQP, Redis, Kafka, memcached, Minecraft,
/// MongoDB and MySQL X.
const NOT_HTTP: [u64; 14] = [22, 25, 53, 443, 1433, 3306, 5432, 5672, 6379, 9092, 11211, 25565, 27017, 33060];
/// Words in the names of services that visitors come to, the likeliest last.
const FRONTS: [&str; 13] =
    ["grafana", "kibana", "api", "app", "ui", "client", "www", "web", "frontend", "proxy", "caddy", "traefik", "nginx"];
/// Images for developers and operators, which are never chosen from among several services.
const TOOLS: [&str; 8] =
    ["adminer", "phpmyadmin", "pgadmin", "mongo-express", "mailhog", "mailpit", "maildev", "flower"];

/// The domains of one service, and the port that they lead to.
pub(crate) struct Site {
    pub(crate) port: u64,
    pub(crate) domains: Vec<Domain>,
}

/// A service with the name of its group.
type Service<'a> = &'a (String, &'a Node);

/// By group. A service that no flag names keeps its domains.
pub(crate) fn assign(project: &Project<'_>, app: &App<'_>, spec: &Value) -> Result<BTreeMap<String, Site>, Error> {
    let with_group = |group: &str| project.services.iter().find(|(name, _)| name == group);
    let default = || match Vec::from_iter(app.current_domains.keys().filter_map(|group| with_group(group)))[..] {
        [only] if http_port(only, spec).is_some() => Ok(only),
        [only] => guess(project, spec).or(Ok(only)),
        _ => guess(project, spec),
    };
    let mut assigned: Vec<(Service<'_>, &Domain)> = Vec::new();
    for (named, domain) in &app.domains {
        let service = match named {
            Some(key) => {
                let found = project.services.iter().find(|(_, service)| service.key == *key);
                found.ok_or_else(|| Error::invalid("--domain", format!("there is no active service `{key}`")))?
            }
            None => default()?,
        };
        assigned.push((service, domain));
    }
    let given = assigned.clone();
    for (group, domains) in &app.current_domains {
        let service = match with_group(group).filter(|service| http_port(service, spec).is_some()) {
            Some(service) => service,
            // The only site has moved to another service.
            None if app.current_domains.len() == 1 && given.is_empty() => guess(project, spec)?,
            None => continue,
        };
        let is_replaced = |domain: &Domain| given.iter().any(|(other, moved)| other.0 == service.0 || *moved == domain);
        assigned.extend(domains.iter().filter(|domain| !is_replaced(domain)).map(|domain| (service, domain)));
    }
    let mut sites = BTreeMap::new();
    for (service @ (group, node), domain) in assigned {
        let port = http_port(service, spec)
            .ok_or_else(|| node.invalid("a domain needs its port for HTTP in `ports` or `expose`"))?;
        sites.entry(group.clone()).or_insert(Site { port, domains: Vec::new() }).domains.push(domain.clone());
    }
    Ok(sites)
}

/// The TCP ports inside the container.
pub(crate) fn published(group: &Value) -> impl Iterator<Item = u64> {
    let extra = group["extra_ports"].as_array().into_iter().flatten();
    let extra = extra.filter_map(|port| serde_json::from_value::<ExtraPort>(port.clone()).ok());
    group["port"].as_u64().into_iter().chain(extra.filter(|port| !port.udp).map(|port| port.inside.into()))
}

fn guess<'a>(project: &'a Project<'_>, spec: &Value) -> Result<Service<'a>, Error> {
    let candidates = Vec::from_iter(project.services.iter().filter(|service| http_port(service, spec).is_some()));
    let is_tool = |(_, node): &Service<'_>| {
        TOOLS.iter().any(|tool| node.key.contains(tool) || node.text("image").is_some_and(|image| image.contains(tool)))
    };
    let is_called = |node: &Node| {
        candidates
            .iter()
            .filter(|other| !is_tool(other))
            .any(|(_, other)| other.names("depends_on").iter().any(|(name, _)| *name == node.key))
    };
    let rank = |(group, node): Service<'_>| {
        let group = &spec["groups"][group];
        let by_name = FRONTS.iter().rposition(|front| node.key.split(['-', '_']).any(|word| word == *front));
        (!group["port"].is_null(), !is_called(node), group["host_port"] == 80, by_name, node.get("build").is_some())
    };
    let web = project.services.iter().find(|(_, node)| node.key == "web");
    let mut ranked = Vec::from_iter(
        candidates.iter().copied().filter(|service| !is_tool(service) || candidates.len() == 1 && web.is_none()),
    );
    ranked.sort_by_cached_key(|service| std::cmp::Reverse(rank(service)));
    let is_proxy_of_web = |(_, node): Service<'_>| node.names("depends_on").iter().any(|(name, _)| *name == "web");
    match (web, &ranked[..]) {
        (Some(web), [first, ..]) if is_proxy_of_web(first) && !rank(web).0 => Ok(first),
        (Some(web), _) => Ok(web),
        (None, [only]) => Ok(only),
        (None, [first, second, ..]) if rank(first) > rank(second) => Ok(first),
        (None, _) if candidates.is_empty() => {
            Err(Error::invalid("services", "a domain needs a service with a port for HTTP in `ports` or `expose`"))
        }
        (None, _) => {
            let keys = Vec::from_iter(candidates.iter().map(|(_, node)| node.key.as_str())).join(", ");
            Err(Error::invalid(
                "services",
                format!("{keys} have ports for HTTP; choose one with `--domain SERVICE=DOMAIN`"),
            ))
        }
    }
}

fn http_port((group, node): Service<'_>, spec: &Value) -> Option<u64> {
    let exposed = node.list("expose").iter().filter_map(|port| port.as_text()?.trim_end_matches("/tcp").parse().ok());
    published(&spec["groups"][group]).chain(exposed).find(|port| !NOT_HTTP.contains(port))
}

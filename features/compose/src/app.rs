//! The differences for `regrow deploy`, which builds the images and keeps passwords out of the spec.

use crate::node::Node;
use crate::project::Project;
use crate::{Error, Variables};
use regrow_model::deploy::join;
use regrow_model::{Domain, Name};
use serde_json::{Value, json};

/// A variable with one of these in its name is taken for a password.
const PASSWORD_WORDS: [&str; 4] = ["PASS", "SECRET", "TOKEN", "KEY"];

/// The keys whose values would show in plans and in the list of processes.
const VISIBLE: [&str; 4] = ["command", "entrypoint", "healthcheck.test", "labels"];

/// The settings of an app that a Compose file cannot have.
pub struct App<'a> {
    /// For the service `web`, or the only one with a port.
    pub domains: &'a [Domain],
    /// It runs beside another app from the same file, which has the fixed ports of the node.
    pub is_copy: bool,
}

/// `image` for a service with `build`.
pub(crate) fn image(build: &Node) -> Result<String, Error> {
    let context = build.as_text().or(build.text("context")).unwrap_or(".");
    let is_known = |key: &&Node| key.key == "context" || key.key == "dockerfile" && key.as_text() == Some("Dockerfile");
    if let Some(other) = build.entries().iter().find(|key| !is_known(key)) {
        return Err(
            other.invalid("only the `Dockerfile` of `context` is built; write this into it, or name a pushed `image`")
        );
    }
    match join("", context).filter(|_| !context.contains(':')) {
        Some(folder) if folder.is_empty() => Ok(".".to_owned()),
        Some(folder) => Ok(format!("./{folder}")),
        None => Err(build.invalid("the context must be in the app's folder")),
    }
}

/// Keeps the value of a variable as a secret, and returns what the spec says in its place.
pub(crate) fn secret(project: &Project<'_>, service: &Node, variable: &str, value: &str) -> Result<Value, Error> {
    let name = format!("{}-{}-{variable}", project.name, service.key).to_ascii_lowercase().replace('.', "_");
    let name = Name::new(&name).map_err(|error| service.invalid(&format!("{variable} needs a secret, and {error}")))?;
    match project.secrets.borrow_mut().insert(name.clone(), value.to_owned()) {
        Some(other) if other != value => {
            Err(service.invalid(&format!("two variables would become the secret `{name}`")))
        }
        Some(_) | None => Ok(json!({"secret": name})),
    }
}

pub(crate) fn complete(project: &Project<'_>, app: &App<'_>, spec: &mut Value) -> Result<(), Error> {
    check_passwords(project)?;
    let web = if app.domains.is_empty() { None } else { Some(web(project)?) };
    for (name, service) in &project.services {
        let (group, is_web) = (&mut spec["groups"][name], web == Some(name));
        // With a free port, a new instance can start before the old one stops.
        if is_web || app.is_copy {
            ["host_port", "host_address", "extra_ports"].into_iter().for_each(|key| group[key] = Value::Null);
        }
        if is_web {
            let exposed = service.list("expose").iter().find_map(|port| port.as_text()?.parse::<u16>().ok());
            let port = group["port"].as_u64().or(exposed.map(u64::from));
            group["port"] =
                json!(port.ok_or_else(|| service.invalid("a domain needs its port in `ports` or `expose`"))?);
            group["domain"] = json!(app.domains);
        }
        if project.services.len() == 1 {
            group["placement"]["nodes"] = Value::Null;
        }
    }
    Ok(())
}

fn web<'a>(project: &'a Project<'_>) -> Result<&'a String, Error> {
    let has_port = |service: &Node| service.get("ports").or(service.get("expose")).is_some();
    let servers: Vec<_> = project.services.iter().filter(|(_, service)| has_port(service)).collect();
    let web = project.services.iter().find(|(_, service)| service.key == "web");
    let only = servers.first().copied().filter(|_| servers.len() == 1);
    let why = "a domain needs a service named `web`, or only one with `ports` or `expose`";
    web.or(only).map(|(name, _)| name).ok_or_else(|| Error::invalid("services", why))
}

fn check_passwords(project: &Project<'_>) -> Result<(), Error> {
    let is_password = |name: &str| PASSWORD_WORDS.iter().any(|word| name.to_ascii_uppercase().contains(word));
    let others: Variables = project.variables.clone().into_iter().filter(|(name, _)| !is_password(name)).collect();
    let mut visible =
        project.services.iter().flat_map(|(_, service)| VISIBLE.iter().filter_map(|key| service.get(key)));
    visible.find(|node| node.needs_more_than(&others)).map_or(Ok(()), |node| {
        Err(node.invalid(
            "a password would show in plans and process lists; give it in `environment`, and let a shell read it as `$$NAME`",
        ))
    })
}

//! The differences for `regrow deploy`, which builds the images and keeps passwords out of the spec.

use crate::domains::{self, published};
use crate::dotenv::is_password;
use crate::node::Node;
use crate::project::Project;
use crate::{Error, Severity, Variables, volumes};
use regrow_model::Domain;
use regrow_model::duration::Span;
use regrow_model::spec::TimeLimit;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The keys whose values would show in plans and in the list of processes.
const VISIBLE: [&str; 4] = ["command", "entrypoint", "healthcheck.test", "labels"];

const LESS_OPEN: &str = "This is published only at the node's address, which is 127.0.0.1 on a single machine and the private \
                         one in a private network. To open it to everybody, write `0.0.0.0:HOST:INSIDE`.";

/// The settings of an app that a Compose file cannot have.
#[derive(Default)]
pub struct App<'a> {
    /// Each with its service; `None`: the one that visitors come to.
    pub domains: Vec<(Option<String>, Domain)>,
    /// The domains that it has now, by group.
    pub current_domains: BTreeMap<String, Vec<Domain>>,
    /// The groups that it has now. They stay if no profile is named, so that a forgotten flag removes no service.
    pub current_groups: BTreeSet<String>,
    /// The files that override the first.
    pub overrides: Vec<&'a str>,
    /// The paths in its folder that have its data now.
    pub current_data: Vec<String>,
    /// The paths in its containers that are volumes now.
    pub current_volumes: Vec<String>,
    /// The paths of the files in its release.
    pub shipped: BTreeSet<String>,
    /// Its name as a copy: it runs beside another app from the same file, which has the fixed ports of the node.
    pub copy: Option<&'a str>,
    /// The caller sets [`crate::Translation::secrets`]. A deploy from git uses only their names.
    pub sets_secrets: bool,
    /// Its containers reach each other on any node, without publishing a port.
    pub may_spread: bool,
}

pub(crate) fn complete(project: &Project<'_>, app: &App<'_>, spec: &mut Value) -> Result<(), Error> {
    check_passwords(project)?;
    let sites = domains::assign(project, app, spec)?;
    if app.copy.is_some() && sites.len() > 1 {
        return Err(Error::invalid("--domain", "a copy can have domains for only one service"));
    }
    for (name, service) in &project.services {
        let group = &mut spec["groups"][name];
        crate::app_mounts::adapt(project, app, service, group);
        crate::databases::keep_data(project, app, name, &service.key, group);
        let port = sites.get(name).map(|site| site.port);
        if let Some(port) = port {
            if let Some(ports) = service.get("ports").filter(|_| published(group).any(|other| other != port)) {
                let advice =
                    format!("The domain leads to port {port}, and the service's other ports are not published.");
                ports.note(Severity::Lost, &advice);
            }
            group["port"] = json!(port);
            group["domain"] = json!(sites[name].domains);
        }
        allow_initialisation(group);
        // With a free port, a new instance can start before the old one stops.
        if port.is_some() || app.copy.is_some() {
            ["host_port", "host_address", "extra_ports"].into_iter().for_each(|key| group[key] = Value::Null);
        }
        let is_narrowed = !group["host_port"].is_null() || group["extra_ports"].get(0).is_some();
        if let Some(ports) = service.get("ports").filter(|_| is_narrowed && group["host_address"].is_null()) {
            ports.note(Severity::Lost, LESS_OPEN);
        }
        if project.services.len() == 1 {
            group["placement"]["nodes"] = Value::Null;
        }
        // With a TCP check alone, the image's `HEALTHCHECK` would count.
        if port.is_some() && service.get("healthcheck").is_some_and(crate::health::is_disabled) {
            group["service"] = json!(name);
            spec["services"][name] = json!({"checks": [{"tcp": true}, {"process": true}]});
        }
    }
    let can_move = |(name, _): &(String, &Node)| can_move(&spec["groups"][name]);
    if app.may_spread && project.services.len() > 1 && project.services.iter().any(can_move) {
        project.services.iter().for_each(|(name, _)| spread(name, spec));
    }
    Ok(())
}

/// The volumes and networks whose names the file gives in full.
pub(crate) fn external_names(project: &Project<'_>, spec: &Value) -> Vec<String> {
    let mut names = Vec::new();
    for (name, _) in &project.services {
        let group = &spec["groups"][name];
        names.extend(volumes::of_group(group).filter(|volume| !volume.is_path()).map(|volume| volume.source));
        names.extend(group["networks"].as_array().into_iter().flatten().filter_map(Value::as_str).map(str::to_owned));
    }
    names.retain(|name| name != "host" && !name.starts_with(&format!("{}_", project.name)));
    names.sort();
    names.dedup();
    names
}

/// Notes the volumes that can start empty where Compose would have found data.
pub(crate) fn note_empty_volumes(project: &Project<'_>, name_in_compose: Option<&str>) {
    let other_name = name_in_compose.filter(|name| *name != project.name);
    let volumes = project.root.get("volumes").into_iter().flat_map(Node::entries);
    for volume in volumes.filter(|volume| !volume.is_unread()) {
        if volume.text("external.name").is_some() || volume.flag("external") == Some(true) {
            volume.note(
                Severity::Lost,
                "If this external volume is not on the node at the first start, it is created empty.",
            );
        } else if let Some(other) = other_name.filter(|_| volume.get("name").is_none()) {
            let advice = format!(
                "The name of this volume begins with `{}_`. To use the data that Compose has in `{other}_…`, give it a `name`.",
                project.name
            );
            volume.note(Severity::Lost, &advice);
        }
    }
}

/// Gives a database the time to initialise that a spec without `health_within` would give it.
fn allow_initialisation(group: &mut Value) {
    let is_database = group["domain"].is_null() && volumes::of_group(group).any(|volume| volume.is_data());
    let within = serde_json::from_value::<Span>(group["update"]["health_within"].clone());
    if is_database && within.is_ok_and(|within| within.0 < TimeLimit::HealthWithin.with_data()) {
        group["update"]["health_within"] = json!(Span(TimeLimit::HealthWithin.with_data()));
    }
}

/// Whether a group mounts nothing that only one node has.
fn can_move(group: &Value) -> bool {
    volumes::of_group(group).all(|volume| volume.read_only && volume.source.starts_with('.'))
}

/// Lets a group run on any node if it can. Its name leads there because it is a service.
fn spread(name: &str, spec: &mut Value) {
    let group = &mut spec["groups"][name];
    if can_move(group) {
        group["placement"]["nodes"] = Value::Null;
    }
    if ["service", "domain", "once"].into_iter().all(|key| group[key].is_null()) {
        group["service"] = json!(name);
        spec["services"][name] = json!({"checks": [{"process": true}]});
    }
}

fn check_passwords(project: &Project<'_>) -> Result<(), Error> {
    let others: Variables = project.variables.clone().into_iter().filter(|(name, _)| !is_password(name)).collect();
    let mut visible =
        project.services.iter().flat_map(|(_, service)| VISIBLE.iter().filter_map(|key| service.get(key)));
    visible.find(|node| node.needs_more_than(&others)).map_or(Ok(()), |node| {
        Err(node.invalid(
            "a password would show in plans and process lists; give it in `environment`, and let a shell read it as `$$NAME`",
        ))
    })
}

//! One service of Compose as a group.

use crate::node::Node;
use crate::project::Project;
use crate::{Error, Severity, backups, command, environment, image_build, limits, networks, ports, settings, volumes};
use regrow_model::duration::Span;
use regrow_model::spec::{ImageBuild, ImageSource, Stop};
use serde_json::{Value, json};

const COMPLETED: &str = "service_completed_successfully";
/// The beginnings of words in the names of services that run once.
const TASK_WORDS: [&str; 6] = ["migrat", "init", "setup", "seed", "create", "bootstrap"];

pub(crate) fn translate(project: &Project<'_>, name: &str, service: &Node) -> Result<Value, Error> {
    let (image, build) = image(project, service)?;
    // The nulls fix the order of keys that are set later.
    let mut group = json!({
        "provider": "docker",
        "image": image,
        "build": build,
        "pull": project.is_app.then(|| service.parse("pull_policy", pulls_always)).flatten().filter(|pulls| *pulls),
        "service": null,
        "size": null,
        "once": null,
        "placement": null,
        "entrypoint": command::entrypoint(service)?,
        "command": command::words(service, "command")?,
        "directory": service.text("working_dir"),
        "user": service.text("user"),
        "init": service.flag("init").filter(|init| *init),
        "tty": service.flag("tty").filter(|tty| *tty),
        "environment": environment::variables(project, service)?,
    });
    size(project, service, &mut group);
    ports::translate(service, &mut group);
    group["volumes"] = json!(volumes::translate(project, name, service));
    let networks = networks::translate(project, service);
    group["networks"] = json!(networks);
    if !networks.is_empty() && networks != ["host"] {
        group["aliases"] = json!(networks::aliases(project, name, service));
    }
    group["labels"] = environment::labels(service);
    group["limits"] = limits::translate(service);
    settings::translate(service, &mut group);
    group["after"] = json!(after(project, service));
    group["stop"] = stop(service);
    backups::translate(service, &mut group);
    Ok(group)
}

fn image(project: &Project<'_>, service: &Node) -> Result<(String, ImageBuild), Error> {
    let built = |build| {
        let ImageSource { folder, build } = image_build::translate(project, build)?;
        Ok((if folder.is_empty() { ".".to_owned() } else { format!("./{folder}") }, build))
    };
    let named = service.text("image");
    if let Some(build) = service.get("build") {
        if project.is_app {
            return built(build);
        }
        build.lose(
            "Regrow does not build images. With the group's `image`, run `docker build -t IMAGE FOLDER` \
             (or `docker compose build`) and `regrow image push IMAGE`.",
        );
    }
    // Compose gives a build the name in `image`, by which other services use it.
    let is_same = |other: &&Node| other.text("image").map(untagged) == named.map(untagged);
    let shared = project.services.iter().map(|(_, other)| *other).filter(is_same).find_map(|other| other.get("build"));
    if let Some(build) = shared.filter(|_| project.is_app) {
        return built(build);
    }
    let name = named.map_or_else(|| format!("{}-{}", project.name, service.key.to_lowercase()), str::to_owned);
    Ok((name, ImageBuild::default()))
}

fn pulls_always(policy: &str) -> Option<bool> {
    ["always", "missing", "if_not_present", "build"].contains(&policy).then_some(policy == "always")
}

fn untagged(image: &str) -> &str {
    image.trim_suffix(":latest")
}

fn size(project: &Project<'_>, service: &Node, group: &mut Value) {
    let replicas = service.number("deploy.replicas").or(service.number("scale"));
    service.accept("deploy.mode", "replicated");
    let is_global = service.parse("deploy.mode", |mode| (mode == "global").then_some(())).is_some();
    if project.awaits(service, COMPLETED) {
        service.accept("restart", "no");
        group["once"] = json!(true);
        return;
    }
    if runs_once(project, service) {
        let advice = "This seems to run once, and Regrow would restart it for ever, so its group has `size: 0`. Run it \
                      with `docker compose run --rm SERVICE` or as a job. If it should keep running, raise `size`.";
        service.note(Severity::Lost, advice);
        group["size"] = json!(0);
        return;
    }
    if restarts_always(service) != Some(true) {
        service.differs("Regrow restarts a container after every exit. If this one should run once, make it a job.");
    }
    if is_global {
        group["placement"]["per_node"] = json!(1);
    } else {
        group["size"] = json!(replicas.filter(|replicas| *replicas != 1));
    }
}

/// Servers and workers often have `restart: on-failure` too. Ports, health checks and names tell them apart from tasks.
fn runs_once(project: &Project<'_>, service: &Node) -> bool {
    let is_server = ["ports", "expose", "healthcheck.test"].into_iter().any(|key| service.get(key).is_some())
        || project.awaits(service, "service_healthy");
    let policy = ["deploy.restart_policy.condition", "restart"]
        .into_iter()
        .find_map(|key| service.parse(key, |policy| policy.starts_with("on-failure").then_some(())));
    let is_named_as_task =
        service.key.split(['-', '_']).any(|word| TASK_WORDS.iter().any(|start| word.starts_with(start)));
    let is_worker = project.is_app && policy.is_some() && !is_named_as_task;
    (restarts_always(service) == Some(false) && !is_server && !is_worker)
        || service.parse("deploy.mode", |mode| mode.ends_with("-job").then_some(())).is_some()
}

/// `None`: the file has no restart policy.
fn restarts_always(service: &Node) -> Option<bool> {
    let is_always = |policy: &str| match policy.split(':').next()? {
        "always" | "unless-stopped" | "any" => Some(true),
        "no" | "false" | "none" | "on-failure" => Some(false),
        _ => None,
    };
    service.parse("deploy.restart_policy.condition", is_always).or(service.parse("restart", is_always))
}

fn after(project: &Project<'_>, service: &Node) -> Vec<String> {
    let mut after = Vec::new();
    let mut needed = service.names("depends_on");
    for (name, _, node) in networks::links(service) {
        if project.services.iter().any(|(_, other)| other.key == name && other.text("network_mode") == Some("host")) {
            node.note(
                Severity::Lost,
                "A service on the host's network has no name. Add one to `extra_hosts`, with `host-gateway`.",
            );
        }
        if needed.iter().all(|(other, _)| *other != name) {
            needed.push((name, node));
        }
    }
    for (name, node) in needed {
        node.accept("restart", "false");
        let is_required = node.flag("required") != Some(false);
        match project.services.iter().find(|(_, other)| other.key == name) {
            None if !is_required => node.skip(),
            None => node.lose("The service that this names is not imported. Import it too, or start it first."),
            Some((group, other)) if project.awaits(other, COMPLETED) => after.push(format!("group/{group}")),
            Some((_, other)) if runs_once(project, other) => {
                node.lose("The group does not wait for a service that runs once. Run that service before you apply.");
            }
            Some((group, other)) => {
                let needs_health = node.text("condition") == Some("service_healthy") && is_required;
                if !needs_health && (other.get("healthcheck").is_some() || project.awaits(other, "service_healthy")) {
                    node.differs("`after` waits until the other group is healthy. Remove it if that is too late.");
                }
                after.push(format!("group/{group}"));
            }
        }
    }
    after
}

fn stop(service: &Node) -> Value {
    let default = Stop::default();
    let signal = service.parse("stop_signal", |signal| {
        let name = signal.to_ascii_uppercase().trim_start_matches("SIG").to_owned();
        (name.starts_with(char::is_alphabetic) && !name.starts_with("RT")).then_some(name)
    });
    json!({
        "signal": signal.filter(|signal| *signal != default.signal),
        "grace": service.duration("stop_grace_period").map(Span),
    })
}

//! Finds the socket of this machine's container engine, as Docker's own command does.
//!
//! Source: Docker's "Docker contexts" and "Rootless mode", and podman-system-service(1).

use crate::error::error;
use regrow_model::observed::{WorldError, WorldErrorKind};
use serde_json::Value;
use std::path::{Path, PathBuf};

const DOCKER: &str = "/var/run/docker.sock";
const PODMAN: &str = "/run/podman/podman.sock";

type Variables<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Errors: `Refused`, the engine that is named is on another machine, or its context does not exist.
pub(super) fn find() -> Result<PathBuf, WorldError> {
    let variable = |name: &str| match name {
        // A service of systemd has no such variable.
        "HOME" => std::env::home_dir()?.into_os_string().into_string().ok(),
        _ => std::env::var(name).ok().filter(|value| !value.is_empty()),
    };
    let named = named(&variable).map_err(|why| error(WorldErrorKind::Refused, why))?;
    Ok(named.unwrap_or_else(|| usual(variable("XDG_RUNTIME_DIR"))))
}

/// The one that a variable or the current context names.
fn named(variable: Variables<'_>) -> Result<Option<PathBuf>, String> {
    if let Some(host) = variable("DOCKER_HOST") {
        return local("DOCKER_HOST", &host).map(Some);
    }
    let home = || Some(Path::new(&variable("HOME")?).join(".docker"));
    let folder = variable("DOCKER_CONFIG").map(PathBuf::from).or_else(home).unwrap_or_default();
    let current = || Some(json(&folder.join("config.json"))?["currentContext"].as_str()?.to_owned());
    match variable("DOCKER_CONTEXT").or_else(current).filter(|name| !name.is_empty() && name != "default") {
        Some(name) => local(&format!("the engine of Docker's context `{name}`"), &context(&folder, &name)?).map(Some),
        None => variable("CONTAINER_HOST").map(|host| local("CONTAINER_HOST", &host)).transpose(),
    }
}

fn context(folder: &Path, name: &str) -> Result<String, String> {
    let all = std::fs::read_dir(folder.join("contexts/meta")).into_iter().flatten().flatten();
    let found = all.filter_map(|entry| json(&entry.path().join("meta.json"))).find(|context| context["Name"] == name);
    let host = found.and_then(|context| Some(context["Endpoints"]["docker"]["Host"].as_str()?.to_owned()));
    host.ok_or_else(|| format!("Docker's context `{name}` is not in {}: see `docker context ls`", folder.display()))
}

fn local(source: &str, host: &str) -> Result<PathBuf, String> {
    match host.strip_prefix("unix://") {
        Some("") => Ok(DOCKER.into()),
        Some(path) => Ok(path.into()),
        None => {
            // The rest can have a password.
            let scheme = host.split_once("://").map_or("tcp", |(scheme, _)| scheme);
            Err(format!(
                "{source} is {scheme}://…: containers run on the agent's own node, so set DOCKER_HOST=unix://PATH"
            ))
        }
    }
}

/// The first that this user may write to: Docker's, a rootless Docker's, Podman's.
fn usual(runtime_folder: Option<String>) -> PathBuf {
    let user = rustix::process::geteuid();
    let own = PathBuf::from(runtime_folder.unwrap_or_else(|| format!("/run/user/{}", user.as_raw())));
    let all = [DOCKER.into(), own.join("docker.sock"), PODMAN.into(), own.join("podman/podman.sock")];
    all.into_iter().find(|path| rustix::fs::access(path, rustix::fs::Access::WRITE_OK).is_ok()).unwrap_or(DOCKER.into())
}

fn json(path: &Path) -> Option<Value> {
    serde_json::from_str(&regrow_text::read(path).ok()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_variable_comes_before_the_current_context() {
        let folder = tempfile::tempdir().expect("a folder");
        for (name, host) in [("rootless", "unix:///own.sock"), ("far", "ssh://me:password@far")] {
            let meta = folder.path().join("contexts/meta").join(name);
            std::fs::create_dir_all(&meta).expect("created");
            let context = serde_json::json!({"Name": name, "Endpoints": {"docker": {"Host": host}}});
            std::fs::write(meta.join("meta.json"), context.to_string()).expect("written");
        }
        std::fs::write(folder.path().join("config.json"), r#"{"currentContext": "rootless"}"#).expect("written");
        let with = |set: &str, value: &str| {
            named(&|name| match name {
                "DOCKER_CONFIG" => Some(folder.path().display().to_string()),
                _ => (name == set).then(|| value.to_owned()),
            })
        };
        assert_eq!(with("", ""), Ok(Some("/own.sock".into())));
        assert_eq!(with("DOCKER_HOST", "unix:///other.sock"), Ok(Some("/other.sock".into())));
        assert_eq!(with("DOCKER_CONTEXT", "default"), Ok(None));
        assert!(
            with("DOCKER_CONTEXT", "far")
                .is_err_and(|why| why.contains("`far` is ssh://…") && !why.contains("password"))
        );
        assert!(with("DOCKER_CONTEXT", "gone").is_err_and(|why| why.contains("docker context ls")));
    }
}

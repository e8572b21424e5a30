//! The spec of an app that has only a Procfile or a Dockerfile.

use regrow_model::app::SandboxChoice;
use regrow_model::container::can_hold_state;
use regrow_model::spec::{ImageBuild, Update};
use regrow_model::{Domain, Name};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::time::Duration;

/// An app with this variable is taken to use a database server, also if its code names an SQLite file.
pub(crate) const DATABASE_URL: &str = "DATABASE_URL";

/// One of them survives the loss of a node.
const WEB_SIZE: u32 = 2;
/// The port of an image that exposes none. It is also in the variable `PORT`.
const PORT: u16 = 8080;

/// The settings of a running app that its next release keeps, because no file has them.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct Settings {
    /// By group.
    pub sizes: BTreeMap<String, u32>,
    /// By route.
    pub domains: BTreeMap<String, Vec<Domain>>,
    /// The node for containers that reach each other by name: where the app has its data, else where it runs.
    #[serde(default)]
    pub node: Option<Name>,
    /// Whether it has Docker networks, as an app from a Compose file does.
    #[serde(default)]
    pub has_networks: bool,
    /// The cluster has a private network, through which containers reach each other on any node.
    #[serde(default)]
    pub is_private: bool,
    /// It runs, and all its groups are tied to nodes.
    #[serde(default)]
    pub is_pinned: bool,
    /// The `--env-file` with which its Compose file was last deployed.
    #[serde(default)]
    pub env_file: Option<String>,
    /// It has a release.
    #[serde(default)]
    pub is_released: bool,
    /// Its `data` and the mounts that it writes to, as paths in its folder.
    #[serde(default)]
    pub data: Vec<String>,
    /// The paths in its containers that are Docker's volumes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub volumes: Vec<String>,
    /// It has the variable `DATABASE_URL`.
    #[serde(default)]
    pub has_database_url: bool,
    /// Whether it runs in a sandbox, unless its spec says so.
    #[serde(default)]
    pub sandbox: SandboxChoice,
    /// The user of the agents, if none of them is root. The app then gets no sandbox.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rootless_user: Option<String>,
    /// It is built on the machine that deploys it, unless a flag or its spec names the place.
    #[serde(default)]
    pub builds_locally: bool,
    /// Compose's override file is read only if `--file` names it.
    #[serde(default)]
    pub skips_compose_override: bool,
}

/// Why a Procfile gives no spec.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say what the variants are")]
pub enum ProcfileError {
    #[error("the Procfile has no process that keeps running")]
    NoService,
    #[error("--domain needs a line `web: COMMAND` in the Procfile")]
    NoWeb,
}

/// The image of an app that has only a Dockerfile. Its spec is derived from these settings.
pub struct DockerfileImage<'a> {
    /// The settings of its build.
    pub build: &'a ImageBuild,
    /// The TCP ports of its `EXPOSE`.
    pub exposed: &'a [u16],
    /// The paths of its `VOLUME`.
    pub volumes: &'a [String],
    /// The start period of its `HEALTHCHECK`.
    pub start_period: Option<Duration>,
    /// Its entry point is an init process.
    pub has_own_init: bool,
}

/// Derives the spec of one app. A key whose value is null or empty is not printed.
pub struct DefaultSpec<'a> {
    /// Its name, with which the names of its groups begin.
    pub app: &'a Name,
    /// Empty: the ones that it has.
    pub domains: &'a [Domain],
    /// Of its current release.
    pub current: &'a Settings,
}

impl DefaultSpec<'_> {
    /// `processes`: each type with its line for the shell. `data`: the paths that it keeps.
    pub fn of_procfile(&self, processes: &[(String, String)], data: &[String]) -> Result<Value, ProcfileError> {
        let command = |line: &str| json!(["sh", "-c", line.replace('$', "$$")]);
        let find = |wanted: &str| processes.iter().find(|(kind, _)| kind == wanted);
        let services = processes.iter().filter(|(kind, _)| !matches!(kind.as_str(), "release" | "console"));
        let (main, main_line) = find("web").or(services.clone().next()).ok_or(ProcfileError::NoService)?;
        if main != "web" && !self.domains.is_empty() {
            return Err(ProcfileError::NoWeb);
        }
        let release_line = find("release").map(|(_, line)| line);
        if !data.is_empty() && services.clone().count() == 1 && !self.current.has_database_url {
            // A release command could run on another node than the one with the files.
            let migration = release_line.map(|line| format!("({line}) || exit; ")).unwrap_or_default();
            let keys = json!({"command": command(&(migration + main_line)), "data": data});
            return Ok(json!({"app": self.app, "groups": Map::from_iter([self.group(main, keys, 1)])}));
        }
        let release = release_line.map(|line| json!({"in": self.name(main), "command": command(line)}));
        let (web_size, node) = if data.is_empty() { (WEB_SIZE, None) } else { (1, self.current.node.as_ref()) };
        let groups = services.map(|(kind, line)| {
            let keys = json!({"command": command(line), "data": data, "placement": {"nodes": node.as_slice()}});
            self.group(kind, keys, web_size)
        });
        Ok(json!({"app": self.app, "release": release, "groups": Map::from_iter(groups)}))
    }

    /// The spec with one group, `web`, of containers of this image.
    pub fn of_dockerfile(&self, image: &DockerfileImage<'_>) -> Value {
        let port = image.exposed.iter().copied().filter(|port| ![22, 443].contains(port)).min().unwrap_or(PORT);
        let mut keys = json!({"provider": "docker", "image": ".", "init": !image.has_own_init, "port": port});
        if image.build.dockerfile.is_some() {
            keys["build"] = json!(image.build);
        }
        if let Some(period) = image.start_period {
            let time = format!("{}s", (period + Update::default().health_within.0).as_secs());
            keys["grace"] = json!(time);
            keys["update"] = json!({"health_within": time});
        }
        // A volume with a name would start empty in the place of one that a running container has filled.
        let paths = if self.current.is_released { &self.current.volumes } else { image.volumes };
        let kept = Vec::from_iter(paths.iter().filter(|path| can_hold_state(path)).map(|path| self.volume(path)));
        keys["volumes"] = json!(kept);
        let size = if kept.is_empty() { WEB_SIZE } else { 1 };
        json!({"app": self.app, "groups": Map::from_iter([self.group("web", keys, size)])})
    }

    fn volume(&self, path: &str) -> String {
        let path = path.trim_end_matches('/');
        let name = path.replace(|letter: char| !letter.is_ascii_alphanumeric(), "-").to_lowercase();
        format!("{}{name}:{path}", self.name("web"))
    }

    /// The group's name, and its keys with the size, the check and the domains.
    fn group(&self, kind: &str, mut keys: Value, web_size: u32) -> (String, Value) {
        let name = self.name(kind);
        let size = self.current.sizes.get(&name);
        if kind != "web" {
            keys["size"] = json!(size);
            return (name, keys);
        }
        keys["size"] = json!(size.unwrap_or(&web_size));
        keys["check"] = json!({"tcp": true});
        keys["domain"] = match self.domains {
            [] => json!(self.current.domains.get(&name)),
            given => json!(given),
        };
        (name, keys)
    }

    fn name(&self, kind: &str) -> String {
        format!("{}-{}", self.app, kind.to_ascii_lowercase())
    }
}

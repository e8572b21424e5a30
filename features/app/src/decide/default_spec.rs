//! The spec of an app that has only a Procfile or a Dockerfile.

use regrow_model::app::SandboxChoice;
use regrow_model::container::can_hold_state;
use regrow_model::spec::Update;
use regrow_model::{Domain, Name};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;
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

/// Writes the spec of one app.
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
    pub fn of_procfile(&self, processes: &[(String, String)], data: &[String]) -> Result<String, ProcfileError> {
        let command = |line: &str| format!("[sh, -c, {}]", json!(line.replace('$', "$$")));
        let find = |wanted: &str| processes.iter().find(|(kind, _)| kind == wanted);
        let services = processes.iter().filter(|(kind, _)| !matches!(kind.as_str(), "release" | "console"));
        let (main, main_line) = find("web").or(services.clone().next()).ok_or(ProcfileError::NoService)?;
        if main != "web" && !self.domains.is_empty() {
            return Err(ProcfileError::NoWeb);
        }
        if !data.is_empty() && services.clone().count() == 1 && !self.current.has_database_url {
            // A release command could run on another node than the one with the files.
            let migration = find("release").map(|(_, line)| format!("({line}) || exit; ")).unwrap_or_default();
            let keys =
                vec![format!("command: {}", command(&(migration + main_line))), format!("data: {}", json!(data))];
            return Ok(format!("app: {}\ngroups:\n{}", self.app, self.group(main, keys, 1)));
        }
        let release = find("release")
            .map(|(_, line)| format!("release: {{in: {}, command: {}}}\n", self.name(main), command(line)));
        let mut on_one_node = Vec::new();
        if !data.is_empty() {
            on_one_node.push(format!("data: {}", json!(data)));
            on_one_node.extend(self.current.node.iter().map(|node| format!("placement: {{nodes: [{}]}}", json!(node))));
        }
        let web_size = if data.is_empty() { WEB_SIZE } else { 1 };
        let keys = |line| [format!("command: {}", command(line))].into_iter().chain(on_one_node.clone()).collect();
        let groups: String = services.map(|(kind, line)| self.group(kind, keys(line), web_size)).collect();
        Ok(format!("app: {}\n{}groups:\n{groups}", self.app, release.unwrap_or_default()))
    }

    /// `exposed`: the TCP ports of its image. `volumes`: the paths of its `VOLUME`. `start_period`: that of its `HEALTHCHECK`.
    pub fn of_dockerfile(
        &self,
        exposed: &[u16],
        volumes: &[String],
        start_period: Option<Duration>,
        has_own_init: bool,
    ) -> String {
        let port = exposed.iter().copied().filter(|port| ![22, 443].contains(port)).min().unwrap_or(PORT);
        let keys = ["provider: docker", "image: .", &format!("init: {}", !has_own_init), &format!("port: {port}")]
            .map(str::to_owned);
        let mut keys = Vec::from(keys);
        if let Some(period) = start_period {
            let seconds = (period + Update::default().health_within.0).as_secs();
            keys.extend([format!("grace: {seconds}s"), format!("update: {{health_within: {seconds}s}}")]);
        }
        // A volume with a name would start empty in the place of one that a running container has filled.
        let paths = if self.current.is_released { &self.current.volumes } else { volumes };
        let kept = Vec::from_iter(paths.iter().filter(|path| can_hold_state(path)).map(|path| self.volume(path)));
        keys.extend((!kept.is_empty()).then(|| format!("volumes: {}", json!(kept))));
        let size = if kept.is_empty() { WEB_SIZE } else { 1 };
        format!("app: {}\ngroups:\n{}", self.app, self.group("web", keys, size))
    }

    fn volume(&self, path: &str) -> String {
        let path = path.trim_end_matches('/');
        let name = path.replace(|letter: char| !letter.is_ascii_alphanumeric(), "-").to_lowercase();
        format!("{}{name}:{path}", self.name("web"))
    }

    fn group(&self, kind: &str, mut keys: Vec<String>, web_size: u32) -> String {
        let name = self.name(kind);
        let is_web = kind == "web";
        keys.extend(self.current.sizes.get(&name).or(is_web.then_some(&web_size)).map(|size| format!("size: {size}")));
        if is_web {
            keys.push("check: {tcp: true}".to_owned());
            let given = Some(self.domains).filter(|given| !given.is_empty());
            let domains = given.or(self.current.domains.get(&name).map(Vec::as_slice));
            keys.extend(domains.map(|domains| format!("domain: {}", json!(domains))));
        }
        format!("  {name}:\n    {}\n", keys.join("\n    "))
    }

    fn name(&self, kind: &str) -> String {
        format!("{}-{}", self.app, kind.to_ascii_lowercase())
    }
}

//! Providers: what each runs for an instance, what identifies it there, and which keys of a group make its version. A new
//! provider is a variant of each type.

use crate::container::{Container, RunningContainer};
use crate::image::ImageName;
use crate::link::Connectivity;
use crate::process::{Process, ProcessId};
use crate::sandbox::Sandbox;
use crate::secret::SecretVariable;
use crate::{Digest, desired, spec};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// What runs instances.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Provider {
    /// Processes of the node, each in a process group of its own.
    #[default]
    Process,
    /// Containers of the node's Docker.
    Docker,
}

/// What is to run, complete: nothing is left to look up or to decide. In records its key is the provider's name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[expect(clippy::large_enum_variant, reason = "the large variant is the usual one")]
pub enum Workload {
    /// A process of the node.
    Process(Process),
    /// A container of the node's Docker.
    Docker(Box<Container>),
}

impl Workload {
    /// The working directory of a process, or the sources of a container's mounts.
    pub fn node_paths(&self) -> Vec<&String> {
        match self {
            Workload::Process(process) => vec![&process.directory],
            Workload::Docker(container) => container.mounts.iter().map(|mount| &mount.source).collect(),
        }
    }

    /// The provider that runs it.
    pub fn provider(&self) -> Provider {
        match self {
            Workload::Process(_) => Provider::Process,
            Workload::Docker(_) => Provider::Docker,
        }
    }

    /// Program and arguments. Empty: what the image has.
    pub fn command(&self) -> &[String] {
        match self {
            Workload::Process(process) => &process.command,
            Workload::Docker(container) => &container.command,
        }
    }

    /// Its variables that are secrets.
    pub fn secrets(&self) -> &BTreeMap<String, SecretVariable> {
        match self {
            Workload::Process(process) => &process.secrets,
            Workload::Docker(container) => &container.secrets,
        }
    }

    /// Its sandbox, if its app asks for one.
    pub fn sandbox(&self) -> Option<&Sandbox> {
        match self {
            Workload::Process(process) => process.sandbox.as_deref(),
            Workload::Docker(container) => container.sandbox.as_deref(),
        }
    }

    /// Its services, host names and private address.
    pub fn connectivity(&self) -> &Connectivity {
        match self {
            Workload::Process(process) => &process.connectivity,
            Workload::Docker(container) => &container.connectivity,
        }
    }

    /// Whether it is a container with a network of its own.
    pub fn is_bridged(&self) -> bool {
        match self {
            Workload::Process(_) => false,
            Workload::Docker(container) => !container.networks.iter().any(|network| network == "host"),
        }
    }

    /// The image that must be on the node before it can start, as it is pinned.
    pub fn image(&self) -> Option<&str> {
        match self {
            Workload::Process(_) => None,
            Workload::Docker(container) => Some(&container.image),
        }
    }
}

/// What identifies a running workload at its provider, also after a restart of the agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Handle {
    /// A process of the node.
    Process(ProcessId),
    /// A container of the node's Docker.
    Docker(RunningContainer),
}

impl Handle {
    /// The process, where it is one of the node.
    pub fn process(self) -> Option<ProcessId> {
        match self {
            Handle::Process(process) => Some(process),
            Handle::Docker(container) => Some(container.process),
        }
    }
}

/// For people: `pid 4711`, `container 4fa6e0f0c678`.
impl fmt::Display for Handle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Handle::Process(process) => write!(f, "pid {}", process.pid),
            Handle::Docker(container) => write!(f, "container {}", container.id.short()),
        }
    }
}

impl desired::Group {
    /// The version that instances are of: all that needs a new process when it changes.
    ///
    /// Size, order and the rules of change are not in it: scaling replaces nothing.
    pub fn version(&self) -> Digest {
        // Every key is named, so that a new one is either in the version or left out on purpose. What is in it has this
        // form for ever: another one would replace every instance when the agent is upgraded.
        let spec::Group {
            provider,
            image: _,
            build: _,
            pull: _,
            registry: _,
            entrypoint,
            command,
            directory,
            environment,
            user,
            limits,
            port,
            host_port,
            host_address,
            extra_ports,
            init,
            tty,
            volumes,
            networks,
            aliases,
            labels,
            service,
            logs,
            once,
            app_sandbox,
            sandbox: _,
            shared_with: _,
            public: _,
            // These are its `container_settings`.
            shm_size: _,
            tmpfs: _,
            read_only: _,
            cap_add: _,
            cap_drop: _,
            devices: _,
            sysctls: _,
            extra_hosts: _,
            size: _,
            placement: _,
            needs: _,
            at_most_one: _,
            data: _,
            backup: _,
            restore_lost_after: _,
            rebuild_lost_after: _,
            watch: _,
            after: _,
            update: _,
            min_healthy: _,
            drain: _,
            stop: _,
            backoff: _,
            grace: _,
            replace_failing: _,
            explicit_limits: _,
            hooks: _,
        } = &self.spec;
        // The agent keeps the archive, so its limits change without a restart.
        let logs = &spec::Logs { archive_mib: None, archive_for: None, ..*logs };
        let version = match provider {
            Provider::Process => Digest::of_json(&(
                (provider, command, directory, environment, user),
                (limits, port, service, logs, self.folder(), self.replace),
            )),
            // The same containers run wherever the spec is applied from, unless they see something of its folder.
            Provider::Docker => Digest::of_json(&(
                (provider, self.image(), entrypoint, command, directory, environment, user),
                (limits, port, host_port, host_address, service, logs, self.replace),
                (volumes, networks, aliases, labels, extra_ports, init, tty),
                volumes.iter().any(|volume| volume.source.starts_with('.')).then(|| self.folder()),
            )),
        };
        let version = if *once { Digest::of_json(&(version, once)) } else { version };
        let version = app_sandbox.as_ref().map_or(version, |app| Digest::of_json(&(version, &app.name)));
        // An instance has the `firewall` of its start, so a change needs new instances. A database follows its group.
        let with_firewall = app_sandbox.as_ref().filter(|app| !app.is_database && !app.firewall.is_default());
        let version = with_firewall.map_or(version, |app| Digest::of_json(&(version, &app.firewall)));
        let settings = self.spec.container_settings();
        let version = if settings.is_default() { version } else { Digest::of_json(&(version, settings)) };
        if self.secrets.is_empty() { version } else { Digest::of_json(&(version, &self.secrets)) }
    }

    /// This group in the version of an earlier one, `good`: a return does not undo a change of size.
    pub fn returned_to(&self, good: &desired::Group) -> desired::Group {
        let (newest, kept) = (self.spec.clone(), good.spec.clone());
        // Every key is named, as in the version.
        // A password is sent only to the registry that it is for.
        let host = |group: &spec::Group| ImageName::of(group.image.as_ref()?).other_registry().map(str::to_owned);
        let registry = if host(&newest) == host(&kept) { newest.registry } else { kept.registry };
        let spec = spec::Group {
            provider: kept.provider,
            image: kept.image,
            build: None,
            pull: false,
            registry,
            entrypoint: kept.entrypoint,
            command: kept.command,
            directory: kept.directory,
            environment: kept.environment,
            user: kept.user,
            limits: kept.limits,
            port: kept.port,
            host_port: kept.host_port,
            host_address: kept.host_address,
            extra_ports: kept.extra_ports,
            init: kept.init,
            tty: kept.tty,
            volumes: kept.volumes,
            networks: kept.networks,
            aliases: kept.aliases,
            labels: kept.labels,
            service: kept.service,
            logs: kept.logs,
            once: kept.once,
            sandbox: kept.sandbox,
            app_sandbox: kept.app_sandbox,
            shm_size: kept.shm_size,
            tmpfs: kept.tmpfs,
            read_only: kept.read_only,
            cap_add: kept.cap_add,
            cap_drop: kept.cap_drop,
            devices: kept.devices,
            sysctls: kept.sysctls,
            extra_hosts: kept.extra_hosts,
            shared_with: newest.shared_with,
            public: newest.public,
            size: newest.size,
            placement: newest.placement,
            needs: newest.needs,
            at_most_one: newest.at_most_one,
            data: kept.data,
            backup: newest.backup,
            restore_lost_after: newest.restore_lost_after,
            rebuild_lost_after: newest.rebuild_lost_after,
            watch: newest.watch,
            after: newest.after,
            update: newest.update,
            min_healthy: newest.min_healthy,
            drain: newest.drain,
            stop: newest.stop,
            backoff: newest.backoff,
            grace: newest.grace,
            replace_failing: newest.replace_failing,
            explicit_limits: newest.explicit_limits,
            hooks: kept.hooks,
        };
        // The very folder that was good: what a link leads to may be the version that failed.
        let root = good.folder().to_owned();
        let pinned = good.pinned.clone();
        desired::Group {
            spec,
            root,
            real_root: None,
            pinned,
            replace: good.replace,
            secrets: good.secrets.clone(),
            cause: self.cause.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{CauseId, Time};

    /// The version of a group is the same for ever: another one would replace every instance when the agent is upgraded.
    #[test]
    fn versions_stay() {
        let json =
            r#"{"size": 2, "command": ["serve", "80"], "service": "web", "environment": {"A": "b"}, "port": 8080}"#;
        let spec = serde_json::from_str(json).expect("a group");
        let cause = CauseId::new(Time(1), 1);
        let group = desired::Group {
            spec,
            root: "/srv".to_owned(),
            real_root: None,
            pinned: None,
            replace: 0,
            cause,
            secrets: Default::default(),
        };
        assert_eq!(group.version().to_string(), "f9d34cab27a46aaeee47dab635980da7");
    }
}

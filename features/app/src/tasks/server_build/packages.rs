//! The layers with packages of conda-forge: an app's runtime, and the tools of its build.

use super::ServerBuildError;
use super::log::BuildLog;
use super::order::BuildOrder;
use super::step::{self, StepRunner};
use super::workspace::Workspace;
use crate::client::layers::StoredLayer;
use crate::client::pipe::blocking;
use crate::context::Context;
use crate::decide::server_build::{PackageRequest, Pins, recorded_key};
use regrow_build::conda::{self, Channel, CondaError};
use regrow_detect::Package;
use regrow_model::app::{LayerKind, Tree};
use regrow_model::sandbox::{BuildSandbox, INSTALLER_USER_ID};
use regrow_model::spec::{Firewall, Ports};
use regrow_model::{Digest, Name};
use regrow_node::sandbox::{BuiltLayers, build_memory_bytes};
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::{Path, PathBuf};

/// The folders with the nodes' own programs that a sandbox sees.
const PROGRAM_FOLDERS: [&str; 3] = ["/usr/local/bin", "/usr/bin", "/usr/sbin"];
/// The variables of the agent that the installer gets.
const PROXY_VARIABLES: [&str; 5] = ["https_proxy", "HTTPS_PROXY", "http_proxy", "no_proxy", "NO_PROXY"];
/// The name of micromamba in the commands of an installation.
pub const INSTALLER: &str = "./micromamba";

pub(super) struct PackageInstaller<'a> {
    context: &'a Context,
    app: &'a Name,
    order: &'a BuildOrder,
    log: &'a BuildLog,
    channel: Channel,
    pub(super) pins: Pins,
}

impl<'a> PackageInstaller<'a> {
    pub(super) fn new(
        context: &'a Context,
        app: &'a Name,
        order: &'a BuildOrder,
        log: &'a BuildLog,
    ) -> PackageInstaller<'a> {
        let pins = Pins::new(order.previous.packages.clone(), order.refresh.pull);
        PackageInstaller { context, app, order, log, channel: Channel::new(order.mirror.as_deref()), pins }
    }

    /// The layer with these packages, and its key. `None`: there are none, or the nodes' own programs take their place.
    pub(super) async fn layer(
        &mut self,
        kind: LayerKind,
        packages: &[Package],
    ) -> Result<Option<(Digest, StoredLayer)>, ServerBuildError> {
        if self.pins.stays_with_nodes(packages) {
            return Ok(None);
        }
        let request = self.pins.request(packages);
        let known = if request.may_reuse { self.find(key(kind, &request), None).await? } else { None };
        let layer = match known {
            Some(layer) => layer,
            None => match self.channel.check_reachable().await {
                Ok(()) => self.install(kind, packages, &request).await?,
                Err(error) => return self.use_programs_of_node(packages, error).map(|()| None),
            },
        };

        let files = self.context.layers.files(layer);
        let versions = blocking(move || conda::installed_versions(&files)).await?;
        for package in packages {
            let version = versions.get(&package.name).ok_or(ServerBuildError::BadPlan)?;
            if kind == LayerKind::Runtime || self.pins.version(package) != Some(version) {
                let asked =
                    package.declared.as_ref().map(|declared| format!(" for `{}` in {}", declared.text, declared.file));
                self.log.say(format!("Using {} {version}{}.", package.name, asked.unwrap_or_default()));
            }
            self.pins.set(package, Some(version.clone()));
        }
        let pinned_key = key(kind, &self.pins.request(packages));
        // A layer from the app's own release can be anything that its deployer has uploaded, so other apps never get it.
        if known.is_none() {
            let store = self.context.layers.clone();
            blocking(move || {
                [key(kind, &request), pinned_key].into_iter().try_for_each(|key| store.remember(key, layer))
            })
            .await?;
        }
        Ok(Some((pinned_key, layer)))
    }

    /// The layer with this key of the app's current release, or else of an earlier build on this node.
    pub(super) async fn find(&self, key: Digest, owner: Option<u32>) -> io::Result<Option<StoredLayer>> {
        let released = self.order.previous.layers.get(&recorded_key(&regrow_node::architecture(), key)).copied();
        let store = self.context.layers.clone();
        let blobs = self.context.blobs(self.app);
        let found = blocking(move || match released.filter(|archive| blobs.has(*archive)) {
            Some(archive) => store.unpack(&blobs, archive, owner).map(Some),
            None => Ok(store.find(key, &blobs)),
        });
        found.await
    }

    /// A cluster without the internet can still run an app that needs no certain version.
    fn use_programs_of_node(&mut self, packages: &[Package], error: CondaError) -> Result<(), ServerBuildError> {
        let is_installed = |program: &&str| {
            !program.contains('/') && PROGRAM_FOLDERS.iter().any(|folder| Path::new(folder).join(program).exists())
        };
        let programs = packages.iter().map(|package| {
            package.program.as_deref().filter(is_installed).filter(|_| self.pins.version(package).is_none())
        });
        let Some(programs) = programs.collect::<Option<Vec<_>>>() else { return Err(failure(packages, error)) };
        self.log.say(format!(
            "warning: the app uses the nodes' own {}, until `regrow deploy --pull`: {error}",
            programs.join(" and ")
        ));
        packages.iter().for_each(|package| self.pins.set(package, None));
        Ok(())
    }

    async fn install(
        &self,
        kind: LayerKind,
        packages: &[Package],
        request: &PackageRequest,
    ) -> Result<StoredLayer, ServerBuildError> {
        self.log.say(format!("Fetching {}.", listed(packages)));
        let channel = self.channel.clone();
        let folder = self.context.layers.0.clone();
        let installer =
            blocking(move || Ok(channel.fetch_installer(&folder))).await?.map_err(|error| failure(packages, error))?;
        let folder = self.context.build_folder(self.app);
        let blobs = self.context.blobs(self.app);
        let workspace =
            blocking(move || prepare(folder.workspace(&Tree::default(), &blobs)?, &installer, kind)).await?;

        let mut result = self.run_installer(&workspace, kind, &request.preferred).await?;
        if matches!(result, Err(CondaError::NoSuchVersion(_))) && request.accepted != request.preferred {
            result = self.run_installer(&workspace, kind, &request.accepted).await?;
        }
        result.map_err(|error| failure(packages, error))?;
        let store = self.context.layers.clone();
        let blobs = self.context.blobs(self.app);
        let layer = blocking(move || match kind {
            LayerKind::Tools => store.add_local(&prefix_in(&workspace)),
            _ => store.add_shipped(&prefix_in(&workspace), None, &blobs),
        });
        Ok(layer.await?)
    }

    /// The inner error is the installer's own.
    async fn run_installer(
        &self,
        workspace: &Workspace,
        kind: LayerKind,
        specs: &[String],
    ) -> Result<Result<(), CondaError>, ServerBuildError> {
        let words =
            self.channel.install_command(INSTALLER, kind.mount_point(), specs).ok_or(ServerBuildError::BadPlan)?;
        let runner = installer_steps(self.context, self.log, self.app, workspace, self.order.mirror.as_deref());
        match runner.run("micromamba install", words).await {
            Err(ServerBuildError::Step { output, .. }) => Ok(Err(CondaError::of_output(&output))),
            result => result.map(Ok),
        }
    }
}

/// Runs commands that may write to the prefix of a workspace.
pub(super) fn installer_steps<'a>(
    context: &'a Context,
    log: &'a BuildLog,
    app: &Name,
    workspace: &Workspace,
    mirror: Option<&str>,
) -> StepRunner<'a> {
    // A mirror can be on a node.
    let mirror_port = mirror.and(Channel::new(mirror).port());
    let firewall = Firewall { node_ports: mirror_port.map(Ports::only).into_iter().collect(), ..Firewall::default() };
    let limits = BuildSandbox { memory_bytes: build_memory_bytes(Some(u64::MAX)), is_installer: true };
    let variables = PROXY_VARIABLES.iter().filter_map(|name| Some((name.to_string(), std::env::var(name).ok()?)));
    let sandbox = step::sandbox(app, workspace, firewall, limits);
    StepRunner { agent: &context.agent, log, sandbox, variables: variables.collect() }
}

pub(super) fn prepare(workspace: Workspace, installer: &Path, kind: LayerKind) -> io::Result<Workspace> {
    fs::copy(installer, workspace.source().join(INSTALLER))?;
    let prefix = prefix_in(&workspace);
    fs::create_dir(&prefix)?;
    fs::set_permissions(&prefix, Permissions::from_mode(0o755))?;
    chown(&prefix, Some(INSTALLER_USER_ID), None)?;
    BuiltLayers::of(&workspace.source()).link(&[(kind, prefix)].into())?;
    Ok(workspace)
}

pub(super) fn prefix_in(workspace: &Workspace) -> PathBuf {
    workspace.folder.join("prefix")
}

/// It has both lists, because either may be the one that was installed.
fn key(kind: LayerKind, request: &PackageRequest) -> Digest {
    Digest::of_json(&(kind.name(), regrow_node::architecture(), &request.preferred, &request.accepted))
}

fn failure(packages: &[Package], error: CondaError) -> ServerBuildError {
    ServerBuildError::Packages { packages: listed(packages), error }
}

fn listed(packages: &[Package]) -> String {
    Vec::from_iter(packages.iter().map(Package::to_string)).join(", ")
}

//! The build of one tree for this node's architecture: the runtime, the dependencies, and then the app's own files.

use super::ServerBuildError;
use super::log::BuildLog;
use super::order::BuildOrder;
use super::packages::PackageInstaller;
use super::step::{self, StepRunner};
use super::workspace::Workspace;
use crate::client::layers::StoredLayer;
use crate::client::pipe::blocking;
use crate::context::Context;
use crate::decide::server_build::affects_installation;
use regrow_detect::{BuildPlan, InstallInputs, Stage, Step};
use regrow_model::app::{BuildRecord, LAUNCHER, LayerKind, Tree, TreeEntry};
use regrow_model::limits::SPEC_BYTES_MAX;
use regrow_model::sandbox::{BuildSandbox, user_id};
use regrow_model::{Digest, Name};
use regrow_node::sandbox::{BuiltLayers, build_memory_bytes};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;

const BUILD_VARIABLES: [(&str, &str); 3] =
    [("REGROW_BUILDING", "1"), ("XDG_CACHE_HOME", "/home/app/.cache"), ("NO_COLOR", "1")];
/// With one of these in its output, a failed installation is repeated with a compiler. Most apps never need its 700 MB.
const COMPILER_SIGNS: [&str; 7] = ["gyp ERR", "'gcc'", "'cc'", "g++", "ompiler", "native extension", "pkg-config"];

/// The result for one architecture.
#[derive(Serialize, Deserialize)]
pub(crate) struct NodeResult {
    /// The app's files, and the archives of its layers.
    pub(super) tree: Digest,
    pub(super) record: BuildRecord,
}

struct NodeBuild<'a> {
    context: &'a Context,
    app: &'a Name,
    order: &'a BuildOrder,
    log: &'a BuildLog,
    packages: PackageInstaller<'a>,
    /// The folders of the layers so far.
    layers: BTreeMap<LayerKind, PathBuf>,
    /// The key and the archive of those that are shipped.
    shipped: BTreeMap<LayerKind, (Digest, Digest)>,
}

/// Waits for its turn, and builds. The files of the source must be on this node.
pub(crate) async fn run(
    context: &Context,
    app: &Name,
    order: &BuildOrder,
    log: &BuildLog,
) -> Result<NodeResult, ServerBuildError> {
    let _files = context.builds.keep_files(app);
    let _turn = context.builds.turn(app, log).await;
    let log = &log.masking(&order.environment.secrets);
    log.say(format!("Building on node/{} ({}).", context.agent.node, regrow_node::architecture()));
    let packages = PackageInstaller::new(context, app, order, log);
    let build = NodeBuild { context, app, order, log, packages, layers: BTreeMap::new(), shipped: BTreeMap::new() };
    let timeout = order.limits.timeout;
    tokio::time::timeout(timeout.0, Box::pin(build.run())).await.map_err(|_| ServerBuildError::Timeout(timeout))?
}

impl NodeBuild<'_> {
    async fn run(mut self) -> Result<NodeResult, ServerBuildError> {
        let (source, plan) = self.read_source().await?;
        if let Some((key, runtime)) = self.packages.layer(LayerKind::Runtime, &plan.runtime).await? {
            self.add_layer(LayerKind::Runtime, key, runtime).await?;
        }
        if !plan.install.steps.is_empty() {
            self.add_dependencies(&source, &plan).await?;
        }
        let mut tree = self.build_files(source, &plan).await?;
        for (kind, (_, archive)) in &self.shipped {
            tree.entries.insert(
                kind.path(&regrow_node::architecture()),
                TreeEntry::File { content: *archive, executable: false },
            );
        }
        let blobs = self.context.blobs(self.app);
        let record =
            BuildRecord { packages: self.packages.pins.of_plan(&plan), layers: self.shipped.into_values().collect() };
        Ok(NodeResult { tree: blocking(move || blobs.add_tree(&tree)).await?, record })
    }

    async fn read_source(&self) -> Result<(Tree, BuildPlan), ServerBuildError> {
        let blobs = self.context.blobs(self.app);
        let id = self.order.source;
        let read = blocking(move || {
            let mut source = Tree { entries: blobs.tree(id)?.entries, ..Tree::default() };
            let Some(TreeEntry::File { content, .. }) = source.entries.remove(BuildPlan::FILE) else { return Ok(None) };
            Ok(serde_json::from_slice(&blobs.read(content, SPEC_BYTES_MAX)?).ok().map(|plan| (source, plan)))
        });
        read.await?.ok_or(ServerBuildError::BadPlan)
    }

    /// The installation sees only the files in its key, so a reused result is never stale.
    async fn add_dependencies(&mut self, source: &Tree, plan: &BuildPlan) -> Result<(), ServerBuildError> {
        let mut inputs = source.clone();
        inputs.entries.retain(|path, _| plan.install_inputs.contains(path));
        let mut variables = self.order.environment.variables.clone();
        variables.retain(|name, _| plan.install_inputs == InstallInputs::All || affects_installation(name));
        let platform = (regrow_node::architecture(), self.shipped.get(&LayerKind::Runtime));
        let key = Digest::of_json(&(self.app, platform, &plan.install, plan.ships_dependencies, &inputs, variables));
        if !self.order.refresh.no_cache
            && let Some(layer) = self.packages.find(key, self.owner()).await?
        {
            self.log.say("The dependencies are unchanged.");
            return self.add_layer(LayerKind::Dependencies, key, layer).await;
        }

        let workspace = self.install(&inputs, plan.clone()).await.map_err(|error| match error {
            ServerBuildError::Step { .. } => ServerBuildError::Install(Box::new(error)),
            other => other,
        })?;
        let store = self.context.layers.clone();
        let blobs = self.context.blobs(self.app);
        let owner = self.owner();
        let is_shipped = plan.ships_dependencies;
        let layer = blocking(move || {
            workspace.overlay().unmount()?;
            let files = workspace.overlay().files();
            let layer = if is_shipped { store.add_shipped(&files, owner, &blobs)? } else { store.add_local(&files)? };
            store.remember(key, layer).map(|()| layer)
        });
        self.add_layer(LayerKind::Dependencies, key, layer.await?).await
    }

    async fn install(&mut self, inputs: &Tree, mut plan: BuildPlan) -> Result<Workspace, ServerBuildError> {
        let result = self.run_stage("install", &plan.install, inputs).await;
        let needs_compiler = matches!(&result, Err(ServerBuildError::Step { output, .. }) if COMPILER_SIGNS.iter().any(|sign| output.contains(sign)));
        if !needs_compiler || !plan.add_compiler() {
            return result;
        }
        self.log.say("A dependency seems to need a compiler, so the installation is repeated with one.");
        self.run_stage("compile", &plan.install, inputs).await
    }

    async fn build_files(&mut self, source: Tree, plan: &BuildPlan) -> Result<Tree, ServerBuildError> {
        let mut rules = self.order.output.clone();
        if plan.build.steps.is_empty() {
            return Ok(rules.merge(source, Tree::default(), |_| true));
        }
        rules.discarded.clone_from(&plan.discarded);
        let workspace = self.run_stage("build", &plan.build, &source).await?;
        let blobs = self.context.blobs(self.app);
        let merged = blocking(move || {
            let overlay = workspace.overlay();
            let written = blobs.add_written(&overlay.files(), |path| rules.may_change(path))?;
            let is_left = |path: &str| overlay.merged().join(path).symlink_metadata().is_ok_and(|file| !file.is_dir());
            Ok(rules.merge(source, written, is_left))
        });
        Ok(merged.await?)
    }

    async fn run_stage(
        &mut self,
        name: &'static str,
        stage: &Stage,
        files: &Tree,
    ) -> Result<Workspace, ServerBuildError> {
        let tools = self.packages.layer(LayerKind::Tools, &stage.tools).await?;
        let tools = BTreeMap::from_iter(tools.map(|(_, layer)| (LayerKind::Tools, self.context.layers.files(layer))));
        let layers = self.layers.clone().into_iter().chain(tools.clone()).collect();
        let files = Tree { owner: self.owner(), ..files.clone() };
        let folder = self.context.build_folder(self.app);
        let blobs = self.context.blobs(self.app);
        let app = self.app.clone();
        let firewall = self.order.firewall.clone();
        let limits =
            BuildSandbox { memory_bytes: build_memory_bytes(self.order.limits.memory_mib), is_installer: false };
        let prepared = blocking(move || {
            folder.keep_layers(name, &tools)?;
            let workspace = folder.workspace(&files, &blobs)?;
            let sandbox = step::sandbox(&app, &workspace, firewall, limits);
            BuiltLayers::of(&workspace.source()).link(&layers)?;
            workspace.overlay().link_home(&sandbox, &folder.home()?)?;
            Ok((workspace, sandbox))
        });
        let (workspace, sandbox) = prepared.await?;

        let mut variables = self.order.environment.variables.clone();
        variables.extend(BUILD_VARIABLES.map(|(name, value)| (name.to_owned(), value.to_owned())));
        let runner = StepRunner { agent: &self.context.agent, log: self.log, sandbox, variables };
        for Step { command, warning } in &stage.steps {
            self.log.say(format!("$ {command}"));
            let words = vec![format!("./{LAUNCHER}"), "sh".to_owned(), "-c".to_owned(), command.clone()];
            match (runner.run(command, words).await, warning) {
                (Err(ServerBuildError::Step { .. }), Some(warning)) => self.log.say(format!("warning: {warning}")),
                (result, _) => result?,
            }
        }
        Ok(workspace)
    }

    async fn add_layer(&mut self, kind: LayerKind, key: Digest, layer: StoredLayer) -> Result<(), ServerBuildError> {
        let link = BTreeMap::from([(kind, self.context.layers.files(layer))]);
        self.layers.extend(link.clone());
        self.shipped.extend(layer.archive.map(|archive| (kind, (key, archive))));
        let folder = self.context.build_folder(self.app);
        Ok(blocking(move || folder.keep_layers("result", &link)).await?)
    }

    fn owner(&self) -> Option<u32> {
        Some(user_id(self.app, None))
    }
}

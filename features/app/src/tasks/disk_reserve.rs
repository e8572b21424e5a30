//! Stops the app that fills the disk of this node. `decide::disk_reserve` says when.

use crate::client::pipe::blocking;
use crate::context::Context;
use crate::decide::disk_reserve::{PAUSE_MAX, Reserve};
use regrow_agent::{Agent, Ticker};
use regrow_control::doctor::resources::{Disk, DiskUse};
use regrow_model::app::App;
use regrow_model::condition::Subject;
use regrow_model::container::RunningContainer;
use regrow_model::{Handle, InstanceId, Kind, Name, Ref, View};
use regrow_node::clock::now;
use regrow_node::disk_use::{AppFiles, SandboxedProcesses};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The least time between two looks at the instances of this node.
pub(crate) const GAP: Duration = Duration::from_secs(1);
const DOCKER_WAIT_MAX: Duration = Duration::from_secs(5);

/// An app, or one of its databases, on this node.
#[derive(Clone, Default)]
struct LocalApp {
    /// Empty for a database, which writes only to its data, and can share its programs with another.
    releases: BTreeSet<PathBuf>,
    groups: BTreeSet<Name>,
    instances: Vec<InstanceId>,
    containers: Vec<RunningContainer>,
    locations: BTreeSet<String>,
}

type LocalApps = BTreeMap<Name, LocalApp>;

struct Guard {
    agent: Agent,
    /// A folder on the disk.
    folder: PathBuf,
    reserve: Reserve,
    apps: LocalApps,
    apps_read_at: Option<Instant>,
}

pub(crate) async fn run(context: Arc<Context>, mut ticker: Ticker) {
    let agent = context.agent.clone();
    let mut guard = Guard {
        agent,
        folder: PathBuf::new(),
        reserve: Reserve::default(),
        apps: LocalApps::new(),
        apps_read_at: None,
    };
    loop {
        let apps_folder = PathBuf::from(context.apps_folder());
        guard.folder = if apps_folder.exists() { apps_folder } else { context.agent.data.clone() };
        let result = guard.check().await;
        ticker.report(&result);
        ticker.tick_within(result.unwrap_or(PAUSE_MAX)).await;
    }
}

impl Guard {
    /// Returns the time until the next check.
    async fn check(&mut self) -> io::Result<Duration> {
        let disk = self.read_disk().await?;
        let is_due = self.reserve.observe(disk, now());
        if is_due || self.apps_read_at.is_none_or(|at| at.elapsed() >= GAP) {
            self.read_apps().await?;
            if is_due {
                let sizes = self.measure().await?;
                if let Some(name) = self.reserve.measured(disk, &sizes, now()) {
                    self.stop(&name).await?;
                }
            }
            self.bar_stopped_apps();
            self.agent.report_condition(Subject::DiskReserve, self.reserve.problem()).await;
        }
        Ok(if self.apps.is_empty() { PAUSE_MAX } else { self.reserve.pause(disk) })
    }

    async fn read_disk(&self) -> io::Result<Disk> {
        let folder = self.folder.clone();
        blocking(move || regrow_node::doctor::read_disk(&folder)).await
    }

    /// A stopped app stays known while it is barred, also if its instances have gone to other nodes.
    async fn read_apps(&mut self) -> io::Result<()> {
        let apps = self.agent.inspect(|reconciler| local_apps(reconciler.view(), reconciler.node())).await;
        let mut apps = apps.map_err(io::Error::other)?;
        for (name, _) in self.reserve.barred() {
            let groups = self.apps.remove(name).unwrap_or_default().groups;
            apps.entry(name.clone()).or_default().groups.extend(groups);
        }
        self.apps = apps;
        self.apps_read_at = Some(Instant::now());
        Ok(())
    }

    async fn measure(&self) -> io::Result<BTreeMap<Name, DiskUse>> {
        let mut files = BTreeMap::new();
        for (name, app) in &self.apps {
            files.insert(name.clone(), self.files_of(app).await);
        }
        let folder = self.folder.clone();
        let mut sizes = blocking(move || measure_all(&folder, files)).await?;
        for (name, size) in &mut sizes {
            for container in &self.apps[name].containers {
                let written = self.agent.world.containers().written_bytes(*container);
                size.bytes += tokio::time::timeout(DOCKER_WAIT_MAX, written).await.ok().flatten().unwrap_or(0);
            }
        }
        Ok(sizes)
    }

    async fn files_of(&self, app: &LocalApp) -> AppFiles {
        let mut files = AppFiles { releases: app.releases.clone(), data: BTreeSet::new() };
        for location in &app.locations {
            files.data.extend(self.agent.world.data().path(location).await);
        }
        files
    }

    async fn stop(&self, name: &Name) -> io::Result<()> {
        tracing::warn!("stopping {name}, because it fills the disk of {}", self.folder.display());
        let app = &self.apps[name];
        self.bar_stopped_apps();
        app.instances.iter().for_each(|instance| self.agent.world.kill(instance));
        let files = AppFiles { releases: app.releases.clone(), data: BTreeSet::new() };
        blocking(move || {
            files.kill(&SandboxedProcesses::read()?);
            files.clear_temporary_files()
        })
        .await
    }

    fn bar_stopped_apps(&self) {
        let mut groups = BTreeMap::new();
        for (name, why) in self.reserve.barred() {
            groups.extend(self.apps[name].groups.iter().map(|group| (group.clone(), why.clone())));
        }
        self.agent.world.bar(groups);
    }
}

fn measure_all(disk: &Path, apps: BTreeMap<Name, AppFiles>) -> io::Result<BTreeMap<Name, DiskUse>> {
    let processes = SandboxedProcesses::read()?;
    apps.into_iter().map(|(name, files)| Ok((name, files.measure(disk, &processes)?))).collect()
}

/// The groups of the cluster's own spec are left out: an operator has chosen what those may do.
fn local_apps(view: &View, node: &Name) -> LocalApps {
    let mut apps = LocalApps::new();
    for (id, assignment) in view.assignments.on(node) {
        let Some(app) = App::owning(view, &Ref::new(Kind::Group, &id.group)) else { continue };
        let sandbox = assignment.workload.sandbox();
        let database = sandbox.map(|sandbox| &sandbox.app).filter(|sandbox| sandbox.is_managed);
        let local = apps.entry(database.map_or(app.shown_name(), |database| &database.name).clone()).or_default();
        if database.is_none() {
            local.releases.extend(sandbox.iter().flat_map(|sandbox| &sandbox.releases).map(PathBuf::from));
        }
        local.groups.insert(id.group.clone());
        local.instances.push(id.clone());
        local.locations.extend(assignment.workload.data_locations().into_iter().map(|location| location.name));
        if let Some(Handle::Docker(container)) = view.instances.get(id).and_then(|instance| instance.handle) {
            local.containers.push(container);
        }
    }
    apps
}

//! Finds the files that an app has written on this node, and that its next release would drop.

use crate::client::written::RunningTree;
use crate::client::{DeployFolder, FileError};
use crate::context::Context;
use crate::decide::written::{path_to_keep, serving_since};
use regrow_agent::{Agent, Ticker};
use regrow_app_planner::Deploy;
use regrow_model::app::{App, Release, Rollout};
use regrow_model::container::RunningContainer;
use regrow_model::spec::{Provider, Volume};
use regrow_model::{Definition, Digest, Handle, InstanceId, Kind, Name, Ref, Time, View, Workload};
use regrow_node::EarlierFiles;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The least time between two looks at the instances, and the most.
pub(crate) const GAP: Duration = Duration::from_millis(500);
pub(crate) const PERIOD: Duration = Duration::from_secs(60);

/// The paths that a node reports.
const REPORTED_MAX: usize = 10;
const PATH_BYTES_MAX: usize = 100;
const DOCKER_WAIT_MAX: Duration = Duration::from_secs(20);
/// It stands in the place of paths. A confirmation of it counts for one release.
const NOT_LISTED: &str = "(perhaps: Docker has not listed a container's files)";

/// The first instance of a release on this node that has begun to serve.
#[derive(Clone, Copy, PartialEq)]
struct Start {
    serving_since: Time,
    is_unconfined: bool,
}

#[derive(Default)]
struct ContainerFiles {
    paths: BTreeSet<String>,
    /// Those of the slots that do not run.
    archives: Vec<PathBuf>,
    /// Docker has not answered for a container.
    is_incomplete: bool,
}

/// A container of an app that has begun to serve.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct ServingContainer {
    instance: InstanceId,
    incarnation: u64,
    container: RunningContainer,
    since: Time,
}

struct LocalInstance {
    has_service: bool,
    serving_since: Option<Time>,
    is_unconfined: bool,
}

/// Notes what each release writes while it starts, and when each container has begun to serve.
pub(crate) async fn note_starts(agent: Agent, mut ticker: Ticker) {
    let mut noted = BTreeMap::new();
    let mut kept = BTreeSet::new();
    while let Ok((starts, serving)) =
        agent.inspect(|it| (starts(it.view(), it.node()), containers(it.view(), it.node()))).await
    {
        for ServingContainer { instance, incarnation, since, .. } in &serving - &kept {
            let agent = agent.clone();
            let keep = move || agent.world.containers().keep_written_files(&instance, incarnation, since);
            ticker.report(&crate::client::pipe::blocking(keep).await);
        }
        kept = serving;
        ticker.report(&set_aside_files_of_removed_groups(&agent).await);
        for (folder, start) in starts.clone().into_iter().filter(|(folder, start)| noted.get(folder) != Some(start)) {
            let Start { serving_since, is_unconfined } = start;
            let note = move || RunningTree { folder: &folder, is_unconfined }.note_start(serving_since);
            // Without that list, all written files count.
            ticker.report(&crate::client::pipe::blocking(note).await);
        }
        noted = starts;
        ticker.tick().await;
    }
}

/// Another app can get the same name. A worker does not know whether a group is gone, or only elsewhere.
async fn set_aside_files_of_removed_groups(agent: &Agent) -> io::Result<()> {
    let containers = agent.world.containers();
    let mut slots = containers.served_slots();
    if slots.is_empty() || agent.is_worker() {
        return Ok(());
    }
    let removed = agent.inspect(move |it| {
        slots.retain(|id| !it.view().groups.contains_key(&id.group) && !it.view().instances.contains_key(id));
        slots
    });
    for instance in removed.await.map_err(io::Error::other)? {
        containers.set_written_files_aside(&instance).await?;
    }
    Ok(())
}

/// The first paths that the rollout of an app would drop.
pub(super) async fn search(
    context: &Context,
    deploy: Deploy<'_>,
    rollout: &Rollout,
) -> Result<BTreeSet<String>, FileError> {
    let Some(coming) = deploy.release(rollout.release) else { return Ok(BTreeSet::new()) };
    let mut found = in_trees(deploy, coming).await?;
    let ContainerFiles { paths, archives, is_incomplete } = in_containers(&context.agent, deploy, coming).await;
    found.extend(paths);
    let shown = found.iter().map(|path| regrow_text::truncated(&path.replace(char::is_control, "?"), PATH_BYTES_MAX));
    let mut wanted = shown.filter(|path| !deploy.state.disposable.contains(path));
    let mut reported = BTreeSet::from_iter(wanted.by_ref().take(REPORTED_MAX));
    let further = wanted.count();
    if let Some(archive) = archives.first().filter(|_| !reported.is_empty()) {
        reported.insert(format!("(those of a stopped instance are in {})", archive.display()));
    }
    reported.extend((further > 0).then(|| format!("({further} paths besides these)")));
    reported.extend(is_incomplete.then(|| NOT_LISTED.to_owned()));
    Ok(reported)
}

async fn in_trees(deploy: Deploy<'_>, coming: &Release) -> Result<BTreeSet<String>, FileError> {
    let tree_of = |release: &Release, group: &Ref| Some(release.get(group)?.files.as_ref()?.tree);
    let mut left = BTreeMap::<Digest, bool>::new();
    for (name, group) in deploy.current().own_groups().filter(|(_, group)| group.provider == Provider::Process) {
        let object = Ref::new(Kind::Group, name);
        if let Some(tree) = tree_of(deploy.current(), &object).filter(|tree| Some(*tree) != tree_of(coming, &object)) {
            *left.entry(tree).or_default() |= group.app_sandbox.is_none();
        }
    }
    if left.is_empty() {
        return Ok(BTreeSet::new());
    }
    let wanted = deploy.wanted.clone();
    let coming = coming.trees().collect();
    let search = move || {
        let app = DeployFolder::open(&wanted)?;
        let mut found = BTreeSet::new();
        for (tree, is_unconfined) in left {
            found.extend(RunningTree { folder: &app.tree(tree), is_unconfined }.dropped_by(&app, &coming)?);
        }
        Ok(found)
    };
    tokio::task::spawn_blocking(search).await.map_err(io::Error::from)?
}

async fn in_containers(agent: &Agent, deploy: Deploy<'_>, coming: &Release) -> ContainerFiles {
    let is_replaced = |object: &Ref| match [deploy.current(), coming].map(|release| release.get(object)) {
        [Some(old), Some(new)] => without_size(&old.definition) != without_size(&new.definition),
        [old, _] => old.is_some(),
    };
    let touched = deploy.touched(coming).into_iter().filter(|object| object.kind == Kind::Group && is_replaced(object));
    let serving =
        agent.inspect(|reconciler| containers(reconciler.view(), reconciler.node())).await.unwrap_or_default();
    let mut found = ContainerFiles::default();
    for group in touched.map(|object| object.name) {
        let of_group = Vec::from_iter(serving.iter().filter(|serving| serving.instance.group == group));
        let Some(mut paths) = written_by_running(agent, &of_group).await else {
            found.is_incomplete = true;
            break;
        };
        let containers = agent.world.containers();
        for EarlierFiles { paths: earlier, archive } in
            containers.served_slots_of(&group).iter().map(|id| containers.earlier_files(id))
        {
            let Some(archive) = archive else { continue };
            paths.extend(earlier.files.iter().map(|file| path_to_keep(file, |_| false).to_owned()));
            paths.extend(earlier.folders);
            found.archives.push(archive);
        }
        let kept = if of_group.len() == 1 { new_volumes(agent, coming, &group).await } else { Vec::new() };
        paths.retain(|path| !kept.iter().any(|target| Path::new(path).starts_with(target)));
        found.paths.extend(paths);
    }
    found
}

/// `None`: Docker has not answered.
async fn written_by_running(agent: &Agent, serving: &[&ServingContainer]) -> Option<BTreeSet<String>> {
    let containers = agent.world.containers();
    let mut paths = BTreeSet::new();
    for ServingContainer { instance, container, since, .. } in serving {
        let changes = tokio::time::timeout(DOCKER_WAIT_MAX, containers.written_files(*container)).await.ok()?.ok()?;
        let carried = containers.earlier_files(instance).paths;
        let written = changes.files.iter().filter(|(file, at)| at >= since || carried.cover(Path::new(file)));
        paths.extend(written.map(|(file, _)| path_to_keep(file, |folder| changes.added.contains(folder)).to_owned()));
    }
    Some(paths)
}

/// The paths of the volumes that a group with one instance gets for the first time. They take over the files there.
async fn new_volumes(agent: &Agent, coming: &Release, group: &Name) -> Vec<String> {
    let volumes = coming.groups().filter(|(name, _)| *name == group).flat_map(|(_, new)| new.volumes.clone());
    let mut volumes = Vec::from_iter(volumes.filter(Volume::is_data));
    let group = group.clone();
    let new = agent.inspect(move |reconciler| {
        let view = reconciler.view();
        let has_one = view.groups.get(&group).is_some_and(|running| running.spec.size == 1);
        let known = BTreeSet::from_iter(view.data.values().flat_map(|data| &data.datasets).map(|it| &it.location));
        volumes.retain(|volume| has_one && !known.contains(&volume.source));
        volumes
    });
    new.await.unwrap_or_default().into_iter().map(|volume| volume.target).collect()
}

/// A new size replaces no instance.
fn without_size(definition: &Definition) -> Definition {
    let mut definition = definition.clone();
    if let Definition::Group { spec, .. } = &mut definition {
        spec.size = 0;
    }
    definition
}

fn containers(view: &View, node: &Name) -> BTreeSet<ServingContainer> {
    let serving = view.assignments.ids_on(node).filter_map(|id| {
        let instance = view.instances.get(id)?;
        let Handle::Docker(container) = instance.handle? else { return None };
        App::owning(view, &Ref::new(Kind::Group, &id.group))
            .filter(|_| view.groups.get(&id.group).is_some_and(|it| !it.spec.once))?;
        Some(ServingContainer {
            instance: id.clone(),
            incarnation: instance.incarnation,
            container,
            since: serving_since(view, id)?,
        })
    });
    serving.collect()
}

/// By the folder of each release.
fn starts(view: &View, node: &Name) -> BTreeMap<PathBuf, Start> {
    let mut releases = BTreeMap::<PathBuf, Vec<LocalInstance>>::new();
    for (id, assignment) in view.assignments.on(node) {
        let Workload::Process(process) = &assignment.workload else { continue };
        let Some(group) = view.groups.get(&id.group).filter(|group| !group.spec.once) else { continue };
        let Some(release) = regrow_node::release::Release::around(&process.directory) else { continue };
        let has_started = view.instances.get(id).is_some_and(|seen| seen.incarnation == assignment.incarnation);
        releases.entry(release.folder().to_owned()).or_default().push(LocalInstance {
            has_service: group.spec.service.is_some(),
            serving_since: if has_started { serving_since(view, id) } else { None },
            is_unconfined: process.sandbox.is_none(),
        });
    }
    releases.into_iter().filter_map(|(folder, instances)| Some((folder, Start::of(&instances)?))).collect()
}

impl Start {
    /// A worker is ready at once, so it counts only where no instance of the release gets requests.
    fn of(instances: &[LocalInstance]) -> Option<Start> {
        let has_service = instances.iter().any(|instance| instance.has_service);
        let deciding = instances.iter().filter(|instance| instance.has_service == has_service);
        let serving_since = deciding.filter_map(|instance| instance.serving_since).min()?;
        Some(Start { serving_since, is_unconfined: instances.iter().any(|instance| instance.is_unconfined) })
    }
}

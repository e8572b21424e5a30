//! Images of containers: which node needs which, and whether it is there.
//!
//! **Flow.** As soon as the spec has a group of containers, [`plan`] has each node find out whether its Docker answers. A
//! node then pulls the images of the groups that it has instances of, and [`outcome`] records that they are there, or why
//! not. [`unused`] finds what no group needs any more.
//!
//! **Guarantees.** An instance starts only when its image is there, so the time of the pull counts against no start. A new
//! version replaces nothing before every node that has instances of the group has its image ([`missing`]). Instances go to
//! other nodes while one cannot start them ([`cannot_start`]).
//!
//! **Errors.** A pull that fails is tried again after [`RETRY_FIRST`], then after twice as long each time, up to
//! [`RETRY_MAX`], because registries limit requests.

mod outcome;
#[cfg(test)]
mod tests;
pub mod unused;

pub(crate) use outcome::start_failed;
pub use outcome::{outcome, pushed};

use super::release_files;
use crate::lifecycle::target::Target;
use regrow_backoff::Backoff;
use regrow_model::image::ImageName;
use regrow_model::key::{Change, Record};
use regrow_model::observed::{ImageFailure, Images, WorldErrorKind};
use regrow_model::spec::{Provider, Registry};
use regrow_model::{Action, CauseId, Kind, Name, Plan, Planned, Ref, Revision, Time, View, desired};
use regrow_plan::record;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// First wait after a pull that failed.
const RETRY_FIRST: Duration = Duration::from_secs(5);
/// Longest such wait.
const RETRY_MAX: Duration = Duration::from_secs(5 * 60);

/// An image that a node needs.
struct Needed<'a> {
    name: String,
    registry: Option<Registry>,
    cause: &'a CauseId,
    /// The last change of a group that has it.
    changed: Revision,
    /// The release that may bring it along is not on the node yet. A worker gets that only with its first instance.
    awaits_release: bool,
}

/// What a node does about images.
pub fn plan(view: &View, node: &Name, now: Time) -> Plan {
    let mut plan = Plan::default();
    let Some(cause) = cause_to_plan(view, node).filter(|_| view.halt.is_none()) else { return plan };
    let Some(known) = view.images.get(node).filter(|known| known.no_docker.is_none()) else {
        // It is repeated with the backoff that all failed actions have.
        let action = Action::FindDocker { node: node.clone() };
        plan.actions.push(planned(action, format!("check whether node {node} can run containers"), cause));
        return plan;
    };
    let needed = needed(view, node, known);
    if known.images.keys().any(|image| !needed.contains_key(image)) {
        // Somebody may delete an image that is not in use, so it is looked for again when it is needed again.
        let mut next = Images::clone(known);
        next.images.retain(|image, _| needed.contains_key(image));
        let changes = vec![Change::Put(Record::Images(node.clone(), next))];
        plan.actions.push(record(Ref::images(), changes, format!("update the list of images on node {node}"), cause));
    }
    for (image, Needed { name, registry, cause, changed, awaits_release }) in needed {
        match known.images.get(&image).map(|image| &image.failure) {
            None if awaits_release => {}
            Some(None) if is_checked(view, node, &image, changed) => {}
            Some(Some(failure)) if failure.cause == *cause && retry_at(failure) > now => {
                plan.recheck(retry_at(failure))
            }
            Some(_) | None => {
                let why = format!("node {node} needs image {name}");
                let registry = registry.or_else(|| view.cluster.as_ref()?.registry_for(&name));
                plan.actions.push(planned(Action::Pull { node: node.clone(), image, name, registry }, why, cause));
            }
        }
    }
    plan
}

/// The groups with an image that a node has failed to pull, and may still need. The node retries without an instance of them.
pub fn retried_groups<'a>(view: &'a View, node: &Name) -> Vec<&'a Name> {
    let images = view.images.get(node).into_iter().flat_map(|known| &known.images);
    let failed: BTreeSet<&str> =
        images.filter(|(_, image)| image.failure.is_some()).map(|(pinned, _)| pinned.as_str()).collect();
    if failed.is_empty() {
        return Vec::new();
    }
    let no_tags = BTreeMap::new();
    let tags = view.tags(node).unwrap_or(&no_tags);
    let retried = view.groups.iter().filter(|(name, wanted)| {
        let target = Target::of(wanted, view.group_status.get(*name).map(|status| &*status.value));
        let mut images = target.group.image().into_iter().chain(last_good(view, name).and_then(desired::Group::image));
        images.any(|image| failed.contains(image)) && wanted.spec.placement.allows(node, tags)
    });
    retried.map(|(name, _)| name).collect()
}

/// Removes the failed pulls from a node's report that it had no reason to try.
pub fn drop_unasked_failures(view: &View, node: &Name, report: &mut Images) {
    if report.images.values().any(|image| image.failure.is_some()) {
        let known = view.images.get(node).map(|known| known.value.clone()).unwrap_or_default();
        let needed = needed(view, node, &known);
        report.images.retain(|pinned, image| image.failure.is_none() || needed.contains_key(pinned));
    }
}

/// The nodes that an image is pushed to: those that groups with an image of its repository may use, or else all. A failed
/// node's instances can go to any of them. Nodes that are known to have no Docker are left out.
pub fn push_targets(view: &View, image: &str) -> Vec<Name> {
    let is_related = |name: &String| ImageName::of(name).has_repository_of(&ImageName::of(image));
    let groups: Vec<_> =
        view.groups.values().filter(|group| group.spec.image.as_ref().is_some_and(is_related)).collect();
    let no_tags = BTreeMap::new();
    let may_need = |node: &&Name| {
        let tags = view.tags(node).unwrap_or(&no_tags);
        groups.is_empty() || groups.iter().any(|group| group.spec.placement.allows(node, tags))
    };
    view.nodes.keys().filter(may_need).filter(|node| no_docker(view, node).is_none()).cloned().collect()
}

/// Why a node cannot run containers at all. A stopped Docker does not count.
pub(crate) fn no_docker<'a>(view: &'a View, node: &Name) -> Option<&'a str> {
    let error = view.images.get(node)?.no_docker.as_ref()?;
    (error.kind != WorldErrorKind::Unavailable).then_some(&error.text)
}

/// Why a node is known to be unable to start containers of an image now. `image`: `None` for processes.
pub(crate) fn cannot_start<'a>(view: &'a View, node: &Name, image: Option<&str>) -> Option<&'a str> {
    let (image, known) = (image?, view.images.get(node)?);
    let pull = || Some(&known.images.get(image)?.failure.as_ref()?.error);
    known.no_docker.as_ref().or_else(pull).map(|error| error.text.as_str())
}

/// Why a node does not have an image yet; `None`: it has, or none is needed.
pub(crate) fn missing(view: &View, node: &Name, image: Option<&str>) -> Option<String> {
    match cannot_start(view, node, image) {
        Some(why) => Some(format!("node {node}: {why}")),
        None => ready_since(view, node, image).is_none().then(|| format!("node {node} is pulling the image")),
    }
}

/// Whether a node has looked at an image since a change. It looks after each change of a group, so that an update stops nothing
/// while Docker hangs or its disk is full.
pub(crate) fn is_checked(view: &View, node: &Name, image: &str, change: Revision) -> bool {
    view.images.get(node).and_then(|known| known.images.get(image)).is_some_and(|image| image.checked >= change)
}

/// Why an instance cannot start yet, as far as Docker and its image are the reason.
pub fn awaited(view: &View, assignment: &desired::Assignment) -> Option<String> {
    missing(view, &assignment.node, assignment.workload.image())
}

/// Since when a node can start containers of an image; `None`: it cannot. For processes, since ever.
pub(crate) fn ready_since(view: &View, node: &Name, image: Option<&str>) -> Option<Time> {
    let Some(image) = image else { return Some(Time::default()) };
    let known = view.images.get(node)?.images.get(image)?;
    known.failure.is_none().then_some(known.since)
}

/// `None`: the node has nothing to do about images. A recorded failure is followed up without any group of containers,
/// because a worker sees none after its instances have moved away.
fn cause_to_plan<'a>(view: &'a View, node: &Name) -> Option<&'a CauseId> {
    if let Some(group) = versions(view).find(|group| group.spec.provider == Provider::Docker) {
        return Some(&group.cause);
    }
    let known = view.images.get(node)?;
    match &known.no_docker {
        Some(error) if error.kind == WorldErrorKind::NotFound && !view.is_worker(node) => None,
        Some(_) => {
            let of_cluster = view.cluster.as_ref().map(|cluster| &cluster.cause);
            of_cluster.or_else(|| view.members.get(node).map(|member| &member.cause))
        }
        None => known.images.values().find_map(|image| Some(&image.failure.as_ref()?.cause)),
    }
}

/// The versions of groups that may have to start: the newest ones, and those that a rollback returns to.
fn versions(view: &View) -> impl Iterator<Item = &desired::Group> {
    view.groups.iter().flat_map(|(name, group)| [Some(&*group.value), last_good(view, name)]).flatten()
}

fn last_good<'a>(view: &'a View, group: &Name) -> Option<&'a desired::Group> {
    Some(&view.group_status.get(group)?.good.as_ref()?.group)
}

/// The images that a node needs, by their pinned names: those that its instances have, and those that their groups change
/// to. One that it could not get stays needed, so that the node can take instances again later.
fn needed<'a>(view: &'a View, node: &Name, known: &Images) -> BTreeMap<String, Needed<'a>> {
    let here = view.assignments.on(node);
    let mut in_use: BTreeMap<&Name, BTreeSet<&str>> = BTreeMap::new();
    for (id, assignment) in here {
        in_use.entry(&id.group).or_default().extend(assignment.workload.image());
    }
    let has_failed = |image: &str| known.images.get(image).is_some_and(|image| image.failure.is_some());
    let mut needed = BTreeMap::new();
    for (name, wanted) in &view.groups {
        let (good, in_use) = (last_good(view, name), in_use.get(name));
        let mut images = wanted.image().into_iter().chain(good.and_then(desired::Group::image));
        if !images.any(|image| in_use.is_some() || has_failed(image)) {
            continue;
        }
        let target = Target::of(wanted, view.group_status.get(name).map(|status| &*status.value));
        let awaits_release = release_files::awaited(view, &Ref::new(Kind::Group, name), node).is_some();
        let mut need = |group: &desired::Group, is_needed: &dyn Fn(&str) -> bool| {
            if let Some(image) = group.image().filter(|image| is_needed(image) || has_failed(image)) {
                let name = group.spec.image.clone().unwrap_or_default();
                let (cause, changed) = (&wanted.cause, wanted.revision);
                let next = Needed { name, registry: group.registry(), cause, changed, awaits_release };
                if needed.get(image).is_none_or(|other: &Needed<'_>| other.changed <= next.changed) {
                    needed.insert(image.to_owned(), next);
                }
            }
        };
        if let Some(good) = good {
            need(&wanted.returned_to(good), &|image| in_use.is_some_and(|in_use| in_use.contains(image)));
        }
        need(&target.group, &|_| in_use.is_some());
    }
    needed
}

fn planned(action: Action, why: String, cause: &CauseId) -> Planned {
    let object = action.target().expect("it is done to an image");
    Planned { action, ..record(object, Vec::new(), why, cause) }
}

fn retry_at(failure: &ImageFailure) -> Time {
    failure.at.after(Backoff::new(RETRY_FIRST, RETRY_MAX).after(failure.count))
}

//! The release commands: groups that run once, before a release changes anything. They exist only while they run.

use super::deploy::Deploy;
use super::edit::Edit;
use super::nodes;
use regrow_model::app::{App, Release, ReleaseObject, Rollout};
use regrow_model::{Definition, Kind, Ref, View};
use regrow_scheduler::data;
use std::collections::BTreeSet;

/// Whether a rollout brings new files. Otherwise its commands have run before.
pub(super) fn are_due(deploy: Deploy<'_>, rollout: &Rollout) -> bool {
    let is_amendment = deploy.state.commit(&rollout.commit).is_some_and(|commit| commit.info.amendment().is_some());
    !rollout.is_return && !is_amendment
}

/// Creates the commands, and those objects that they wait for and that do not exist yet. A group whose data one of
/// those takes over is removed at the same time. Returns all these objects.
pub(super) fn start(edit: &mut Edit<'_>, release: &Release) -> BTreeSet<Ref> {
    let App { view, .. } = *edit.deploy;
    let mut created = awaited(release, |object| view.definition(object).is_none());
    created.extend(predecessors(edit.deploy, release, &created));
    let objects = release.all().map(|(object, released)| (object.clone(), released.clone())).collect();
    edit.add(edit.deploy.write(&created, &Release { objects, ..Release::default() }, &edit.cause, edit.now).recorded);
    created
}

/// Gives the new files to those objects that the commands wait for and whose files are lost: a database could never start
/// otherwise. Returns those objects.
pub(super) fn replace_lost(edit: &mut Edit<'_>, release: &Release, created: &BTreeSet<Ref>) -> BTreeSet<Ref> {
    let deploy = edit.deploy;
    let mut lost = &awaited(release, |_| true) - created;
    lost.retain(|object| {
        let files = deploy.current().objects.get(object).and_then(|current| current.files.as_ref());
        files.is_some_and(|files| nodes::have_lost(deploy, files.tree))
    });
    edit.add(deploy.write(&lost, release, &edit.cause, edit.now).recorded);
    lost
}

/// The commands and all that they wait for, as far as `follows` accepts the objects on the way.
fn awaited(release: &Release, follows: impl Fn(&Ref) -> bool) -> BTreeSet<Ref> {
    let mut found = BTreeSet::new();
    let mut next = Vec::from_iter(release.commands.keys().cloned());
    while let Some(object) = next.pop() {
        let Some(released) = release.get(&object).filter(|_| follows(&object)) else { continue };
        if !found.insert(object.clone()) {
            continue;
        }
        match &released.definition {
            Definition::Group { spec, .. } => {
                next.extend(
                    spec.after
                        .iter()
                        .cloned()
                        .chain(spec.service.iter().map(|service| Ref::new(Kind::Service, service))),
                );
                next.extend(spec.hooks.on_boot.iter().map(|hook| Ref::new(Kind::Job, &hook.job)));
            }
            Definition::Service(_) => next.extend(groups_of(release, &object).cloned()),
            Definition::Machines { .. }
            | Definition::Template { .. }
            | Definition::Job { .. }
            | Definition::Schedule(_)
            | Definition::Route(_) => {}
        }
    }
    found
}

/// Returns objects of [`start`] to the current release, which removes the new ones.
pub(super) fn undo(edit: &mut Edit<'_>, objects: &BTreeSet<Ref>) {
    edit.add(edit.deploy.write(objects, edit.deploy.current(), &edit.cause, edit.now).recorded);
}

/// The groups that a release removes, and whose data is named by one of the groups that it has `created`.
fn predecessors(deploy: Deploy<'_>, release: &Release, created: &BTreeSet<Ref>) -> Vec<Ref> {
    let has_successor = |old: &ReleaseObject| {
        let mut successors = created.iter().filter_map(|object| release.objects.get(object));
        successors.any(|new| match (&old.definition, &new.definition) {
            (Definition::Group { spec: old, .. }, Definition::Group { spec: new, .. }) => {
                data::share_location(old, new)
            }
            _ => false,
        })
    };
    let removed = deploy.current().objects.iter().filter(|(object, _)| release.get(object).is_none());
    removed.filter(|(_, old)| has_successor(old)).map(|(object, _)| object.clone()).collect()
}

pub(super) fn are_among(release: &Release, created: &BTreeSet<Ref>) -> bool {
    release.commands.keys().any(|command| created.contains(command))
}

pub(super) fn is_running(view: &View, release: &Release) -> bool {
    release
        .commands
        .keys()
        .any(|command| view.assignments_of(&command.name).any(|(id, _)| view.instances.contains_key(id)))
}

pub(super) fn have_begun(view: &View, release: &Release) -> bool {
    is_running(view, release) || release.commands.keys().any(|command| view.group_status.contains_key(&command.name))
}

/// A command of which an earlier run is still stopping, or has left its result.
pub(super) fn left_over<'a>(view: &View, release: &'a Release) -> Option<&'a Ref> {
    let mut removed = release.commands.keys().filter(|command| !view.groups.contains_key(&command.name));
    removed.find(|command| {
        view.group_status.contains_key(&command.name) || view.assignments_of(&command.name).next().is_some()
    })
}

fn groups_of<'a>(release: &'a Release, service: &'a Ref) -> impl Iterator<Item = &'a Ref> {
    release.objects.iter().filter_map(|(object, released)| {
        let Definition::Group { spec, .. } = &released.definition else { return None };
        (spec.service.as_ref() == Some(&service.name)).then_some(object)
    })
}

//! The records of a deploy, and the objects and files that belong to it.

use super::error::DeployError;
use regrow_model::deploy::{BuiltImage, Checkout, CommitId, DeployState, Phase, Release, ReleaseObject, Rollout};
use regrow_model::{Digest, InstanceId, Kind, Name, Ref, Time, View, desired};
use std::collections::{BTreeMap, BTreeSet};

/// The empty release of a deploy before its first commit.
static NO_RELEASE: Release = Release { objects: BTreeMap::new(), commands: BTreeMap::new() };

/// The records of one deploy.
#[derive(Clone, Copy)]
pub struct Deploy<'a> {
    /// The view that the records are from.
    pub view: &'a View,
    /// Its name.
    pub name: &'a Name,
    /// Its settings.
    pub wanted: &'a desired::Deploy,
    /// How far it is.
    pub state: &'a DeployState,
}

/// The deploy that an object belongs to.
pub fn owner<'a>(view: &'a View, object: &Ref) -> Option<&'a Name> {
    Deploy::all(view).find(|deploy| deploy.owns(object)).map(|deploy| deploy.name)
}

/// The folder of a commit that an object runs in.
pub(crate) fn folder_of(view: &View, object: &Ref) -> Option<String> {
    tree_of(view, object).map(|(deploy, tree)| deploy.wanted.tree_folder(tree))
}

/// Why an object must wait on a node: its files are not there yet, as on a node that has just joined.
pub(crate) fn awaited(view: &View, object: &Ref, node: &Name) -> Option<String> {
    let (deploy, tree) = tree_of(view, object)?;
    let checkout = deploy.checkout(node);
    if checkout.is_some_and(|checkout| checkout.trees.contains(&tree)) {
        return None;
    }
    let error = checkout.and_then(|checkout| checkout.errors.get(&tree)).map(|error| format!(": {error}"));
    Some(format!("{node} does not have the files of deploy/{} yet{}", deploy.name, error.unwrap_or_default()))
}

/// The same for an instance.
pub(crate) fn awaited_by_instance(view: &View, id: &InstanceId, assignment: &desired::Assignment) -> Option<String> {
    awaited(view, &Ref::new(Kind::Group, &id.group), &assignment.node)
}

fn tree_of<'a>(view: &'a View, object: &Ref) -> Option<(Deploy<'a>, Digest)> {
    Deploy::all(view).find_map(|deploy| Some((deploy, deploy.written(object)?.files.as_ref()?.tree)))
}

impl<'a> Deploy<'a> {
    /// Errors: `NotFound`.
    pub fn of(view: &'a View, name: &Name) -> Result<Deploy<'a>, DeployError> {
        match (view.deploys.get_key_value(name), view.deploy_states.get(name)) {
            (Some((name, wanted)), Some(state)) => Ok(Deploy { view, name, wanted, state }),
            _ => Err(DeployError::NotFound(name.clone())),
        }
    }

    /// All of a view.
    pub fn all(view: &'a View) -> impl Iterator<Item = Deploy<'a>> {
        view.deploys.keys().filter_map(|name| Deploy::of(view, name).ok())
    }

    /// The releases that the store keeps.
    pub fn releases(self) -> impl Iterator<Item = (Digest, &'a Release)> {
        self.view.releases.get(self.name).into_iter().flatten().map(|(id, release)| (*id, &**release))
    }

    /// One of them.
    pub fn release(self, id: Digest) -> Option<&'a Release> {
        self.view.releases.get(self.name)?.get(&id).map(|release| &**release)
    }

    /// The trees that every node needs.
    pub fn needed_trees(self) -> BTreeSet<Digest> {
        let coming = self.state.rollout.as_ref().and_then(|rollout| self.release(rollout.release));
        coming.into_iter().chain([self.current()]).flat_map(Release::trees).collect()
    }

    /// Whether the files of a tree are shipped between the nodes. Otherwise the store has them.
    pub fn is_shipped(self, tree: Digest) -> bool {
        let mut used = self.releases().flat_map(|(_, release)| release.all()).filter_map(|(_, it)| it.files.as_ref());
        used.find(|files| files.tree == tree)
            .map_or(self.wanted.is_built(), |it| it.built || !self.wanted.source.is_git())
    }

    /// Whether a worker needs its files: for an instance or its checks, or for a template, which all nodes render.
    pub fn is_needed_on(self, worker: &Name) -> bool {
        let owns = |kind, name| self.owns(&Ref::new(kind, name));
        let is_used_by = |id: &'a InstanceId| {
            let service = self.view.groups.get(&id.group).and_then(|group| group.spec.service.as_ref());
            owns(Kind::Group, &id.group) || service.is_some_and(|service| owns(Kind::Service, service))
        };
        self.view.templates.keys().any(|name| owns(Kind::Template, name))
            || self.view.assignments.ids_on(worker).any(is_used_by)
            || self.has_image_missed_by(worker)
            || self.is_stopped_on(worker)
    }

    /// Whether a worker has the files of a group that is stopped. It would take the app for a removed one, and delete
    /// its release with all that the group has written there.
    fn is_stopped_on(self, worker: &Name) -> bool {
        let Some(checkout) = self.checkout(worker) else { return false };
        // The current release can be the one that has set `size: 0`.
        self.releases().flat_map(|(_, release)| &release.objects).any(|(object, released)| {
            let was_running =
                matches!(&released.definition, regrow_model::Definition::Group { spec, .. } if spec.size > 0);
            let is_stopped =
                was_running && self.view.groups.get(&object.name).is_some_and(|group| group.spec.size == 0);
            is_stopped && released.files.as_ref().is_some_and(|files| checkout.trees.contains(&files.tree))
        })
    }

    /// Whether a node lacks an image that was built for this deploy. Only the release's files can bring it back.
    fn has_image_missed_by(self, node: &Name) -> bool {
        let is_built = |group: &desired::Group| group.spec.watch.iter().flatten().any(|path| BuiltImage::is_file(path));
        let images = self.view.images.get(node).into_iter().flat_map(|known| &known.images);
        images.filter(|(_, image)| image.failure.is_some()).any(|(pinned, _)| {
            let mut users = self.view.groups.iter().filter(|(_, group)| group.image() == Some(pinned.as_str()));
            users.any(|(name, group)| is_built(group) && self.owns(&Ref::new(Kind::Group, name)))
        })
    }

    /// The objects of its current release, and of the one that it rolls out.
    pub(crate) fn objects(self) -> impl Iterator<Item = &'a Ref> {
        let coming = self.state.rollout.as_ref().and_then(|rollout| self.release(rollout.release));
        coming.into_iter().chain([self.current()]).flat_map(|release| release.all().map(|(object, _)| object))
    }

    /// The state of the deploy's trees on a node.
    pub fn checkout(self, node: &Name) -> Option<&'a Checkout> {
        self.view.checkouts.get(self.name)?.get(node).map(|checkout| &**checkout)
    }

    pub(super) fn checkouts(self) -> impl Iterator<Item = (&'a Name, &'a Checkout)> {
        self.view.checkouts.get(self.name).into_iter().flatten().map(|(node, checkout)| (node, &**checkout))
    }

    pub(super) fn object(self) -> Ref {
        Ref::new(Kind::Deploy, self.name)
    }

    /// As `commit 3f9a1c07`.
    pub(super) fn title(self, id: &CommitId) -> String {
        format!("{} {id}", self.wanted.source.noun())
    }

    pub(crate) fn owns(self, object: &Ref) -> bool {
        self.current().objects.contains_key(object) || self.written(object).is_some()
    }

    /// An object as this deploy has last written it.
    fn written(self, object: &Ref) -> Option<&'a ReleaseObject> {
        match &self.state.rollout {
            Some(Rollout { release, phase: Phase::Releasing { created }, .. }) if created.contains(object) => {
                self.release(*release)?.get(object)
            }
            _ => self.applied().objects.get(object),
        }
    }

    /// The release of the last healthy commit.
    pub fn current(self) -> &'a Release {
        self.state.current.as_ref().and_then(|current| self.release(current.release)).unwrap_or(&NO_RELEASE)
    }

    /// The release whose objects are in the store now.
    pub(super) fn applied(self) -> &'a Release {
        match self.state.rollout {
            Some(Rollout { release, phase: Phase::Applied { .. }, .. }) => self.release(release).unwrap_or(&NO_RELEASE),
            _ => self.current(),
        }
    }

    /// The groups that the release changes which is being watched.
    pub(crate) fn changing_groups(self) -> Vec<Name> {
        let Some(Rollout { phase: Phase::Applied { .. }, .. }) = self.state.rollout else { return Vec::new() };
        let groups = self.touched(self.applied()).into_iter().filter(|object| object.kind == Kind::Group);
        groups.map(|object| object.name).collect()
    }

    /// Whether it rolls a release back, or returns to an earlier one.
    pub(crate) fn is_going_back(self) -> bool {
        self.state.rollout.as_ref().is_some_and(|it| it.is_return || it.phase == Phase::RollingBack)
    }

    /// Whether the whole cluster is paused or stopped.
    pub(super) fn is_held(self, now: Time) -> bool {
        let is_paused = self.view.pause.as_ref().is_some_and(|pause| pause.until.is_none_or(|until| until > now));
        is_paused || self.view.halt.is_some()
    }
}

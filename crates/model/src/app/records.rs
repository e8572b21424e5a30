//! The records of an app, and the objects and files that belong to it.

use super::{AppState, BuiltImage, Checkout, Phase, Prefix, Release, ReleaseId, ReleaseObject, Rollout};
use crate::app::WantedApp;
use crate::spec::Spec;
use crate::{Digest, InstanceId, Kind, Name, Ref, Time, View, desired};
use std::collections::BTreeSet;
use std::sync::LazyLock;

/// The empty release of a deploy before its first commit.
static NO_RELEASE: LazyLock<Release> = LazyLock::new(Release::default);

/// The records of one app. In the store and in references its kind is `deploy`.
#[derive(Clone, Copy)]
pub struct App<'a> {
    /// The view that the records are from.
    pub view: &'a View,
    /// Its name.
    pub name: &'a Name,
    /// Its settings.
    pub wanted: &'a WantedApp,
    /// Its history, and the progress of its rollout.
    pub state: &'a AppState,
}

/// The name of the app that an object belongs to.
pub fn owner<'a>(view: &'a View, object: &Ref) -> Option<&'a Name> {
    view.owners.of(object)
}

/// Whether a deploy is still there after a spec is applied. One from a folder is in no spec, and a preview follows its parent.
pub fn stays(view: &View, spec: &Spec, name: &Name) -> bool {
    let has_previews = |parent: &Name| spec.deploy.get(parent).is_some_and(|parent| parent.previews.is_some());
    let is_implied =
        |deploy: &WantedApp| !deploy.source.is_git() || deploy.preview_of.as_ref().is_some_and(has_previews);
    spec.deploy.contains_key(name) || view.apps.get(name).is_some_and(|deploy| is_implied(deploy))
}

impl<'a> App<'a> {
    /// The app whose records have this name.
    pub fn of(view: &'a View, name: &Name) -> Option<App<'a>> {
        let (name, wanted) = view.apps.get_key_value(name)?;
        Some(App { view, name, wanted, state: view.app_states.get(name)? })
    }

    /// The app that an object belongs to.
    pub fn owning(view: &'a View, object: &Ref) -> Option<App<'a>> {
        App::of(view, owner(view, object)?)
    }

    /// The app with this name, or with this first name.
    pub fn named(view: &'a View, name: &Name) -> Option<App<'a>> {
        App::of(view, name).or_else(|| App::all(view).find(|app| app.shown_name() == name))
    }

    /// The groups and jobs whose output is its log. A failed first release has left nothing else to look at.
    pub fn log_owners(self) -> BTreeSet<Name> {
        let failed = self.state.failed_groups.iter().filter(|group| !self.view.groups.contains_key(*group));
        let present = self.objects().filter(|object| matches!(object.kind, Kind::Group | Kind::Job));
        present.map(|object| &object.name).chain(failed).cloned().collect()
    }

    /// Its name for people.
    pub fn shown_name(self) -> &'a Name {
        self.state.renamed.as_ref().unwrap_or(self.name)
    }

    /// The start of its objects' names.
    pub fn prefix(self) -> Prefix<'a> {
        Prefix::new(self.name, self.wanted.copy())
    }

    /// The commit whose files run.
    pub fn code_commit(self) -> Option<&'a ReleaseId> {
        let current = &self.state.current.as_ref()?.commit;
        Some(self.state.commit(current).and_then(|commit| commit.based_on.as_ref()).unwrap_or(current))
    }

    /// All apps of a view.
    pub fn all(view: &'a View) -> impl Iterator<Item = App<'a>> {
        view.apps.keys().filter_map(|name| App::of(view, name))
    }

    /// The releases that the store keeps.
    pub fn releases(self) -> impl Iterator<Item = (Digest, &'a Release)> {
        self.view.releases.get(self.name).into_iter().flatten().map(|(id, release)| (*id, &**release))
    }

    /// The kept release with this id.
    pub fn release(self, id: Digest) -> Option<&'a Release> {
        self.view.releases.get(self.name)?.get(&id).map(|release| &**release)
    }

    /// The trees that every node needs.
    pub fn needed_trees(self) -> BTreeSet<Digest> {
        let coming = self.state.rollout.as_ref().and_then(|rollout| self.release(rollout.release));
        coming.into_iter().chain([self.current()]).flat_map(Release::trees).collect()
    }

    /// Its rollout, while the nodes are to look for written files that the rollout would drop.
    pub fn searched_rollout(self) -> Option<&'a Rollout> {
        let rollout = self.state.rollout.as_ref().filter(|rollout| rollout.phase == Phase::CheckingOut)?;
        let may_drop = self.state.may_drop.as_ref() == Some(&rollout.commit) || self.wanted.preview_of.is_some();
        (!may_drop && self.state.current.is_some()).then_some(rollout)
    }

    /// The paths that a node has found for that rollout. `None`: it has not looked yet, or need not.
    pub fn written_on(self, node: &Name) -> Option<&'a BTreeSet<String>> {
        let search = self.checkout(node)?.search.as_ref()?;
        (search.rollout == self.searched_rollout()?.cause).then_some(&search.paths)
    }

    /// Whether a rollout waits for the search of a node.
    pub fn awaits_search_on(self, node: &Name) -> bool {
        self.searched_rollout().is_some() && self.written_on(node).is_none()
    }

    /// Whether the files of a tree are shipped between the nodes. Otherwise the store has them.
    pub fn is_shipped(self, tree: Digest) -> bool {
        let mut used =
            self.releases().flat_map(|(_, release)| release.all()).filter_map(|(_, object)| object.files.as_ref());
        used.find(|files| files.tree == tree)
            .map_or(self.wanted.is_built(), |files| files.built || !self.wanted.source.is_git())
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
            let was_running = matches!(&released.definition, crate::Definition::Group { spec, .. } if spec.size > 0);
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
    pub fn objects(self) -> impl Iterator<Item = &'a Ref> {
        let coming = self.state.rollout.as_ref().and_then(|rollout| self.release(rollout.release));
        coming.into_iter().chain([self.current()]).flat_map(|release| release.all().map(|(object, _)| object))
    }

    /// The secrets that its objects run with.
    pub fn secrets(self) -> BTreeSet<Name> {
        let objects = self.current().all().chain(self.applied().all());
        objects.flat_map(|(_, object)| object.definition.secrets()).collect()
    }

    /// The state of the deploy's trees on a node.
    pub fn checkout(self, node: &Name) -> Option<&'a Checkout> {
        self.view.checkouts.get(self.name)?.get(node).map(|checkout| &**checkout)
    }

    /// The state of its trees on each node.
    pub fn checkouts(self) -> impl Iterator<Item = (&'a Name, &'a Checkout)> {
        self.view.checkouts.get(self.name).into_iter().flatten().map(|(node, checkout)| (node, &**checkout))
    }

    /// The object that its events are about.
    pub fn object(self) -> Ref {
        Ref::new(Kind::Deploy, self.name)
    }

    /// As `commit 3f9a1c07`.
    pub fn title(self, id: &ReleaseId) -> String {
        format!("{} {id}", self.wanted.source.noun())
    }

    /// Whether an object is of its current release, or was written by its rollout.
    pub fn owns(self, object: &Ref) -> bool {
        self.current().objects.contains_key(object) || self.written(object).is_some()
    }

    /// An object as this deploy has last written it.
    pub fn written(self, object: &Ref) -> Option<&'a ReleaseObject> {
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
    pub fn applied(self) -> &'a Release {
        match self.state.rollout {
            Some(Rollout { release, phase: Phase::Applied { .. }, .. }) => self.release(release).unwrap_or(&NO_RELEASE),
            _ => self.current(),
        }
    }

    /// The objects that a release adds, changes or removes.
    pub fn touched(self, release: &Release) -> BTreeSet<Ref> {
        let old = &self.current().objects;
        let new = &release.objects;
        old.keys().chain(new.keys()).filter(|object| old.get(object) != new.get(object)).cloned().collect()
    }

    /// The groups that the release changes which is being watched.
    pub fn changing_groups(self) -> Vec<Name> {
        let Some(Rollout { phase: Phase::Applied { .. }, .. }) = self.state.rollout else { return Vec::new() };
        let groups = self.touched(self.applied()).into_iter().filter(|object| object.kind == Kind::Group);
        groups.map(|object| object.name).collect()
    }

    /// Whether it rolls a release back, or returns to an earlier one.
    pub fn is_going_back(self) -> bool {
        self.state.rollout.as_ref().is_some_and(|rollout| rollout.is_return || rollout.phase == Phase::RollingBack)
    }

    /// Whether the whole cluster is paused or stopped.
    pub fn is_held(self, now: Time) -> bool {
        let is_paused = self.view.pause.as_ref().is_some_and(|pause| pause.until.is_none_or(|until| until > now));
        is_paused || self.view.halt.is_some()
    }
}

//! From a build to the release that follows the current one. An object that has not changed keeps its files.

use super::{Build, pulled};
use regrow_app_planner::{AppError, Deploy, ReleaseError, check_size, domains, variables};
use regrow_database_planner as database;
use regrow_model::app::{Release, ReleaseObject, UsedFiles, Variables};
use regrow_model::{Definition, Digest, Kind, Ref, desired};

impl Build {
    /// The release that follows the app's current one. It needs the whole view.
    pub fn release(&self, deploy: Deploy<'_>) -> Result<Release, ReleaseError> {
        let groups = &self.resolved.spec.groups;
        let is_command =
            |object: &Ref| object.kind == Kind::Group && groups.get(&object.name).is_some_and(|group| group.once);
        let of_app = self.settings.variables.clone().unwrap_or_default();
        let current = &*database::detach(deploy.current());
        let databases = variables::databases(current);
        let mut release = Release { settings: self.settings.clone(), ..Release::default() };
        for (object, mut definition) in self.resolved.definitions() {
            // The commands are gone by the time that the other groups are applied.
            if let Definition::Group { spec, .. } = &mut definition
                && !spec.once
            {
                spec.after.retain(|first| !is_command(first));
            }
            let is_database = object.kind == Kind::Group && databases.contains(&object.name);
            let unchanged =
                if is_database { self.with_running_variables(deploy, current, &object, &definition) } else { None };
            let (released, given) =
                unchanged.unwrap_or_else(|| self.with_variables(deploy, current, &object, definition, &of_app));
            if given != of_app {
                release.other_variables.insert(object.clone(), given);
            }
            let section = if is_command(&object) { &mut release.commands } else { &mut release.objects };
            section.insert(object, released);
        }
        domains::add(&mut release)?;
        domains::add_default(deploy, &mut release);
        database::follow_spec(*deploy, &mut release.settings.databases, &self.resolved.spec.databases)
            .and_then(|()| database::attach(*deploy, &mut release))
            .map_err(AppError::from)?;
        // A copy inherits its databases, and may well get another one.
        if deploy.wanted.copy().is_none() {
            database::check_used(&release, &deploy.settings().databases).map_err(AppError::from)?;
        }
        check_size(&release)?;
        if let Some(allowed) = &self.preview_privileges {
            deploy.check_privileges(&release, allowed).map_err(ReleaseError::PrivilegedPreview)?;
        }
        Ok(release)
    }

    /// A database with the variables that it runs with, unless it restarts for another reason.
    fn with_running_variables(
        &self,
        deploy: Deploy<'_>,
        current: &Release,
        object: &Ref,
        definition: &Definition,
    ) -> Option<(ReleaseObject, Variables)> {
        self.settings.variables.as_ref()?;
        let running = current.other_variables.get(object).cloned().unwrap_or_else(|| current.variables());
        let (new, given) = self.with_variables(deploy, current, object, definition.clone(), &running);
        let old = current.get(object)?;
        let is_same = new.files == old.files && version(deploy, &new.definition) == version(deploy, &old.definition);
        is_same.then_some((new, given))
    }

    /// Also returns the variables that the object has taken.
    fn with_variables(
        &self,
        deploy: Deploy<'_>,
        current: &Release,
        object: &Ref,
        mut definition: Definition,
        offered: &Variables,
    ) -> (ReleaseObject, Variables) {
        let given = variables::give(&mut definition, offered);
        (self.object(deploy, current, object, definition), given)
    }

    fn changes_sandbox(&self, deploy: Deploy<'_>) -> bool {
        let had_one = deploy.current().own_groups().any(|(_, group)| group.app_sandbox.is_some());
        had_one != self.resolved.spec.groups.values().any(|group| group.app_sandbox.is_some())
    }

    /// `current`: the current release without its databases.
    fn object(&self, deploy: Deploy<'_>, current: &Release, object: &Ref, mut definition: Definition) -> ReleaseObject {
        let old = current.get(object);
        if let Definition::Group { spec, pinned, .. } = &mut definition {
            pulled::keep(&object.name, spec, deploy.current());
            let known = match old.map(|old| &old.definition) {
                Some(Definition::Group { spec: old, pinned, .. }) if old.image == spec.image => pinned.as_ref(),
                _ => spec.image.as_ref().and_then(|image| regrow_plan::pinned(deploy.view, &object.name, image)),
            };
            let is_newer = self.pulled_groups.contains(&object.name) && known.is_some() && known != pinned.as_ref();
            let is_updated = is_newer && pinned.as_ref().is_some_and(|newest| pulled::update(spec, newest));
            if !is_updated {
                *pinned = known.cloned().or(pinned.take());
            }
        }
        let Some(watched) = self.watched.get(object) else {
            return ReleaseObject { definition: definition.moved_to(deploy.wanted.folder.clone()), files: None };
        };
        let same = old.filter(|old| version(deploy, &old.definition) == version(deploy, &definition));
        let unchanged = same.and_then(|old| old.files.as_ref()).filter(|old| old.watched == *watched);
        let unchanged = unchanged.filter(|old| !self.lost_trees.contains(&old.tree));
        // The scripts of checks need files that the user of their instances owns.
        let unchanged = unchanged.filter(|_| object.kind != Kind::Service || !self.changes_sandbox(deploy));
        let (tree, built) =
            unchanged.map_or((self.tree_id, deploy.wanted.builds_commits()), |old| (old.tree, old.built));
        let files = Some(UsedFiles { tree, built, watched: watched.clone() });
        ReleaseObject { definition: definition.moved_to(deploy.wanted.tree_folder(tree)), files }
    }
}

/// A digest whose change moves an object to the newest files. For a group, only settings that replace instances count.
fn version(deploy: Deploy<'_>, definition: &Definition) -> Digest {
    match definition.clone().moved_to(String::new()) {
        Definition::Group { spec, folder, pinned } => {
            let cause = deploy.wanted.cause.clone();
            desired::Group {
                spec: *spec,
                root: folder.root,
                real_root: None,
                pinned,
                replace: 0,
                cause,
                secrets: Default::default(),
            }
            .version()
        }
        other => Digest::of_json(&other),
    }
}

//! Calls between sandboxed apps. The called group must name the calling app in `shared_with`.

use super::deploy::Deploy;
use super::neighbours::callee;
use crate::AppError;
use regrow_model::app::Release;
use regrow_model::spec::Group;
use regrow_model::{Definition, Kind, Name, Ref};
use std::collections::BTreeSet;

impl<'a> Deploy<'a> {
    /// Refuses a release that calls a group which is not shared with it, or that stops sharing a group which is called.
    pub(super) fn check_sharing(self, release: &Release) -> Result<(), AppError> {
        self.check_calls(release, self.foreign_groups())?;
        for other in Deploy::all(self.view).filter(|other| other.name != self.name) {
            other.check_calls(other.applied(), release.groups())?;
        }
        Ok(())
    }

    /// The groups and services of others that name this very app. A copy needs the privilege `calls` for those of its original.
    pub(super) fn shared_objects(self) -> BTreeSet<Ref> {
        let mut shared = BTreeSet::new();
        let mut withheld = BTreeSet::new();
        for (name, group) in self.foreign_groups() {
            let is_shared = self.names().iter().any(|app| group.shared_with.contains(app));
            let objects = if is_shared { &mut shared } else { &mut withheld };
            objects.extend(callable_as(name, group));
        }
        &shared - &withheld
    }

    fn foreign_groups(self) -> impl Iterator<Item = (&'a Name, &'a Group)> {
        let all = self.view.groups.iter().map(|(name, group)| (name, &group.value.spec));
        all.filter(move |(name, _)| !self.owns(&Ref::new(Kind::Group, name)))
    }

    fn check_calls<'g>(
        self,
        release: &Release,
        groups: impl Iterator<Item = (&'g Name, &'g Group)>,
    ) -> Result<(), AppError> {
        let called = calls_to_others(release);
        for (name, group) in groups.filter(|(_, group)| group.app_sandbox.is_some()) {
            let is_called = callable_as(name, group).any(|object| called.contains(&object));
            if is_called && !group.shared_with.iter().any(|app| self.is_app_or_copy_of(app)) {
                return Err(AppError::NotShared { app: self.shown_name().clone(), group: name.clone() });
            }
        }
        Ok(())
    }

    fn is_app_or_copy_of(self, app: &Name) -> bool {
        let Some(copy) = self.wanted.copy() else { return self.names().contains(&app) };
        let original = Deploy::all(self.view).map(Deploy::names).find(|names| names.contains(&app));
        let names_of_copy = original.unwrap_or([app, app]).map(|name| format!("{copy}-{name}"));
        self.names().iter().any(|own| *own == app || names_of_copy.contains(&own.to_string()))
    }

    /// Its first and its present name, which differ after a rename.
    fn names(self) -> [&'a Name; 2] {
        [self.name, self.shown_name()]
    }
}

fn callable_as(name: &Name, group: &Group) -> impl Iterator<Item = Ref> {
    let service = group.service.as_ref().map(|service| Ref::new(Kind::Service, service));
    service.into_iter().chain([Ref::new(Kind::Group, name)])
}

/// The objects outside a release that its sandboxes call.
fn calls_to_others(release: &Release) -> BTreeSet<Ref> {
    let links = release.all().flat_map(|(_, object)| match &object.definition {
        Definition::Group { spec, .. } if spec.app_sandbox.is_some() => spec.link_variables(),
        Definition::Job { spec, .. } if spec.app_sandbox.is_some() || spec.group.is_some() && release.has_sandbox() => {
            spec.link_variables()
        }
        _ => BTreeSet::new(),
    });
    links.map(|link| callee(&link)).filter(|object| release.get(object).is_none()).collect()
}

//! Finds the privileges that a release needs. The deployers of single apps, and previews, may use only those that an
//! administrator has allowed.
//!
//! `keys` reads each object. `boundary` knows the names and the domains of the rest of the cluster.
//! `tests/isolation/spec_keys.txt` classifies every key of the spec.

mod boundary;
mod keys;

use super::deploy::Deploy;
use boundary::AppBoundary;
use regrow_database_planner as database;
use regrow_model::app::{Privilege, Privileges, Release};
use regrow_model::{Kind, Ref};
use std::collections::BTreeMap;
use std::fmt;

/// The privileges that a release needs and may not use, each with the first object and key that needs it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct MissingPrivileges(BTreeMap<Privilege, (Ref, &'static str)>);

impl Deploy<'_> {
    /// Refuses a release that needs more than the `allowed` privileges. It needs the whole view.
    pub fn check_privileges(self, release: &Release, allowed: &Privileges) -> Result<(), MissingPrivileges> {
        let boundary = AppBoundary::of(self, release);
        let mut missing = BTreeMap::new();
        for (object, released) in release.all().filter(|(object, _)| !database::is_part(release, object)) {
            for (privilege, key) in keys::privileged(&boundary, object, &released.definition) {
                missing.entry(privilege).or_insert_with(|| (object.clone(), key));
            }
        }
        for object in release.objects.keys().filter(|object| database::is_part(release, object)) {
            if !boundary.may_define(object) {
                missing.insert(Privilege::OtherApps, (object.clone(), "its name, which is not the app's own"));
            }
        }
        missing.retain(|privilege, _| !allowed.contains(privilege));
        if missing.is_empty() { Ok(()) } else { Err(MissingPrivileges(missing)) }
    }

    /// All that a release needs.
    pub(super) fn privileges(self, release: &Release) -> Privileges {
        let missing = self.check_privileges(release, &Privileges::new()).err();
        missing.into_iter().flat_map(|missing| missing.0.into_keys()).collect()
    }

    /// Refuses all that runs now, if it needs more than the `allowed` privileges: a shell, a variable or the script of a
    /// new check would get those.
    pub fn check_running_privileges(self, allowed: &Privileges) -> Result<(), MissingPrivileges> {
        let coming = self.state.rollout.as_ref().and_then(|rollout| self.release(rollout.release));
        coming.into_iter().chain([self.current()]).try_for_each(|release| self.check_privileges(release, allowed))?;
        // A database can still run its version from an earlier release.
        let is_unconfined =
            |group: &&Ref| self.view.assignments_of(&group.name).any(|(_, slot)| slot.workload.sandbox().is_none());
        match self.objects().filter(|object| object.kind == Kind::Group).find(is_unconfined) {
            Some(group) if !allowed.contains(&Privilege::Root) => {
                Err(MissingPrivileges([(Privilege::Root, (group.clone(), "an instance outside the sandbox"))].into()))
            }
            _ => Ok(()),
        }
    }

    /// The privileges that a preview may use. `None`: it is no preview. A branch cannot change them.
    pub(super) fn preview_privileges(self) -> Option<Privileges> {
        let parent = Deploy::of(self.view, self.wanted.preview_of.as_ref()?).ok();
        let named = parent.and_then(|parent| parent.wanted.git()?.previews.as_ref()?.allow.clone());
        Some(named.unwrap_or_default())
    }
}

impl MissingPrivileges {
    /// As `root,ports`.
    pub fn names(&self) -> String {
        Vec::from_iter(self.0.keys().map(Privilege::to_string)).join(",")
    }
}

impl fmt::Display for MissingPrivileges {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let needs = self
            .0
            .iter()
            .map(|(privilege, (object, key))| format!("{object} needs the privilege `{privilege}` for {key}"));
        f.write_str(&Vec::from_iter(needs).join("; "))
    }
}

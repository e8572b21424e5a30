//! What a release changes, compared with the current one. Objects that are the same in both are left as they are, with
//! whatever was changed by hand.

use super::records::{Deploy, owner};
use crate::apply::applied::Applied;
use crate::apply::difference::{Difference, Verb};
use crate::features::{data, secret};
use regrow_model::deploy::{Release, UsedFiles};
use regrow_model::key::{Change, Record};
use regrow_model::{CauseId, Name, Ref, Time, View, desired, observed};
use std::collections::BTreeSet;

impl Deploy<'_> {
    /// What applying a release would change.
    ///
    /// Errors: why it would be refused.
    pub fn preview(self, release: &Release, now: Time) -> Result<Vec<Difference>, String> {
        self.check(release)?;
        Ok(self.write(&self.touched(release), release, &CauseId::new(now, 0), now).differences)
    }

    /// The same for a new release, whose commands come first.
    pub fn preview_new(self, release: &Release, now: Time) -> Result<Vec<Difference>, String> {
        let commands = release.commands.keys().filter(|_| release != self.current());
        let run = |object: &Ref| Difference::new(object.clone(), Verb::Create, vec!["runs once, first".to_owned()]);
        Ok(commands.map(run).chain(self.preview(release, now)?).collect())
    }

    /// Refuses a release that would start an instance without its data.
    pub(super) fn keeps_data(self, release: &Release, now: Time) -> Result<(), data::Unconfirmed> {
        data::Unconfirmed::check(&self.write(&self.touched(release), release, &CauseId::new(now, 0), now).differences)
    }

    /// The objects that a release adds, changes or removes.
    pub(super) fn touched(self, release: &Release) -> BTreeSet<Ref> {
        let (old, new) = (&self.current().objects, &release.objects);
        old.keys().chain(new.keys()).filter(|object| old.get(object) != new.get(object)).cloned().collect()
    }

    /// Refuses a release that would overwrite the objects or take the traffic of others, or that lacks a secret.
    pub fn check(self, release: &Release) -> Result<(), String> {
        release.all().try_for_each(|(object, it)| secret::check_object(self.view, object, &it.definition)).map_err(
            |error| match error {
                secret::SecretError::Missing { .. } if self.wanted.source.is_git() => {
                    format!("{error}, then `regrow deploy retry {}`", self.name)
                }
                _ => error.to_string(),
            },
        )?;
        let is_taken = |object: &&Ref| {
            self.current().objects.contains_key(object) || self.view.definition(object).is_some() && !self.owns(object)
        };
        if let Some(object) = release.commands.keys().find(is_taken) {
            return Err(format!("{object} exists already; give the group that runs once another name"));
        }
        crate::features::route::check_release(self.view, self.name, release).map_err(|error| error.to_string())?;
        crate::features::network::check_release(self.view, self.name, release).map_err(|error| error.to_string())?;
        self.check_callers(release).map_err(|error| error.to_string())?;
        self.check_secrets_of_copy(release).map_err(|error| error.to_string())?;
        release.all().try_for_each(|(object, _)| match owner(self.view, object) {
            Some(other) if other != self.name => {
                Err(format!("{object} belongs to deploy/{other}; rename one of the two"))
            }
            None if !self.wanted.source.is_git() && self.view.definition(object).is_some() => {
                Err(format!("{object} is in the cluster's own spec; rename one of the two"))
            }
            None if !self.wanted.spec.adopt && self.view.definition(object).is_some() => Err(format!(
                "{object} was applied by hand; rename it, or set `adopt: true` in the deploy to take it over"
            )),
            Some(_) | None => Ok(()),
        })
    }

    /// Writes `objects` as a release has them, and removes those that it does not have.
    pub fn write(self, objects: &BTreeSet<Ref>, release: &Release, cause: &CauseId, now: Time) -> Applied {
        let mut applied = Applied::default();
        for object in objects {
            let Some(new) = release.objects.get(object) else {
                applied.undefine(self.view, object, cause);
                continue;
            };
            applied.define(self.view, object, &new.definition, cause, now);
            let old = self.current().objects.get(object).and_then(|old| old.files.as_ref());
            if let Some((old, new)) = old.zip(new.files.as_ref()).filter(|(old, new)| old.tree != new.tree) {
                name_files(&mut applied.differences, object, old, new);
            }
        }
        let retried: Vec<Change> =
            applied.recorded.changes.iter().filter_map(|change| retry(self.view, change)).collect();
        applied.recorded.changes.extend(retried);
        data::follow(self.view, &mut applied, cause);
        self.warn_of_shared_data(&mut applied);
        applied
    }
}

/// Says which files have changed, in place of the two folders of the commits.
fn name_files(differences: &mut Vec<Difference>, object: &Ref, old: &UsedFiles, new: &UsedFiles) {
    let known = differences.pop_if(|last| last.object == *object);
    let mut fields = known.map(|known| known.fields).unwrap_or_default();
    fields.retain(|field| !field.starts_with("folder: "));
    let changed = new.watched.iter().filter(|(path, digest)| old.watched.get(*path).is_some_and(|old| old != *digest));
    fields.extend(changed.map(|(path, _)| format!("files changed: ./{path}")));
    differences.push(Difference::new(object.clone(), Verb::Update, fields));
}

/// A group does not try a version again that has failed. Here the deploy decides that, because the fix may be in another
/// object of the commit.
fn retry(view: &View, change: &Change) -> Option<Change> {
    let Change::Put(Record::DesiredGroup(name, group)) = change else { return None };
    retry_group(view, name, group)
}

/// Lets a group try this version again, if it has failed.
pub(super) fn retry_group(view: &View, name: &Name, group: &desired::Group) -> Option<Change> {
    let (mut status, version) = (observed::Group::clone(view.group_status.get(name)?), group.version());
    status.bad.remove(status.bad.iter().position(|bad| bad.version == version)?);
    Some(Change::Put(Record::Group(name.clone(), Box::new(status))))
}

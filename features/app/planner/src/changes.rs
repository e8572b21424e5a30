//! What a release changes, compared with the current one. Objects that are the same in both are left as they are, with
//! whatever was changed by hand.

use super::deploy::Deploy;
use super::error::ReleaseError;
use regrow_database_planner as database;
use regrow_model::app::{App, AppState, Current, Release, Source, UsedFiles, owner};
use regrow_model::key::{Change, Record};
use regrow_model::{CauseId, Name, Ref, Time, View, desired, observed};
use regrow_plan::{Applied, Difference, Verb};
use regrow_proxy_planner as route;
use regrow_scheduler::{data, network, secret};
use std::collections::BTreeSet;

impl Deploy<'_> {
    /// What applying a release would change.
    ///
    /// Errors: why it would be refused.
    pub fn preview(self, release: &Release, now: Time) -> Result<Vec<Difference>, ReleaseError> {
        self.check(release)?;
        let settled = self.view_without_rollout(now);
        let deploy = Deploy(App { view: settled.as_ref().unwrap_or(self.view), ..*self });
        Ok(deploy.differences(release, now))
    }

    /// The same for a new release, whose commands come first.
    pub fn preview_new(self, release: &Release, now: Time) -> Result<Vec<Difference>, ReleaseError> {
        let commands = release.commands.keys().filter(|_| release != self.current());
        let run = |object: &Ref| Difference::new(object.clone(), Verb::Create, vec!["runs once, first".to_owned()]);
        Ok(commands.map(run).chain(self.preview(release, now)?).collect())
    }

    /// The same for a rollback.
    pub fn preview_return(self, target: &Current, now: Time) -> Result<Vec<Difference>, ReleaseError> {
        let release = self.restored(self.release(target.release).ok_or(ReleaseError::Gone)?);
        let state = AppState { back: Some(target.clone()), ..self.state.clone() };
        let deploy = Deploy(App { state: &state, ..*self });
        deploy.check(&release)?;
        Ok(deploy.differences(&release, now))
    }

    fn differences(self, release: &Release, now: Time) -> Vec<Difference> {
        self.write(&self.touched(release), release, &CauseId::new(now, 0), now).differences
    }

    /// The view with the current release in place of the one that is being rolled out. `None`: there is no such release.
    ///
    /// A new release waits for that rollout, so its preview must not show the rollout's changes as undone.
    fn view_without_rollout(self, now: Time) -> Option<View> {
        let coming = self.release(self.state.rollout.as_ref()?.release)?;
        let undone = self.write(&self.touched(coming), self.current(), &CauseId::new(now, 0), now);
        let mut view = self.view.clone();
        for change in undone.recorded.changes {
            match change {
                Change::Put(record) => view.put(record, self.view.revision),
                Change::Delete(key) => view.delete(&key),
            }
        }
        Some(view)
    }

    /// Refuses a release that would start an instance without its data.
    pub(super) fn keeps_data(self, release: &Release, now: Time) -> Result<(), regrow_plan::Unconfirmed> {
        regrow_plan::Unconfirmed::check(&self.differences(release, now))
    }

    /// Refuses a release that would overwrite the objects or take the traffic of others, or that lacks a secret.
    pub fn check(self, release: &Release) -> Result<(), ReleaseError> {
        // The secrets of a database are made with its release.
        for (object, released) in database::detach(release).all() {
            secret::check_object(self.view, object, &released.definition).map_err(|error| self.with_remedy(error))?;
        }
        for command in release.commands.keys() {
            let is_foreign = self.view.definition(command).is_some() && !self.owns(command);
            if is_foreign || self.current().objects.contains_key(command) {
                return Err(ReleaseError::CommandExists(command.clone()));
            }
        }
        route::check_release(self.view, self.name, release)?;
        network::check_release(self.view, self.name, release)?;
        self.check_callers(release)?;
        self.check_sharing(release)?;
        self.check_variables(release)?;
        self.check_size_of_variables(release)?;
        self.check_volumes(release)?;
        self.check_splits(release)?;
        self.check_user_ids(release)?;
        self.check_secrets_of_copy(release)?;
        release.all().try_for_each(|(object, _)| self.check_name_is_free(object))
    }

    fn with_remedy(self, error: secret::SecretError) -> ReleaseError {
        match (&error, self.wanted.source) {
            (secret::SecretError::Missing { .. }, Source::Git) => {
                ReleaseError::SecretOfCommit { error, deploy: self.name.clone() }
            }
            _ => ReleaseError::Secret(error),
        }
    }

    fn check_name_is_free(self, object: &Ref) -> Result<(), ReleaseError> {
        match (owner(self.view, object), self.wanted.source) {
            (Some(owner), _) if owner == self.name => Ok(()),
            (Some(other), _) => Err(ReleaseError::OfOtherApp { object: object.clone(), other: other.clone() }),
            (None, _) if self.view.definition(object).is_none() => Ok(()),
            (None, Source::Upload) => Err(ReleaseError::OfCluster(object.clone())),
            (None, Source::Git) if self.wanted.adopts() => Ok(()),
            (None, Source::Git) => Err(ReleaseError::NotAdopted(object.clone())),
        }
    }

    /// Writes `objects` as a release has them, and removes those that it does not have.
    pub fn write(self, objects: &BTreeSet<Ref>, release: &Release, cause: &CauseId, now: Time) -> Applied {
        let mut applied = Applied::default();
        for object in objects {
            let Some(new) = release.objects.get(object) else {
                applied.undefine(self.view, object, cause);
                continue;
            };
            applied.define(self.view, object, &self.sized(object, &new.definition), cause, now);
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
        self.warn_of_narrowed_firewall(release, &mut applied.differences);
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
    let mut status = observed::Group::clone(view.group_status.get(name)?);
    let version = group.version();
    status.bad.remove(status.bad.iter().position(|bad| bad.version == version)?);
    Some(Change::Put(Record::Group(name.clone(), Box::new(status))))
}

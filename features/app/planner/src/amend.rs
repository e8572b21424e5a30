//! Releases that need no files: an existing release with other variables, domains or databases.

use super::deploy::Deploy;
use super::error::ReleaseError;
use super::{domains, variables};
use crate::AppError;
use regrow_database_planner as database;
use regrow_model::app::{Release, SettingsChange};
use regrow_model::limits::RELEASE_BYTES_MAX;
use regrow_model::{Kind, Name, Ref};
use std::borrow::Cow;
use std::collections::BTreeSet;

impl<'a> Deploy<'a> {
    /// The current release with a change of its settings.
    pub fn amended(self, change: &SettingsChange) -> Result<Release, ReleaseError> {
        let current = &*database::detach(self.current());
        let mut release = Release { settings: self.inputs(Some(change))?.settings, ..current.clone() };
        if !change.variables.is_empty() {
            let spared = if change.reaches_databases { BTreeSet::new() } else { variables::databases(current) };
            let old = self.current_variables();
            let new = change.applied_to(old.clone());
            variables::replace(&mut release, &old, &new, &spared);
            release.settings.variables = Some(new);
        }
        domains::check_removal(current, &change.removed_domains)?;
        domains::remove(&mut release, &change.removed_domains);
        domains::add(&mut release)?;
        database::attach(*self, &mut release).map_err(AppError::from)?;
        if !change.keeps_variable {
            database::check_used(&release, &current.settings.databases).map_err(AppError::from)?;
        }
        check_size(&release)?;
        Ok(release)
    }

    /// Refuses a change that would not do what it says. `amended` is its result.
    pub fn check_amendment(self, change: &SettingsChange, amended: &Release) -> Result<(), AppError> {
        let settings = self.settings();
        let known = self.current_variables();
        let groups = amended.own_groups().count();
        for (name, value) in &change.variables {
            let is_from_spec = match value {
                Some(_) => groups_without(amended, name).len() == groups,
                None => {
                    !known.contains_key(name)
                        && amended.own_groups().all(|(_, group)| group.environment.contains_key(name))
                }
            };
            if is_from_spec && groups > 0 {
                return Err(AppError::VariableInSpec(name.clone()));
            }
        }
        if let Some(wildcard) = change.added_domains.iter().find(|domain| domain.is_wildcard()) {
            return Err(AppError::Wildcard(wildcard.clone()));
        }
        let mut removed = change.removed_domains.iter().filter(|domain| !settings.domains.contains(domain));
        match removed.find(|domain| !domains::is_served(self.current(), domain)) {
            Some(domain) => Err(AppError::NoDomain { app: self.shown_name().clone(), domain: domain.clone() }),
            None => Ok(()),
        }
    }

    /// An earlier release as a rollback restores it. It gets today's domains and databases, because DNS and data do not roll back.
    pub fn restored(self, earlier: &'a Release) -> Cow<'a, Release> {
        let release = self.with_todays_domains(earlier);
        let today = &self.current().settings.databases;
        if today.is_empty() {
            return release;
        }
        let mut restored = database::detach(&release).into_owned();
        // One that was removed since returns, because that release needs it.
        restored.settings.databases.extend(today.clone());
        self.forget_replaced_urls(&mut restored);
        if restored == *database::detach(&release) {
            return release;
        }
        match database::attach(*self, &mut restored) {
            Ok(()) => Cow::Owned(restored),
            // That release has a group of the same name.
            Err(_) => release,
        }
    }

    /// The app must not return to the server that it had before its database, and split its writes.
    fn forget_replaced_urls(self, earlier: &mut Release) {
        let today = self.current();
        let of_databases = today.settings.databases.values().filter_map(|database| database.variable.as_ref());
        let in_use = BTreeSet::from_iter(of_databases.filter(|variable| !today.variables().contains_key(*variable)));
        let old = earlier.variables();
        let mut new = old.clone();
        new.retain(|variable, _| !in_use.contains(variable));
        if new != old {
            variables::replace(earlier, &old, &new, &variables::databases(earlier));
            earlier.settings.variables = Some(new);
        }
    }

    fn with_todays_domains(self, earlier: &'a Release) -> Cow<'a, Release> {
        let today = &self.current().settings.domains;
        let has_had_route = self.current().settings.has_had_route;
        if earlier.settings.domains == *today && earlier.settings.has_had_route == has_had_route {
            return Cow::Borrowed(earlier);
        }
        let mut release = earlier.clone();
        release.settings.has_had_route |= has_had_route;
        let mut removed = std::mem::replace(&mut release.settings.domains, today.clone());
        removed.retain(|domain| !today.contains(domain));
        domains::remove(&mut release, &removed);
        match domains::add(&mut release) {
            Ok(()) => Cow::Owned(release),
            // That release had nothing to serve them.
            Err(_) => Cow::Borrowed(earlier),
        }
    }
}

/// The groups of a release that do not get the app's value of a variable.
pub fn groups_without(release: &Release, variable: &str) -> BTreeSet<Name> {
    let names = release.own_groups().map(|(name, _)| name);
    names.filter(|name| !variables::reaches(release, &Ref::new(Kind::Group, name), variable)).cloned().collect()
}

/// Errors: `TooLarge`.
pub fn check_size(release: &Release) -> Result<(), ReleaseError> {
    match serde_json::to_vec(release).map_or(0, |json| json.len()) {
        0..=RELEASE_BYTES_MAX => Ok(()),
        bytes => Err(ReleaseError::TooLarge(bytes)),
    }
}

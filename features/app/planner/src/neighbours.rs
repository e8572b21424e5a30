//! Protects the other apps of a cluster from a deploy: their calls to it, their secrets and their data.

use super::deploy::Deploy;
use crate::AppError;
use regrow_model::app::{Release, secret_of};
use regrow_model::key::{Change, Record};
use regrow_model::limits::VARIABLES_BYTES_MAX;
use regrow_model::sandbox::user_id;
use regrow_model::spec::LinkVariable;
use regrow_model::{Definition, InstanceId, Kind, Name, Ref, desired};
use regrow_plan::{Applied, DataRisk};
use regrow_scheduler::workload::data_locations;
use std::collections::BTreeSet;

impl Deploy<'_> {
    /// Refuses a copy whose prefix leads to the secrets of another stage, as `--as shop` does beside the app `shop`.
    pub(super) fn check_secrets_of_copy(self, release: &Release) -> Result<(), AppError> {
        let Some(stage) = self.wanted.stage() else { return Ok(()) };
        let named_in_full = self.wanted.environment_secrets().collect();
        self.check_secrets(&(&secrets_of(release) - &named_in_full), stage)
    }

    /// Refuses a release that names the value of another app's variable.
    pub(super) fn check_variables(self, release: &Release) -> Result<(), AppError> {
        for secret in secrets_of(release) {
            let owner = self.view.secrets.get(&secret).and_then(|stored| stored.app.clone());
            if let Some(deploy) = owner.filter(|owner| owner != self.name) {
                return Err(AppError::ForeignSecret { secret, deploy });
            }
        }
        Ok(())
    }

    /// Refuses variables with which Linux would start no program. Source: execve(2), "Limits on size of arguments".
    pub(super) fn check_size_of_variables(self, release: &Release) -> Result<(), AppError> {
        let stored_bytes = |name: &Name| {
            let sealed = self.view.secrets.get(name).and_then(|stored| stored.versions.values().next_back());
            sealed.map_or(0, |value| value.sealed.len() / 4 * 3)
        };
        let bytes =
            |release: &Release| release.variables().values().filter_map(secret_of).map(stored_bytes).sum::<usize>();
        // A release that makes them smaller is always welcome.
        let is_too_large = bytes(release) > VARIABLES_BYTES_MAX.max(bytes(self.current()));
        if is_too_large { Err(AppError::LargeVariables) } else { Ok(()) }
    }

    /// Refuses a new volume whose full name another app has derived too: `api-data` of the app `shop`, and `data` of the
    /// app `shop-api`.
    pub(super) fn check_volumes(self, release: &Release) -> Result<(), AppError> {
        for volume in &self.local_volumes(release) - &self.local_volumes(self.current()) {
            let mut others = Deploy::all(self.view).filter(|other| other.name != self.name);
            if let Some(other) = others.find(|other| other.local_volumes(other.applied()).contains(volume)) {
                return Err(AppError::ForeignVolume { volume: volume.to_owned(), other: other.shown_name().clone() });
            }
        }
        Ok(())
    }

    /// Refuses a new user of a sandbox whose id another app has, or gets back by a rollback.
    pub(super) fn check_user_ids(self, release: &Release) -> Result<(), AppError> {
        for id in &user_ids(release) - &user_ids(self.current()) {
            let mut others = Deploy::all(self.view).filter(|other| other.name != self.name);
            let has_id = |other: &Deploy<'_>| other.releases().any(|(_, release)| user_ids(release).contains(&id));
            if let Some(other) = others.find(has_id) {
                return Err(AppError::ForeignUserId { id, other: other.shown_name().clone() });
            }
        }
        Ok(())
    }

    fn local_volumes(self, release: &Release) -> BTreeSet<&str> {
        let named = release.groups().flat_map(|(_, group)| &group.volumes).filter(|volume| !volume.is_path());
        let is_local =
            |name: &&str| name.strip_prefix(self.name.as_str()).is_some_and(|rest| rest.starts_with(['-', '_']));
        named.map(|volume| volume.source.as_str()).filter(is_local).collect()
    }

    /// Refuses the removal of an object that others call. `next`: the objects that stay.
    pub(super) fn check_callers(self, next: &Release) -> Result<(), AppError> {
        let removed: BTreeSet<&Ref> =
            self.current().objects.keys().filter(|object| next.get(object).is_none()).collect();
        if removed.is_empty() {
            return Ok(());
        }
        let view = self.view;
        let groups = view.groups.iter().map(|(name, group)| (Ref::new(Kind::Group, name), group.spec.link_variables()));
        let jobs = view.jobs.iter().map(|(name, job)| (Ref::new(Kind::Job, name), job.spec.link_variables()));
        let routes = view.routes.iter().map(|(name, route)| {
            (Ref::new(Kind::Route, name), route.spec.service.iter().cloned().map(LinkVariable::Service).collect())
        });
        for (caller, links) in groups.chain(jobs).chain(routes).filter(|(caller, _)| !self.owns(caller)) {
            if let Some(callee) = links.iter().map(callee).find(|callee| removed.contains(callee)) {
                return Err(AppError::Called { caller, callee });
            }
        }
        Ok(())
    }

    /// Adds a warning for each location of a written group that a group outside this app has too.
    pub(super) fn warn_of_shared_data(self, applied: &mut Applied) {
        for change in &applied.recorded.changes {
            let Change::Put(Record::DesiredGroup(name, group)) = change else { continue };
            if !group.spec.has_data() {
                continue;
            }
            let object = Ref::new(Kind::Group, name);
            if let Some(difference) = applied.differences.iter_mut().find(|difference| difference.object == object) {
                difference.data_risks.extend(self.shared_data(name, group));
            }
        }
    }

    fn shared_data(self, name: &Name, group: &desired::Group) -> Vec<DataRisk> {
        let locations = |name: &Name, group: &desired::Group| {
            data_locations(self.view, group, &InstanceId { group: name.clone(), slot: 0 })
        };
        let own = locations(name, group);
        let is_foreign = |other: &Name| other != name && !self.owns(&Ref::new(Kind::Group, other));
        let mut risks = Vec::new();
        for (other, group) in
            self.view.groups.iter().filter(|(other, group)| group.spec.has_data() && is_foreign(other))
        {
            let shared = locations(other, group).into_iter().filter(|location| own.contains(location));
            risks.extend(
                shared.map(|location| DataRisk::SharedWithOther { location: location.name, other: other.clone() }),
            );
        }
        risks
    }

    /// A secret that the current release uses already is shared on purpose.
    fn check_secrets(self, secrets: &BTreeSet<Name>, stage: &str) -> Result<(), AppError> {
        for secret in secrets - &secrets_of(self.current()) {
            let has_derived = |other: &Deploy<'_>| {
                secret.as_str().starts_with(&format!("{}-", other.name))
                    && secrets_of(other.applied()).contains(&secret)
            };
            let mut others =
                Deploy::all(self.view).filter(|other| other.name != self.name && other.wanted.stage() != Some(stage));
            if let Some(other) = others.find(has_derived) {
                return Err(AppError::ForeignSecret { secret, deploy: other.name.clone() });
            }
        }
        Ok(())
    }
}

fn user_ids(release: &Release) -> BTreeSet<u32> {
    let mut ids = BTreeSet::new();
    for (_, object) in release.all() {
        let (sandbox, user) = match &object.definition {
            Definition::Group { spec, .. } => (&spec.app_sandbox, spec.user.as_deref()),
            Definition::Job { spec, .. } => (&spec.app_sandbox, None),
            _ => continue,
        };
        if let Some(app) = sandbox {
            ids.extend([user_id(&app.name, None), user_id(&app.name, user)]);
        }
    }
    ids
}

fn secrets_of(release: &Release) -> BTreeSet<Name> {
    release.all().flat_map(|(_, object)| object.definition.secrets()).collect()
}

pub(super) fn callee(link: &LinkVariable) -> Ref {
    match link {
        LinkVariable::Service(service) => Ref::new(Kind::Service, service),
        LinkVariable::Instance(instance) => Ref::new(Kind::Group, &instance.group),
        LinkVariable::Members(group) => Ref::new(Kind::Group, group),
    }
}

//! The names of a copy: of its objects, its secrets, and its volumes and networks in Docker.

use regrow_model::limits::GROUP_NAME_LENGTH_MAX;
use regrow_model::spec::{EnvironmentValue, Group, Job, LinkVariable, Route, Spec, Template, inline_secret};
use regrow_model::{InstanceId, Kind, Name, Ref};
use std::collections::{BTreeMap, BTreeSet};

/// Why the names of a spec cannot be resolved.
#[derive(Clone, Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say what the variants and their fields are")]
pub enum NamingError {
    #[error("`{0}` has more than {GROUP_NAME_LENGTH_MAX} characters; choose shorter names")]
    TooLong(String),
    #[error("with the name of the copy, the secret `{0}` has too many characters; choose shorter names")]
    LongSecret(Name),
}

struct Renamer<'a> {
    copy: &'a Name,
    stage: &'a str,
    /// The objects that others can name. A registered service, for example, is not among them and keeps its name.
    own: BTreeSet<Ref>,
}

/// Puts `copy` before the names of objects, and `stage` before those of secrets.
pub fn add_prefixes(spec: &mut Spec, copy: &Name, stage: &str) -> Result<(), NamingError> {
    let of = |kind| move |name| Ref::new(kind, name);
    let own = (spec.groups.keys().map(of(Kind::Group)))
        .chain(spec.services.keys().map(of(Kind::Service)))
        .chain(spec.templates.keys().map(of(Kind::Template)))
        .chain(spec.jobs.keys().map(of(Kind::Job)));
    let renamer = Renamer { copy, stage, own: own.collect() };
    renamer.section(&mut spec.groups, |name, group| renamer.group(name, group))?;
    renamer.section(&mut spec.services, |_, _| Ok(()))?;
    renamer.section(&mut spec.routes, |_, route| renamer.route(route))?;
    renamer.section(&mut spec.templates, |_, template| renamer.template(template))?;
    renamer.section(&mut spec.jobs, |_, job| renamer.job(job))?;
    renamer.section(&mut spec.schedules, |_, schedule| renamer.reference(Kind::Job, &mut schedule.job))
}

/// Makes `${service.db}` and the like mean the objects of the copy, which have their prefixes already.
pub fn use_own_addresses(spec: &mut Spec, copy: &Name) {
    let services = BTreeSet::from_iter(spec.services.keys().cloned());
    let groups = BTreeSet::from_iter(spec.groups.keys().cloned());
    let own = |all: &BTreeSet<Name>, name: Name| all.get(&Name::new(&format!("{copy}-{name}")).ok()?).cloned();
    let renamed = |variable| {
        let variable = match variable {
            LinkVariable::Service(name) => LinkVariable::Service(own(&services, name)?),
            LinkVariable::Instance(InstanceId { group, slot }) => {
                LinkVariable::Instance(InstanceId { group: own(&groups, group)?, slot })
            }
            LinkVariable::Members(group) => LinkVariable::Members(own(&groups, group)?),
        };
        Some(variable.to_string())
    };
    let of_jobs = spec.jobs.values_mut().flat_map(|job| job.environment.values_mut());
    spec.groups
        .values_mut()
        .flat_map(Group::texts_mut)
        .chain(of_jobs)
        .for_each(|text| *text = LinkVariable::replace(text, renamed));
}

impl Renamer<'_> {
    fn section<T>(
        &self,
        objects: &mut BTreeMap<Name, T>,
        inside: impl Fn(&Name, &mut T) -> Result<(), NamingError>,
    ) -> Result<(), NamingError> {
        for (name, mut object) in std::mem::take(objects) {
            inside(&name, &mut object)?;
            objects.insert(self.object(&name)?, object);
        }
        Ok(())
    }

    fn group(&self, name: &Name, group: &mut Group) -> Result<(), NamingError> {
        group.service.iter_mut().try_for_each(|service| self.reference(Kind::Service, service))?;
        group.after.iter_mut().try_for_each(|first| self.reference(first.kind, &mut first.name))?;
        let mut hooks = group.hooks.on_boot.iter_mut().chain(&mut group.hooks.before_stop);
        hooks.try_for_each(|hook| self.reference(Kind::Job, &mut hook.job))?;
        group.environment.values_mut().try_for_each(|value| match value {
            EnvironmentValue::Text(text) => self.inline_secrets(text),
            EnvironmentValue::Secret(whole) => self.secret(&mut whole.secret),
        })?;
        group
            .registry
            .iter_mut()
            .flat_map(|registry| &mut registry.password.secret)
            .try_for_each(|secret| self.secret(secret))?;
        let volumes = group.volumes.iter_mut().filter(|volume| !volume.is_path()).map(|volume| &mut volume.source);
        let networks = group.networks.iter_mut().filter(|network| *network != "host");
        volumes.chain(networks).for_each(|name| name.insert_str(0, &format!("{}-", self.copy)));
        // The other containers of the copy go on calling it by its old name.
        if !group.networks.is_empty() && !group.is_on_host_network() {
            group.aliases.push(name.to_string());
        }
        Ok(())
    }

    fn route(&self, route: &mut Route) -> Result<(), NamingError> {
        route.service.iter_mut().try_for_each(|service| self.reference(Kind::Service, service))?;
        let certificate = route
            .certificate
            .iter_mut()
            .flat_map(|certificate| certificate.key.iter_mut().chain([&mut certificate.secret]));
        certificate
            .chain(route.password.iter_mut().map(|password| &mut password.secret))
            .try_for_each(|secret| self.secret(secret))
    }

    fn template(&self, template: &mut Template) -> Result<(), NamingError> {
        template
            .reload
            .iter_mut()
            .flat_map(|reload| &mut reload.group)
            .try_for_each(|group| self.reference(Kind::Group, group))?;
        for (mut service, count) in std::mem::take(&mut template.guard.min) {
            self.reference(Kind::Service, &mut service)?;
            template.guard.min.insert(service, count);
        }
        template.secrets.values_mut().try_for_each(|used| self.secret(&mut used.secret))
    }

    fn job(&self, job: &mut Job) -> Result<(), NamingError> {
        job.group.iter_mut().try_for_each(|group| self.reference(Kind::Group, group))?;
        job.environment.values_mut().try_for_each(|text| self.inline_secrets(text))?;
        job.secrets
            .values_mut()
            .chain(&mut job.webhook)
            .flat_map(|source| &mut source.secret)
            .try_for_each(|secret| self.secret(secret))
    }

    fn reference(&self, kind: Kind, name: &mut Name) -> Result<(), NamingError> {
        if self.own.contains(&Ref::new(kind, name)) {
            *name = self.object(name)?;
        }
        Ok(())
    }

    fn object(&self, name: &Name) -> Result<Name, NamingError> {
        let new = format!("{}-{name}", self.copy);
        let fitting = Name::new(&new).ok().filter(|_| new.len() <= GROUP_NAME_LENGTH_MAX);
        fitting.ok_or(NamingError::TooLong(new))
    }

    fn secret(&self, name: &mut Name) -> Result<(), NamingError> {
        *name = Name::new(&format!("{}-{name}", self.stage)).map_err(|_| NamingError::LongSecret(name.clone()))?;
        Ok(())
    }

    fn inline_secrets(&self, text: &mut String) -> Result<(), NamingError> {
        let mut result = Ok(());
        *text = inline_secret::replace(text, |mut name, _| {
            result = result.clone().and(self.secret(&mut name));
            format!("${{secret.{name}}}")
        });
        result
    }
}

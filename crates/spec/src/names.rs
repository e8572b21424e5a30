//! Resolves the names in the spec of an app: those of its objects, its secrets, and its volumes and networks in Docker.
//!
//! Afterwards each name is unique in the cluster, and no planner needs to know whose it is.

use regrow_model::app::{AppSettings, Prefix};
use regrow_model::limits::GROUP_NAME_LENGTH_MAX;
use regrow_model::spec::{
    EnvironmentValue, Group, Job, LinkVariable, MachineGroup, Route, Spec, Template, inline_secret,
};
use regrow_model::{Kind, Name, Ref};
use std::collections::{BTreeMap, BTreeSet};

/// The rules for the names of one app.
#[derive(Clone, Copy)]
pub struct Naming<'a> {
    /// The start of its names.
    pub prefix: Prefix<'a>,
    /// For a copy, the start of its secrets' names.
    pub stage: Option<&'a str>,
    /// The settings of the release.
    pub settings: &'a AppSettings,
}

/// Why the names of a spec cannot be resolved.
#[derive(Clone, Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say what the variants and their fields are")]
pub enum NamingError {
    #[error("`{0}` has more than {GROUP_NAME_LENGTH_MAX} characters; choose shorter names")]
    TooLong(String),
    #[error("two entries of the spec would both become {0}; rename one")]
    Duplicate(Ref),
    #[error("the volumes `{0}` and `{1}` would get the same name; rename one")]
    SameVolume(String, String),
    #[error("the app has no {0}; to use one from outside the app, add its full name to the spec: `external: [NAME]`")]
    Foreign(Ref),
    #[error("the service `{short}` of this app is `{full}` in templates: write `services['{full}']`")]
    InTemplate { short: Name, full: Name },
}

/// The names of one spec.
pub struct Resolver<'a> {
    naming: Naming<'a>,
    /// The name in the cluster of each object in the spec.
    own: BTreeMap<Ref, Name>,
    external: BTreeSet<String>,
}

impl Naming<'_> {
    fn full(&self, name: &str, kept: &BTreeSet<String>) -> String {
        let global = self.prefix.global(name);
        if kept.contains(&global) { global } else { self.prefix.local(name) }
    }

    fn object(&self, name: &Name) -> Result<Name, NamingError> {
        let full = self.full(name.as_str(), &self.settings.kept_names.objects);
        let fits = full.len() <= GROUP_NAME_LENGTH_MAX || full == name.as_str();
        Name::new(&full).ok().filter(|_| fits).ok_or(NamingError::TooLong(full))
    }

    /// The stored secret that a name in the spec means.
    pub fn secret(&self, name: &Name) -> Name {
        match (self.settings.secrets.get(name), self.stage) {
            (Some(of_release), _) => of_release.clone(),
            (None, Some(stage)) => Name::shortened(&format!("{stage}-{name}")).expect("both parts are names"),
            (None, None) => name.clone(),
        }
    }
}

impl<'a> Resolver<'a> {
    /// Finds the full names of a spec's objects.
    pub fn new(spec: &Spec, naming: Naming<'a>) -> Result<Resolver<'a>, NamingError> {
        let of = |kind| move |name| Ref::new(kind, name);
        let objects = (spec.groups.keys().map(of(Kind::Group)))
            .chain(spec.machine_groups.keys().map(of(Kind::Group)))
            .chain(spec.services.keys().map(of(Kind::Service)))
            .chain(spec.routes.keys().map(of(Kind::Route)))
            .chain(spec.templates.keys().map(of(Kind::Template)))
            .chain(spec.jobs.keys().map(of(Kind::Job)))
            .chain(spec.schedules.keys().map(of(Kind::Schedule)));
        let mut own = BTreeMap::new();
        let mut taken = BTreeSet::new();
        for object in objects {
            let full = naming.object(&object.name)?;
            if let Some(twice) = taken.replace(Ref::new(object.kind, &full)) {
                return Err(NamingError::Duplicate(twice));
            }
            own.insert(object, full);
        }
        let resolver = Resolver { naming, own, external: spec.external.iter().cloned().collect() };
        resolver.check_volumes(spec)?;
        Ok(resolver)
    }

    fn check_volumes(&self, spec: &Spec) -> Result<(), NamingError> {
        let mut by_full_name = BTreeMap::new();
        for volume in spec.groups.values().flat_map(|group| &group.volumes).filter(|volume| !volume.is_path()) {
            let name = &volume.source;
            if let Some(other) = by_full_name.insert(self.in_docker(name), name).filter(|other| *other != name) {
                return Err(NamingError::SameVolume(other.clone(), name.clone()));
            }
        }
        Ok(())
    }

    /// Resolves all names but those in `${service.db}` and the like.
    pub fn rename(&self, spec: &mut Spec) -> Result<(), NamingError> {
        self.section(Kind::Group, &mut spec.groups, |name, group| self.group(name, group))?;
        self.section(Kind::Group, &mut spec.machine_groups, |_, group| self.machines(group))?;
        self.section(Kind::Service, &mut spec.services, |_, _| Ok(()))?;
        self.section(Kind::Route, &mut spec.routes, |_, route| self.route(route))?;
        self.section(Kind::Template, &mut spec.templates, |_, template| self.template(template))?;
        self.section(Kind::Job, &mut spec.jobs, |_, job| self.job(job))?;
        self.section(Kind::Schedule, &mut spec.schedules, |_, schedule| self.reference(Kind::Job, &mut schedule.job))
    }

    /// Resolves the rest. Variables that were added since [`Resolver::rename`] keep the names of their secrets.
    pub fn link(&self, spec: &mut Spec) -> Result<(), NamingError> {
        let of_jobs = spec.jobs.values_mut().flat_map(|job| job.environment.values_mut());
        for text in spec.groups.values_mut().flat_map(Group::texts_mut).chain(of_jobs) {
            let mut renamed = BTreeMap::new();
            for written in LinkVariable::all([&*text]) {
                let full = self.link_variable(written.clone())?;
                if full != written {
                    renamed.insert(written, full.to_string());
                }
            }
            *text = LinkVariable::replace(text, |written| renamed.get(&written).cloned());
        }
        Ok(())
    }

    /// Refuses the source of a template that would take another app's service for its own.
    pub fn check_template(&self, text: &str) -> Result<(), NamingError> {
        let accesses = text.split("services").skip(1).filter_map(|rest| rest.strip_prefix(['.', '[']));
        for access in accesses {
            let is_in_name = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_');
            let word: String = access.trim_start_matches(['"', '\'']).chars().take_while(|c| is_in_name(*c)).collect();
            let Ok(short) = Name::new(&word) else { continue };
            if let Some(full) = self.own.get(&Ref::new(Kind::Service, &short)).filter(|full| **full != short) {
                return Err(NamingError::InTemplate { short, full: full.clone() });
            }
        }
        Ok(())
    }

    fn section<T>(
        &self,
        kind: Kind,
        objects: &mut BTreeMap<Name, T>,
        inside: impl Fn(&Name, &mut T) -> Result<(), NamingError>,
    ) -> Result<(), NamingError> {
        for (mut name, mut object) in std::mem::take(objects) {
            inside(&name, &mut object)?;
            self.reference(kind, &mut name)?;
            objects.insert(name, object);
        }
        Ok(())
    }

    fn group(&self, name: &Name, group: &mut Group) -> Result<(), NamingError> {
        group.service.iter_mut().try_for_each(|service| self.reference(Kind::Service, service))?;
        group.after.iter_mut().try_for_each(|first| self.reference(first.kind, &mut first.name))?;
        group.hooks.all_mut().try_for_each(|hook| self.reference(Kind::Job, &mut hook.job))?;
        for value in group.environment.values_mut() {
            match value {
                EnvironmentValue::Text(text) => self.inline_secrets(text),
                EnvironmentValue::Secret(whole) => self.secrets([&mut whole.secret]),
            }
        }
        self.secrets(group.registry.iter_mut().flat_map(|registry| &mut registry.password.secret));
        let volumes = group.volumes.iter_mut().filter(|volume| !volume.is_path()).map(|volume| &mut volume.source);
        let networks = group.networks.iter_mut().filter(|network| *network != "host");
        volumes.chain(networks).for_each(|name| *name = self.in_docker(name));
        // The app's other containers call it by its name in the spec.
        let is_renamed = self.naming.object(name)? != *name;
        if is_renamed && !group.networks.is_empty() && !group.is_on_host_network() {
            group.aliases.push(name.to_string());
        }
        Ok(())
    }

    fn machines(&self, group: &mut MachineGroup) -> Result<(), NamingError> {
        group.hooks.on_boot.iter_mut().try_for_each(|hook| self.reference(Kind::Job, &mut hook.job))
    }

    fn route(&self, route: &mut Route) -> Result<(), NamingError> {
        if let Some(certificate) = &mut route.certificate {
            self.secrets(certificate.key.iter_mut().chain([&mut certificate.secret]));
        }
        self.secrets(route.password.as_mut().map(|password| &mut password.secret));
        route.forward_auth.iter_mut().try_for_each(|auth| self.reference(Kind::Route, &mut auth.route))?;
        route.service.iter_mut().try_for_each(|service| self.reference(Kind::Service, service))
    }

    fn template(&self, template: &mut Template) -> Result<(), NamingError> {
        if let Some(group) = template.reload.as_mut().and_then(|reload| reload.group.as_mut()) {
            self.reference(Kind::Group, group)?;
        }
        for (mut service, count) in std::mem::take(&mut template.guard.min) {
            self.reference(Kind::Service, &mut service)?;
            template.guard.min.insert(service, count);
        }
        self.secrets(template.secrets.values_mut().map(|used| &mut used.secret));
        Ok(())
    }

    fn job(&self, job: &mut Job) -> Result<(), NamingError> {
        job.environment.values_mut().for_each(|text| self.inline_secrets(text));
        self.secrets(job.secrets.values_mut().chain(&mut job.webhook).flat_map(|source| &mut source.secret));
        job.group.iter_mut().try_for_each(|group| self.reference(Kind::Group, group))
    }

    fn link_variable(&self, mut variable: LinkVariable) -> Result<LinkVariable, NamingError> {
        match &mut variable {
            LinkVariable::Service(service) => self.reference(Kind::Service, service)?,
            LinkVariable::Instance(instance) => self.reference(Kind::Group, &mut instance.group)?,
            LinkVariable::Members(group) => self.reference(Kind::Group, group)?,
        }
        Ok(variable)
    }

    fn reference(&self, kind: Kind, name: &mut Name) -> Result<(), NamingError> {
        let object = Ref::new(kind, name);
        if let Some(full) = self.own.get(&object) {
            *name = full.clone();
        } else if !self.is_external(name.as_str()) {
            return Err(NamingError::Foreign(object));
        }
        Ok(())
    }

    fn is_external(&self, name: &str) -> bool {
        self.external.contains(name) || self.naming.settings.kept_names.external.contains(name)
    }

    /// A copy gets its own even of an external volume: it must never write to the app's data.
    fn in_docker(&self, name: &str) -> String {
        if self.external.contains(name) {
            return self.naming.prefix.global(name);
        }
        self.naming.full(name, &self.naming.settings.kept_names.in_docker)
    }

    fn secrets<'n>(&self, names: impl IntoIterator<Item = &'n mut Name>) {
        names.into_iter().for_each(|name| *name = self.naming.secret(name));
    }

    fn inline_secrets(&self, text: &mut String) {
        *text = inline_secret::replace(text, |name, _| format!("${{secret.{}}}", self.naming.secret(&name)));
    }
}

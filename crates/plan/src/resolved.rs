//! A spec with everything that it names.

use regrow_model::definition::SpecFolder;
use regrow_model::spec::Spec;
use regrow_model::{Definition, Kind, Name, Ref, desired};
use std::collections::BTreeMap;

/// A spec with everything that it names: ready to become records.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct Resolved {
    /// The validated spec.
    pub spec: Spec,
    /// The folder that its relative paths start from, absolute. There may be a link in it: then whatever starts later
    /// starts where the link leads to by then.
    pub root: String,
    /// Where `root` leads to now, if there is a link in it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub real_root: Option<String>,
    /// The cluster that this one may take the place of, when that is asked for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replace_cluster: Option<Name>,
    /// Instances may start without the data that they had.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub orphan_data: bool,
    /// Off-site backups, notifications, logins and the shipping of logs may end.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub drop_protection: bool,
    /// It is applied at the start of an agent, so nobody sees its changes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub shows_no_plan: bool,
    /// Each template's sources, in the order of its files.
    pub sources: BTreeMap<Name, Vec<desired::Source>>,
    /// The images that the spec's image names resolve to now, by name: see [`desired::Group::pinned`].
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub images: BTreeMap<String, String>,
}

impl Resolved {
    /// A spec without template sources, pinned images and confirmations.
    pub fn new(spec: Spec, root: &str) -> Resolved {
        Resolved {
            spec,
            root: root.to_owned(),
            real_root: None,
            replace_cluster: None,
            orphan_data: false,
            drop_protection: false,
            shows_no_plan: false,
            sources: BTreeMap::new(),
            images: BTreeMap::new(),
        }
    }

    /// Its services, groups, templates, jobs, schedules and routes.
    pub fn definitions(&self) -> BTreeMap<Ref, Definition> {
        let folder = || SpecFolder { root: self.root.clone(), real_root: self.real_root.clone() };
        let mut all = BTreeMap::new();
        let mut add = |kind, name, definition| all.insert(Ref::new(kind, name), definition);
        for (name, spec) in &self.spec.services {
            add(Kind::Service, name, Definition::Service(spec.clone()));
        }
        for (name, spec) in &self.spec.groups {
            let pinned = spec.image.as_ref().and_then(|image| self.images.get(image)).cloned();
            add(Kind::Group, name, Definition::Group { spec: spec.clone().into(), folder: folder(), pinned });
        }
        for (name, spec) in &self.spec.machine_groups {
            add(Kind::Group, name, Definition::Machines { spec: spec.clone().into(), root: self.root.clone() });
        }
        for (name, spec) in &self.spec.templates {
            let sources = self.sources.get(name).cloned().unwrap_or_default();
            add(Kind::Template, name, Definition::Template { spec: spec.clone().into(), folder: folder(), sources });
        }
        for (name, spec) in &self.spec.jobs {
            add(Kind::Job, name, Definition::Job { spec: spec.clone().into(), root: self.root.clone() });
        }
        for (name, spec) in &self.spec.schedules {
            add(Kind::Schedule, name, Definition::Schedule(spec.clone().into()));
        }
        for (name, spec) in &self.spec.routes {
            add(Kind::Route, name, Definition::Route(spec.clone().into()));
        }
        all
    }
}

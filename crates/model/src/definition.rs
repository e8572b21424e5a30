//! One object of a spec, with all that is needed to apply it alone.

use crate::desired::Source;
use crate::{Kind, Name, Ref, View, spec};
use serde::{Deserialize, Serialize};

/// An object as a spec defines it. Its record in [`crate::desired`] adds who wrote it and when.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Definition {
    /// A service.
    Service(spec::Service),
    /// A group.
    Group {
        /// What the spec says.
        spec: Box<spec::Group>,
        /// Where its relative paths start.
        folder: SpecFolder,
        /// See [`crate::desired::Group::pinned`].
        pinned: Option<String>,
    },
    /// A group of machines.
    Machines {
        /// What the spec says.
        spec: Box<spec::MachineGroup>,
        /// Where its relative paths start, absolute.
        root: String,
    },
    /// A template.
    Template {
        /// What the spec says.
        spec: Box<spec::Template>,
        /// Where its relative paths start.
        folder: SpecFolder,
        /// Its sources, in the order of its files.
        sources: Vec<Source>,
    },
    /// A job.
    Job {
        /// What the spec says.
        spec: Box<spec::Job>,
        /// Where its relative paths start, absolute.
        root: String,
    },
    /// A schedule.
    Schedule(Box<spec::Schedule>),
    /// A route.
    Route(Box<spec::Route>),
}

/// The folder that the relative paths of a spec start from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpecFolder {
    /// Its absolute path.
    pub root: String,
    /// Where `root` led to when the spec was applied, if there is a link in it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub real_root: Option<String>,
}

impl Definition {
    /// The stored secrets that it names.
    pub fn secrets(&self) -> Vec<Name> {
        match self {
            Definition::Group { spec, .. } => {
                let login = spec.registry.iter().filter_map(|registry| registry.password.secret.clone());
                spec.secrets().into_iter().chain(login).collect()
            }
            Definition::Machines { spec, .. } => spec.secret().and_then(|it| it.secret.clone()).into_iter().collect(),
            Definition::Template { spec, .. } => spec.secrets.values().map(|it| it.secret.clone()).collect(),
            Definition::Job { spec, .. } => {
                let inline = spec.environment.values().flat_map(|text| spec::inline_secret::all(text));
                let whole = spec.secrets.values().chain(&spec.webhook).filter_map(|it| it.secret.clone());
                whole.chain(inline.map(|(name, _)| name)).collect()
            }
            Definition::Route(spec) => spec.secrets().cloned().collect(),
            Definition::Service(_) | Definition::Schedule(_) => Vec::new(),
        }
    }

    /// The same in another folder.
    pub fn moved_to(mut self, new: String) -> Definition {
        match &mut self {
            Definition::Group { folder, .. } | Definition::Template { folder, .. } => {
                *folder = SpecFolder { root: new, real_root: None };
            }
            Definition::Job { root, .. } | Definition::Machines { root, .. } => *root = new,
            Definition::Service(_) | Definition::Schedule(_) | Definition::Route(_) => {}
        }
        self
    }
}

impl View {
    /// All objects that have a [`Definition`].
    pub fn defined(&self) -> impl Iterator<Item = Ref> {
        let of = |kind| move |name| Ref::new(kind, name);
        (self.services.keys().map(of(Kind::Service)))
            .chain(self.groups.keys().chain(self.machine_groups.keys()).map(of(Kind::Group)))
            .chain(self.templates.keys().map(of(Kind::Template)))
            .chain(self.jobs.keys().map(of(Kind::Job)))
            .chain(self.schedules.keys().map(of(Kind::Schedule)))
            .chain(self.routes.keys().map(of(Kind::Route)))
    }

    /// An object as it is defined now, with the changes that were made by hand.
    pub fn definition(&self, Ref { kind, name }: &Ref) -> Option<Definition> {
        let folder = |root: &String, real: &Option<String>| SpecFolder { root: root.clone(), real_root: real.clone() };
        match kind {
            Kind::Service => self.services.get(name).map(|service| Definition::Service(service.spec.clone())),
            Kind::Group if let Some(group) = self.machine_groups.get(name) => {
                Some(Definition::Machines { spec: group.spec.clone().into(), root: group.root.clone() })
            }
            Kind::Group => self.groups.get(name).map(|group| Definition::Group {
                spec: group.spec.clone().into(),
                folder: folder(&group.root, &group.real_root),
                pinned: group.pinned.clone(),
            }),
            Kind::Template => self.templates.get(name).map(|template| Definition::Template {
                spec: template.spec.clone().into(),
                folder: folder(&template.root, &template.real_root),
                sources: template.sources.clone(),
            }),
            Kind::Job => {
                self.jobs.get(name).map(|job| Definition::Job { spec: job.spec.clone().into(), root: job.root.clone() })
            }
            Kind::Schedule => {
                self.schedules.get(name).map(|schedule| Definition::Schedule(schedule.spec.clone().into()))
            }
            Kind::Route => self.routes.get(name).map(|route| Definition::Route(route.spec.clone().into())),
            Kind::Cluster
            | Kind::Node
            | Kind::Instance
            | Kind::Image
            | Kind::Deploy
            | Kind::Secret
            | Kind::Pool
            | Kind::Cache => None,
        }
    }
}

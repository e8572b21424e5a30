//! What a commit makes the cluster run.

use super::{AppSettings, Variables};
use crate::{Definition, Digest, Name, Ref, spec};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The objects of a commit: `/regrow/observed/release/<deploy>/<id>`. It never changes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Release {
    /// By kind and name.
    pub objects: BTreeMap<Ref, ReleaseObject>,
    /// The groups that run once before `objects` are applied.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub commands: BTreeMap<Ref, ReleaseObject>,
    /// The app's variables, domains and other settings.
    #[serde(default)]
    pub settings: AppSettings,
    /// The app's variables in each object that does not have exactly those of `settings`: its spec sets one itself, or it is
    /// a database that was not restarted for them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub other_variables: BTreeMap<Ref, Variables>,
}

/// One object of a release.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ReleaseObject {
    /// What is applied.
    pub definition: Definition,
    /// `None`: it needs no folder of a commit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub files: Option<UsedFiles>,
}

/// The files of the repository that an object uses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UsedFiles {
    /// The tree that it runs in: that of the last commit that changed the object.
    pub tree: Digest,
    /// It is a commit that was built, so the store does not have this tree.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub built: bool,
    /// The digest of each file or folder that it watches. The whole tree is the empty path.
    pub watched: BTreeMap<String, Digest>,
}

impl Release {
    /// The digest of all of it.
    pub fn id(&self) -> Digest {
        Digest::of_json(self)
    }

    /// Its objects and its commands.
    pub fn all(&self) -> impl Iterator<Item = (&Ref, &ReleaseObject)> {
        self.objects.iter().chain(&self.commands)
    }

    /// Its groups of instances, without the commands.
    pub fn groups(&self) -> impl Iterator<Item = (&Name, &spec::Group)> {
        self.objects.iter().filter_map(|(object, released)| {
            let Definition::Group { spec, .. } = &released.definition else { return None };
            Some((&object.name, &**spec))
        })
    }

    /// The same without those that Regrow has added for its databases.
    pub fn own_groups(&self) -> impl Iterator<Item = (&Name, &spec::Group)> {
        self.groups().filter(|(_, group)| !group.is_managed())
    }

    /// Whether one of its own groups or jobs runs in a sandbox.
    pub fn has_sandbox(&self) -> bool {
        self.all().any(|(_, object)| match &object.definition {
            Definition::Group { spec, .. } => spec.app_sandbox.is_some() && !spec.is_managed(),
            Definition::Job { spec, .. } => spec.app_sandbox.is_some(),
            _ => false,
        })
    }

    /// Its routes.
    pub fn routes(&self) -> impl Iterator<Item = (&Name, &spec::Route)> {
        self.objects.iter().filter_map(|(object, released)| {
            let Definition::Route(route) = &released.definition else { return None };
            Some((&object.name, &**route))
        })
    }

    /// The app's variables in it.
    pub fn variables(&self) -> Variables {
        self.settings.variables.clone().unwrap_or_default()
    }

    /// One of its objects or commands.
    pub fn get(&self, object: &Ref) -> Option<&ReleaseObject> {
        self.objects.get(object).or_else(|| self.commands.get(object))
    }

    /// The same for two releases that differ only in files that no object watches.
    pub fn effect(&self) -> Digest {
        let objects = self.all().map(|(object, ReleaseObject { definition, files })| {
            (object, definition.clone().moved_to(String::new()), files.as_ref().map(|files| &files.watched))
        });
        Digest::of_json(&objects.collect::<Vec<_>>())
    }

    /// The trees that its objects run in, once for each object.
    pub fn trees(&self) -> impl Iterator<Item = Digest> {
        self.all().filter_map(|(_, object)| Some(object.files.as_ref()?.tree))
    }
}

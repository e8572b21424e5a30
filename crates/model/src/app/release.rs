//! What a commit makes the cluster run.

use crate::{Definition, Digest, Ref};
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

    /// One of them.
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

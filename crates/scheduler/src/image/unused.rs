//! Images, volumes and networks that Regrow has put on a node, and that no group needs any more.

use super::versions;
use regrow_model::{Name, View, desired};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// An image, volume or network that Regrow has put on a node, and that no container there uses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Resource {
    /// What it is.
    pub kind: ResourceKind,
    /// What Docker removes it by.
    pub id: String,
    /// Its name, for people.
    pub name: String,
    /// Of an image, its size with the layers that it shares with others.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes: Option<u64>,
    /// Of an image, the digests that it can be pinned by: `sha256:…`.
    #[serde(skip)]
    pub digests: Vec<String>,
    /// Of a volume that an image declares, the group that it was made for.
    #[serde(skip)]
    pub group: Option<Name>,
}

/// The kinds of [`Resource`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ResourceKind {
    /// Pulled or pushed.
    Image,
    /// It may have data.
    Volume,
    /// A bridge network.
    Network,
}

impl ResourceKind {
    /// As in JSON.
    pub fn as_str(self) -> &'static str {
        match self {
            ResourceKind::Image => "image",
            ResourceKind::Volume => "volume",
            ResourceKind::Network => "network",
        }
    }
}

/// Whether no group names it, neither in its newest version nor in its last good one. A group of size 0 keeps all that it
/// names, and a volume with `${SLOT}` is kept for every slot.
pub fn is_unused(view: &View, resource: &Resource) -> bool {
    let names = |group: &desired::Group| match resource.kind {
        ResourceKind::Image => group.image().is_some_and(|image| resource.digests.iter().any(|id| image.ends_with(id))),
        ResourceKind::Volume => group.spec.volumes.iter().any(|volume| may_expand_to(&volume.source, &resource.name)),
        ResourceKind::Network => group.spec.joined_networks().contains(&resource.name),
    };
    // Without a spec, as in a store that is not restored yet, everything would seem unused.
    (view.cluster.is_some() || !view.apps.is_empty())
        && !versions(view).any(names)
        && resource.group.as_ref().is_none_or(|group| !view.groups.contains_key(group))
}

/// Whether a name with `${…}` in it can become `name`. In doubt it can.
fn may_expand_to(pattern: &str, name: &str) -> bool {
    match pattern.split_once("${").zip(pattern.rsplit_once('}')) {
        Some(((start, _), (_, end))) => name.starts_with(start) && name.ends_with(end),
        None => pattern == name,
    }
}

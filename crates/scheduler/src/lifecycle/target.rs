//! Which version a group is to be of.

use regrow_model::observed::{self, Bad};
use regrow_model::{CauseId, Digest, desired};
use std::borrow::Cow;

/// The version that instances are to be of, and the group that says what it is.
#[derive(Clone)]
pub struct Target<'a> {
    /// What the version says, with size, order and the rules of change of the newest spec.
    pub group: Cow<'a, desired::Group>,
    pub(crate) version: Digest,
    /// The change that asked for it; the failure, after a return.
    pub(crate) cause: &'a CauseId,
    /// The newest version failed before, and the last good one is the target instead.
    pub(crate) refused: Option<&'a Bad>,
}

impl<'a> Target<'a> {
    /// The newest version, or the last good one if the newest has failed.
    pub fn of(wanted: &'a desired::Group, status: Option<&'a observed::Group>) -> Target<'a> {
        let version = wanted.version();
        let good = status.and_then(|status| status.good.as_ref()).filter(|good| good.version != version);
        let bad = status.and_then(|status| status.bad.iter().find(|bad| bad.version == version));
        match (good, bad) {
            (Some(good), Some(bad)) if wanted.spec.update.rollback => Target {
                group: Cow::Owned(wanted.returned_to(&good.group)),
                version: good.version,
                cause: &bad.cause,
                refused: Some(bad),
            },
            _ => Target { group: Cow::Borrowed(wanted), version, cause: &wanted.cause, refused: None },
        }
    }

    /// The last good version, while the newest one may not begin.
    pub(crate) fn good(wanted: &'a desired::Group, good: &observed::GoodGroup) -> Target<'a> {
        let group = Cow::Owned(wanted.returned_to(&good.group));
        Target { group, version: good.version, cause: &wanted.cause, refused: None }
    }

    /// Whether it is the last good version, because the newest one has failed.
    pub(crate) fn is_rollback(&self) -> bool {
        self.refused.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::World;

    /// The way back leads to the very folder that was good, although the link leads elsewhere by now.
    #[test]
    fn back_to_the_release_that_was_good() {
        let world = World::web(serde_json::json!({}));
        let wanted = world.view.groups.values().next().expect("a group");
        let release = |real: &str| desired::Group {
            root: "/srv/current".to_owned(),
            real_root: Some(real.to_owned()),
            ..desired::Group::clone(wanted)
        };
        let good = release("/srv/releases/1");
        let back = release("/srv/releases/2").returned_to(&good);
        assert_eq!((back.root.as_str(), back.version()), ("/srv/releases/1", good.version()));
    }
}

//! The images that `--pull` has updated.
//!
//! A group keeps its image for as long as the name stays. So a release names a newer one as `NAME@DIGEST`, and a rollback returns
//! to the earlier name. In a release, `pull` says that this digest is not from the spec.

use regrow_model::app::Release;
use regrow_model::spec::Group;
use regrow_model::{Definition, Kind, Name, Ref};

/// Gives a group the image that an earlier release has pulled for the same name.
pub(crate) fn keep(name: &Name, group: &mut Group, current: &Release) {
    let definition = current.get(&Ref::new(Kind::Group, name)).map(|object| &object.definition);
    let Some(Definition::Group { spec: old, .. }) = definition else { return };
    if old.pull && old.image.as_deref().map(without_digest) == group.image.as_deref() {
        group.image.clone_from(&old.image);
        group.pull = true;
    }
}

/// Names the `newest` image, which is `REPOSITORY@DIGEST`. Returns `false` for one that is from no registry.
pub(super) fn update(group: &mut Group, newest: &str) -> bool {
    let Some((image, (_, digest))) = group.image.as_deref().zip(newest.split_once('@')) else { return false };
    group.image = Some(format!("{}@{digest}", without_digest(image)));
    group.pull = true;
    true
}

fn without_digest(image: &str) -> &str {
    image.split_once('@').map_or(image, |(name, _)| name)
}

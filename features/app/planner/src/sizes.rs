//! Sizes that were set by command. They are in no release, so a rollback does not take capacity away.

use super::deploy::Deploy;
use super::edit::Edit;
use regrow_model::app::Release;
use regrow_model::{Definition, Kind, Name, Ref};
use std::borrow::Cow;

impl Deploy<'_> {
    /// An object of a release, with the size that its group was scaled to.
    pub(super) fn sized<'d>(self, object: &Ref, definition: &'d Definition) -> Cow<'d, Definition> {
        let mut sized = Cow::Borrowed(definition);
        if let Some(size) = self.scaled_size(&object.name, definition)
            && let Definition::Group { spec, .. } = sized.to_mut()
        {
            spec.size = size;
        }
        sized
    }

    /// `None`: the group was not scaled, or its definition brings a new size.
    fn scaled_size(self, group: &Name, definition: &Definition) -> Option<u32> {
        let Definition::Group { spec, .. } = definition else { return None };
        let size = *self.state.sizes.get(group)?;
        let is_possible = spec.placement.per_node.is_none() && spec.min_healthy.is_none_or(|floor| floor <= size);
        let is_rollback = self.is_going_back() || self.state.back.is_some();
        let is_as_before = released_size(self.current(), group) == Some(spec.size);
        (is_possible && (is_rollback || is_as_before || spec.size == size)).then_some(size)
    }
}

pub(super) fn released_size(release: &Release, group: &Name) -> Option<u32> {
    let Definition::Group { spec, .. } = &release.get(&Ref::new(Kind::Group, group))?.definition else { return None };
    Some(spec.size)
}

/// Forgets the sizes that a healthy release has replaced.
pub(super) fn follow(edit: &mut Edit<'_>, release: &Release) {
    let deploy = edit.deploy;
    edit.state.sizes.retain(|group, size| {
        let Some(released) = release.get(&Ref::new(Kind::Group, group)) else { return false };
        // It can have been scaled while the release was rolled out.
        let is_in_force = deploy.view.groups.get(group).is_some_and(|wanted| wanted.spec.size == *size);
        is_in_force || deploy.scaled_size(group, &released.definition).is_some()
    });
}

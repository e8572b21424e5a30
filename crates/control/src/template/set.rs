//! A set of files, rendered from the view and the registry, with its inputs.

use super::inputs::{self, Folders};
use regrow_model::action::File;
use regrow_model::observed::Inputs;
use regrow_model::{Digest, Entry, Name, Revision, View, desired};
use regrow_render::{Member, RenderError, TemplateData};
use regrow_scheduler::registry::{self, Endpoint};
use std::sync::Arc;

/// A rendered set.
#[derive(Clone, Debug, PartialEq)]
pub struct RenderedSet {
    /// The files, in the template's order.
    pub files: Vec<File>,
    /// Digest of destinations, modes, owners and contents.
    pub digest: Digest,
    /// The inputs that they were rendered from.
    pub inputs: Inputs,
}

/// Renders a template as it would be for `node`, from the view as it is.
///
/// Errors: the user's fault, each with its place; see [`RenderError`].
pub fn render(view: &View, node: &Name, name: &Name) -> Result<RenderedSet, RenderError> {
    let template = view.templates.get(name).ok_or_else(|| RenderError::Unknown {
        name: name.clone(),
        hint: regrow_render::hint(name.as_str(), view.templates.keys().map(Name::as_str)),
    })?;
    render_with(&Arc::new(world(view, node)), view, template, &Folders::default()).map_err(|failure| failure.error)
}

/// Why a template does not render, with the inputs that were read up to there: as long as they stay, so does the error.
pub(super) struct Failure {
    pub(super) error: RenderError,
    pub(super) inputs: Inputs,
}

/// Renders with a world that is shared between templates.
pub(super) fn render_with(
    world: &Arc<TemplateData>,
    view: &View,
    template: &Entry<desired::Template>,
    folders: &Folders,
) -> Result<RenderedSet, Box<Failure>> {
    let (files, reads) = regrow_render::run(world, view, template);
    let inputs = inputs::current(view, template, &reads, None, folders);
    match files {
        Ok((files, digest)) => Ok(RenderedSet { digest, files, inputs }),
        Err(error) => Err(Box::new(Failure { error, inputs })),
    }
}

/// The data that all templates of a node read.
pub(super) fn world(view: &View, node: &Name) -> TemplateData {
    TemplateData::new(view, node, |name| {
        registry::registered(view, name.as_str()).filter(Endpoint::is_in_rotation).map(member)
    })
}

/// See [`TemplateData::keeping`].
pub(super) fn keeping(world: TemplateData, view: &View, name: &Name, since: Revision) -> TemplateData {
    // Nothing says when a registered endpoint has left the rotation. So all stay, or only the healthy ones.
    let is_empty = registry::in_rotation(view, name) == 0;
    let registered = registry::registered(view, name.as_str()).filter(|it| is_empty || it.is_in_rotation());
    world.keeping(view, name, since, registered.map(member))
}

fn member(endpoint: Endpoint) -> Member {
    let (node, address) = (endpoint.node.name.as_str().to_owned(), endpoint.address().to_owned());
    Member::Registered { id: endpoint.unique_name(), node, address, record: endpoint.record.registration().clone() }
}

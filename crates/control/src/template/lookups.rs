//! What templates ask DNS and the disk. A rendering with an unanswered question is thrown away, and done again with the answer.

use super::inputs::{Folders, lookup_of};
use super::set::{RenderedSet, render_with, world};
use regrow_model::lookup::Lookup;
use regrow_model::observed::Inputs;
use regrow_model::{Entry, Name, Time, View, desired};
use regrow_render::RenderError;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The questions of a node's templates: those of the last attempts, and those that a rendering would ask now.
pub fn lookups(view: &View, node: &Name) -> BTreeSet<Lookup> {
    let may_ask =
        |source: &desired::Source| ["lookupIP", "lookupSRV", "fileExists"].iter().any(|it| source.text.contains(it));
    let (applied, mut all) = (view.cluster.as_ref().map(|cluster| cluster.at).unwrap_or_default(), BTreeSet::new());
    for (name, template) in &view.templates {
        if let Some(status) = view.template_status.get(&(name.clone(), node.clone())) {
            all.extend(status.written.iter().flat_map(|written| of(&written.inputs)));
            all.extend(status.problem.iter().flat_map(|problem| of(&problem.inputs)));
        }
        if template.sources.iter().any(may_ask) {
            all.extend(render_with_lookups(view, node, template, applied).1);
        }
    }
    all
}

/// Renders a template with `time` as `datetime`. The result counts only if the view has the answers to the returned questions.
pub fn render_with_lookups(
    view: &View,
    node: &Name,
    template: &Entry<desired::Template>,
    time: Time,
) -> (Result<RenderedSet, RenderError>, BTreeSet<Lookup>) {
    let result = render_with(&Arc::new(world(view, node).at(time)), view, template, &Folders::default());
    let asked = of(result.as_ref().map_or_else(|failure| &failure.inputs, |set| &set.inputs)).collect();
    (result.map_err(|failure| failure.error), asked)
}

pub(super) fn are_answered(view: &View, inputs: &Inputs) -> bool {
    of(inputs).all(|lookup| view.local.lookups.contains_key(&lookup))
}

fn of(inputs: &Inputs) -> impl Iterator<Item = Lookup> {
    inputs.keys.keys().filter_map(|input| lookup_of(input))
}

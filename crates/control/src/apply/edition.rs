//! The edition of a cluster, which its new apps get. It has a record of its own: a spec without `edition` leaves it alone.

use super::applied::Applied;
use super::difference::{Difference, Verb};
use regrow_model::app::Edition;
use regrow_model::key::{Change, Record};
use regrow_model::spec::Spec;
use regrow_model::{Definition, Kind, Recorded, Ref, View};
use std::collections::BTreeMap;

/// The edition of a new app that asks for none.
pub fn of_cluster(view: &View) -> Edition {
    view.edition.as_deref().copied().unwrap_or_default()
}

pub(crate) fn choose_first(view: &View, edition: Edition) -> Recorded {
    let is_new = view.cluster.is_none() && view.deploys.is_empty() && view.edition.is_none();
    let change = (is_new && edition != of_cluster(view)).then_some(Change::Put(Record::Edition(edition)));
    Recorded { changes: Vec::from_iter(change), events: Vec::new() }
}

pub(super) fn apply(view: &View, spec: &Spec, applied: &mut Applied) {
    let old = of_cluster(view);
    let Some(new) = spec.edition.filter(|new| *new != old) else { return };
    let fields = vec![format!("edition of new apps: {old} → {new}")];
    applied.put(Difference::new(Ref::new(Kind::Cluster, &spec.cluster), Verb::Update, fields), Record::Edition(new));
}

/// Gives the routes of the cluster's own spec the defaults of its edition.
pub(super) fn complete_routes(view: &View, spec: &Spec, definitions: &mut BTreeMap<Ref, Definition>) {
    if !spec.edition.unwrap_or_else(|| of_cluster(view)).rules().route_defaults {
        return;
    }
    for definition in definitions.values_mut() {
        if let Definition::Route(route) = definition {
            route.apply_edition_defaults();
        }
    }
}

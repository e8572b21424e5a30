//! The cluster's own record.

use regrow_model::key::Record;
use regrow_model::spec::NodeNetwork;
use regrow_model::{CauseId, Kind, Ref, Time, View, desired};
use regrow_plan::{Applied, Difference, Resolved};

/// `network`: that of the spec, with the cluster's default filled in.
pub(super) fn apply(
    view: &View,
    resolved: &Resolved,
    network: NodeNetwork,
    cause: &CauseId,
    now: Time,
    applied: &mut Applied,
) {
    let old = view.cluster.as_deref();
    // Templates that print this time would change, and be loaded, because of another folder alone.
    let spec = &resolved.spec;
    let same = old.filter(|old| old.name == spec.cluster && old.governor == spec.governor && old.store == spec.store);
    let mut wanted = desired::Cluster::of(spec, &resolved.root, cause.clone(), same.map_or(now, |same| same.at));
    wanted.network = network;
    for (name, scripts) in &mut wanted.scripts {
        super::user::of_scripts(view, resolved, name, scripts);
    }
    wanted.is_drill = old.is_some_and(|old| old.is_drill && old.name == wanted.name);
    let settings = desired::Cluster::settings;
    if same.is_none_or(|same| same.root != wanted.root || settings(same) != settings(&wanted)) {
        let object = Ref::new(Kind::Cluster, &wanted.name);
        let mut difference = Difference::between(object, old.map(settings).as_ref(), &settings(&wanted))
            .with("folder", old.map(|old| old.root.as_str()), &wanted.root)
            .with("name", old.map(|old| old.name.as_str()), wanted.name.as_str());
        if old.is_none() && view.default_network.is_some() && !wanted.network.private {
            difference.fields.push("network.private: true → false".to_owned());
        }
        if let Some(old) = old.filter(|old| old.name == spec.cluster) {
            difference.dropped_protections = super::protection::dropped(old, spec);
        }
        applied.put(difference, Record::Cluster(Box::new(wanted)));
    }
}

//! What users ask for, turned into records: apply, scale, replace, restart, pause, resume, halt.
//!
//! Each is a function of the view and the request; it returns the writes and events of one transaction, or a refusal that
//! changes nothing.

mod define;
mod difference;
mod feature;
mod node;
mod order;
mod resolve;
mod store;
#[cfg(test)]
mod tests;
mod unknown;

pub use define::pinned;
pub use difference::{Difference, Verb};
pub use feature::require;
pub(crate) use feature::supported;
pub use node::{move_instance, node_goal};
pub(crate) use order::cluster as cluster_ref;
pub use order::{OrderError, halt, pause, replace, restart, resume, scale};

pub use resolve::{ResolveErrors, SizeLimit, resolve, resolve_within};
pub use store::{Replication, change_members, end_replication, members, replicate};
pub(crate) use unknown::understood;

use crate::features::{deploy, secret};
use regrow_model::event::{Draft, EventKind};
use regrow_model::key::{Change, Record};
use regrow_model::spec::Spec;
use regrow_model::{CauseId, Key, Kind, Name, Recorded, Ref, Time, View, desired};
use std::collections::BTreeMap;

/// A spec with everything that it names: ready to become records.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct Resolved {
    /// The validated spec.
    pub spec: Spec,
    /// The folder that its relative paths start from, absolute. There may be a link in it: then whatever starts later
    /// starts where the link leads to by then.
    pub root: String,
    /// Where `root` leads to now, if there is a link in it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub real_root: Option<String>,
    /// The cluster that this one may take the place of, when that is asked for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replace_cluster: Option<Name>,
    /// Each template's sources, in the order of its files.
    pub sources: BTreeMap<Name, Vec<desired::Source>>,
    /// What images of the spec mean now, by their names in it: see [`desired::Group::pinned`].
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub images: BTreeMap<String, String>,
}

/// What applying a spec changes, for people and as writes.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Applied {
    /// Object by object; empty when everything is so already.
    pub differences: Vec<Difference>,
    /// The transaction.
    pub recorded: Recorded,
}

/// Refuses a spec of another cluster than the one that is there, unless it was said that it may take its place: what the
/// other spec does not name would be removed, and that is everything.
pub fn same_cluster(view: &View, resolved: &Resolved) -> Result<(), OrderError> {
    let wanted = &resolved.spec.cluster;
    match &view.cluster {
        Some(there) if there.name != *wanted && resolved.replace_cluster.as_ref() != Some(&there.name) => {
            Err(OrderError::OtherCluster { cluster: there.name.clone(), wanted: wanted.clone() })
        }
        _ => Ok(()),
    }
}

/// Refuses a spec that does not fit the deploys and secrets of the cluster.
pub fn check(view: &View, resolved: &Resolved) -> Result<(), OrderError> {
    deploy::settings::check(view, resolved)?;
    Ok(secret::check(view, resolved)?)
}

/// Makes the desired half of the store say what the spec says. What neither the spec nor one of its deploys has is removed.
pub fn apply(view: &View, resolved: &Resolved, cause: &CauseId, now: Time) -> Applied {
    let name = &resolved.spec.cluster;
    let mut applied = Applied::default();
    cluster(view, resolved, cause, now, &mut applied);
    let mut definitions = resolved.definitions();
    for (object, definition) in &mut definitions {
        define::keep_folder(view, &object.name, definition);
        applied.define(view, object, definition, cause, now);
    }
    let is_deployed =
        |object: &Ref| deploy::owner(view, object).is_some_and(|it| resolved.spec.deploy.contains_key(it));
    for object in view.defined().filter(|object| !definitions.contains_key(object) && !is_deployed(object)) {
        applied.undefine(view, &object, cause);
    }
    deploy::settings::apply(view, resolved, cause, now, &mut applied);
    let is_in_spec = |object: &Ref| match object.kind {
        Kind::Cluster => true,
        Kind::Deploy => resolved.spec.deploy.contains_key(&object.name),
        _ => definitions.contains_key(object),
    };
    unknown::replace(view, is_in_spec, &mut applied);
    applied.differences.sort_by_key(|difference| difference.object.kind);
    if !applied.differences.is_empty() {
        let count = applied.differences.len();
        let message = format!("spec applied, {count} {}", if count == 1 { "change" } else { "changes" });
        let object = Ref::new(Kind::Cluster, name);
        applied.recorded.events.insert(0, Draft::new(EventKind::Applied, object, message, cause));
    }
    applied
}

impl Applied {
    pub fn put(&mut self, difference: Difference, record: Record) {
        self.differences.push(difference);
        self.recorded.changes.push(Change::Put(record));
    }

    fn remove(&mut self, object: &Ref, key: Key, cause: &CauseId) {
        let message = "removed: it is no longer in the spec";
        self.recorded.events.push(Draft::new(EventKind::Removed, object.clone(), message, cause));
        self.differences.push(Difference { object: object.clone(), verb: Verb::Remove, fields: Vec::new() });
        self.recorded.changes.push(Change::Delete(key));
    }
}

fn cluster(view: &View, resolved: &Resolved, cause: &CauseId, now: Time, applied: &mut Applied) {
    let old = view.cluster.as_deref();
    // Templates that print this time would change, and be loaded, because of another folder alone.
    let spec = &resolved.spec;
    let same = old.filter(|old| old.name == spec.cluster && old.governor == spec.governor && old.store == spec.store);
    let wanted = desired::Cluster {
        name: spec.cluster.clone(),
        root: resolved.root.clone(),
        governor: spec.governor.clone(),
        store: spec.store.clone(),
        logs: spec.logs.clone(),
        pools: spec.pools.clone(),
        access: spec.access.clone(),
        scripts: spec.scripts.clone(),
        notify: spec.notify.clone(),
        chat: spec.chat.clone(),
        cause: cause.clone(),
        at: same.map_or(now, |same| same.at),
    };
    let settings = |cluster: &desired::Cluster| {
        let desired::Cluster { governor, store, access, scripts, notify, chat, logs, pools, .. } = cluster;
        serde_json::json!([
            governor,
            store,
            {"access": access, "scripts": scripts, "notify": notify, "chat": chat, "logs": logs, "pools": pools},
        ])
    };
    if same.is_none_or(|same| same.root != wanted.root || settings(same) != settings(&wanted)) {
        let object = Ref::new(Kind::Cluster, &wanted.name);
        let difference = Difference::between(object, old.map(settings).as_ref(), &settings(&wanted))
            .with("folder", old.map(|old| old.root.as_str()), &wanted.root)
            .with("name", old.map(|old| old.name.as_str()), wanted.name.as_str());
        applied.put(difference, Record::Cluster(Box::new(wanted)));
    }
}

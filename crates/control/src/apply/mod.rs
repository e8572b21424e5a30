//! What users ask for, turned into records: apply, scale, replace, restart, pause, resume, halt.
//!
//! Each is a function of the view and the request; it returns the writes and events of one transaction, or a refusal that
//! changes nothing.

mod difference;
mod node;
mod order;
mod resolve;
mod store;
#[cfg(test)]
mod tests;

pub use difference::{Difference, Verb};
pub use node::{move_instance, node_goal};
pub use order::{OrderError, halt, pause, replace, restart, resume, scale};

pub use resolve::{ResolveErrors, resolve};
pub use store::{Replication, change_members, end_replication, members, replicate};

use regrow_model::event::{Draft, EventKind};
use regrow_model::key::{Change, Record};
use regrow_model::spec::Spec;
use regrow_model::{CauseId, Digest, Entry, Key, Kind, Name, Recorded, Ref, Time, View, desired, spec};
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

/// Makes the desired half of the store say what the spec says. What the spec no longer names is removed.
pub fn apply(view: &View, resolved: &Resolved, cause: &CauseId, now: Time) -> Applied {
    let (name, services) = (&resolved.spec.cluster, &resolved.spec.services);
    let mut applied = Applied::default();
    cluster(view, resolved, cause, now, &mut applied);
    applied.section(Kind::Service, &view.services, services, cause, Key::DesiredService, Record::DesiredService);
    groups(view, resolved, cause, &mut applied);
    templates(view, resolved, cause, &mut applied);
    jobs(view, resolved, cause, &mut applied);
    schedules(view, resolved, cause, now, &mut applied);
    if !applied.differences.is_empty() {
        let count = applied.differences.len();
        let message = format!("spec applied, {count} {}", if count == 1 { "change" } else { "changes" });
        let object = Ref::new(Kind::Cluster, name);
        applied.recorded.events.insert(0, Draft::new(EventKind::Applied, object, message, cause));
    }
    applied
}

impl Applied {
    fn put(&mut self, difference: Difference, record: Record) {
        self.differences.push(difference);
        self.recorded.changes.push(Change::Put(record));
    }

    /// A section whose objects need no more than their part of the spec.
    fn section<T: Clone + PartialEq + serde::Serialize>(
        &mut self,
        kind: Kind,
        old: &BTreeMap<Name, Entry<desired::Object<T>>>,
        new: &BTreeMap<Name, T>,
        cause: &CauseId,
        key: fn(Name) -> Key,
        record: fn(Name, desired::Object<T>) -> Record,
    ) {
        for (name, spec) in new {
            let old = old.get(name).map(|entry| &entry.spec);
            if old != Some(spec) {
                let difference = Difference::between(Ref::new(kind, name), old, spec);
                let object = desired::Object { spec: spec.clone(), cause: cause.clone() };
                self.put(difference, record(name.clone(), object));
            }
        }
        for name in old.keys().filter(|name| !new.contains_key(*name)) {
            self.remove(kind, name, key(name.clone()), cause);
        }
    }

    fn remove(&mut self, kind: Kind, name: &Name, key: Key, cause: &CauseId) {
        let object = Ref::new(kind, name);
        let message = "removed: it is no longer in the spec";
        self.recorded.events.push(Draft::new(EventKind::Removed, object.clone(), message, cause));
        self.differences.push(Difference { object, verb: Verb::Remove, fields: Vec::new() });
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
        access: spec.access.clone(),
        scripts: spec.scripts.clone(),
        notify: spec.notify.clone(),
        chat: spec.chat.clone(),
        cause: cause.clone(),
        at: same.map_or(now, |same| same.at),
    };
    let settings = |cluster: &desired::Cluster| {
        let desired::Cluster { governor, store, access, scripts, notify, chat, .. } = cluster;
        serde_json::json!([governor, store, {"access": access, "scripts": scripts, "notify": notify, "chat": chat}])
    };
    if same.is_none_or(|same| same.root != wanted.root || settings(same) != settings(&wanted)) {
        let object = Ref::new(Kind::Cluster, &wanted.name);
        let difference = Difference::between(object, old.map(settings).as_ref(), &settings(&wanted))
            .with("folder", old.map(|old| old.root.as_str()), &wanted.root)
            .with("name", old.map(|old| old.name.as_str()), wanted.name.as_str());
        applied.put(difference, Record::Cluster(Box::new(wanted)));
    }
}

fn groups(view: &View, resolved: &Resolved, cause: &CauseId, applied: &mut Applied) {
    for (name, spec) in &resolved.spec.groups {
        let old = view.groups.get(name);
        let spec = with_size(view, old.map(|old| &*old.value), spec);
        let mut folder = (&resolved.root, &resolved.real_root);
        if let Some(old) = old
            && spec.directory.as_ref().is_some_and(|directory| directory.starts_with('/'))
        {
            // It runs in the same folder wherever the spec is applied from: no new version.
            folder = (&old.root, &old.real_root);
        }
        let pinned =
            spec.image.as_ref().and_then(|image| pinned(view, name, image).or(resolved.images.get(image))).cloned();
        if old.is_none_or(|old| old.spec != spec || (&old.root, &old.real_root) != folder || old.pinned != pinned) {
            let record = desired::Group {
                spec,
                root: folder.0.clone(),
                real_root: folder.1.clone(),
                pinned,
                replace: old.map_or(0, |old| old.replace),
                cause: cause.clone(),
            };
            let object = Ref::new(Kind::Group, name);
            let difference = Difference::between(object, old.map(|old| &old.spec), &record.spec).with(
                "folder",
                old.map(|old| old.folder()),
                record.folder(),
            );
            applied.put(difference, Record::DesiredGroup(name.clone(), Box::new(record)));
        }
    }
    for name in view.groups.keys().filter(|name| !resolved.spec.groups.contains_key(*name)) {
        applied.remove(Kind::Group, name, Key::DesiredGroup(name.clone()), cause);
    }
}

/// The size of a group with `per_node` follows the number of nodes, and the group planner keeps it right.
fn with_size(view: &View, old: Option<&desired::Group>, spec: &spec::Group) -> spec::Group {
    let Some(per_node) = spec.placement.per_node else { return spec.clone() };
    let known = old.filter(|old| old.spec.placement == spec.placement).map(|old| old.spec.size);
    let nodes = u32::try_from(view.nodes.len()).unwrap_or(u32::MAX);
    let size = known.unwrap_or_else(|| per_node.saturating_mul(nodes));
    spec::Group { size, ..spec.clone() }
}

fn templates(view: &View, resolved: &Resolved, cause: &CauseId, applied: &mut Applied) {
    for (name, spec) in &resolved.spec.templates {
        let sources = resolved.sources.get(name).cloned().unwrap_or_default();
        let old = view.templates.get(name);
        let folder = (&resolved.root, &resolved.real_root);
        let same =
            old.is_some_and(|old| old.spec == *spec && (&old.root, &old.real_root) == folder && old.sources == sources);
        if !same {
            let texts = |sources: &[desired::Source]| -> BTreeMap<String, Digest> {
                sources.iter().map(|s| (s.name.clone(), Digest::of([s.text.as_bytes()]))).collect()
            };
            let object = Ref::new(Kind::Template, name);
            let was = old.map(|old| (old.spec.clone(), texts(&old.sources)));
            let difference = Difference::between(object, was.as_ref(), &(spec.clone(), texts(&sources)));
            let record = desired::Template {
                spec: spec.clone(),
                root: resolved.root.clone(),
                real_root: resolved.real_root.clone(),
                sources,
                cause: cause.clone(),
            };
            let difference = difference.with("folder", old.map(|old| old.folder()), record.folder());
            applied.put(difference, Record::DesiredTemplate(name.clone(), Box::new(record)));
        }
    }
    for name in view.templates.keys().filter(|name| !resolved.spec.templates.contains_key(*name)) {
        applied.remove(Kind::Template, name, Key::DesiredTemplate(name.clone()), cause);
    }
}

fn jobs(view: &View, resolved: &Resolved, cause: &CauseId, applied: &mut Applied) {
    for (name, spec) in &resolved.spec.jobs {
        let old = view.jobs.get(name);
        if old.is_none_or(|old| old.spec != *spec || old.root != resolved.root) {
            let difference = Difference::between(Ref::new(Kind::Job, name), old.map(|old| &old.spec), spec);
            let difference = difference.with("folder", old.map(|old| old.root.as_str()), &resolved.root);
            let record = desired::Job { spec: spec.clone(), root: resolved.root.clone(), cause: cause.clone() };
            applied.put(difference, Record::DesiredJob(name.clone(), Box::new(record)));
        }
    }
    for name in view.jobs.keys().filter(|name| !resolved.spec.jobs.contains_key(*name)) {
        applied.remove(Kind::Job, name, Key::DesiredJob(name.clone()), cause);
    }
}

fn schedules(view: &View, resolved: &Resolved, cause: &CauseId, now: Time, applied: &mut Applied) {
    for (name, spec) in &resolved.spec.schedules {
        let old = view.schedules.get(name);
        if old.is_none_or(|old| old.spec != *spec) {
            let difference = Difference::between(Ref::new(Kind::Schedule, name), old.map(|old| &old.spec), spec);
            let record = desired::Schedule { spec: spec.clone(), cause: cause.clone(), at: now };
            applied.put(difference, Record::DesiredSchedule(name.clone(), Box::new(record)));
        }
    }
    for name in view.schedules.keys().filter(|name| !resolved.spec.schedules.contains_key(*name)) {
        applied.remove(Kind::Schedule, name, Key::DesiredSchedule(name.clone()), cause);
    }
}

/// What an image's name is pinned to for a group. It stays so for as long as the name does, whatever its tag means by now.
pub fn pinned<'a>(view: &'a View, group: &Name, image: &str) -> Option<&'a String> {
    view.groups.get(group).filter(|group| group.spec.image.as_deref() == Some(image))?.value.pinned.as_ref()
}

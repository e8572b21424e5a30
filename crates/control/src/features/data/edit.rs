//! The effect of a change of groups on their data. Data follows its location to another group, as after a rename. Data that
//! is left behind becomes a risk in the plan.

use super::risk::DataRisk;
use super::{mounts, split};
use crate::apply::applied::Applied;
use crate::features::deploy::Deploy;
use crate::features::group::{data_locations, reaches};
use crate::features::route::has_domain;
use regrow_model::data::{DataState, names_file};
use regrow_model::deploy::RemovedApp;
use regrow_model::event::{Draft, EventKind};
use regrow_model::key::{Change, Record};
use regrow_model::observed::Data;
use regrow_model::{CauseId, InstanceId, Key, Kind, Name, Ref, View, desired, spec};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// Adds the records and the risks that follow from the changed groups in `applied`.
pub(crate) fn follow(view: &View, applied: &mut Applied, cause: &CauseId) {
    let mut edit = DataEdit::new(view, &applied.recorded.changes, cause);
    let has_data =
        |name: &&Name| edit.before(name).into_iter().chain(edit.after(name)).any(|group| group.spec.has_data());
    if !edit.changed.iter().any(has_data) {
        return;
    }
    let leftovers = edit.leftovers();
    for name in edit.changed.clone() {
        edit.take_over(name, &leftovers);
        edit.check_return(name);
        edit.check_other_nodes(name);
        edit.check_placement(name);
        edit.check_mounts(name);
    }
    edit.leave(&leftovers);
    edit.note_removed_apps();
    edit.check_splits();

    let DataEdit { records, mut risks, events, .. } = edit;
    let changed = records.into_iter().filter(|(id, data)| view.data.get(id).is_none_or(|before| **before != *data));
    applied.recorded.changes.extend(changed.map(|(id, data)| Change::Put(Record::Data(id, data))));
    applied.recorded.events.extend(events);
    for difference in applied.differences.iter_mut().filter(|difference| difference.object.kind == Kind::Group) {
        difference.data_risks = risks.remove(&difference.object.name).unwrap_or_default();
    }
}

/// Whether two groups of one app name the same data.
pub(crate) fn share_location(one: &spec::Group, other: &spec::Group) -> bool {
    let sources = |group: &spec::Group| -> BTreeSet<String> {
        let volumes = group.volumes.iter().filter(|volume| volume.is_data()).map(|volume| &volume.source);
        group.data.iter().chain(volumes).cloned().collect()
    };
    !sources(one).is_disjoint(&sources(other))
}

/// A file exists only once its program has created it.
fn exists(data: &Data) -> bool {
    data.state == DataState::Unidentified
        || data.datasets.iter().any(|dataset| dataset.has_files || !names_file(&dataset.location))
}

/// Data of a slot whose group does not name it after the change.
struct Leftover<'a> {
    instance: &'a InstanceId,
    record: &'a Data,
    location: String,
    /// Its group named it before the change. Otherwise it is orphaned already.
    was_in_use: bool,
}

struct DataEdit<'a> {
    view: &'a View,
    changes: &'a [Change],
    cause: &'a CauseId,
    /// All groups after the change.
    groups: BTreeMap<&'a Name, &'a desired::Group>,
    /// The groups that are added, changed or removed.
    changed: Vec<&'a Name>,
    /// All records after the change.
    records: BTreeMap<InstanceId, Data>,
    /// The nodes and locations of the data that another slot takes over.
    taken: BTreeSet<(Name, String)>,
    /// By group.
    risks: BTreeMap<Name, Vec<DataRisk>>,
    events: Vec<Draft>,
}

impl<'a> DataEdit<'a> {
    fn new(view: &'a View, changes: &'a [Change], cause: &'a CauseId) -> DataEdit<'a> {
        let mut groups: BTreeMap<_, _> = view.groups.iter().map(|(name, group)| (name, &*group.value)).collect();
        let mut changed = Vec::new();
        for change in changes {
            match change {
                Change::Put(Record::DesiredGroup(name, group)) => {
                    groups.insert(name, group);
                    changed.push(name);
                }
                Change::Delete(Key::DesiredGroup(name)) => {
                    groups.remove(name);
                    changed.push(name);
                }
                _ => {}
            }
        }
        DataEdit {
            view,
            changes,
            cause,
            groups,
            changed,
            records: super::all(view).map(|(id, data)| (id.clone(), Data::clone(data))).collect(),
            taken: BTreeSet::new(),
            risks: BTreeMap::new(),
            events: Vec::new(),
        }
    }

    fn leftovers(&self) -> Vec<Leftover<'a>> {
        let mut leftovers = Vec::new();
        for (instance, record) in super::all(self.view) {
            let before = self.before(&instance.group);
            let mut locations: BTreeSet<_> = record.datasets.iter().map(|dataset| dataset.location.clone()).collect();
            // The data of a running instance may not be adopted yet.
            if record.state == DataState::Unidentified || self.view.is_healthy(instance) {
                locations.extend(self.locations(before, instance));
            }
            for location in locations {
                if !self.reaches(self.after(&instance.group), instance, &location) {
                    let was_in_use = self.reaches(before, instance, &location);
                    leftovers.push(Leftover { instance, record, location, was_in_use });
                }
            }
        }
        // Of several copies, the one that was in use is taken over, or else the newest.
        leftovers.sort_by_key(|leftover| {
            let generation = leftover.record.current(&leftover.location).map(|dataset| dataset.marker.generation);
            std::cmp::Reverse((leftover.was_in_use, generation))
        });
        leftovers
    }

    /// Gives each slot of a group the data that the same slot of another group has left at one of its new locations.
    fn take_over(&mut self, name: &Name, leftovers: &[Leftover<'_>]) {
        let Some(group) = self.after(name).filter(|group| group.spec.has_data() && !group.spec.once) else { return };
        let mut placed = BTreeSet::new();
        for Leftover { instance, record, location, was_in_use } in leftovers {
            let heir = InstanceId { group: name.clone(), slot: instance.slot };
            if !self.added_locations(&heir).contains(location) {
                continue;
            }
            let own = self.records.get(&heir);
            let is_tied = placed.contains(&heir) || self.keeps_data(&heir);
            let generation = |data: &Data| data.current(location).map(|dataset| dataset.marker.generation);
            let is_newest = own.and_then(generation) <= generation(record);
            // A worker can report any location. Data that no spec named must not draw a group and its secrets there.
            let tags = self.view.tags(&record.node).cloned().unwrap_or_default();
            let is_wanted = *was_in_use || is_newest && group.spec.placement.allows(&record.node, &tags);
            if !is_wanted {
                continue;
            }
            let datasets = own.map(|own| own.datasets.clone()).unwrap_or_default();
            // A slot that must stay on another node takes the record too, so that it does not start empty there.
            let home = own.filter(|own| is_tied && own.node != record.node).unwrap_or(record);
            let mut data = Data { datasets, cause: self.cause.clone(), ..home.clone() };
            let inherited = record.datasets.iter().filter(|dataset| dataset.location == *location);
            inherited.cloned().for_each(|dataset| data.put(dataset));

            let message = format!("takes over the data of {instance} in {location} on {}", record.node);
            self.events.push(Draft::new(EventKind::Adopted, Ref::instance(&heir), message, self.cause));
            self.taken.insert((record.node.clone(), location.clone()));
            self.records.insert(heir.clone(), data);
            placed.insert(heir);
        }
    }

    /// Looks at the earlier data of a group that had none in its spec, and now has some.
    fn check_return(&mut self, name: &Name) {
        let had_data = self.before(name).is_some_and(|group| group.spec.has_data());
        let Some(group) = self.after(name).filter(|group| group.spec.has_data() && !group.spec.once && !had_data)
        else {
            return;
        };
        let slots = self.records.iter_mut().filter(|(id, _)| id.group == *name);
        let risks = self.risks.entry(name.clone()).or_default();
        for (id, data) in slots {
            let runs_on = self.view.assignments.get(id).map(|assignment| &assignment.node);
            let is_named = data.datasets.iter().any(|dataset| reaches(self.view, group, id, &dataset.location));
            if is_named || data.state == DataState::Unidentified {
                if let Some(from) = runs_on.filter(|node| **node != data.node) {
                    risks.push(DataRisk::Returns { instance: id.clone(), from: from.clone(), to: data.node.clone() });
                } else if !self.view.groups.contains_key(name)
                    && super::of(self.view, id).is_some_and(|old| exists(old))
                {
                    risks.push(DataRisk::Inherited { instance: id.clone(), node: data.node.clone() });
                }
                continue;
            }
            risks.extend(data.datasets.iter().map(|dataset| DataRisk::Unused {
                instance: id.clone(),
                node: dataset.node.clone(),
                location: dataset.location.clone(),
            }));
            if let Some(node) = runs_on {
                data.node = node.clone();
            }
        }
    }

    /// Reports the added locations of a group whose current data is not on the node of their slot.
    fn check_other_nodes(&mut self, name: &Name) {
        for (id, data) in self.records.iter().filter(|(id, _)| id.group == *name) {
            for location in self.added_locations(id) {
                let is_moving = data.state == DataState::Moved;
                let Some(dataset) = data.current(&location).filter(|dataset| dataset.node != data.node && !is_moving)
                else {
                    continue;
                };
                let risk = DataRisk::Elsewhere {
                    instance: id.clone(),
                    home: data.node.clone(),
                    node: dataset.node.clone(),
                    location,
                };
                self.risks.entry(name.clone()).or_default().push(risk);
            }
        }
    }

    /// Reports the slots that a changed `placement` does not move.
    fn check_placement(&mut self, name: &Name) {
        let Some(group) = self.after(name).filter(|group| group.spec.has_data()) else { return };
        if self.before(name).is_some_and(|before| before.spec.placement == group.spec.placement) {
            return;
        }
        for (id, data) in self.records.iter().filter(|(id, _)| id.group == *name && id.slot < group.spec.size) {
            if self.view.tags(&data.node).is_some_and(|tags| !group.spec.placement.allows(&data.node, tags)) {
                let risk = DataRisk::Stays { instance: id.clone(), node: data.node.clone() };
                self.risks.entry(name.clone()).or_default().push(risk);
            }
        }
    }

    fn check_mounts(&mut self, name: &Name) {
        let Some(after) = self.after(name) else { return };
        let mut risks = mounts::lone_databases(self.view, name, after);
        if let Some(before) = self.before(name) {
            let slots = self.records.keys().filter(|id| id.group == *name);
            risks.extend(slots.flat_map(|id| mounts::remounted(self.view, id, before, after)));
        }
        self.risks.entry(name.clone()).or_default().extend(risks);
    }

    /// Removes data from its old slot if it needs no record there, and reports the rest.
    fn leave(&mut self, leftovers: &[Leftover<'_>]) {
        let starts_anything = self.starts_anything();
        for leftover in leftovers {
            let instance = leftover.instance.clone();
            let node = leftover.record.node.clone();
            let location = leftover.location.clone();
            let is_deleted = self.is_of_removed_preview(&location) && !self.view.is_worker(&node);
            if is_deleted || self.taken.contains(&(node.clone(), location.clone())) {
                self.forget(leftover);
                continue;
            }
            if !leftover.was_in_use {
                continue;
            }
            let is_removed = self.after(&instance.group).is_none();
            if is_removed && self.is_shared(leftover) {
                // A release command must follow its group if that moves.
                if self.before(&instance.group).is_some_and(|group| group.spec.once) {
                    self.forget(leftover);
                }
                continue;
            }
            let risk = if is_removed && !starts_anything {
                DataRisk::Orphaned { instance, node, location }
            } else {
                DataRisk::Replaced { instance, node, location }
            };
            self.risks.entry(leftover.instance.group.clone()).or_default().push(risk);
        }
    }

    fn note_removed_apps(&mut self) {
        for change in self.changes {
            let Change::Delete(Key::DesiredDeploy(name)) = change else { continue };
            let Ok(deploy) = Deploy::of(self.view, name) else { continue };
            let Some(project) = deploy.state.project.clone() else { continue };
            let app = RemovedApp { name: name.clone(), project };
            for (_, data) in self.records.iter_mut().filter(|(id, _)| deploy.owns(&Ref::new(Kind::Group, &id.group))) {
                data.removed_app = Some(Box::new(app.clone()));
            }
        }
    }

    fn check_splits(&mut self) {
        let new_routes = self.changes.iter().filter_map(|change| match change {
            Change::Put(Record::DesiredRoute(_, route)) => Some(&route.spec),
            _ => None,
        });
        let routes: Vec<&spec::Route> = self.view.routes.values().map(|route| &route.spec).chain(new_routes).collect();
        for name in &self.changed {
            let Some(group) = self.after(name).filter(|group| group.spec.has_data()) else { continue };
            let risks = split::split_by_size(self.view, name, group, has_domain(routes.iter().copied(), &group.spec));
            self.risks.entry(Name::clone(name)).or_default().extend(risks);
        }
        for (name, risk) in split::split_between_groups(self.view, &self.groups) {
            self.risks.entry(name).or_default().push(risk);
        }
    }

    fn forget(&mut self, leftover: &Leftover<'_>) {
        let keeps_data = self.after(&leftover.instance.group).is_some_and(|group| group.spec.has_data());
        let Some(data) = self.records.get_mut(leftover.instance) else { return };
        data.datasets.retain(|dataset| dataset.location != leftover.location);
        if data.datasets.is_empty() && !keeps_data {
            data.state = DataState::Forgotten;
        }
    }

    /// Whether the change adds a group or a location. It may be meant to continue a removed group.
    fn starts_anything(&self) -> bool {
        self.changed.iter().any(|name| {
            let first = InstanceId { group: Name::clone(name), slot: 0 };
            self.before(name).is_none() || !self.added_locations(&first).is_empty()
        })
    }

    /// Whether another slot on the same node goes on using the data.
    fn is_shared(&self, leftover: &Leftover<'_>) -> bool {
        let mut neighbours = self.records.iter().filter(|(_, data)| data.node == leftover.record.node);
        neighbours.any(|(id, _)| self.reaches(self.after(&id.group), id, &leftover.location))
    }

    /// Control nodes delete the folder of a preview with its data. A worker cannot tell that a preview is gone.
    fn is_of_removed_preview(&self, location: &str) -> bool {
        self.changes.iter().any(|change| {
            let Change::Delete(Key::DesiredDeploy(name)) = change else { return false };
            let preview = self.view.deploys.get(name).filter(|deploy| deploy.preview_of.is_some());
            preview.is_some_and(|preview| Path::new(location).starts_with(&preview.folder))
        })
    }

    fn keeps_data(&self, id: &InstanceId) -> bool {
        let before = self.locations(self.before(&id.group), id);
        before.iter().any(|location| self.reaches(self.after(&id.group), id, location))
    }

    fn added_locations(&self, id: &InstanceId) -> BTreeSet<String> {
        &self.locations(self.after(&id.group), id) - &self.locations(self.before(&id.group), id)
    }

    fn locations(&self, group: Option<&desired::Group>, id: &InstanceId) -> BTreeSet<String> {
        let locations = group.into_iter().flat_map(|group| data_locations(self.view, group, id));
        locations.map(|location| location.name).collect()
    }

    fn reaches(&self, group: Option<&desired::Group>, id: &InstanceId, location: &str) -> bool {
        group.is_some_and(|group| reaches(self.view, group, id, location))
    }

    fn before(&self, name: &Name) -> Option<&'a desired::Group> {
        self.view.groups.get(name).map(|group| &*group.value)
    }

    fn after(&self, name: &Name) -> Option<&'a desired::Group> {
        self.groups.get(name).copied()
    }
}

//! The effect of a change of groups on their data. Data follows its location to another group, as after a rename. Data that
//! is left behind becomes a risk in the plan.

mod checks;

use crate::workload::{data_locations, reaches};
use regrow_model::app::{App, AppSettings, RemovedApp};
use regrow_model::data::DataState;
use regrow_model::event::{Draft, EventKind};
use regrow_model::key::{Change, Record};
use regrow_model::observed::Data;
use regrow_model::{CauseId, InstanceId, Key, Kind, Name, Ref, View, desired, spec};
use regrow_plan::{Applied, DataRisk};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// Adds the records and the risks that follow from the changed groups in `applied`.
pub fn follow(view: &View, applied: &mut Applied, cause: &CauseId) {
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
        edit.check_stopped(name);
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
pub fn share_location(one: &spec::Group, other: &spec::Group) -> bool {
    let sources = |group: &spec::Group| -> BTreeSet<String> {
        let volumes = group.volumes.iter().filter(|volume| volume.is_data()).map(|volume| &volume.source);
        group.data.iter().chain(volumes).cloned().collect()
    };
    !sources(one).is_disjoint(&sources(other))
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
            let Change::Delete(Key::DesiredApp(name)) = change else { continue };
            let Some(deploy) = App::of(self.view, name) else { continue };
            let Some(project) = deploy.state.project.clone() else { continue };
            let settings = settings_for_return(deploy);
            let app = RemovedApp { name: name.clone(), project, renamed: deploy.state.renamed.clone(), settings };
            let is_of_app = |id: &InstanceId, data: &Data| {
                deploy.owns(&Ref::new(Kind::Group, &id.group))
                    || data.removed_app.as_ref().is_some_and(|earlier| earlier.name == *name)
            };
            for (_, data) in self.records.iter_mut().filter(|(id, data)| is_of_app(id, data)) {
                data.removed_app = Some(Box::new(app.clone()));
            }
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
            let Change::Delete(Key::DesiredApp(name)) = change else { return false };
            let preview = self.view.apps.get(name).filter(|deploy| deploy.preview_of.is_some());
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

/// The settings that a removed app needs to find and open its data again.
fn settings_for_return(app: App<'_>) -> AppSettings {
    let mut settings = if app.state.current.is_some() {
        app.current().settings.clone()
    } else {
        let earlier = super::removed_app(app.view, app.name).map(|removed| &removed.settings);
        let known = app.state.first_settings.as_ref().or(earlier).unwrap_or(&app.applied().settings);
        let kept_names = earlier.unwrap_or(&app.applied().settings).kept_names.clone();
        AppSettings { kept_names, ..known.clone() }
    };
    // An app that returns gets its default domain again, unless that was removed.
    settings.has_had_route &= settings.domains.is_empty();
    settings.domains.clear();
    settings
}

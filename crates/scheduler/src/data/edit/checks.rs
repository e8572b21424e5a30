//! The risks for the data that a changed group names.

use super::DataEdit;
use crate::data::expect::is_left_by_move;
use crate::data::{self, mounts, split};
use crate::proxies::has_domain;
use crate::workload::reaches;
use regrow_model::app::App;
use regrow_model::data::{DataState, Dataset, names_file};
use regrow_model::key::{Change, Record};
use regrow_model::observed::Data;
use regrow_model::{Name, spec};
use regrow_plan::DataRisk;

impl DataEdit<'_> {
    /// Looks at the earlier data of a group that had none in its spec, and now has some.
    pub(super) fn check_return(&mut self, name: &Name) {
        let had_data = self.before(name).is_some_and(|group| group.spec.has_data());
        let Some(group) = self.after(name).filter(|group| group.spec.has_data() && !group.spec.once && !had_data)
        else {
            return;
        };
        // The data of a deploy that was rolled back is no surprise to the next one.
        let is_retry = App::all(self.view).any(|app| has_just_failed(app, name));
        let is_new = !self.view.groups.contains_key(name) && !is_retry;
        let slots = self.records.iter_mut().filter(|(id, _)| id.group == *name);
        let risks = self.risks.entry(name.clone()).or_default();
        for (id, data) in slots {
            let runs_on = self.view.assignments.get(id).map(|assignment| &assignment.node);
            let is_named = data.datasets.iter().any(|dataset| reaches(self.view, group, id, &dataset.location));
            if is_named || data.state == DataState::Unidentified {
                if let Some(from) = runs_on.filter(|node| **node != data.node) {
                    risks.push(DataRisk::Returns { instance: id.clone(), from: from.clone(), to: data.node.clone() });
                } else if is_new && data::of(self.view, id).is_some_and(|old| exists(old)) {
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

    /// Reports a group that gets its first data while no instance ties it to a node.
    pub(super) fn check_stopped(&mut self, name: &Name) {
        let Some(group) = self.after(name).filter(|group| group.spec.has_data() && !group.spec.once) else { return };
        let was_stopped = self.before(name).is_some_and(|before| before.spec.size == 0 && !before.spec.has_data());
        if !was_stopped || self.records.keys().any(|id| id.group == *name) {
            return;
        }
        let is_allowed =
            |node: &&Name| self.view.tags(node).is_some_and(|tags| group.spec.placement.allows(node, tags));
        if self.view.nodes.keys().filter(is_allowed).count() > 1 {
            self.risks.entry(name.clone()).or_default().push(DataRisk::UnknownNode);
        }
    }

    /// Reports the added locations of a group whose current data is not on the node of their slot.
    pub(super) fn check_other_nodes(&mut self, name: &Name) {
        for (id, data) in self.records.iter().filter(|(id, _)| id.group == *name) {
            for location in self.added_locations(id) {
                let is_elsewhere = |dataset: &&Dataset| dataset.node != data.node && !is_left_by_move(data, dataset);
                let Some(dataset) = data.current(&location).filter(is_elsewhere) else {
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
    pub(super) fn check_placement(&mut self, name: &Name) {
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

    pub(super) fn check_mounts(&mut self, name: &Name) {
        let Some(after) = self.after(name) else { return };
        // A renamed group brings nothing new.
        let known = || {
            Vec::from_iter(
                self.view.groups.iter().flat_map(|(name, group)| mounts::lone_databases(self.view, name, group)),
            )
        };
        let lone = mounts::lone_databases(self.view, name, after).into_iter();
        let mut risks = Vec::from_iter(lone.map(|risk| risk.unless_known(&known())));
        if let Some(before) = self.before(name) {
            let slots = self.records.keys().filter(|id| id.group == *name);
            risks.extend(slots.flat_map(|id| mounts::remounted(self.view, id, before, after)));
        }
        self.risks.entry(name.clone()).or_default().extend(risks);
    }

    pub(super) fn check_splits(&mut self) {
        let new_routes = self.changes.iter().filter_map(|change| match change {
            Change::Put(Record::DesiredRoute(_, route)) => Some(&route.spec),
            _ => None,
        });
        let routes: Vec<&spec::Route> = self.view.routes.values().map(|route| &route.spec).chain(new_routes).collect();
        for name in &self.changed {
            let Some(group) = self.after(name).filter(|group| group.spec.has_data()) else { continue };
            let risks = split::split_by_change(self.view, name, group, has_domain(routes.iter().copied(), &group.spec));
            self.risks.entry(Name::clone(name)).or_default().extend(risks);
        }
        let before = self.view.groups.iter().map(|(name, group)| (name, &*group.value)).collect();
        let known = Vec::from_iter(split::split_between_groups(self.view, &before).into_iter().map(|(_, risk)| risk));
        for (name, risk) in split::split_between_groups(self.view, &self.groups) {
            let is_intended = self.after(&name).is_some_and(|group| !group.spec.placement.is_default());
            let risk = if is_intended { risk } else { risk.unless_known(&known) };
            self.risks.entry(name).or_default().push(risk);
        }
    }
}

/// A file exists only once its program has created it.
fn exists(data: &Data) -> bool {
    data.state == DataState::Unidentified
        || data.datasets.iter().any(|dataset| dataset.has_files || !names_file(&dataset.location))
}

/// Whether the group was new in the app's last deploy, which has failed.
fn has_just_failed(app: App<'_>, group: &Name) -> bool {
    let last = app.state.commits.iter().rfind(|commit| !commit.verdict.is_pending());
    last.is_some_and(|commit| commit.verdict.is_bad()) && app.state.failed_groups.contains(group)
}

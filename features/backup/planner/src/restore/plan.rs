//! The plan of a restore: which backup replaces which data, on which node, and which instances stop for it.

use super::choice::check_reachable;
use super::copy::OriginalApp;
use super::{pins, target};
use crate::Selection;
use crate::error::BackupError;
use regrow_model::backup::{BackupContent, DataBackup, Integrity, RestorePart, short_id};
use regrow_model::database::archive_group;
use regrow_model::primary::PrimaryState;
use regrow_model::{Digest, InstanceId, Kind, Name, Ref, View};
use regrow_scheduler::data::listing::DataUse;
use regrow_scheduler::data_slot::{
    BackupChoice, DataSlot, FoundBackup, candidates, contains, is_gone, responds, users_of,
};
use regrow_scheduler::{data, release_files};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The restore that a user asks for.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct RestoreRequest {
    /// The slots.
    pub selection: Selection,
    /// Their backups.
    pub backup: BackupChoice,
    /// The backups are those of this app, and the selected app is a copy of it.
    pub from: Option<Name>,
    /// Only the data of lost nodes is restored, and the data that `regrow cluster restore` has not restored yet.
    pub lost: bool,
    /// The node for the data of lost nodes. Default: the one with the fewest instances.
    pub node: Option<Name>,
    /// The [`RestorePlan::id`] that the user has confirmed.
    pub confirmed: Option<Digest>,
}

/// The effects of a restore.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RestorePlan {
    /// The name of its record.
    pub name: Name,
    /// The backups, and where they go.
    pub parts: Vec<RestorePart>,
    /// See [`regrow_model::backup::Restore::instances`].
    pub instances: BTreeMap<InstanceId, Name>,
    /// The slots that leave a lost node, each with that node.
    pub lost: BTreeMap<InstanceId, Name>,
    /// Things to know before it is confirmed.
    pub warnings: Vec<String>,
}

impl RestorePlan {
    /// Changes whenever the effects do.
    pub fn id(&self) -> Digest {
        Digest::of_json(&(&self.parts, &self.instances))
    }
}

/// Plans a restore. It changes nothing.
pub fn plan(view: &View, request: &RestoreRequest) -> Result<RestorePlan, BackupError> {
    let Selection { app, group } = &request.selection;
    let name = app.as_ref().or(group.as_ref()).ok_or(BackupError::NothingSelected)?;
    let original = request.from.as_ref().map(|from| OriginalApp::of(view, name, from)).transpose()?;
    let mut slots = request.selection.slots(view);
    if slots.is_empty() {
        return Err(request.selection.without_slots(view));
    }
    slots.retain(|slot| {
        !request.lost || is_gone(view, &slot.node) || regrow_scheduler::data_slot::is_awaited(view, &slot.id)
    });
    if slots.is_empty() {
        return Err(BackupError::NothingLost);
    }
    let mut plan = RestorePlan {
        name: name.clone(),
        parts: Vec::new(),
        instances: BTreeMap::new(),
        lost: BTreeMap::new(),
        warnings: Vec::new(),
    };
    if let Some(database) = leave_out_archives(view, request, &mut slots) {
        if slots.is_empty() {
            return Err(BackupError::OnlyDatabase(database));
        }
        plan.warnings.push(format!("the database {database} stays as it is; `regrow db restore` restores it"));
    }
    for slot in &slots {
        let backups =
            original.as_ref().map_or_else(|| candidates(view, slot), |original| original.candidates(view, slot));
        let Some((repository, backup)) = request.backup.among(backups.iter().copied()) else {
            if !matches!(request.backup, BackupChoice::Id(_)) {
                plan.warnings.push(format!("{} has no such backup, and its own data is left out", slot.id));
            }
            continue;
        };
        let contents =
            original.as_ref().map_or_else(|| own_contents(backup, slot), |original| original.contents(backup, slot));
        let lacking = slot.sources.iter().filter(|source| !contents.contains_key(&source.location));
        for source in lacking.filter(|_| !is_gone(view, &slot.node)) {
            plan.warnings.push(format!("{} is not in the backup, and stays as it is", source.location));
        }
        plan.warnings.extend(doubts(slot, (repository, backup), &backups));
        add_part(view, request, slot, (repository, backup), contents, &mut plan)?;
    }
    if plan.parts.is_empty() {
        return Err(BackupError::NoBackup);
    }
    drop_nested(&mut plan.parts);
    plan.warnings.extend(data_left_behind(view, &plan));
    plan.warnings.extend(replicated_data(view, request, &plan)?);
    Ok(plan)
}

/// An older archive would not change its database, and would lack the newest backups. Returns one such database.
fn leave_out_archives(view: &View, request: &RestoreRequest, slots: &mut Vec<DataSlot>) -> Option<Name> {
    if request.lost || request.selection.group.is_some() {
        return None;
    }
    let database_of = |slot: &DataSlot| view.databases.keys().find(|name| archive_group(name) == slot.id.group);
    let first = slots.iter().find_map(database_of).cloned();
    slots.retain(|slot| database_of(slot).is_none());
    first
}

/// A warning for each group with a primary, in which one copy of the data replaces the others. So all copies return, or none.
fn replicated_data(view: &View, request: &RestoreRequest, plan: &RestorePlan) -> Result<Vec<String>, BackupError> {
    let groups = BTreeSet::from_iter(plan.instances.keys().map(|id| &id.group));
    let mut warnings = Vec::new();
    for group in groups.into_iter().filter(|group| PrimaryState::of_group(view, group).is_some()) {
        let members = Vec::from_iter(view.assignments_of(group).map(|(id, _)| id));
        match members.iter().find(|id| !plan.instances.contains_key(id)) {
            // The others have newer data than a lost instance, and replication is meant to bring it there.
            Some(_) if request.lost => {}
            Some(other) => return Err(BackupError::ReplicaLeftOut((*other).clone())),
            None if members.len() > 1 => {
                warnings.push(format!("group {group} keeps the backup of the instance that becomes its primary"));
            }
            None => {}
        }
    }
    Ok(warnings)
}

/// A folder is replaced with all that is inside, also with the files that were unpacked there for another slot.
pub(super) fn drop_nested(parts: &mut Vec<RestorePart>) {
    let mut all = Vec::new();
    for part in parts.iter() {
        all.extend(part.contents.keys().map(|location| (part.node.clone(), location.clone())));
    }
    let mut seen = BTreeSet::new();
    for RestorePart { node, contents, .. } in parts.iter_mut() {
        contents.retain(|inner, _| {
            let is_inside = all.iter().any(|(at, outer)| at == node && outer != inner && contains(outer, inner));
            !is_inside && seen.insert((node.clone(), inner.clone()))
        });
    }
    parts.retain(|part| !part.contents.is_empty());
}

/// Data that the slot no longer has stays in the backup.
fn own_contents(backup: &DataBackup, slot: &DataSlot) -> BTreeMap<String, BackupContent> {
    let mut contents = backup.contents.clone();
    contents.retain(|location, _| slot.sources.iter().any(|source| source.location == *location));
    contents
}

fn add_part(
    view: &View,
    request: &RestoreRequest,
    slot: &DataSlot,
    (repository, backup): FoundBackup<'_>,
    contents: BTreeMap<String, BackupContent>,
    plan: &mut RestorePlan,
) -> Result<(), BackupError> {
    check_reachable(view, &slot.id, &repository.address)?;
    let users = users_of(view, &slot.node, &Vec::from_iter(contents.keys()));
    let node = if is_gone(view, &slot.node) {
        // A worker gets the secrets and the files for loading a dump only with the instance.
        let node = new_node(view, request, (&users, &slot.node), backup.has_dumps(), plan);
        let node = node.ok_or(BackupError::NoNode(slot.id.clone()))?;
        for warning in pins::warnings(view, &users, &slot.node, &node) {
            if !plan.warnings.contains(&warning) {
                plan.warnings.push(warning);
            }
        }
        plan.lost.extend(users.iter().map(|id| (id.clone(), slot.node.clone())));
        node
    } else if !responds(view, &slot.node) {
        return Err(BackupError::DataUnreachable { instance: slot.id.clone(), node: slot.node.clone() });
    } else {
        slot.node.clone()
    };
    if backup.has_dumps() && regrow_scheduler::data_slot::is_awaited(view, &slot.id) {
        // The image that loads the dump can be a part of the release.
        let missing = release_files::awaited(view, &Ref::new(Kind::Group, &slot.id.group), &node);
        missing.map_or(Ok(()), |why| Err(BackupError::NoReleaseFiles(why)))?;
    }
    plan.instances.extend(users.into_iter().map(|id| (id, node.clone())));
    plan.parts.push(RestorePart {
        instance: slot.id.clone(),
        node,
        repository: repository.address.clone(),
        backup: backup.id.clone(),
        taken_at: backup.at,
        contents,
        markers: BTreeMap::new(),
    });
    Ok(())
}

/// The node for slots that share data. `needs_control_node`: a worker cannot load the backup.
fn new_node(
    view: &View,
    request: &RestoreRequest,
    (users, from): (&[InstanceId], &Name),
    needs_control_node: bool,
    plan: &RestorePlan,
) -> Option<Name> {
    let locations = target::locations_of(view, users);
    let neighbours = Vec::from_iter(users.iter().flat_map(|id| pins::together(view, &id.group, from)));
    let mut chosen = plan.instances.iter().filter(|(id, _)| users.contains(id) || neighbours.contains(&&id.group));
    let chosen_before = chosen.next().map(|(_, node)| node);
    let wanted = chosen_before.or(request.node.as_ref());
    let can_take = |node: &&Name| {
        let mut planned = plan.parts.iter().filter(|part| part.node == **node && !users.contains(&part.instance));
        let is_taken = planned.any(|part| locations.iter().any(|location| part.contents.contains_key(*location)));
        let is_right_kind = !needs_control_node || !view.is_worker(node);
        is_right_kind && !is_taken && target::check(view, users, from, node).is_ok()
    };
    let nodes = view.nodes.keys().filter(|node| wanted.is_none_or(|wanted| wanted == *node)).filter(can_take);
    nodes.min_by_key(|node| view.assignments.ids_on(node).len()).cloned()
}

/// `all`: the backups that it was chosen from.
fn doubts(slot: &DataSlot, (repository, backup): FoundBackup<'_>, all: &[FoundBackup<'_>]) -> Vec<String> {
    let title = format!("the backup {} for {}", short_id(&backup.id), slot.id);
    let mut doubts = Vec::new();
    if let Some(engine) = backup.copied_database {
        let safe = all.iter().map(|(_, other)| other).filter(|other| other.copied_database.is_none());
        let safe = safe.max_by_key(|other| other.at);
        let hint = safe.map(|safe| format!("; `--backup {}` has no such risk", short_id(&safe.id))).unwrap_or_default();
        doubts.push(format!("{title} has the files of a running {engine}, which may not start from them{hint}"));
    } else if backup.changed_meanwhile {
        doubts.push(format!("files changed while {title} was made, so they may not fit together"));
    }
    for database in backup.contents.values().flat_map(|content| &content.left_out) {
        let engine = database.engine;
        doubts.push(format!("{title} has no files of {engine}; afterwards, load the dump of its `backup.command`"));
    }
    if backup.integrity() == Some(Integrity::CorruptDatabase) {
        doubts.push(format!("{title} has a database that its program could not open"));
    }
    if repository.is_damaged {
        doubts.push(format!("{title} is in a damaged repository; if it cannot be read, nothing is changed"));
    }
    let earlier = all.iter().map(|(_, other)| other).filter(|other| other.at < backup.at);
    if let Some(previous) = earlier.max_by_key(|other| other.at)
        && previous.node == backup.node
        && let Some(location) = previous.precedes_loss.first()
    {
        let id = short_id(&previous.id);
        doubts.push(format!("{title} has less than half of {location}; `--backup {id}` has it as it was before"));
    }
    doubts
}

/// The data that a slot leaves on its lost node, and gets from no backup.
fn data_left_behind(view: &View, plan: &RestorePlan) -> Vec<String> {
    let mut warnings = Vec::new();
    for (id, node) in &plan.lost {
        let Some(data) = data::of(view, id) else { continue };
        let parts = plan.parts.iter().filter(|part| plan.instances.get(id) == Some(&part.node));
        let restored = Vec::from_iter(parts.flat_map(|part| part.contents.keys()));
        for dataset in data.datasets.iter().filter(|dataset| dataset.has_files) {
            let is_used = DataUse::of(view, id, data, &dataset.node, &dataset.location) != DataUse::Orphaned;
            if is_used && !restored.iter().any(|location| contains(location, &dataset.location)) {
                warnings.push(format!("{id} starts without {}, which stays on {node}", dataset.location));
            }
        }
    }
    warnings
}

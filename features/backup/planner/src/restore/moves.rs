//! Moves of data to another node. A move is a restore whose snapshots are made for it: one while the instances run, and one
//! with the last changes when they have stopped.

use super::pins;
use super::target::{self, locations_of};
use crate::error::BackupError;
use crate::{repository, stop};
use regrow_model::backup::{BackupContent, Restore, RestorePart, RestorePhase};
use regrow_model::event::{Draft, EventKind};
use regrow_model::key::{Change, Record};
use regrow_model::spec::Backups;
use regrow_model::{CauseId, Digest, InstanceId, Name, Recorded, Ref, Time, View};
use regrow_scheduler::data_slot::{DataSlot, responds, users_of};
use regrow_scheduler::{data, data_slot as slot};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The move that a user asks for.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MoveRequest {
    /// The data.
    pub source: MoveSource,
    /// Its new node. Default: for each set of data, the one with the fewest instances.
    #[serde(default)]
    pub to: Option<Name>,
    /// The [`MovePlan::id`] that the user has confirmed.
    #[serde(default)]
    pub confirmed: Option<Digest>,
}

/// The data that is to move.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum MoveSource {
    /// That of a slot, and of all slots that share some of it.
    Instance(InstanceId),
    /// All data of a node, except that of groups which run on each node.
    Node(Name),
}

/// The effects of a move. It is empty if all data is where it should be.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct MovePlan {
    /// By the name of their record. The instances of one app stop together.
    pub moves: BTreeMap<Name, PlannedMove>,
    /// Things to know before it is confirmed.
    pub warnings: Vec<String>,
}

/// The move of one app's or one group's data.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct PlannedMove {
    /// The app.
    pub app: Option<Name>,
    /// The node that has the data.
    pub from: Name,
    /// See [`Restore::parts`].
    pub parts: Vec<RestorePart>,
    /// See [`Restore::instances`].
    pub instances: BTreeMap<InstanceId, Name>,
}

impl MovePlan {
    /// Changes whenever the effects do.
    pub fn id(&self) -> Digest {
        Digest::of_json(self)
    }
}

/// Plans a move. It changes nothing.
pub fn plan_move(view: &View, request: &MoveRequest) -> Result<MovePlan, BackupError> {
    let slots = slot::all(view);
    let mut plan = MovePlan::default();
    let mut planned: BTreeMap<InstanceId, Name> = BTreeMap::new();
    for id in selected(view, &slots, &request.source)? {
        let from = data::of(view, &id).map(|data| &data.value.node).ok_or(BackupError::NothingToMove(id.clone()))?;
        if planned.contains_key(&id) || request.to.as_ref() == Some(from) {
            continue;
        }
        if !responds(view, from) {
            return Err(BackupError::SourceUnreachable { instance: id, node: from.clone() });
        }
        let users = sharing(view, &id, from);
        users.iter().try_for_each(|user| stop::check_not_deploying(view, &user.group))?;
        // A drain stops such a group anyway.
        if let (MoveSource::Instance(_), Some(group)) = (&request.source, pins::left_behind(view, &users, from).first())
        {
            return Err(BackupError::PinnedTogether { instance: id, group: (*group).clone() });
        }
        let own = Vec::from_iter(slots.iter().filter(|slot| users.contains(&slot.id)));
        let first = own.first().ok_or(BackupError::NothingToMove(id.clone()))?;
        let to = target::for_move(view, &users, from, request.to.as_ref(), &planned)
            .map_err(|reasons| BackupError::NoTarget { instance: id, reasons: reasons.to_string() })?;
        plan.warnings.extend(pins::warnings(view, &users, from, &to));

        let name = first.app.clone().unwrap_or_else(|| first.id.group.clone());
        let new =
            PlannedMove { app: first.app.clone(), from: from.clone(), parts: Vec::new(), instances: BTreeMap::new() };
        let entry = plan.moves.entry(name).or_insert(new);
        entry.parts.extend(own.iter().map(|slot| part(view, slot, &to)));
        super::plan::drop_nested(&mut entry.parts);
        entry.instances.extend(users.iter().map(|user| (user.clone(), to.clone())));
        planned.extend(entry.instances.clone());
    }
    Ok(plan)
}

/// The data of one part of a move, and the newest snapshot of it in the part's repository.
pub fn source_of(view: &View, part: &RestorePart) -> Option<(DataSlot, Option<String>)> {
    let mut slot = slot::all(view).into_iter().find(|slot| slot.id == part.instance)?;
    slot.sources.retain(|source| part.contents.contains_key(&source.location));
    let backups = slot.backups(view);
    let parent = backups.iter().rfind(|(repository, _)| repository.address == part.repository);
    let parent = parent.map(|(_, backup)| backup.id.clone());
    (slot.sources.len() == part.contents.len()).then_some((slot, parent))
}

pub(crate) fn start_move(
    view: &View,
    request: &MoveRequest,
    cause: &CauseId,
    now: Time,
) -> Result<Recorded, BackupError> {
    let plan = plan_move(view, request)?;
    if request.confirmed.is_some_and(|confirmed| confirmed != plan.id()) {
        return Err(BackupError::PlanChanged);
    }
    let mut recorded = Recorded::default();
    for (name, PlannedMove { app, from, parts, instances }) in plan.moves {
        let active = view.restores.iter().filter(|(_, other)| other.is_active());
        let mut busy = active.flat_map(|(other_name, other)| other.instances.keys().map(move |id| (other_name, id)));
        if let Some((_, id)) = busy.find(|(other_name, id)| **other_name == name || instances.contains_key(id)) {
            return Err(BackupError::Restoring(id.clone()));
        }
        recorded.events.extend(instances.iter().map(|(id, to)| {
            Draft::new(
                EventKind::MoveAsked,
                Ref::instance(id),
                format!("moves from {from} to {to}, with its data"),
                cause,
            )
        }));
        let restore = Restore {
            app,
            moves_from: Some(from),
            parts,
            instances,
            phase: RestorePhase::Fetching,
            keeps_stopped: false,
            problem: None,
            at: now,
            cause: cause.clone(),
        };
        recorded.changes.push(Change::Put(Record::Restore(name, Box::new(restore))));
    }
    Ok(recorded)
}

fn selected(view: &View, slots: &[DataSlot], source: &MoveSource) -> Result<Vec<InstanceId>, BackupError> {
    match source {
        MoveSource::Instance(id) => Ok(vec![id.clone()]),
        MoveSource::Node(node) if !view.nodes.contains_key(node) && !view.members.contains_key(node) => {
            Err(BackupError::NoSuchNode(node.clone()))
        }
        MoveSource::Node(node) => {
            let stays = |id: &InstanceId| {
                view.groups.get(&id.group).is_some_and(|group| group.spec.placement.per_node.is_some())
            };
            Ok(slots.iter().filter(|slot| slot.node == *node && !stays(&slot.id)).map(|slot| slot.id.clone()).collect())
        }
    }
}

/// A slot, the slots that share data or a pin with it, and so on.
fn sharing(view: &View, id: &InstanceId, node: &Name) -> Vec<InstanceId> {
    let mut users = BTreeSet::from([id.clone()]);
    loop {
        let known = users.len();
        let locations = locations_of(view, &users);
        let pinned = Vec::from_iter(users.iter().flat_map(|user| pins::together(view, &user.group, node)));
        let on_node = data::all(view).filter(|(other, data)| data.node == *node && pinned.contains(&&other.group));
        users.extend(on_node.map(|(other, _)| other.clone()));
        users.extend(users_of(view, node, &locations));
        if users.len() == known {
            return users.into_iter().collect();
        }
    }
}

/// The snapshots stay in the cluster: that is quicker than an off-site target, and a worker can reach them.
fn part(view: &View, slot: &DataSlot, to: &Name) -> RestorePart {
    let contents = slot.sources.iter().map(|source| {
        let content = BackupContent {
            path: source.path.clone(),
            files: 0,
            bytes: 0,
            user: source.user,
            dumps: Vec::new(),
            left_out: Vec::new(),
        };
        (source.location.clone(), content)
    });
    RestorePart {
        instance: slot.id.clone(),
        node: to.clone(),
        repository: repository::next(view, slot, &Backups::default()),
        backup: String::new(),
        taken_at: Time::default(),
        contents: contents.collect(),
        markers: BTreeMap::new(),
    }
}

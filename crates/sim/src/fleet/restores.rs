//! Backups, restores and moves of the database that the operator edits.
//!
//! This stands in for the leader's task of `features/backup`: the real planners name the work, a copy of a volume takes the
//! place of restic, and the result is recorded a moment later. A leader that is lost meanwhile records nothing.

use super::{Fleet, Rule, Step};
use crate::volumes::Volume;
use regrow_backup_planner::restore::{self, MoveRequest, MoveSource, RestoreProgress, RestoreRequest, RestoreWork};
use regrow_backup_planner::schedule::{self, DueStep};
use regrow_backup_planner::{Request, Selection, StepDetails, StepReport, StepResult};
use regrow_control::reconcile::Command;
use regrow_model::backup::{BackupContent, DataBackup, Integrity, Restore, RestorePart, RestorePhase, Verification};
use regrow_model::{CauseId, InstanceId, Name, Revision};
use regrow_scheduler::data_slot::DataSlot;
use std::collections::{BTreeMap, BTreeSet};

/// The state of this work in one run.
#[derive(Debug, Default)]
pub(super) struct Restores {
    /// The volumes of each snapshot, by its id and their location.
    snapshots: BTreeMap<String, BTreeMap<String, Volume>>,
    /// The parts that are in place. A node does not repeat their renames.
    replaced: BTreeSet<(CauseId, InstanceId)>,
    task: LeaderTask,
}

/// The memory of the leader's task.
#[derive(Debug, Default)]
struct LeaderTask {
    /// Its term, and the number of its agent.
    owner: (Revision, u64),
    first_passes: BTreeSet<CauseId>,
    unrecorded: Vec<(Name, Restore, RestoreProgress)>,
}

impl Fleet<'_> {
    /// The operator moves a slot with its data, or restores its group.
    pub(super) fn move_or_restore(&mut self, instance: InstanceId, host: usize) {
        let request = if self.rng.chance(600) {
            let to = Some(self.hosts[host].name.clone());
            Request::Move(MoveRequest { source: MoveSource::Instance(instance), to, confirmed: None })
        } else {
            let selection = Selection { app: None, group: Some(instance.group) };
            Request::Restore(RestoreRequest { selection, ..RestoreRequest::default() })
        };
        self.note(|| format!("--- {request:?}"));
        self.request(request);
    }

    /// One round of the leader's task.
    pub(super) fn lead_restores(&mut self) {
        let pause = self.rng.millis(20, 2_000);
        self.timeline.plan(pause, Step::LeadRestores);
        let is_working = |host: usize| self.hosts[host].is_running() && self.network.store[host];
        let Some((leader, term)) = self.leader.filter(|(host, _)| is_working(*host)) else { return };
        let owner = (term, self.hosts[leader].life);
        if self.restores().task.owner != owner {
            self.restores().task = LeaderTask { owner, ..LeaderTask::default() };
        }
        for (name, restore, progress) in std::mem::take(&mut self.restores().task.unrecorded) {
            self.record_progress(name, &restore, progress);
        }

        let now = self.timeline.now();
        if let Some(request) = restore::due_restore(self.store.truth(), now) {
            self.request(Request::Restore(request));
        }
        for due in schedule::plan(self.store.truth(), now).due {
            self.carry_out_step(due);
        }
        for (name, restore) in self.store.truth().restores.clone() {
            let Some(work) = restore::next_work(self.store.truth(), &restore) else { continue };
            let progress = self.carry_out(&restore, work).unwrap_or(RestoreProgress::Failed("it has failed".into()));
            self.restores().task.unrecorded.push((name, Restore::clone(&restore), progress));
        }
    }

    fn carry_out_step(&mut self, due: DueStep) {
        let step = due.work.step();
        let result = match due.work {
            StepDetails::Take { .. } => match self.take_snapshot(&due.slot) {
                Some(backup) => StepResult::Taken { repository: due.repository, backup, problem: None },
                None => StepResult::Failed("it has failed".into()),
            },
            StepDetails::Verify(backup) => {
                let verification = Verification { at: self.timeline.now(), integrity: Integrity::Intact };
                StepResult::Verified { backup: backup.id, verification, problem: None }
            }
            StepDetails::Prune(expired) => {
                self.restores().snapshots.retain(|id, _| !expired.contains(id));
                StepResult::Pruned(expired)
            }
        };
        self.request(Request::Report(StepReport { instance: due.slot.id, app: None, step, request: None, result }));
    }

    /// `None`: it has failed.
    fn carry_out(&mut self, restore: &Restore, work: RestoreWork) -> Option<RestoreProgress> {
        match work {
            RestoreWork::Record(progress) => Some(progress),
            RestoreWork::Fetch => {
                for part in &restore.parts {
                    self.reached_by_leader(&part.node)?;
                }
                self.restores().task.first_passes.insert(restore.cause.clone());
                Some(RestoreProgress::Fetched)
            }
            RestoreWork::CatchUp => {
                if !self.restores().task.first_passes.remove(&restore.cause) {
                    return Some(RestoreProgress::Interrupted);
                }
                let parts: Option<Vec<_>> = restore.parts.iter().map(|part| self.second_pass(part)).collect();
                parts.map(RestoreProgress::CaughtUp)
            }
            RestoreWork::Replace => {
                for part in &restore.parts {
                    self.replace_part(restore, part)?;
                }
                Some(RestoreProgress::Replaced)
            }
        }
    }

    fn second_pass(&mut self, part: &RestorePart) -> Option<RestorePart> {
        let (slot, _) = restore::source_of(self.store.truth(), part)?;
        let taken = self.take_snapshot(&slot)?;
        self.judge_unused(self.host_named(&slot.node), part);
        self.reached_by_leader(&part.node)?;
        Some(RestorePart { backup: taken.id, taken_at: taken.at, contents: taken.contents, ..part.clone() })
    }

    fn replace_part(&mut self, restore: &Restore, part: &RestorePart) -> Option<()> {
        let host = self.reached_by_leader(&part.node)?;
        if !self.restores().replaced.insert((restore.cause.clone(), part.instance.clone())) {
            return Some(());
        }
        self.note(|| format!("{} replaces {:?}", part.node, part.contents.keys()));
        self.judge_unused(host, part);
        for location in part.contents.keys() {
            let copy = self.restores().snapshots[&part.backup][location];
            self.hosts[host].volumes.replace(location, copy, part.markers.get(location).copied());
            // A move confirms no loss.
            if restore.moves_from.is_none() {
                self.editor().ledger.restored(location, &copy);
            }
        }
        Some(())
    }

    fn take_snapshot(&mut self, slot: &DataSlot) -> Option<DataBackup> {
        let host = self.reached_by_leader(&slot.node)?;
        let volumes = &self.hosts[host].volumes;
        volumes.judge_all(&slot.id, &slot.expected_data(self.store.truth())).ok()?;
        let mut copies = BTreeMap::new();
        let mut contents = BTreeMap::new();
        for source in &slot.sources {
            let copy = volumes.copy_of(&source.location);
            let files = u64::from(copy.last_write.is_some());
            let content = BackupContent {
                path: source.path.clone(),
                files,
                bytes: files,
                user: None,
                dumps: Vec::new(),
                left_out: Vec::new(),
            };
            copies.insert(source.location.clone(), copy);
            contents.insert(source.location.clone(), content);
        }
        let id = format!("{:016x}", self.rng.draw());
        self.restores().snapshots.insert(id.clone(), copies);
        Some(DataBackup {
            id,
            at: self.timeline.now(),
            node: slot.node.clone(),
            contents,
            changed_meanwhile: false,
            copied_database: None,
            is_manual: false,
            precedes_loss: BTreeSet::new(),
            verification: None,
        })
    }

    fn record_progress(&mut self, name: Name, restore: &Restore, progress: RestoreProgress) {
        let homes = self.store.truth().data.clone();
        self.request(Request::Advance(name.clone(), restore.cause.clone(), progress));
        let after = self.store.truth().restores[&name].clone();
        self.note(|| {
            format!("the {} of {:?} is {:?}: {:?}", after.noun(), after.instances, after.phase, after.problem)
        });
        self.tally.failed_restores += u32::from(after.phase == RestorePhase::Failed);
        if after.phase != RestorePhase::Done {
            return;
        }
        if restore.moves_from.is_some() {
            self.tally.moves += 1;
            return;
        }
        self.tally.restores += 1;
        for part in &restore.parts {
            let before = homes.get(&part.instance).map(|data| &data.node);
            if before != self.store.truth().data.get(&part.instance).map(|data| &data.node) {
                self.tally.restores_elsewhere += 1;
                self.give_up_lost_node(part);
            }
        }
    }

    /// See [`Rule::StoppedForRestore`].
    fn judge_unused(&mut self, host: usize, part: &RestorePart) {
        let host = &self.hosts[host];
        let mut alive = host.slots.iter().filter(|(_, life)| life.alive);
        let user = alive.find(|(_, life)| life.data.iter().any(|location| part.contents.contains_key(&location.name)));
        if let Some((id, _)) = user {
            let what = format!("{id} runs on {} while its data is copied or replaced", host.name);
            self.breaks(Rule::StoppedForRestore, what);
        }
    }

    /// The host of a node, if an order of the leader gets there and back.
    fn reached_by_leader(&self, node: &Name) -> Option<usize> {
        let (leader, _) = self.leader?;
        let host = self.host_named(node);
        let is_linked = host == leader || self.network.links[leader][host] && self.network.links[host][leader];
        (is_linked && self.hosts[host].is_running()).then_some(host)
    }

    pub(super) fn host_named(&self, node: &Name) -> usize {
        self.hosts.iter().position(|host| host.name == *node).expect("each node has a host")
    }

    fn request(&mut self, request: Request) {
        if let Err(refusal) = self.command(&Command::Backup(Box::new(request))) {
            self.note(|| format!("refused: {refusal}"));
        }
    }

    fn restores(&mut self) -> &mut Restores {
        self.restores.as_mut().expect("a run with restores")
    }
}

//! An operator who edits the spec of a database amid the trouble, and disks that are not the right ones after a reboot.

use super::ledger::{Confirmation, WriteLedger};
use super::{Fleet, Rule, Step};
use crate::spec_generator::name;
use regrow_control::apply::{self, OrderError};
use regrow_control::reconcile::{Command, Restart};
use regrow_model::backup::RestorePart;
use regrow_model::observed::Phase;
use regrow_model::{Action, CauseId, InstanceId};
use regrow_plan::{Resolved, Transaction};
use regrow_scheduler::data::{self, DataError};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

/// The command of a version that cannot start, and is rolled back.
pub(super) const BROKEN: &str = "broken";

const GROUPS: [&str; 3] = ["db", "postgres", "store"];
const FOLDERS: [&str; 3] = ["tables", "journal", "uploads"];

/// The operator's side of a run.
#[derive(Debug)]
pub(super) struct SpecEditor {
    /// The specs that were applied, the last one last.
    history: Vec<DatabaseSpec>,
    pub(super) ledger: WriteLedger,
    /// The instance and the incarnation that each host has started last in each slot.
    last_runs: BTreeMap<(usize, u32), (InstanceId, u64)>,
}

#[derive(Clone, Debug)]
struct DatabaseSpec {
    group: &'static str,
    size: u32,
    folders: BTreeSet<&'static str>,
    version: u64,
    is_broken: bool,
    is_container: bool,
    has_backups: bool,
}

impl SpecEditor {
    pub(super) fn new(is_container: bool, has_backups: bool) -> SpecEditor {
        let folders = BTreeSet::from([FOLDERS[0]]);
        let first = DatabaseSpec {
            group: GROUPS[0],
            size: 2,
            folders,
            version: 0,
            is_broken: false,
            is_container,
            has_backups,
        };
        SpecEditor { history: vec![first], ledger: WriteLedger::default(), last_runs: BTreeMap::new() }
    }
}

impl DatabaseSpec {
    fn resolved(&self) -> Resolved {
        let program = if self.is_broken { BROKEN } else { "database" };
        let mut group = json!({"size": self.size, "command": [program, self.version.to_string()]});
        if self.is_container {
            group["provider"] = json!("docker");
            group["image"] = json!("database:1");
            group["volumes"] = self.folders.iter().map(|folder| format!("{folder}-${{SLOT}}:/{folder}")).collect();
        } else {
            group["data"] = self.folders.iter().map(|folder| format!("{folder}-${{SLOT}}")).collect();
        }
        let mut spec = json!({"cluster": "shop", "groups": {self.group: group}});
        if self.has_backups {
            spec["backups"] = json!({"to": "/mnt/backups", "every": "10s"});
            spec["groups"][self.group]["restore_lost_after"] = json!("2s");
        }
        let spec = serde_json::from_value(spec).expect("a valid spec");
        apply::with_sources("/srv", spec, &BTreeMap::new(), apply::SizeLimit::FULL).expect("it has no templates")
    }

    fn location(&self, folder: &str, slot: u32) -> String {
        let root = if self.is_container { "" } else { "/srv/" };
        format!("{root}{folder}-{slot}")
    }

    fn instance(&self, slot: u32) -> InstanceId {
        InstanceId { group: name(self.group), slot }
    }
}

impl Fleet<'_> {
    /// The operator's next step.
    pub(super) fn edit(&mut self) {
        if !self.troubled {
            return;
        }
        // Some edits arrive while the last one is being carried out.
        let pause = if self.rng.chance(300) { self.rng.millis(1, 200) } else { self.rng.millis(200, 12_000) };
        self.timeline.plan(pause, Step::Edit);
        let spec = self.spec();
        let instance = spec.instance(self.draw_below(spec.size as usize) as u32);
        let host = self.draw_below(self.hosts.len());
        match self.rng.between(0, 15) {
            5..=9 if spec.has_backups => self.move_or_restore(instance, host),
            0..=7 => {
                let edited = self.edited(spec);
                self.apply_spec(edited);
            }
            8 | 9 => self.move_instance(instance, host),
            10 => _ = self.command(&Command::Restart(Restart::Instance(instance))),
            11 => self.accept_if_refused(instance),
            12 => self.hosts[host].volumes.take_snapshot(),
            _ => self.change_disk(host),
        }
    }

    /// Applies the last spec with a program that works, and mounts all disks.
    pub(super) fn repair(&mut self) {
        let spec = DatabaseSpec { is_broken: false, version: self.rng.draw(), ..self.spec() };
        self.apply_spec(spec);
        for host in 0..self.hosts.len() {
            if self.hosts[host].volumes.mount() {
                self.kill_all(host);
            }
        }
    }

    /// The operator accepts the loss of data that no node has at its place any more.
    pub(super) fn accept_losses(&mut self) {
        let spec = self.spec();
        for slot in 0..spec.size {
            let instance = spec.instance(slot);
            let Some(assignment) = self.store.truth().assignments.get(&instance).cloned() else { continue };
            let Some(host) = self.hosts.iter().position(|host| host.name == assignment.node) else { continue };
            let mut volumes = self.hosts[host].volumes.clone();
            let ledger = &self.editor().ledger;
            let locations = assignment.workload.data_locations();
            if locations.iter().any(|location| ledger.is_in_doubt(&location.name, volumes.get_mut(&location.name))) {
                self.accept_if_refused(instance);
            }
        }
    }

    /// See [`Rule::Whole`].
    pub(super) fn is_database_whole(&self) -> Result<(), String> {
        let spec = self.spec();
        match (0..spec.size).map(|slot| spec.instance(slot)).find(|id| !self.store.truth().is_healthy(id)) {
            Some(id) => Err(format!("{id} is not healthy")),
            None => Ok(()),
        }
    }

    /// A new process reads its data, and writes to it. See [`Rule::CurrentData`].
    pub(super) fn use_data(&mut self, host: usize, start: &Action) {
        let Action::Start { instance, incarnation, workload, .. } = start else { return };
        let Some(editor) = &mut self.editor else { return };
        let node = &mut self.hosts[host];
        // The move has given up all that the old node still writes.
        let truth = self.store.truth();
        let is_renamed = !truth.groups.contains_key(&instance.group);
        let is_at_home = !is_renamed && truth.data.get(instance).is_some_and(|data| data.node == node.name);
        let has_moved_away = editor.ledger.has_left(instance.slot, host) && !is_at_home;
        let run = (instance.clone(), *incarnation);
        let is_restart = editor.last_runs.insert((host, instance.slot), run.clone()) == Some(run);
        let record = if is_restart { WriteLedger::restart } else { WriteLedger::start };
        for location in workload.data_locations().iter().filter(|_| !has_moved_away) {
            let volume = node.volumes.get_mut(&location.name);
            if let Err(loss) = record(&mut editor.ledger, &location.name, volume, self.timeline.now()) {
                let what = format!("{instance} starts on {}, where its {location} is {loss:?}", node.name);
                self.broken.get_or_insert((Rule::CurrentData, what));
            }
        }
    }

    fn edited(&mut self, mut spec: DatabaseSpec) -> DatabaseSpec {
        let folder = FOLDERS[self.draw_below(FOLDERS.len())];
        spec.is_broken = self.rng.chance(100);
        match self.rng.between(0, 7) {
            0 | 1 => spec.group = GROUPS[self.draw_below(GROUPS.len())],
            2 => _ = spec.folders.insert(folder),
            3 => _ = spec.folders.remove(folder),
            4 => spec.folders = BTreeSet::from([folder]),
            5 => spec.size = self.draw_below(3) as u32 + 1,
            _ => {
                let count = self.editor().history.len();
                let earlier = self.draw_below(count);
                return self.editor().history[earlier].clone();
            }
        }
        if self.rng.chance(700) {
            spec.version = self.rng.draw();
        }
        spec
    }

    /// The operator confirms every second spec that is refused for its effect on data.
    fn apply_spec(&mut self, spec: DatabaseSpec) {
        self.note(|| format!("--- apply {spec:?}"));
        let before = self.spec();
        match self.command(&Command::Apply(Box::new(spec.resolved()))) {
            Ok(()) => self.judge_silent_edit(&before, &spec),
            Err(OrderError::Data(DataError::Unconfirmed(_))) => {
                self.tally.refused_edits += 1;
                if self.rng.chance(500) {
                    return;
                }
                self.note(|| "--- with --orphan-data".to_owned());
                let confirmed = Resolved { orphan_data: true, ..spec.resolved() };
                self.command(&Command::Apply(Box::new(confirmed))).expect("it is confirmed");
                for folder in before.folders.difference(&spec.folders) {
                    (0..3).for_each(|slot| self.editor().ledger.orphan(before.location(folder, slot)));
                }
            }
            Err(error) => panic!("the spec is good: {error}"),
        }
        self.tally.renames += u32::from(before.group != spec.group);
        self.editor().history.push(spec);
    }

    /// See [`Rule::NoSilentOrphans`].
    fn judge_silent_edit(&mut self, before: &DatabaseSpec, after: &DatabaseSpec) {
        for folder in before.folders.difference(&after.folders) {
            for location in (0..before.size).map(|slot| before.location(folder, slot)) {
                if self.editor().ledger.is_in_use(&location) {
                    self.breaks(Rule::NoSilentOrphans, format!("{location} is dropped without a confirmation"));
                }
            }
        }
    }

    fn move_instance(&mut self, instance: InstanceId, host: usize) {
        let node = self.hosts[host].name.clone();
        self.note(|| format!("--- move {instance} to {node}"));
        let slot = instance.slot;
        let revision = self.store.revision();
        if self.command(&Command::Move { instance, node }).is_ok() && self.store.revision() > revision {
            self.tally.moves += 1;
            self.editor().ledger.moved(slot, host);
            self.confirm(slot, Confirmation::Move);
        }
    }

    /// A restore on another node gives up the folders that its backup lacks, and all that the lost node still writes.
    pub(super) fn give_up_lost_node(&mut self, part: &RestorePart) {
        let slot = part.instance.slot;
        let host = self.host_named(&part.node);
        self.editor().ledger.moved(slot, host);
        let spec = self.spec();
        let locations = FOLDERS.map(|folder| spec.location(folder, slot));
        for location in locations.into_iter().filter(|location| !part.contents.contains_key(location)) {
            self.editor().ledger.confirm(location, Confirmation::Move);
        }
    }

    fn accept_if_refused(&mut self, instance: InstanceId) {
        let seen = self.store.truth().instances.get(&instance);
        if !seen.is_some_and(|seen| seen.phase == Phase::Exited && seen.error.is_some()) {
            return;
        }
        self.note(|| format!("--- accept the data of {instance}"));
        let slot = instance.slot;
        if self.command(&Command::Data(instance, data::Request::Accept)).is_ok() {
            self.confirm(slot, Confirmation::Accept);
        }
    }

    fn confirm(&mut self, slot: u32, confirmation: Confirmation) {
        let spec = self.spec();
        for folder in FOLDERS {
            self.editor().ledger.confirm(spec.location(folder, slot), confirmation);
        }
    }

    fn change_disk(&mut self, host: usize) {
        let volumes = &mut self.hosts[host].volumes;
        let change = if volumes.mount() {
            "is mounted again"
        } else if self.rng.chance(500) {
            volumes.unmount();
            "is not mounted"
        } else {
            volumes.mount_snapshot();
            "is an old snapshot"
        };
        self.note(|| format!("--- the disk of n{} {change}", host + 1));
        self.kill_all(host);
    }

    fn kill_all(&mut self, host: usize) {
        let alive = self.hosts[host].slots.iter().filter(|(_, slot)| slot.alive);
        let alive: Vec<InstanceId> = alive.map(|(id, _)| id.clone()).collect();
        alive.into_iter().for_each(|id| self.kill(host, id));
    }

    /// Carries out a command as an agent with a current view does.
    pub(super) fn command(&mut self, command: &Command) -> Result<(), OrderError> {
        let now = self.timeline.now();
        let (_, recorded) = command.work_out(self.store.truth(), &CauseId::new(now, 0), now)?;
        if !recorded.changes.is_empty() {
            let transaction = Transaction { changes: recorded.changes, ..Transaction::default() };
            let transaction = self.seam.commit(self.store.truth(), transaction);
            self.write(transaction);
        }
        Ok(())
    }

    fn spec(&self) -> DatabaseSpec {
        self.editor.as_ref().and_then(|editor| editor.history.last()).expect("a run with edits").clone()
    }

    pub(super) fn editor(&mut self) -> &mut SpecEditor {
        self.editor.as_mut().expect("a run with edits")
    }

    pub(super) fn draw_below(&mut self, count: usize) -> usize {
        self.rng.between(0, count as u64 - 1) as usize
    }
}

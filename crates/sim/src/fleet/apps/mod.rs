//! Users who deploy two apps, change their variables and roll back, while the leader is lost in every phase of a release.

mod ledger;
mod tasks;

use super::trouble::Trouble;
use super::{Fleet, Rule, Step};
use crate::spec_generator::name;
use crate::timeline::BEGIN;
use ledger::{Ledger, Program, UserChange};
use regrow_app_planner::{Operation, Request, Upload, UploadSettings, next_to_build};
use regrow_control::reconcile::Command;
use regrow_model::app::{App, CommitInfo, Phase, ReleaseId, SettingsChange};
use regrow_model::key::{Change, Record};
use regrow_model::spec::EnvironmentValue;
use regrow_model::{Action, CauseId, Digest, InstanceId, Name, format};
use regrow_plan::Transaction;
use std::collections::BTreeMap;
use std::time::Duration;

pub(super) const CONTROL_NODES: usize = 3;
pub(super) const WORKERS: usize = 2;

const APPS: [&str; 2] = ["blog", "shop"];
const VARIABLES: [&str; 3] = ["A", "B", "C"];
/// With this value of any variable, `web` exits. The other group does not, and must be rolled back all the same.
const WRONG: &str = "wrong";

/// The users' side of a run.
#[derive(Debug, Default)]
pub(super) struct Apps {
    ledger: Ledger,
    /// The last process of each slot on each host.
    programs: BTreeMap<(usize, InstanceId), Program>,
    /// An index into [`super::Tally::lost_leaders`].
    phases: BTreeMap<Name, Option<usize>>,
    changes: u64,
}

impl Fleet<'_> {
    pub(super) fn through_releases(&mut self, trouble: Duration) -> Result<(), (Rule, String)> {
        self.apps = Some(Apps::default());
        self.hosts[CONTROL_NODES..].iter_mut().for_each(|host| host.uplink = Some(Default::default()));
        self.until(BEGIN.after(Duration::from_secs(4)))?;
        let changes = vec![Change::Put(Record::Format(format::CURRENT))];
        self.write(Transaction { changes, ..Transaction::default() });
        self.until(BEGIN.after(Duration::from_secs(5)))?;
        APPS.into_iter().for_each(|app| self.upload(name(app)));
        self.timeline.plan(Duration::from_secs(10), Step::ChangeApp);
        self.until(BEGIN.after(trouble))?;
        self.clear_up();
        self.until_holds(Rule::WholeRelease, Fleet::are_apps_whole)
    }

    /// A user's next command. A refused one changes nothing.
    pub(super) fn change_app(&mut self) {
        if !self.troubled {
            return;
        }
        // Some commands arrive while the last one is being carried out.
        let pause = if self.rng.chance(300) { self.rng.millis(1, 1_000) } else { self.rng.millis(1_000, 25_000) };
        self.timeline.plan(pause, Step::ChangeApp);
        let app = name(APPS[self.draw_below(APPS.len())]);
        let has_release = App::of(self.store.truth(), &app).is_some_and(|app| app.state.current.is_some());
        let command = match self.rng.between(0, 9) {
            _ if !has_release => return self.upload(app),
            0..=1 => return self.upload(app),
            2..=6 => return self.change_variable(app),
            7 => Command::App(app, Box::new(Operation::Restart(Vec::new()))),
            8 => Command::App(app, Box::new(Operation::Scale([(name("web"), self.rng.between(1, 3) as u32)].into()))),
            _ => Command::Deploy(app, Box::new(Request::Back(None))),
        };
        self.note(|| format!("--- {command:?}"));
        let _ = self.command(&command);
    }

    /// Looks at the store after each write.
    pub(super) fn follow_releases(&mut self) {
        let Some(apps) = &mut self.apps else { return };
        for app in App::all(self.store.truth()) {
            if let Some(change) =
                app.state.current.as_ref().and_then(|current| apps.ledger.accept(app.name, &current.commit))
            {
                self.tally.releases += 1;
                self.tally.amendments += u32::from(matches!(change, UserChange::Variable(..)));
            }
            let phase = phase_of(app);
            let is_new = apps.phases.insert(app.name.clone(), phase) != Some(phase);
            if let Some(phase) = phase.filter(|_| is_new && self.rng.chance(150)) {
                let delay = if self.rng.chance(500) { Duration::ZERO } else { self.rng.millis(0, 2_000) };
                self.timeline.plan(delay, Step::LoseLeader { phase });
            }
        }
    }

    pub(super) fn lose_leader(&mut self, phase: usize) {
        let Some((host, _)) = self.leader else { return };
        let is_in_phase = App::all(self.store.truth()).any(|app| phase_of(app) == Some(phase));
        if !self.troubled || !is_in_phase || !self.hosts[host].is_running() {
            return;
        }
        self.tally.lost_leaders[phase] += 1;
        let trouble = match self.rng.between(0, 3) {
            0 => Trouble::Off { host },
            1 => Trouble::AgentDead { host },
            2 => Trouble::Alone { host },
            _ => Trouble::Paused { host },
        };
        let length = self.rng.millis(11_000, 25_000);
        self.suffer(trouble, length);
    }

    /// A new process. See [`Rule::CommandOnce`].
    pub(super) fn run_app_program(&mut self, host: usize, start: &Action) {
        let (Some(apps), Action::Start { instance, incarnation, workload, .. }) = (&mut self.apps, start) else {
            return;
        };
        let program = Program::of(workload);
        let is_wrong = program.role == "serve" && program.variables.values().any(|value| value == WRONG);
        let exit = if program.is_migration() {
            Some((self.rng.millis(100, 5_000), i32::from(self.rng.chance(100))))
        } else {
            is_wrong.then_some((Duration::from_millis(1), 1))
        };
        let started = apps.ledger.start(&program);
        apps.programs.insert((host, instance.clone()), program);
        self.tally.starts_on_workers += u32::from(self.is_worker(host));
        if let Err(error) = started {
            self.breaks(Rule::CommandOnce, format!("{instance}: {error:?}"));
        }
        if let Some((after, code)) = exit {
            self.timeline.plan(after, Step::Exit { host, instance: instance.clone(), incarnation: *incarnation, code });
        }
    }

    pub(super) fn exit_app_program(&mut self, host: usize, instance: InstanceId, incarnation: u64, code: i32) {
        if !self.hosts[host].slots.get(&instance).is_some_and(|slot| slot.alive && slot.incarnation == incarnation) {
            return;
        }
        if let Some(apps) = self.apps.as_mut().filter(|_| code == 0) {
            apps.ledger.migrated(&apps.programs[&(host, instance.clone())]);
        }
        self.end_process(host, instance, Some(code));
    }

    /// See [`Rule::WholeRelease`].
    fn are_apps_whole(&self) -> Result<(), String> {
        let apps = self.apps.as_ref().expect("a run with apps");
        let truth = self.store.truth();
        if let Some(app) = App::all(truth).find(|app| phase_of(*app).is_some() || !app.state.drift.is_empty()) {
            return Err(format!("{} is still changing, or has drifted", app.name));
        }
        let mut sizes = BTreeMap::<&Name, u32>::new();
        for ((host, id), program) in &apps.programs {
            if self.hosts[*host].slots[id].alive {
                if !apps.ledger.is_current(program) || !truth.is_healthy(id) {
                    return Err(format!("{id} runs {program:?}, which is not healthy or not of its app's release"));
                }
                *sizes.entry(&id.group).or_default() += 1;
            }
        }
        let wanted = App::all(truth).flat_map(|app| {
            app.current()
                .groups()
                .map(move |(name, group)| (name, app.state.sizes.get(name).copied().unwrap_or(group.size)))
        });
        let wanted = BTreeMap::from_iter(wanted);
        if sizes == wanted { Ok(()) } else { Err(format!("{sizes:?} run, and {wanted:?} are wanted")) }
    }

    fn upload(&mut self, app: Name) {
        let code = self.next_number();
        let info = CommitInfo { upload: Some(Digest::of_json(&code)), ..self.ask_for(&app, UserChange::Code(code)) };
        let folder = format!("/apps/{app}");
        let settings = UploadSettings::default();
        let upload = Upload { info, folder, settings, project: None, values: BTreeMap::new(), began_at: None };
        self.command(&Command::Upload(app, Box::new(upload))).expect("the app is not paused");
    }

    fn change_variable(&mut self, app: Name) {
        let variable = VARIABLES[self.draw_below(VARIABLES.len())].to_owned();
        let value = match self.rng.between(0, 5) {
            0 => None,
            1 | 2 => Some(WRONG.to_owned()),
            _ => Some(self.next_number().to_string()),
        };
        let variables = [(variable.clone(), value.clone().map(EnvironmentValue::Text))].into();
        let change = Some(Box::new(SettingsChange { variables, ..SettingsChange::default() }));
        let info = CommitInfo { change, ..self.ask_for(&app, UserChange::Variable(variable, value)) };
        let _ = self.command(&Command::App(app, Box::new(Operation::Amend(info, BTreeMap::new()))));
    }

    fn ask_for(&mut self, app: &Name, change: UserChange) -> CommitInfo {
        let id = ReleaseId::of_upload(Digest::of_json(&self.next_number()), &CauseId::new(self.timeline.now(), 0));
        let subject = format!("{change:?}");
        self.note(|| format!("--- {id} of {app}: {subject}"));
        self.apps_mut().ledger.ask(id.clone(), change);
        CommitInfo { id, author: "user".to_owned(), subject, upload: None, change: None }
    }

    fn next_number(&mut self) -> u64 {
        self.apps_mut().changes += 1;
        self.apps_mut().changes
    }

    fn apps_mut(&mut self) -> &mut Apps {
        self.apps.as_mut().expect("a run with apps")
    }
}

fn phase_of(app: App<'_>) -> Option<usize> {
    match app.state.rollout.as_ref().map(|rollout| &rollout.phase) {
        None => (next_to_build(app.state).is_some() || app.state.back.is_some()).then_some(0),
        Some(Phase::CheckingOut) => Some(1),
        Some(Phase::Releasing { .. }) => Some(2),
        Some(Phase::Applied { .. }) => Some(3),
        Some(Phase::RollingBack) => Some(4),
    }
}

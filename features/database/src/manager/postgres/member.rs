//! One instance of a PostgreSQL: runs Patroni on the generation that the store names, and pgBackRest's server.
//!
//! Without the store, both keep running as they are. If one of them ends, so does the instance.

use super::folders::{MemberFolder, remove_folder};
use super::{collations, duties, founding, patroni, pgbackrest};
use crate::decide::history::{GenerationId, History};
use crate::decide::keys::ControlState;
use crate::decide::settings::Settings;
use crate::manager::context::{Manager, stop_signal};
use crate::manager::error::ManagerError;
use crate::manager::problem_log::ProblemLog;
use crate::manager::program;
use crate::manager::store::{ControlSnapshot, RETRY_PAUSE, in_time};
use regrow_agent::json_key::put;
use regrow_client::exit::say;
use regrow_store::{Compare, CompareOp, CompareTarget, DeleteRangeRequest, Op, Revision, Store, TxnRequest};
use rustix::process::Signal;
use std::path::PathBuf;
use std::time::Duration;
use tokio::process::Child;

/// The longest time between two rounds. New addresses of the store are noticed only then.
const PERIOD: Duration = Duration::from_secs(5);
const FOUNDING_RETRY_PAUSE: Duration = Duration::from_secs(10);

struct Member<'a> {
    manager: &'a Manager,
    folder: MemberFolder<'a>,
    patroni: Option<(GenerationId, Child)>,
    backup_server: Option<Child>,
}

pub(in crate::manager) async fn run(manager: &Manager) -> Result<(), ManagerError> {
    let mut member = Member { manager, folder: MemberFolder(&manager.data), patroni: None, backup_server: None };
    let stop = stop_signal()?;
    let result = tokio::select! {
        biased;
        () = stop => Ok(()),
        error = member.follow_store() => Err(error),
        never = duties::run(manager) => match never {},
    };
    member.stop_patroni().await;
    result
}

impl Member<'_> {
    async fn follow_store(&mut self) -> ManagerError {
        let manager = self.manager;
        let mut log = ProblemLog::default();
        loop {
            let revision = log.note("follow the store", self.round().await);
            let pause = async {
                match revision {
                    Some(revision) => manager.store.wait_for_change(revision, PERIOD).await,
                    None => tokio::time::sleep(RETRY_PAUSE).await,
                }
            };
            tokio::select! {
                () = pause => {}
                error = ended("Patroni", self.patroni.as_mut().map(|(_, child)| child)) => return error,
                error = ended("pgBackRest's server", self.backup_server.as_mut()) => return error,
            }
        }
    }

    async fn round(&mut self) -> Result<Revision, ManagerError> {
        let manager = self.manager;
        // Before the snapshot, so that each is of an operation which the snapshot has, or which has ended.
        let workspaces = self.folder.workspaces();
        let snapshot = manager.store.snapshot().await?;
        let control = &snapshot.control;
        let settings = control.settings.as_ref().ok_or(ManagerError::NoSettings)?;
        if let Some(newer) = self.history_missing_in(control) {
            self.restore_history(&newer, &snapshot).await?;
            return Ok(snapshot.revision);
        }
        pgbackrest::configure_member(manager, settings)?;
        if self.backup_server.is_none() {
            self.backup_server = Some(pgbackrest::start_server()?);
        }
        self.run_generation(control, settings).await?;
        if let Some(operation) = control.operation.as_ref().filter(|operation| operation.stops(&manager.instance)) {
            manager.store.put(manager.store.keys.stopped(&manager.instance), &operation.id).await?;
        }
        self.tidy(control, workspaces).await?;
        if control.operation.is_none() && control.history.as_ref().is_none_or(|history| history.is_lost) {
            self.found(settings).await?;
        }
        Ok(snapshot.revision)
    }

    /// The history that this member knows, if the store was restored to a time before it.
    fn history_missing_in(&self, control: &ControlState) -> Option<History> {
        let known = self.folder.remembered_history().filter(|known| self.folder.has(known.current.id))?;
        control.history.as_ref().is_none_or(|stored| stored.serial < known.serial).then_some(known)
    }

    async fn restore_history(&self, history: &History, snapshot: &ControlSnapshot) -> Result<(), ManagerError> {
        say(format!("regrow: the store has forgotten {}, so this member writes it there again", history.current.id));
        let store = &self.manager.store;
        let unchanged = CompareTarget::ModRevision(snapshot.history_revision);
        let mut success = vec![Op::Put(put(store.keys.history(), history))];
        if let Some(settings) = &snapshot.control.settings {
            let config = patroni::shared_config(settings, settings.is_replicated());
            success.push(Op::Put(put(store.keys.of_patroni(history.current.id, "config"), &config)));
        }
        let compare = vec![Compare::new(store.keys.history(), CompareOp::Equal, unchanged)];
        in_time(store.client()?.txn(TxnRequest { compare, success, failure: Vec::new() })).await.map(drop)
    }

    async fn run_generation(&mut self, control: &ControlState, settings: &Settings) -> Result<(), ManagerError> {
        let wanted = control.generation_for(&self.manager.instance);
        if self.patroni.as_ref().map(|(running, _)| *running) != wanted {
            self.stop_patroni().await;
        }
        let Some(history) = &control.history else { return Ok(()) };
        self.folder.adopt(history.current.id)?;
        if wanted.is_none() {
            return Ok(());
        }
        let admits_app = collations::are_readable(control, history.current)?;
        let has_changed = patroni::configure(self.manager, settings, history.current, admits_app).await?;
        match &self.patroni {
            Some((_, child)) if has_changed => program::signal(child, Signal::HUP),
            Some(_) => {}
            None => {
                say(format!("regrow: starting PostgreSQL {} on {}", history.current.version, history.current.id));
                self.patroni = Some((history.current.id, patroni::start()?));
            }
        }
        self.folder.remember(history)
    }

    async fn stop_patroni(&mut self) {
        if let Some((_, child)) = &mut self.patroni {
            program::stop(child, Signal::TERM).await;
        }
        self.patroni = None;
    }

    /// Deletes the files of operations that have ended, and the generations that a user has discarded.
    async fn tidy(&self, control: &ControlState, workspaces: Vec<PathBuf>) -> Result<(), ManagerError> {
        let history = control.history.as_ref();
        for period in history.iter().flat_map(|history| &history.earlier) {
            // This member was down while that generation served.
            self.folder.adopt(period.id)?;
        }
        let in_use = control.operation.as_ref().map(|operation| self.folder.workspace(operation.id));
        for workspace in workspaces.iter().filter(|workspace| Some(*workspace) != in_use.as_ref()) {
            remove_folder(workspace).await?;
        }
        let store = &self.manager.store;
        for id in history.iter().flat_map(|history| &history.discarded) {
            let folder = self.folder.generation(*id);
            if folder.exists() {
                remove_folder(&folder).await?;
                for keys in [store.keys.of_patroni(*id, ""), store.keys.collations(*id)] {
                    in_time(store.client()?.delete_range(DeleteRangeRequest::prefix(keys))).await?;
                }
            }
        }
        Ok(())
    }

    async fn found(&self, settings: &Settings) -> Result<(), ManagerError> {
        let store = &self.manager.store;
        let error = match founding::found(self.manager, settings).await {
            Ok(()) | Err(ManagerError::Busy(_)) => return Ok(()),
            Err(ManagerError::Unchanged(error)) => *error,
            Err(error) => error,
        };
        if matches!(error, ManagerError::Busy(_)) {
            return Ok(());
        }
        store.put(store.keys.founding_report(), &error.to_string()).await?;
        tokio::time::sleep(FOUNDING_RETRY_PAUSE).await;
        Err(error)
    }
}

async fn ended(program: &'static str, child: Option<&mut Child>) -> ManagerError {
    match child {
        Some(child) => program::ended(program, child).await,
        None => std::future::pending().await,
    }
}

//! The code and the variables that each app should have, from its users' commands alone. It reads no release.

use super::VARIABLES;
use regrow_model::app::ReleaseId;
use regrow_model::{Name, Workload};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Debug)]
pub(super) enum UserChange {
    /// Each upload has another number.
    Code(u64),
    Variable(String, Option<String>),
}

/// A process, whose command is `ROLE APP CODE`.
#[derive(Debug)]
pub(super) struct Program {
    pub(super) role: String,
    app: Name,
    code: u64,
    pub(super) variables: BTreeMap<String, String>,
}

#[derive(Debug)]
pub(super) enum MigrationError {
    RunsTwice,
    HasNotSucceeded,
}

#[derive(Debug, Default)]
pub(super) struct Ledger {
    asked: BTreeMap<ReleaseId, UserChange>,
    accepted: BTreeMap<ReleaseId, Content>,
    current: BTreeMap<Name, Content>,
    migrations_begun: BTreeSet<u64>,
    migrations_done: BTreeSet<u64>,
}

#[derive(Clone, Debug, Default)]
struct Content {
    code: u64,
    variables: BTreeMap<String, String>,
}

impl Program {
    pub(super) fn of(workload: &Workload) -> Program {
        let Workload::Process(process) = workload else { panic!("the apps have no containers") };
        let [role, app, code] = workload.command() else { panic!("a command has three words") };
        let mut variables = process.environment.clone();
        variables.retain(|name, _| VARIABLES.contains(&name.as_str()));
        Program {
            role: role.clone(),
            app: Name::new(app).expect("a name"),
            code: code.parse().expect("a number"),
            variables,
        }
    }

    pub(super) fn is_migration(&self) -> bool {
        self.role == "migrate"
    }
}

impl Ledger {
    pub(super) fn ask(&mut self, id: ReleaseId, change: UserChange) {
        self.asked.insert(id, change);
    }

    pub(super) fn code_of(&self, id: &ReleaseId) -> Option<u64> {
        if let UserChange::Code(code) = self.asked.get(id)? { Some(*code) } else { None }
    }

    /// The cluster says that an entry of the history is current. Returns its change if that is the first time.
    pub(super) fn accept(&mut self, app: &Name, id: &ReleaseId) -> Option<&UserChange> {
        let current = self.current.entry(app.clone()).or_default();
        if let Some(earlier) = self.accepted.get(id) {
            current.clone_from(earlier);
            return None;
        }
        let change = &self.asked[id];
        match change.clone() {
            UserChange::Code(code) => current.code = code,
            UserChange::Variable(name, Some(value)) => _ = current.variables.insert(name, value),
            UserChange::Variable(name, None) => _ = current.variables.remove(&name),
        }
        self.accepted.insert(id.clone(), current.clone());
        Some(change)
    }

    pub(super) fn start(&mut self, program: &Program) -> Result<(), MigrationError> {
        if program.is_migration() {
            return self.migrations_begun.insert(program.code).ok_or(MigrationError::RunsTwice);
        }
        self.migrations_done.contains(&program.code).ok_or(MigrationError::HasNotSucceeded)
    }

    pub(super) fn migrated(&mut self, program: &Program) {
        self.migrations_done.insert(program.code);
    }

    pub(super) fn is_current(&self, program: &Program) -> bool {
        self.current
            .get(&program.app)
            .is_some_and(|current| current.code == program.code && current.variables == program.variables)
    }
}

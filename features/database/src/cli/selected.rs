//! The database that a command is for, and the manager that runs beside one of its instances.

use crate::operation::Operation;
use regrow_app::cli::change_settings;
use regrow_app::wire::NewChange;
use regrow_app_planner::DeployDetails;
use regrow_client::connection::Client;
use regrow_client::exit::{Code, Failure};
use regrow_client::target::Target;
use regrow_client::wait::{Wait, WaitTimeout};
use regrow_database_planner::DatabaseStatus;
use regrow_model::database::DatabaseChange;
use regrow_model::spec::Engine;
use regrow_model::{InstanceId, Name};
use regrow_shell::cli::run_in;
use std::collections::BTreeMap;
use std::time::Duration;

/// The checks of a service need a moment to find a new primary.
const PRIMARY_TIME_MAX: Duration = Duration::from_secs(60);

pub(super) struct SelectedDatabase<'a> {
    target: &'a Target,
    client: &'a Client,
    app: &'a DeployDetails,
    pub(super) status: DatabaseStatus,
}

/// One command of the manager.
pub(super) struct ManagerCommand {
    pub(super) operation: Operation,
    /// They follow those of the operation.
    pub(super) arguments: Vec<String>,
    pub(super) environment: BTreeMap<String, String>,
    /// It gets a terminal if there is one.
    pub(super) is_interactive: bool,
}

impl ManagerCommand {
    pub(super) fn of(operation: Operation) -> ManagerCommand {
        ManagerCommand { operation, arguments: Vec::new(), environment: BTreeMap::new(), is_interactive: false }
    }
}

impl<'a> SelectedDatabase<'a> {
    pub(super) fn of(
        target: &'a Target,
        client: &'a Client,
        app: &'a DeployDetails,
        name: Option<&Name>,
    ) -> Result<SelectedDatabase<'a>, Failure> {
        Ok(SelectedDatabase { target, client, app, status: find(app, name)?.clone() })
    }

    pub(super) fn require_postgres(&self) -> Result<(), Failure> {
        match self.status.engine {
            Engine::Postgres => Ok(()),
            Engine::Valkey => Err(Failure::usage(format!(
                "only PostgreSQL has this command; for Valkey, see `regrow backup restore {}`",
                self.status.group
            ))),
        }
    }

    pub(super) fn primary(&self) -> Result<&InstanceId, Failure> {
        let none = || Failure::failed(format!("{} has no primary: see `regrow status`", self.status.group));
        self.status.primary.as_ref().ok_or_else(none)
    }

    /// Makes a release with a change of this database, and follows it.
    pub(super) async fn change(&self, change: DatabaseChange, json: bool) -> Result<(), Failure> {
        let change =
            NewChange { change_databases: [(self.status.name.clone(), change)].into(), ..NewChange::default() };
        change_settings(self.client, self.app, change, json).await
    }

    /// Returns the manager's exit code. It has printed the reason of a failure.
    pub(super) async fn exit_code_of(&self, command: ManagerCommand) -> Result<u8, Failure> {
        let status = &self.status;
        let unreachable = || Failure::new(Code::Unreachable, format!("no node of {} responds", status.group));
        let mut request = command.operation.request(status).ok_or_else(unreachable)?;
        request.command.extend(command.arguments);
        request.environment = command.environment;
        run_in(self.target, &status.group, request, command.is_interactive).await
    }

    /// Ends this program if the manager fails.
    pub(super) async fn run(&self, command: ManagerCommand) -> Result<(), Failure> {
        match self.exit_code_of(command).await? {
            0 => Ok(()),
            code => std::process::exit(code.into()),
        }
    }

    /// Reads the status again until it has a primary and `is_wanted` holds.
    pub(super) async fn wait_for(&mut self, is_wanted: impl Fn(&DatabaseStatus) -> bool) -> Result<(), Failure> {
        let path = format!("/api/deploys/{}", self.app.status.name);
        let mut wait = Wait::up_to(PRIMARY_TIME_MAX);
        loop {
            let app: DeployDetails = wait.request(async || self.client.get(&path).await).await?;
            self.status = find(&app, Some(&self.status.name))?.clone();
            if self.status.primary.is_some() && is_wanted(&self.status) {
                return Ok(());
            }
            let group = &self.status.group;
            let late =
                |WaitTimeout| Failure::new(Code::TimedOut, format!("{group} does not serve yet: see `regrow status`"));
            wait.pause(&format!("Waiting for {group} to serve")).await.map_err(late)?;
        }
    }
}

fn find<'a>(app: &'a DeployDetails, name: Option<&Name>) -> Result<&'a DatabaseStatus, Failure> {
    let all = &app.managed_databases;
    if all.is_empty() {
        return Err(Failure::new(Code::NotFound, super::list::why_none(app)));
    }
    let app = app.status.shown_name();
    let names = Vec::from_iter(all.iter().map(|database| database.name.as_str())).join(", ");
    if let Some(name) = name {
        let named = all.iter().find(|database| database.name == *name || database.group == *name);
        let unknown = || Failure::new(Code::NotFound, format!("{app} has no database {name}; it has {names}"));
        return named.ok_or_else(unknown);
    }
    let is_candidate = |database: &&DatabaseStatus| all.len() == 1 || database.engine == Engine::Postgres;
    match Vec::from_iter(all.iter().filter(is_candidate))[..] {
        [only] => Ok(only),
        _ => Err(Failure::usage(format!("name one of the databases of {app}: {names}"))),
    }
}

//! Talks to a PostgreSQL through its own clients.

use super::{RUN_FOLDER, SUPERUSER};
use crate::decide::history::ServingPeriod;
use crate::decide::settings::Settings;
use crate::manager::context::Manager;
use crate::manager::error::ManagerError;
use crate::manager::{program, runtime};
use regrow_model::InstanceId;
use regrow_model::database::{APP_ROLE, login_role};
use regrow_model::spec::Engine;
use regrow_text::Secret;
use serde::de::DeserializeOwned;
use std::path::PathBuf;
use std::time::Duration;
use tokio::process::Command;
use tokio::time::Instant;

const QUERY_TIME_MAX: Duration = Duration::from_secs(30);
/// The time that the archive gets for the newest part of the write-ahead log.
const FLUSH_TIME_MAX: Duration = Duration::from_secs(30);
/// Without a replica, the commits would wait for ever. All of them are repeated if they are lost. The app's limits are for the app.
const SCRIPT_OPTIONS: &str = "-c synchronous_commit=local -c client_min_messages=error -c statement_timeout=0";
const CATALOG_OPTIONS: &str = "-c search_path=pg_catalog,pg_temp -c standard_conforming_strings=on \
    -c default_transaction_read_only=off -c client_encoding=UTF8";

/// The programs of a version, and the server that they connect to.
#[derive(Clone)]
pub(super) struct Server {
    programs: PathBuf,
    /// An address, or the folder of a socket.
    pub(super) host: String,
    port: u16,
    user: String,
    password: Option<Secret>,
    database: &'static str,
}

/// The member that holds Patroni's leader key.
pub(super) struct Leader {
    pub(super) instance: InstanceId,
    pub(super) server: Server,
    pub(super) period: ServingPeriod,
}

impl Server {
    /// One whose socket is in this process's own folder.
    pub(super) fn local(version: u32, port: u16) -> Result<Server, ManagerError> {
        Ok(Server {
            programs: runtime::programs(Engine::Postgres, version)?,
            host: RUN_FOLDER.to_owned(),
            port,
            user: SUPERUSER.to_owned(),
            password: None,
            database: "postgres",
        })
    }

    /// The same in the database of the app.
    pub(super) fn of_app(&self) -> Server {
        Server { database: APP_ROLE, ..self.clone() }
    }

    /// A client that connects to it.
    pub(super) fn command(&self, program: &str) -> Command {
        let mut command = program::command(self.programs.join(program));
        command.env("PGHOST", &self.host).env("PGPORT", self.port.to_string()).env("PGCONNECT_TIMEOUT", "5");
        command.env("PGUSER", &self.user).env("PGDATABASE", self.database);
        command.envs(self.password.as_ref().map(|password| ("PGPASSWORD", password.expose())));
        command
    }

    /// psql for a script, which ends at its first error.
    pub(super) fn psql(&self) -> Command {
        let mut command = self.command("psql");
        command.args(["--no-psqlrc", "--quiet", "--no-align", "--tuples-only", "--set=ON_ERROR_STOP=1"]);
        command.env("PGOPTIONS", SCRIPT_OPTIONS);
        command
    }

    /// The same for Regrow's own statements in the app's database. Neither the app's functions nor its settings affect them.
    pub(super) fn catalog_psql(&self) -> Command {
        let mut command = self.psql();
        command.env("PGOPTIONS", format!("{SCRIPT_OPTIONS} {CATALOG_OPTIONS}"));
        command
    }

    /// Runs a query with [`Server::catalog_psql`] whose only value is JSON.
    pub(super) async fn read_catalog<T: DeserializeOwned>(&self, sql: &str) -> Result<T, ManagerError> {
        let json = program::output_for(&mut self.catalog_psql(), sql).await?;
        serde_json::from_str(&json).map_err(|_| ManagerError::Output("psql"))
    }

    /// The same server with the clients of the newest version.
    pub(super) fn with_newest_clients(&self) -> Server {
        Server { programs: runtime::NEWEST_CLIENTS.into(), ..self.clone() }
    }

    /// pg_dump for the app's database. It stays the superuser, because row security can hide rows even from their owner.
    pub(super) fn dump(&self, arguments: &[String]) -> Command {
        let mut command = self.of_app().command("pg_dump");
        command.arg("--format=custom").args(arguments);
        command
    }

    /// Runs statements that end soon, and returns their rows.
    pub(super) async fn query(&self, sql: &str) -> Result<String, ManagerError> {
        let rows = tokio::time::timeout(QUERY_TIME_MAX, program::output_for(&mut self.psql(), sql)).await;
        Ok(rows.map_err(|_| ManagerError::Timeout("PostgreSQL"))??.trim_end().to_owned())
    }

    /// The same for a query whose only value is JSON.
    pub(super) async fn query_json<T: DeserializeOwned>(&self, sql: &str) -> Result<T, ManagerError> {
        serde_json::from_str(&self.query(sql).await?).map_err(|_| ManagerError::Output("psql"))
    }

    /// The same as the app connects.
    pub(super) fn as_login(&self, manager: &Manager, settings: &Settings) -> Server {
        let password = Some(manager.credentials.login(settings.login));
        Server { user: login_role(settings.login), password, ..self.of_app() }
    }
}

impl Leader {
    pub(super) async fn find(manager: &Manager, settings: &Settings) -> Result<Leader, ManagerError> {
        let history = manager.store.snapshot().await?.control.history;
        let period = history.filter(|history| !history.is_lost).ok_or(ManagerError::NoPrimary)?.current;
        let name = manager.store.text(manager.store.keys.of_patroni(period.id, "leader")).await?;
        let instance: InstanceId = name.and_then(|name| name.parse().ok()).ok_or(ManagerError::NoPrimary)?;
        let server = Server {
            host: settings.members.get(&instance).ok_or(ManagerError::NoPrimary)?.clone(),
            password: Some(manager.credentials.superuser()),
            ..Server::local(period.version, settings.ports().server)?
        };
        Ok(Leader { instance, server, period })
    }

    /// It gets the key before its server takes writes.
    pub(super) async fn is_promoted(&self) -> bool {
        self.server.query("select pg_is_in_recovery()").await.is_ok_and(|row| row == "f")
    }

    /// Waits until the archive has all commits up to now. A restore can only stop at a time before some commit, so this adds one.
    pub(super) async fn flush(&self) -> Result<(), ManagerError> {
        self.server.query("select pg_current_xact_id()").await?;
        let segment = self.server.query("select pg_walfile_name(pg_switch_wal())").await?;
        let waiting = format!(
            "select count(*) from pg_ls_archive_statusdir() where name <= '{segment}.ready' and name like '%.ready'"
        );
        let deadline = Instant::now() + FLUSH_TIME_MAX;
        while self.server.query(&waiting).await? != "0" {
            if Instant::now() > deadline {
                return Err(ManagerError::Timeout("the archive"));
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        Ok(())
    }
}

pub(in crate::manager) async fn shell(
    manager: &Manager,
    settings: &Settings,
    is_admin: bool,
    arguments: &[String],
) -> Result<(), ManagerError> {
    let superuser = Leader::find(manager, settings).await?.server.of_app();
    let server = if is_admin { superuser } else { superuser.as_login(manager, settings) };
    Err(program::become_program(server.command("psql").args(arguments)))
}

pub(in crate::manager) async fn export(
    manager: &Manager,
    settings: &Settings,
    arguments: &[String],
) -> Result<(), ManagerError> {
    let primary = Leader::find(manager, settings).await?.server;
    Err(program::become_program(&mut primary.dump(arguments)))
}

//! Converts a copy of the data to a newer major version. The database is stopped meanwhile, so that the copy lacks no commit.

use super::client::{Leader, Server};
use super::collations::{self, Scope};
use super::folders::MemberFolder;
use super::operation::{RunningOperation, flush_if_possible, replace_data};
use super::standalone::{Standalone, initdb, remove_patroni};
use super::{RUN_FOLDER, SUPERUSER, unlogged};
use crate::decide::history::OperationStage;
use crate::decide::settings::Settings;
use crate::manager::context::Manager;
use crate::manager::error::ManagerError;
use crate::manager::{program, runtime};
use regrow_client::exit::say;
use regrow_model::InstanceId;
use regrow_model::spec::Engine;
use std::path::Path;
use std::time::Duration;
use tokio::time::Instant;

const UPDATE_EXTENSIONS: &str = "select format('alter extension %I update', extname) from pg_extension \\gexec";
const STREAMING_REPLICAS: &str = "select application_name from pg_stat_replication where state = 'streaming'";
const REPLICA_WAIT_MAX: Duration = Duration::from_secs(120);
const REPLICA_POLL: Duration = Duration::from_secs(1);

pub(in crate::manager) async fn run(manager: &Manager, settings: &Settings, version: u32) -> Result<(), ManagerError> {
    let fill = async |operation: &RunningOperation<'_>| prepare(manager, settings, operation, version).await;
    replace_data(manager, settings, "an upgrade", fill).await
}

async fn prepare(
    manager: &Manager,
    settings: &Settings,
    operation: &RunningOperation<'_>,
    version: u32,
) -> Result<u32, ManagerError> {
    let old = own_leader(manager, settings).await?.period;
    if version <= old.version {
        return Err(ManagerError::NoUpgrade { has: old.version });
    }
    initdb(version, &operation.data()).await?;
    wait_for_replicas(manager, settings).await?;
    flush_if_possible(manager, settings).await;

    say("Stopping the database.");
    operation.stop_members(OperationStage::ReplicasStopped).await?;
    // No replica can take over from here on.
    own_leader(manager, settings).await?;
    operation.stop_members(OperationStage::AllStopped).await?;
    operation.restore_quorum(old.id).await?;
    let original = MemberFolder(&manager.data).generation(old.id);
    check_stopped(old.version, &original).await?;

    say("Copying the data.");
    let copy = operation.file("old");
    program::output(program::command("cp").args(["--archive", "--reflink=auto"]).arg(&original).arg(&copy)).await?;
    remove_patroni(&copy)?;
    say(format!("Converting it to version {version}."));
    let mut upgrade = Server::local(version, settings.ports().server)?.command("pg_upgrade");
    upgrade.env_remove("PGHOST").current_dir(operation.file(""));
    upgrade.args(["--link", "--no-sync", "--socketdir", RUN_FOLDER, "--username", SUPERUSER]);
    upgrade.arg("--old-bindir").arg(runtime::programs(Engine::Postgres, old.version)?);
    upgrade.arg("--old-datadir").arg(&copy).arg("--new-datadir").arg(operation.data());
    program::output(upgrade.env("PGPORT", "5432")).await?;

    let standalone = Standalone::start(version, &operation.data()).await?;
    collations::rebuild_indexes(&standalone.server, Scope::All).await?;
    unlogged::keep_rows(&standalone.server.of_app()).await?;
    // pg_upgrade leaves out some of the planner's statistics.
    program::output_for(&mut standalone.server.of_app().psql(), &format!("{UPDATE_EXTENSIONS}\nanalyze;")).await?;
    standalone.stop().await?;
    Ok(version)
}

async fn own_leader(manager: &Manager, settings: &Settings) -> Result<Leader, ManagerError> {
    let leader = Leader::find(manager, settings).await?;
    if leader.instance == manager.instance {
        Ok(leader)
    } else {
        Err(ManagerError::NotPrimary(manager.instance.clone()))
    }
}

/// A replica that is stopped while it rewinds or copies loses its data. No failover would then be possible during the upgrade.
async fn wait_for_replicas(manager: &Manager, settings: &Settings) -> Result<(), ManagerError> {
    let deadline = Instant::now() + REPLICA_WAIT_MAX;
    let mut announced = None;
    loop {
        let streaming = own_leader(manager, settings).await?.server.query(STREAMING_REPLICAS).await?;
        let is_streaming = |member: &InstanceId| streaming.lines().any(|name| name == member.to_string());
        let mut replicas = settings.members.keys().filter(|member| **member != manager.instance);
        let Some(late) = replicas.find(|replica| !is_streaming(replica)) else { return Ok(()) };
        if Instant::now() > deadline {
            return Err(ManagerError::NotStreaming(late.clone()));
        }
        if announced.replace(late) != Some(late) {
            say(format!("Waiting until {late} has caught up."));
        }
        tokio::time::sleep(REPLICA_POLL).await;
    }
}

async fn check_stopped(version: u32, data: &Path) -> Result<(), ManagerError> {
    let facts = program::output(
        program::command(runtime::programs(Engine::Postgres, version)?.join("pg_controldata")).arg(data),
    )
    .await?;
    let state = facts.lines().find_map(|line| line.strip_prefix("Database cluster state:"));
    if state.map(str::trim) == Some("shut down") { Ok(()) } else { Err(ManagerError::UncleanStop) }
}

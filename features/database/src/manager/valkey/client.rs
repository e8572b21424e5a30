//! The commands that run beside a member of a Valkey.

use super::{ADMIN_USER, MONITORED_NAME, member_at, primary_known_at, sentinel_dialer};
use crate::decide::settings::Settings;
use crate::manager::context::Manager;
use crate::manager::error::ManagerError;
use crate::manager::{program, runtime};
use regrow_client::exit::say;
use regrow_model::InstanceId;
use regrow_model::spec::Engine;
use regrow_redis_client::address::Address;
use regrow_redis_client::resp::Command;
use std::time::Duration;
use tokio::time::Instant;

const SWITCHOVER_TIME_MAX: Duration = Duration::from_secs(40);
const RETRY_PAUSE: Duration = Duration::from_millis(500);

pub(in crate::manager) async fn shell(
    manager: &Manager,
    settings: &Settings,
    is_admin: bool,
    arguments: &[String],
) -> Result<(), ManagerError> {
    let primary = primary_known_at(manager, settings, &manager.address).await?;
    Err(program::become_program(cli(manager, settings, &primary, is_admin)?.args(arguments)))
}

pub(in crate::manager) async fn switchover(
    manager: &Manager,
    settings: &Settings,
    from: &InstanceId,
) -> Result<(), ManagerError> {
    let start = Instant::now();
    let mut refusal = "Sentinel has not finished".to_owned();
    while start.elapsed() < SWITCHOVER_TIME_MAX {
        let primary = primary_known_at(manager, settings, &manager.address).await.ok();
        if let Some(new) = primary.and_then(|address| member_at(settings, &address)).filter(|member| *member != from) {
            say(format!("{new} is the primary."));
            return Ok(());
        }
        if let Err(error) = ask_for_failover(manager, settings).await {
            refusal = error.to_string();
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
    Err(ManagerError::Switchover(refusal))
}

/// The primary pauses writes until the replica has all of them.
async fn ask_for_failover(manager: &Manager, settings: &Settings) -> Result<(), ManagerError> {
    let own = Address::new(manager.address.as_str(), settings.ports().failover);
    let mut sentinel = sentinel_dialer(manager).connect(&own).await?;
    Ok(sentinel.ok(&Command::new("SENTINEL").args(["FAILOVER", MONITORED_NAME, "COORDINATED"])).await?)
}

/// valkey-cli for the member at `address`.
pub(super) fn cli(
    manager: &Manager,
    settings: &Settings,
    address: &str,
    is_admin: bool,
) -> Result<tokio::process::Command, ManagerError> {
    let mut cli = program::command(runtime::programs(Engine::Valkey, settings.first_version)?.join("valkey-cli"));
    cli.args(["-h", address, "-p", &settings.ports().server.to_string()]);
    if is_admin {
        cli.args(["--user", ADMIN_USER]).env("REDISCLI_AUTH", manager.credentials.superuser().expose());
    } else {
        cli.env("REDISCLI_AUTH", manager.credentials.login(settings.login).expose());
    }
    Ok(cli)
}

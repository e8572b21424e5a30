//! Valkey: each member runs a server and a Sentinel. A failover can lose the last writes.

pub(super) mod backup;
pub(super) mod client;
mod config;
pub(super) mod import;
pub(super) mod member;
mod standalone;
mod start;

use super::context::Manager;
use super::error::ManagerError;
use crate::decide::settings::Settings;
use regrow_model::InstanceId;
use regrow_redis_client::address::Address;
use regrow_redis_client::connection::{Connection, Dialer};
use regrow_redis_client::resp::Command;
use regrow_redis_client::url::Credentials;
use std::time::Duration;

/// The user of the members, of Sentinel and of commands. The app is the default user.
const ADMIN_USER: &str = "regrow";
/// Sentinel's name for the database.
const MONITORED_NAME: &str = "database";
const RESPONSE_TIME_MAX: Duration = Duration::from_secs(1);

async fn server_at(manager: &Manager, settings: &Settings, address: &str) -> Result<Connection, ManagerError> {
    let credentials =
        Credentials { user: Some(ADMIN_USER.to_owned()), password: Some(manager.credentials.superuser()) };
    let dialer = Dialer { credentials, timeout: RESPONSE_TIME_MAX, tls: None };
    Ok(dialer.connect(&Address::new(address, settings.ports().server)).await?)
}

fn sentinel_dialer(manager: &Manager) -> Dialer {
    let credentials = Credentials { user: None, password: Some(manager.credentials.failover()) };
    Dialer { credentials, timeout: RESPONSE_TIME_MAX, tls: None }
}

/// The address of the primary, as the Sentinel at `address` knows it.
async fn primary_known_at(manager: &Manager, settings: &Settings, address: &str) -> Result<String, ManagerError> {
    let sentinel = Address::new(address, settings.ports().failover);
    let mut connection = sentinel_dialer(manager).connect(&sentinel).await?;
    let request = Command::new("SENTINEL").args(["GET-PRIMARY-ADDR-BY-NAME", MONITORED_NAME]);
    let response = connection.call(&request).await?;
    let host = response.array().and_then(|parts| parts.first()?.text());
    host.map(str::to_owned).ok_or(ManagerError::NoPrimary)
}

fn member_at<'a>(settings: &'a Settings, address: &str) -> Option<&'a InstanceId> {
    settings.members.iter().find(|(_, known)| *known == address).map(|(member, _)| member)
}

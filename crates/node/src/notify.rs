//! Telling a reading program that its files have changed.

use crate::error::error;
use crate::exec::{self, Exec, Leftovers};
use crate::haproxy;
use crate::provider::Providers;
use regrow_model::InstanceId;
use regrow_model::action::Tell;
use regrow_model::observed::{WorldError, WorldErrorKind};
use std::time::Duration;

/// Tells; gives how, for people.
pub(crate) async fn tell(providers: &Providers, tell: &Tell, directory: &str) -> Result<String, WorldError> {
    match tell {
        Tell::Nobody => Ok("no program to notify".to_owned()),
        Tell::Signal { instances: to, signal, haproxy_socket, timeout } => {
            by_signal(providers, to, signal, haproxy_socket.as_deref(), *timeout).await
        }
        Tell::Command { command, timeout } => by_command(command, *timeout, directory).await,
        Tell::Haproxy { socket, commands } => {
            haproxy::tell(socket, commands).await?;
            Ok(by_socket(socket, commands))
        }
    }
}

/// For people: that HAProxy has taken these commands.
pub(crate) fn by_socket(socket: &str, commands: &[String]) -> String {
    format!("{} sent to HAProxy's socket {socket}", regrow_text::counted(commands.len(), "command"))
}

async fn by_signal(
    providers: &Providers,
    to: &[(InstanceId, u64)],
    name: &str,
    haproxy_socket: Option<&str>,
    timeout: Duration,
) -> Result<String, WorldError> {
    let signal = crate::signal::named(name)?;
    let mut told = Vec::with_capacity(to.len());
    for (instance, incarnation) in to {
        told.push(providers.reload(instance, *incarnation, signal, haproxy_socket, timeout).await?);
    }
    Ok(format!("signal {} to {}", name.trim_start_matches("SIG"), told.join(", ")))
}

async fn by_command(command: &[String], timeout: Duration, directory: &str) -> Result<String, WorldError> {
    let ran = exec::run(Exec { command, directory, environment: &[], timeout, leftovers: Leftovers::Leave }).await?;
    let shown = exec::shown(command);
    if ran.status.success() {
        return Ok(format!("command `{shown}`"));
    }
    Err(error(WorldErrorKind::Refused, format!("`{shown}` {}", ran.says())))
}

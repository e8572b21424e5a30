//! One run of a registered check. Unlike those of a spec, it can also warn.

use super::{Limits, protocol, request};
use crate::exec::{self, Exec, Leftovers};
use crate::{LocalNode, probe};
use regrow_http::tls::{self, Tls, Trust};
use regrow_model::registry::{Definition, Health, Probe, TlsHandshake};
use std::time::Duration;
use tokio::net::TcpStream;

/// Where scripts run, and where relative paths start.
const DIRECTORY: &str = "/";

/// Runs registered checks. They have limits of their own, so that slow ones delay no check of an instance.
#[derive(Debug)]
pub struct Prober {
    world: LocalNode,
    room: Limits,
}

impl Prober {
    /// One for a node.
    pub fn new(world: LocalNode) -> Prober {
        Prober { world, room: Limits::new() }
    }

    /// The result, and what the check said. `None` for the kinds that do not look at the world.
    pub async fn run(&self, definition: &Definition) -> Option<(Health, String)> {
        self.room.run(matches!(definition.probe, Probe::Script(_)), self.look(definition)).await
    }

    async fn look(&self, Definition { probe, timeout, .. }: &Definition) -> Option<(Health, String)> {
        let plain = |(passes, output)| (if passes { Health::Passing } else { Health::Critical }, output);
        Some(match probe {
            Probe::Ttl | Probe::Alias { .. } => return None,
            Probe::Tcp { host, port, tls: Some(tls) } => plain(handshake(host, *port, tls, timeout.0).await),
            Probe::Tcp { host, port, tls: None } => {
                plain(probe::check_tcp(&regrow_http::authority(host, *port), timeout.0).await)
            }
            Probe::Protocol { host, port, protocol } => {
                plain(protocol::look(protocol, host, *port, DIRECTORY, timeout.0).await)
            }
            Probe::Clock(limit) => plain(self.world.look_clock(limit.0)),
            Probe::Script(command) => script(command, timeout.0).await,
            Probe::Http(wanted) => match request::look(wanted, timeout.0).await {
                Ok((200..300, output)) => (Health::Passing, output),
                Ok((429, output)) => (Health::Warning, output),
                Ok((_, output)) | Err(output) => (Health::Critical, output),
            },
        })
    }
}

/// Exit codes are those of Nagios plugins.
async fn script(command: &[String], timeout: Duration) -> (Health, String) {
    match exec::run(Exec { command, directory: DIRECTORY, environment: &[], timeout, leftovers: Leftovers::Kill }).await
    {
        Ok(ran) if ran.status.success() => (Health::Passing, ran.output),
        Ok(ran) if ran.status.code() == Some(1) => (Health::Warning, ran.says()),
        Ok(ran) => (Health::Critical, ran.says()),
        // The error quotes the arguments, and those of such scripts often have a password.
        Err(error) => {
            (Health::Critical, error.text.replace(&exec::shown(command), command.first().map_or("", |it| it)))
        }
    }
}

async fn handshake(host: &str, port: u16, wanted: &TlsHandshake, timeout: Duration) -> (bool, String) {
    let settings =
        Tls { server_name: wanted.server_name.clone(), ..Tls::new(Trust::system_unless(wanted.skip_verify)) };
    let address = regrow_http::authority(host, port);
    let connect = async {
        let stream = TcpStream::connect(&address).await.map_err(|error| regrow_sys::error::reason(&error))?;
        tls::secure(stream, host, settings).await
    };
    match tokio::time::timeout(timeout, connect).await {
        Ok(Ok(_)) => (true, format!("{address} accepts TLS")),
        Ok(Err(why)) => (false, format!("{address}: {why}")),
        Err(_) => (false, format!("{address}: no TLS handshake within {timeout:?}")),
    }
}

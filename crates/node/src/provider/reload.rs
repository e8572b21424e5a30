//! Telling a program by a signal that its files have changed.

use super::Providers;
use crate::error::{error, io_error};
use crate::haproxy;
use crate::signal_handler::wait_for_handler;
use nix::sys::signal::Signal;
use regrow_model::observed::{WorldError, WorldErrorKind};
use regrow_model::{Handle, InstanceId};
use std::time::Duration;

impl Providers {
    /// Sends `signal` to an instance's process; gives what was told, for people. With `haproxy_socket` it waits until a new
    /// worker of HAProxy answers there, at most for `timeout`.
    pub(crate) async fn reload(
        &self,
        instance: &InstanceId,
        incarnation: u64,
        signal: Signal,
        haproxy_socket: Option<&str>,
        timeout: Duration,
    ) -> Result<String, WorldError> {
        let running = self.running(instance, incarnation);
        let running = running.map_err(|source| io_error(format!("cannot signal {instance}"), &source))?;
        let Some((handle, process)) = running.zip(running.and_then(Handle::process)) else {
            let text = format!("cannot signal {instance}: incarnation {incarnation} is not running here");
            return Err(error(WorldErrorKind::NotFound, text));
        };
        wait_for_handler(instance, process, signal).await?;
        let reload = match haproxy_socket {
            Some(socket) => Some(haproxy::Reload::of(socket, process, signal).await),
            None => None,
        };
        let pid = process.pid;
        let sent = match handle {
            Handle::Process(_) => crate::signal::send(process, signal)
                .map_err(|source| io_error(format!("cannot signal {instance} (pid {pid})"), &source))?,
            Handle::Docker(container) => self.containers.signal(container, signal.as_str()).await.map(|()| true)?,
        };
        if !sent {
            return Err(error(WorldErrorKind::NotFound, format!("cannot signal {instance}: pid {pid} has just ended")));
        }
        Ok(match reload {
            Some(reload) => {
                let worker = reload.done(timeout).await?;
                format!("{instance} ({handle}, new worker {worker} responds)")
            }
            None => format!("{instance} ({handle})"),
        })
    }
}

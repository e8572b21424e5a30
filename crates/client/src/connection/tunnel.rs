//! The Unix socket of an agent on another machine, through ssh.

use super::Connection;
use super::multiplexing::multiplexed;
use crate::exit::{Code, Failure};
use crate::ssh::Ssh;
use regrow_text::shell::quoted;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use tokio::io::AsyncReadExt;

/// The byte by which `regrow node proxy` says that it has reached the agent.
pub const PROXY_READY: u8 = b'+';

/// Runs `regrow node proxy` there, which connects its input and output to the socket.
#[derive(Debug)]
pub struct Tunnel {
    pub(super) ssh: Ssh,
    data: String,
    /// The folder of the context whose commands share their ssh connections.
    context: Option<PathBuf>,
    /// The last connection. A login takes long, and may ask for a password.
    kept: Mutex<Option<Connection>>,
}

impl Tunnel {
    pub(super) fn new(ssh: Ssh, data: &str) -> Tunnel {
        Tunnel { ssh, data: data.to_owned(), context: None, kept: Mutex::default() }
    }

    pub(super) fn shared_in(self, context: &Path) -> Tunnel {
        Tunnel { context: Some(context.to_owned()), ..self }
    }

    pub(super) async fn connect(&self) -> Result<Connection, Failure> {
        // The connection's task notices the end of the last response.
        tokio::task::yield_now().await;
        let kept = self.kept.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(connection) = kept.filter(|it| it.sender.is_ready()) {
            return Ok(connection);
        }
        let unreachable = |why: &dyn std::fmt::Display| {
            Failure::new(Code::Unreachable, format!("cannot reach the agent at ssh://{}: {why}", self.ssh.host))
        };
        let installed = "command -v regrow >/dev/null || { echo 'Regrow is not installed there' >&2; exit 1; }";
        let script = format!("{installed}; exec regrow node proxy --data {}", quoted(&self.data));
        let ssh = match &self.context {
            Some(context) => multiplexed(self.ssh.clone(), context).await,
            None => self.ssh.clone(),
        };
        let (remote, input, mut output) = ssh.start(&script).await.map_err(|error| unreachable(&error))?;
        if output.read_u8().await.ok() != Some(PROXY_READY) {
            drop((input, output));
            return Err(unreachable(&remote.finish().await.err().unwrap_or(Failure::failed("no answer"))));
        }
        tokio::spawn(remote.finish());
        Connection::open(tokio::io::join(output, input)).await.map_err(|error| unreachable(&error))
    }

    pub(super) fn keep(&self, connection: Connection) {
        *self.kept.lock().unwrap_or_else(PoisonError::into_inner) = Some(connection);
    }
}

//! The process that buffers bodies. It starts with the first route that needs it, and stops with HAProxy.

use crate::buffer::COMMAND;
use crate::client::haproxy::{Folder, open_files_max};
use regrow_agent::OWN_PROGRAM;
use regrow_agent::daemon::Daemon;
use regrow_model::process::Process;
use regrow_model::proxy::{BUFFER_FOLDER, BUFFER_LOG_NAME};
use regrow_model::spec::{Limits, Logs};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// It has nothing to finish when HAProxy has stopped.
const GRACE: Duration = Duration::from_secs(1);

pub(super) struct Buffer {
    folder: PathBuf,
    /// Opened when a route needs it, or did before.
    daemon: Option<Daemon>,
}

/// Why the buffer has not started.
#[derive(Debug, thiserror::Error)]
pub(super) enum BufferError {
    /// The records of its process cannot be opened.
    #[error("{0}")]
    Open(String),
    #[error("cannot create {}: {error}", path.display())]
    Create { path: PathBuf, error: io::Error },
    #[error("{0}")]
    Start(String),
}

impl Buffer {
    pub(super) fn new(data: &Path) -> Buffer {
        Buffer { folder: data.join(BUFFER_FOLDER), daemon: None }
    }

    /// Starts it unless it runs.
    pub(super) async fn start(&mut self, haproxy: &Folder) -> Result<(), BufferError> {
        let directory = self.folder.join("bodies");
        let daemon = self.open().await?;
        if daemon.process().is_some() {
            return Ok(());
        }
        std::fs::create_dir_all(&directory).map_err(|error| BufferError::Create { path: directory.clone(), error })?;
        tracing::debug!("starting the buffer of the proxy");
        let process = Process {
            command: vec![OWN_PROGRAM.to_owned(), COMMAND.to_owned(), haproxy.path().display().to_string()],
            directory: directory.display().to_string(),
            environment: Default::default(),
            secrets: Default::default(),
            user: None,
            sandbox: None,
            binds_low_ports: false,
            connectivity: Default::default(),
            limits: Limits { open_files: Some(open_files_max()), ..Limits::default() },
            logs: (&Logs::default()).into(),
            data: Vec::new(),
        };
        daemon.start(process).await.map_err(BufferError::Start)
    }

    /// Also stops one that an earlier agent has started.
    pub(super) async fn stop(&mut self) {
        if self.folder.exists()
            && let Ok(daemon) = self.open().await
        {
            daemon.stop("TERM", GRACE).await;
        }
    }

    /// Waits until it has exited, and says how.
    pub(super) async fn exited(&mut self) -> String {
        let Some(daemon) = &mut self.daemon else { return std::future::pending().await };
        format!("the proxy's buffer {}; see `regrow logs {BUFFER_LOG_NAME}`", daemon.exited().await)
    }

    async fn open(&mut self) -> Result<&mut Daemon, BufferError> {
        let daemon = match self.daemon.take() {
            Some(daemon) => daemon,
            None => Daemon::open(&self.folder, BUFFER_LOG_NAME).await.map_err(BufferError::Open)?,
        };
        Ok(self.daemon.insert(daemon))
    }
}

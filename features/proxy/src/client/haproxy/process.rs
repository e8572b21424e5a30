//! HAProxy's master process.

use super::{Folder, MAIN_FILE};
use crate::decide::config::MASTER_SOCKET;
use regrow_agent::daemon::Daemon;
use regrow_model::observed::WorldError;
use regrow_model::process::Process;
use regrow_model::proxy::{FOLDER, LOG_NAME};
use regrow_model::spec::{Limits, Logs};
use regrow_node::replaced::{self, Replacement};
use rustix::process::{Resource, getrlimit};
use std::path::Path;
use std::time::Duration;

/// HAProxy takes half as many connections as it may open files, and reserves memory for each in every worker.
const OPEN_FILES_MAX: u64 = 200_000;
/// Each request touches several buffers of 16 KiB. On huge pages, they miss the processor's address cache less often.
const HUGE_PAGES: &str = "glibc.malloc.hugetlb=1:glibc.malloc.top_pad=4194304";
/// Longest start or reload.
const LOAD_MAX: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(10);

pub(crate) struct Master(Daemon);

/// Why the master does not run, or does not have the new configuration.
#[derive(Debug, thiserror::Error)]
pub(crate) enum MasterError {
    /// The records of its process cannot be opened.
    #[error("{0}")]
    Open(String),
    #[error("{0}")]
    Start(String),
    /// The old worker may still serve.
    #[error(transparent)]
    Reload(WorldError),
    #[error("HAProxy does not answer; see `regrow logs {LOG_NAME}`")]
    Timeout,
    /// `status`: its exit code or signal, in words. `alert`: the first reason in its output.
    #[error("HAProxy {status}{}; see `regrow logs {LOG_NAME}`", after_colon(alert.as_deref()))]
    Exited { status: String, alert: Option<String> },
}

impl Master {
    /// Whether this data folder has ever had one.
    pub(crate) fn may_exist(data: &Path) -> bool {
        data.join(FOLDER).exists()
    }

    /// Takes over the one that runs, if any.
    pub(crate) async fn open(data: &Path) -> Result<Master, MasterError> {
        Daemon::open(&data.join(FOLDER), LOG_NAME).await.map(Master).map_err(MasterError::Open)
    }

    pub(crate) fn runs(&self) -> bool {
        self.0.process().is_some()
    }

    /// The updates of its program and libraries, which the next reload loads: the master executes its file again.
    pub(crate) fn updates(&self) -> Vec<Replacement> {
        self.0.process().map(replaced::of).unwrap_or_default()
    }

    /// Starts it or reloads it, and waits until the new worker answers.
    pub(crate) async fn load(&mut self, folder: &Folder) -> Result<(), MasterError> {
        let sockets = folder.sockets();
        let running = self.0.process();
        if running.is_none() {
            self.start(folder).await?;
        }
        let loaded = async {
            if let Some(master) = running {
                regrow_node::haproxy::reload(&sockets.admin, master, LOAD_MAX).await.map_err(MasterError::Reload)?;
            }
            while sockets.worker().await.is_err() {
                tokio::time::sleep(POLL).await;
            }
            Ok(())
        };
        tokio::select! {
            result = tokio::time::timeout(LOAD_MAX, loaded) => result.unwrap_or(Err(MasterError::Timeout)),
            error = self.exited() => Err(error),
        }
    }

    /// Waits until it has ended, and says how.
    pub(crate) async fn exited(&mut self) -> MasterError {
        let exit = self.0.exited().await;
        let alert = super::alert(&exit.tail).map(str::to_owned);
        MasterError::Exited { status: exit.to_string(), alert }
    }

    /// Closes the listeners, and gives open connections `grace`.
    pub(crate) async fn stop(&mut self, grace: Duration) {
        self.0.stop("USR1", grace).await;
    }

    async fn start(&mut self, folder: &Folder) -> Result<(), MasterError> {
        let socket = format!("unix@{MASTER_SOCKET},mode,600");
        let process = Process {
            command: ["haproxy", "-W", "-db", "-S", &socket, "-f", MAIN_FILE].map(str::to_owned).into(),
            directory: folder.path.display().to_string(),
            environment: [("GLIBC_TUNABLES".to_owned(), HUGE_PAGES.to_owned())].into(),
            secrets: Default::default(),
            user: folder.owner.map(|(user, _)| user.to_string()),
            sandbox: None,
            binds_low_ports: true,
            connectivity: Default::default(),
            limits: Limits { open_files: Some(open_files_max()), ..Limits::default() },
            logs: (&Logs::default()).into(),
            data: Vec::new(),
        };
        self.0.start(process).await.map_err(MasterError::Start)
    }
}

/// The limit for each process of the proxy.
pub(crate) fn open_files_max() -> u64 {
    getrlimit(Resource::Nofile).maximum.map_or(OPEN_FILES_MAX, |most| most.min(OPEN_FILES_MAX))
}

fn after_colon(alert: Option<&str>) -> String {
    alert.map(|alert| format!(": {alert}")).unwrap_or_default()
}

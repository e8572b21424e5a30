//! HAProxy's master process. It runs under a shim, as instances do, and so outlives the agent.

use super::{Folder, MAIN_FILE};
use crate::decide::config::MASTER_SOCKET;
use regrow_model::process::{Process, ProcessId};
use regrow_model::proxy::{FOLDER, LOG_NAME};
use regrow_model::spec::{Limits, Logs};
use regrow_model::{Action, Handle, InstanceId, Name, Observation, Outcome, Workload};
use regrow_node::{LocalNode, ShimCommand};
use rustix::process::{Resource, getrlimit};
use std::path::Path;
use std::time::Duration;
use tokio::sync::mpsc;

/// HAProxy takes half as many connections as it may open files, and reserves memory for each in every worker.
const OPEN_FILES_MAX: u64 = 200_000;
/// Each request touches several buffers of 16 KiB. On huge pages, they miss the processor's address cache less often.
const HUGE_PAGES: &str = "glibc.malloc.hugetlb=1:glibc.malloc.top_pad=4194304";
/// Longest start or reload.
const LOAD_MAX: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(10);

pub(crate) struct Master {
    world: LocalNode,
    seen: mpsc::Receiver<Observation>,
    incarnation: u64,
    process: Option<ProcessId>,
}

impl Master {
    /// Whether this data folder has ever had one.
    pub(crate) fn may_exist(data: &Path) -> bool {
        data.join(FOLDER).exists()
    }

    /// Takes over the one that runs, if any.
    pub(crate) async fn open(data: &Path) -> Result<Master, String> {
        let (sender, seen) = mpsc::channel(16);
        let shim = ShimCommand { program: regrow_agent::OWN_PROGRAM.into(), arguments: vec!["shim".into()] };
        let world =
            LocalNode::open(&data.join(FOLDER), shim, Default::default(), sender).map_err(|error| error.text)?;
        let found = world.adopt().await.map_err(|error| error.text)?.pop();
        let (incarnation, process) =
            found.map_or((0, None), |it| (it.incarnation, it.handle.and_then(Handle::process)));
        Ok(Master { world, seen, incarnation, process })
    }

    pub(crate) fn runs(&self) -> bool {
        self.process.is_some()
    }

    /// Starts it or reloads it, and waits until the new worker answers.
    pub(crate) async fn load(&mut self, folder: &Folder) -> Result<(), String> {
        let sockets = folder.sockets();
        let running = self.process;
        if running.is_none() {
            self.start(folder).await?;
        }
        let loaded = async {
            if let Some(master) = running {
                regrow_node::haproxy::reload(&sockets.admin, master, LOAD_MAX).await.map_err(|error| error.text)?;
            }
            while sockets.worker().await.is_err() {
                tokio::time::sleep(POLL).await;
            }
            Ok(())
        };
        tokio::select! {
            result = tokio::time::timeout(LOAD_MAX, loaded) => {
                result.unwrap_or_else(|_| Err(format!("HAProxy does not answer; see `regrow logs {LOG_NAME}`")))
            }
            why = self.exited() => Err(why),
        }
    }

    /// Waits until it has ended, and says how.
    pub(crate) async fn exited(&mut self) -> String {
        while let Some(observation) = self.seen.recv().await {
            if let Observation::Exited { incarnation, exit, .. } = observation
                && incarnation == self.incarnation
                && self.process.take().is_some()
            {
                let why = super::alert(&exit.tail).map(|why| format!(": {why}")).unwrap_or_default();
                return format!("HAProxy {exit}{why}; see `regrow logs {LOG_NAME}`");
            }
        }
        std::future::pending().await
    }

    /// Closes the listeners, and gives open connections `grace`.
    pub(crate) async fn stop(&mut self, grace: Duration) {
        let stop =
            Action::Stop { instance: instance(), incarnation: self.incarnation, signal: "USR1".to_owned(), grace };
        if self.runs() {
            match self.world.act(&stop).await {
                Outcome::Failed { error, .. } => tracing::error!("cannot stop HAProxy: {error}"),
                _ => self.process = None,
            }
        }
    }

    async fn start(&mut self, folder: &Folder) -> Result<(), String> {
        let open_files = getrlimit(Resource::Nofile).maximum.map_or(OPEN_FILES_MAX, |most| most.min(OPEN_FILES_MAX));
        let socket = format!("unix@{MASTER_SOCKET},mode,600");
        let process = Process {
            command: ["haproxy", "-W", "-db", "-S", &socket, "-f", MAIN_FILE].map(str::to_owned).into(),
            directory: folder.path.display().to_string(),
            environment: [("GLIBC_TUNABLES".to_owned(), HUGE_PAGES.to_owned())].into(),
            secrets: Default::default(),
            user: folder.owner.map(|(user, _)| user.to_string()),
            binds_low_ports: true,
            limits: Limits { open_files: Some(open_files), ..Limits::default() },
            logs: (&Logs::default()).into(),
            data: Vec::new(),
            data_is_new: false,
        };
        self.incarnation += 1;
        let workload = Box::new(Workload::Process(process));
        let start = Action::Start { instance: instance(), incarnation: self.incarnation, workload, listen: None };
        match self.world.act(&start).await {
            Outcome::Started { handle, .. } => self.process = handle.process(),
            Outcome::Failed { error, .. } => return Err(error.text),
            other => return Err(format!("unexpected outcome of a start: {other:?}")),
        }
        Ok(())
    }
}

fn instance() -> InstanceId {
    InstanceId { group: Name::new(LOG_NAME).expect("a name"), slot: 0 }
}

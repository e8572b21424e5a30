//! A program that a feature runs for itself, such as HAProxy. It runs under a shim, as instances do, and so outlives the agent.

use regrow_model::process::{Exit, Process, ProcessId};
use regrow_model::{Action, Handle, InstanceId, Name, Observation, Outcome, Workload};
use regrow_node::{LocalNode, ShimCommand};
use std::path::Path;
use std::time::Duration;
use tokio::sync::mpsc;

/// See the module.
pub struct Daemon {
    world: LocalNode,
    seen: mpsc::Receiver<Observation>,
    instance: InstanceId,
    incarnation: u64,
    process: Option<ProcessId>,
}

impl Daemon {
    /// Takes over the one that runs, if any. `folder`: for its records and its output, which is kept as that of a group `name`.
    pub async fn open(folder: &Path, name: &str) -> Result<Daemon, String> {
        let (sender, seen) = mpsc::channel(16);
        let shim = ShimCommand { program: crate::OWN_PROGRAM.into(), arguments: vec!["shim".into()] };
        let world = LocalNode::open(folder, shim, Default::default(), sender).map_err(|error| error.text)?;
        let found = world.adopt().await.map_err(|error| error.text)?.pop();
        let (incarnation, process) =
            found.map_or((0, None), |it| (it.incarnation, it.handle.and_then(Handle::process)));
        let instance = InstanceId { group: Name::new(name).map_err(|error| error.to_string())?, slot: 0 };
        Ok(Daemon { world, seen, instance, incarnation, process })
    }

    /// Its process, while it runs.
    pub fn process(&self) -> Option<ProcessId> {
        self.process
    }

    /// Starts it.
    pub async fn start(&mut self, process: Process) -> Result<(), String> {
        self.incarnation += 1;
        let (instance, workload) = (self.instance.clone(), Box::new(Workload::Process(process)));
        match self
            .world
            .act(&Action::Start {
                instance,
                incarnation: self.incarnation,
                workload,
                listen: None,
                closed_port: None,
                data: None,
                at_most_once: false,
            })
            .await
        {
            Outcome::Started { handle, .. } => self.process = handle.process(),
            Outcome::Failed { error, .. } => return Err(error.text),
            other => return Err(format!("unexpected outcome of a start: {other:?}")),
        }
        Ok(())
    }

    /// Waits until it has ended by itself.
    pub async fn exited(&mut self) -> Exit {
        while let Some(observation) = self.seen.recv().await {
            if let Observation::Exited { incarnation, exit, .. } = observation
                && incarnation == self.incarnation
                && self.process.take().is_some()
            {
                return exit;
            }
        }
        std::future::pending().await
    }

    /// Sends it a signal, and kills it after `grace`.
    pub async fn stop(&mut self, signal: &str, grace: Duration) {
        let (instance, signal) = (self.instance.clone(), signal.to_owned());
        if self.process.is_some() {
            match self.world.act(&Action::Stop { instance, incarnation: self.incarnation, signal, grace }).await {
                Outcome::Failed { error, .. } => tracing::error!("{error}"),
                _ => self.process = None,
            }
        }
    }
}

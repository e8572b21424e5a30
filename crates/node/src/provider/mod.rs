//! The providers that run instances: a folder for each, and the one place that chooses between them.

pub(crate) mod docker;
pub mod process;
mod reload;

use crate::data::LocalData;
use crate::error::{error, failed, io_error};
use crate::links::Links;
use crate::secrets::{self, MemoryFolder, SecretReader};
pub use crate::shim::command::ShimCommand;
use crate::usage;
use docker::Containers;
use process::Instances;
use regrow_control::status::usage::InstanceUsage;
use regrow_model::data::DataCheck;
use regrow_model::observed::WorldError;
use regrow_model::{Found, Handle, InstanceId, Observation, Outcome, Workload};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// The instances of one node, whatever runs them.
#[derive(Debug)]
pub(crate) struct Providers {
    pub(crate) processes: Instances,
    /// Shared with the checks that look inside.
    pub(crate) containers: Arc<Containers>,
    pub(crate) secrets: SecretReader,
    pub(crate) memory: MemoryFolder,
    pub(crate) links: Links,
}

impl Providers {
    pub(crate) fn new(
        data: PathBuf,
        shim: ShimCommand,
        secrets: SecretReader,
        seen: mpsc::Sender<Observation>,
    ) -> Providers {
        let containers = Arc::new(Containers::new(data.clone(), secrets.clone(), seen.clone()));
        Providers {
            memory: MemoryFolder::of(&data),
            processes: Instances::new(data, shim, seen),
            containers,
            secrets,
            links: Links::default(),
        }
    }

    /// Finds every instance that an earlier agent has started, and watches those that run.
    ///
    /// Errors: a provider cannot say what it runs, so nothing is said of any.
    pub(crate) async fn adopt(&self) -> Result<Vec<Found>, WorldError> {
        // Every provider is asked.
        let Providers { processes, containers, secrets: _, memory: _, links: _ } = self;
        let mut found = processes.adopt().await?;
        found.extend(containers.adopt().await?);
        // A slot whose group has changed its provider is found twice. What runs comes first.
        found.sort_by_key(|found| (found.instance.clone(), found.handle.is_none()));
        Ok(found)
    }

    /// Starts an instance, or finds it running already in this incarnation.
    pub(crate) async fn start(
        &self,
        instance: &InstanceId,
        incarnation: u64,
        workload: &Workload,
        listen: Option<&(String, u16)>,
        closed_port: Option<u16>,
        data: Option<&DataCheck>,
    ) -> Outcome {
        let (mut workload, id, reader, memory) =
            (workload.clone(), instance.clone(), self.secrets.clone(), self.memory.clone());
        let cannot = |why: WorldError| failed(None, error(why.kind, format!("cannot start {instance}: {why}")));
        // Its assignment keeps its rules in the firewall, so the lease can end at once.
        if let Err(why) = self.links.open_for_instance(&instance.group, &mut workload).await
            && !matches!(self.running(instance, incarnation), Ok(Some(_)))
        {
            return cannot(why);
        }
        if let Some(port) = closed_port
            && let Err(why) = self.links.firewall.wait_until_closed(port).await
            && !matches!(self.running(instance, incarnation), Ok(Some(_)))
        {
            return cannot(why);
        }
        if let Some(check) = data
            && let Err(refusal) = self.data().verify(check).await
            && !matches!(self.running(instance, incarnation), Ok(Some(_)))
        {
            return failed(None, refusal);
        }
        let filled = crate::blocking(move || {
            secrets::remove_files(&memory, |other, older| *other == id && older < incarnation);
            secrets::fill_workload(&mut workload, &secrets::folder_of(&id, incarnation), &reader, &memory)
                .map(|values| (workload, values))
        });
        let (workload, values) = match filled.await.flatten() {
            Ok(filled) => filled,
            Err(why) => return cannot(why),
        };
        match &workload {
            Workload::Process(process) => self.processes.start(instance, incarnation, process, &values, listen).await,
            Workload::Docker(container) => self.containers.start(instance, incarnation, container, listen).await,
        }
    }

    /// Whether an incarnation still runs, or how it has ended. `None`: it was never started.
    pub(crate) async fn earlier_start(
        &self,
        instance: &InstanceId,
        incarnation: u64,
        workload: &Workload,
    ) -> Option<Outcome> {
        let found = match workload {
            Workload::Process(_) => self.processes.earlier_start(instance, incarnation).await,
            Workload::Docker(_) => self.containers.earlier_start(instance, incarnation).await,
        };
        let unreadable =
            |source| failed(None, io_error(format!("cannot find out whether {instance} has run"), &source));
        found.unwrap_or_else(|source| Some(unreadable(source)))
    }

    /// Stops an incarnation, or finds it gone.
    pub(crate) async fn stop(&self, instance: &InstanceId, incarnation: u64, signal: &str, grace: Duration) -> Outcome {
        let outcome = match self.running(instance, incarnation) {
            Ok(Some(Handle::Docker(_))) => self.containers.stop(instance, incarnation, signal, grace).await,
            // Where nothing runs as far as anybody knows, the provider finds out what is left.
            Ok(None) if self.containers.had(instance, incarnation) => {
                self.containers.stop(instance, incarnation, signal, grace).await
            }
            Ok(Some(Handle::Process(_)) | None) | Err(_) => {
                self.processes.stop(instance, incarnation, signal, grace).await
            }
        };
        if matches!(outcome, Outcome::Stopped { .. }) {
            secrets::remove_files(&self.memory, |other, number| other == instance && number <= incarnation);
        }
        outcome
    }

    pub(crate) fn data(&self) -> LocalData<'_> {
        LocalData { providers: self }
    }

    /// The handle that identifies an incarnation, if it runs.
    fn running(&self, instance: &InstanceId, incarnation: u64) -> io::Result<Option<Handle>> {
        let Providers { processes, containers, secrets: _, memory: _, links: _ } = self;
        match processes.process(instance, incarnation)? {
            Some(process) => Ok(Some(Handle::Process(process))),
            None => Ok(containers.container(instance, incarnation).map(Handle::Docker)),
        }
    }

    /// The resource usage of the running instances; see [`usage::instances`].
    pub(crate) async fn usage(&self) -> io::Result<Vec<InstanceUsage>> {
        let mut above = self.processes.shims();
        above.extend(self.containers.shims());
        usage::instances(above).await
    }

    /// The folder that holds an instance's output.
    pub(crate) fn logs(&self, instance: &InstanceId) -> PathBuf {
        self.processes.folder(instance).logs()
    }
}

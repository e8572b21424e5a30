//! Keeps this node's embedded store under the cluster's master key, and reports whether the node has that key.
//!
//! A running agent remembers its keys. Without the report, a lost key file would be noticed only at the next restart.

use super::{Keychain, submit};
use crate::Agent;
use crate::background::{Task, Ticker};
use crate::store_location::HostedStore;
use regrow_encryption::{EncryptedDisk, MasterKeySource};
use regrow_model::secret::{Keyring, NodeKeys};
use regrow_scheduler::secret::Request;
use std::io;
use std::time::{Duration, Instant};

/// Time between two readings of the source. A command that worked waits longer, since it may ask a paid service.
const INTERVAL: Duration = Duration::from_secs(5);
const COMMAND_INTERVAL: Duration = Duration::from_secs(3_600);

pub(crate) fn task(agent: &Agent, hosted: &HostedStore) -> Task {
    Task::new("master-key", (agent.clone(), hosted.clone()), run).every(INTERVAL)
}

async fn run((agent, hosted): (Agent, HostedStore), mut ticker: Ticker) {
    let keychain = agent.keychain();
    let is_command = matches!(keychain.masters.source(), MasterKeySource::Command(_));
    let (mut changes, mut done, mut due) = (keychain.records.subscribe(), None, Instant::now());
    changes.mark_changed();
    loop {
        tokio::select! {
            () = ticker.tick() => {}
            _ = changes.changed() => {}
        }
        let records = changes.borrow_and_update().clone();
        let Some(keyring) = records.keyring.as_deref().cloned() else { continue };
        let own =
            agent.inspect(|it| (it.node().clone(), it.view().node_keys.get(it.node()).map(|keys| keys.value.clone())));
        let Ok((node, known)) = own.await else { return };
        let (disk, encrypts) = (hosted.disk(), records.encrypts_store);
        let inputs = Some((keyring.clone(), encrypts, disk.is_some()));
        if known.is_some() && inputs == done && Instant::now() < due {
            continue;
        }
        let Ok(report) = keychain.blocking(move |it| Ok(report(it, &keyring, disk.as_deref(), encrypts))).await else {
            return;
        };
        due = Instant::now() + if is_command && report.error.is_none() { COMMAND_INTERVAL } else { INTERVAL };
        done = inputs;
        ticker.report(&report.error.as_ref().map_or(Ok(()), Err));
        if known.as_deref() != Some(&report) {
            report.error.iter().for_each(|error| tracing::warn!("{error}"));
            if submit(&agent, Request::Report(node, report)).await.is_err() {
                done = None;
            }
        }
    }
}

fn report(keychain: &Keychain, keyring: &Keyring, disk: Option<&EncryptedDisk>, encrypts: bool) -> NodeKeys {
    let (id, mut first) = (keyring.master.as_str(), None);
    let result = keychain.masters.read().and_then(|keys| {
        first = keys.first().map(|key| key.id());
        let missing =
            || io::Error::other(format!("the cluster's master key {id} is not in {}", keychain.masters.source()));
        let master = keys.iter().find(|key| key.id() == id).ok_or_else(missing)?;
        let Some(disk) = disk.filter(|disk| !disk.is_under(encrypts.then_some(id))) else { return Ok(()) };
        disk.convert(encrypts.then_some(master))
            .map_err(|error| io::Error::other(format!("cannot rewrite the store: {error}")))
    });
    NodeKeys {
        first,
        ready_for: result.is_ok().then(|| id.to_owned()),
        store_encrypted: disk.is_some_and(|disk| disk.is_under(Some(id))),
        error: result.err().map(|error| error.to_string()),
        rereads: keyring.rereads,
    }
}

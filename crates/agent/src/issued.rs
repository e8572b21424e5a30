//! Keeps `keys/issued/` the same on all nodes with the authority's key, so that each can revoke what another has issued.
//!
//! The store has each certificate under its serial number, as PEM in a JSON string. A node takes only what its authority
//! has signed.

use crate::Agent;
use crate::background::{Task, Ticker};
use crate::json_key::{put, read_all};
use regrow_client::keys::renewal::LATE_SECONDS_MAX;
use regrow_client::keys::{self, CA, CA_KEY, CertificateInfo, Folder, NODE, certificate_info, certificates, pem};
use regrow_store::{DeleteRangeRequest, Store, WatchRequest};
use std::collections::BTreeSet;
use std::path::Path;

const PREFIX: &str = "/regrow/access/issued/";

pub(crate) fn task(agent: &Agent) -> Task {
    Task::new("issued-certificates", agent.clone(), run)
}

async fn run(agent: Agent, mut ticker: Ticker) {
    loop {
        let result = follow(&*agent.store, &Folder::of(&agent.data), &mut ticker).await;
        if let Some(why) = ticker.report(&result) {
            tracing::warn!("cannot share the list of issued certificates: {why}");
        }
        ticker.tick().await;
    }
}

/// Exchanges the certificates, and waits until the folder or the store changes.
async fn follow(store: &dyn Store, folder: &Folder, ticker: &mut Ticker) -> Result<(), String> {
    let stamp = || (folder.path(CA_KEY).exists(), folder.stamp(), folder.last_issued());
    let (before, mut watch) = (stamp(), None);
    if before.0 {
        watch = Some(store.watch(WatchRequest::prefix(PREFIX)).await.map_err(|error| error.to_string())?);
        exchange(store, folder).await?;
    } else {
        // The node that has issued it may have failed right after that.
        publish(store, &folder.path(NODE)).await?;
    }
    ticker.report(&Ok::<_, String>(()));
    while stamp() == before {
        tokio::select! {
            Some(_) = async { Some(watch.as_mut()?.next().await) } => break,
            () = ticker.tick() => {}
        }
    }
    Ok(())
}

/// Gives the folder and the store the certificates of both.
pub async fn exchange(store: &dyn Store, folder: &Folder) -> Result<(), String> {
    let stored = fetch(store, folder).await?;
    for file in folder.issued().into_iter().filter(|file| !stored.contains(&serial_of(file))) {
        publish(store, &file).await?;
    }
    if folder.certificate(NODE).is_ok_and(|(_, own)| !stored.contains(&own.serial)) {
        publish(store, &folder.path(NODE)).await?;
    }
    keys::revocation::revoke_successors(folder).map_err(|failure| failure.to_string())
}

/// Saves the certificates that the folder lacks. Returns the serial numbers in the store.
pub async fn fetch(store: &dyn Store, folder: &Folder) -> Result<BTreeSet<String>, String> {
    let stored = read_all::<String>(store, PREFIX).await.map_err(|error| error.to_string())?;
    let authorities = certificates(&folder.path(CA)).map_err(|failure| failure.to_string())?;
    let known: BTreeSet<String> = folder.issued().iter().map(|file| serial_of(file)).collect();
    for (serial, text) in &stored {
        let Some(der) = keys::parse_certificates(text).pop() else { continue };
        let Ok(info) = certificate_info(&der) else { continue };
        if is_obsolete(&info) {
            let key = DeleteRangeRequest::key(format!("{PREFIX}{serial}"));
            store.delete_range(key).await.map_err(|error| error.to_string())?;
        } else if !known.contains(&info.serial) && authorities.iter().any(|it| keys::has_signed(it, &der)) {
            folder.keep(&info.serial, &pem("CERTIFICATE", &der)).map_err(|failure| failure.to_string())?;
        }
    }
    Ok(stored.into_iter().map(|(serial, _)| serial).collect())
}

/// Revokes the certificates of all nodes in a restored store, and forgets them. New machines can then take their names
/// without an expulsion, which would also end the tokens that were made on them.
pub async fn retire_nodes(store: &dyn Store, folder: &Folder) -> Result<(), String> {
    let stored = read_all::<String>(store, PREFIX).await.map_err(|error| error.to_string())?;
    let mut serials = Vec::new();
    for (serial, text) in stored {
        let info = keys::parse_certificates(&text).pop().and_then(|der| certificate_info(&der).ok());
        let Some(info) = info.filter(CertificateInfo::is_of_node) else { continue };
        serials.push(info.raw_serial);
        let key = DeleteRangeRequest::key(format!("{PREFIX}{serial}"));
        store.delete_range(key).await.map_err(|error| error.to_string())?;
    }
    keys::revocation::extend(folder, serials, 0).map_err(|failure| failure.to_string())
}

/// A file that cannot be read holds up no other.
async fn publish(store: &dyn Store, file: &Path) -> Result<(), String> {
    let Some(der) = certificates(file).ok().and_then(|all| all.into_iter().next()) else { return Ok(()) };
    let Some(info) = certificate_info(&der).ok().filter(|info| !is_obsolete(info)) else { return Ok(()) };
    let key = format!("{PREFIX}{}", info.serial);
    let found = store.range(regrow_store::RangeRequest::key(key.clone())).await.map_err(|error| error.to_string())?;
    if found.kvs.is_empty() {
        store.put(put(key, &pem("CERTIFICATE", &der))).await.map_err(|error| error.to_string())?;
    }
    Ok(())
}

/// Whether it can be neither used nor renewed.
fn is_obsolete(info: &CertificateInfo) -> bool {
    keys::now() > info.until + LATE_SECONDS_MAX
}

fn serial_of(file: &Path) -> String {
    file.file_stem().unwrap_or_default().to_string_lossy().into_owned()
}

//! Keeps the files up to date by which the databases on this node reach the store.

use crate::store_access::{ACCESS_FILE, AUTHORITY_FILE, StoreAccess};
use regrow_agent::{Agent, Ticker};
use regrow_client::keys;
use regrow_model::sandbox::AppSandbox;
use regrow_model::{Name, View};
use regrow_sys::file::{self, if_exists};
use std::collections::BTreeSet;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// A new certificate authority is noticed only by this period.
const PERIOD: Duration = Duration::from_secs(10);

/// `own_urls`: those of this node's etcd API, also if only this machine reaches it.
pub(crate) async fn run((agent, own_urls): (Agent, Vec<String>), mut ticker: Ticker) {
    loop {
        let result = round(&agent, &own_urls).await;
        if let Some(error) = ticker.report(&result) {
            tracing::warn!("cannot give the databases the addresses of the store: {error}");
        }
        super::next_round(&agent, &mut ticker, PERIOD, |view, node| sandboxes(view, node).next().is_some()).await;
    }
}

async fn round(agent: &Agent, own_urls: &[String]) -> io::Result<()> {
    let found = agent.inspect(|reconciler| {
        let view = reconciler.view();
        let folders = BTreeSet::from_iter(sandboxes(view, reconciler.node()).map(AppSandbox::store_access_folder));
        (folders, Vec::from_iter(view.control_nodes().filter_map(|(_, node)| node.etcd.first().cloned())))
    });
    let (folders, urls) = found.await.map_err(io::Error::other)?;
    if folders.is_empty() {
        return Ok(());
    }
    let access = StoreAccess { urls: if urls.is_empty() { own_urls.to_vec() } else { urls } };
    let authority = keys::Folder::of(&agent.data).path(keys::CA);
    let written = regrow_node::blocking(move || {
        folders.iter().try_for_each(|folder| write(&PathBuf::from(folder), &access, &authority))
    });
    written.await.map_err(io::Error::other)?
}

fn sandboxes<'a>(view: &'a View, node: &'a Name) -> impl Iterator<Item = &'a AppSandbox> {
    let of_instances = view.assignments.on(node).filter_map(|(_, assignment)| assignment.value.workload.sandbox());
    of_instances.map(|sandbox| &sandbox.app).filter(|sandbox| sandbox.is_managed)
}

fn write(folder: &Path, access: &StoreAccess, authority: &Path) -> io::Result<()> {
    // The sandbox's launcher creates it.
    if !folder.exists() {
        return Ok(());
    }
    if let Some(certificates) = if_exists(fs::read(authority))? {
        replace_if_changed(&folder.join(AUTHORITY_FILE), &certificates)?;
    }
    replace_if_changed(&folder.join(ACCESS_FILE), &serde_json::to_vec(access)?)
}

/// Any user may read the file, whatever the agent's umask is.
fn replace_if_changed(path: &Path, content: &[u8]) -> io::Result<()> {
    if if_exists(fs::read(path))?.as_deref() == Some(content) {
        return Ok(());
    }
    file::replace_with(path, |file| {
        io::Write::write_all(file, content)?;
        file.set_permissions(Permissions::from_mode(0o644))
    })
}

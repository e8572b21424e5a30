//! Connects a command to the store through its etcd API, for hosted and external stores alike.

use crate::credentials::{Access, Endpoints, data_folder};
use crate::exit::{Code, Failure};
use crate::target::Target;
use clap::Args;
use regrow_store::{Error, Remote};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

/// The store that a command uses.
#[derive(Args, Clone, Debug)]
pub struct StoreTarget {
    /// URLs of the store, as https://IP:PORT[,…]. Default: the store of the agent whose data folder is used
    #[arg(long, env = "REGROW_STORE", value_name = "URL[,URL]")]
    pub store: Option<Endpoints>,
    /// The credentials for the store.
    #[command(flatten)]
    pub access: Access,
}

impl StoreTarget {
    /// Connects to the store of the target's context, through its agents; else as [`StoreTarget::open`].
    pub fn open_for(&self, target: &Target, command: &str) -> Result<Remote, Failure> {
        if self.store.is_none() {
            if let Some(context) = target.context()? {
                let urls: Vec<String> = context.routes.agents.values().filter_map(|urls| urls.etcd.clone()).collect();
                if !urls.is_empty() {
                    return context.access(&self.access).open(&Endpoints(urls), "--context");
                }
            }
            target.require_node(command)?;
        }
        self.open(target.data.as_deref())
    }

    /// The same for a command that writes: it names the cluster of a context.
    pub fn open_to_change(&self, target: &Target, command: &str) -> Result<Remote, Failure> {
        if self.store.is_none() {
            target.context()?.iter().for_each(crate::context::Context::announce);
        }
        self.open_for(target, command)
    }

    /// Connects to the store: `--store`, else the one in the agent's `doors.json`.
    pub fn open(&self, data: Option<&Path>) -> Result<Remote, Failure> {
        let data = data_folder(data, false);
        let endpoints = match &self.store {
            Some(endpoints) => endpoints.clone(),
            None => told(&data)?,
        };
        self.access.clone().or_of(&data).open(&endpoints, "--store")
    }
}

/// The URLs of the store, from `doors.json` in the agent's data folder.
fn told(data: &Path) -> Result<Endpoints, Failure> {
    let path: PathBuf = data.join("doors.json");
    let missing = |why: &str| {
        let hint = "start an agent with `regrow up` or `regrow agent`, or give the store with --store or --data";
        Failure::new(Code::Unreachable, format!("cannot find the store: {why}")).with_hint(hint)
    };
    let text = std::fs::read(&path).map_err(|error| missing(&format!("cannot read {}: {error}", path.display())))?;
    let doors: serde_json::Value =
        serde_json::from_slice(&text).map_err(|error| missing(&format!("{}: {error}", path.display())))?;
    if let Some(door) = doors["etcd"].as_str() {
        let scheme = if doors["tls"] == true { "https" } else { "http" };
        return Ok(Endpoints(vec![format!("{scheme}://{}", near(door))]));
    }
    let elsewhere = doors["store"].as_array().map(|all| all.iter().filter_map(|url| url.as_str()));
    match elsewhere {
        Some(urls) => Ok(Endpoints(urls.map(str::to_owned).collect())),
        None => Err(missing(&format!("the agent of {} has its etcd listener turned off", data.display()))),
    }
}

/// The address of a listener as seen from this machine: loopback for one on all addresses.
pub(crate) fn near(door: &str) -> String {
    match door.parse::<SocketAddr>() {
        Ok(SocketAddr::V4(at)) if at.ip().is_unspecified() => format!("127.0.0.1:{}", at.port()),
        Ok(SocketAddr::V6(at)) if at.ip().is_unspecified() => format!("[::1]:{}", at.port()),
        _ => door.to_owned(),
    }
}

/// Converts an error of the store to a failed command.
pub fn failed(error: Error) -> Failure {
    let code = match &error {
        Error::Unavailable { .. } | Error::Closed | Error::Fenced => Code::Unreachable,
        Error::Compacted { .. } | Error::FutureRevision { .. } | Error::LeaseNotFound(_) | Error::KeyNotFound => {
            Code::NotFound
        }
        Error::NoSpace
        | Error::QuotaExceeded
        | Error::TooManyWatches { .. }
        | Error::Denied { .. }
        | Error::Anonymous { .. }
        | Error::Unauthenticated { .. } => Code::Refused,
        Error::EmptyKey
        | Error::RequestTooLarge { .. }
        | Error::TooManyOps { .. }
        | Error::DuplicateKey { .. }
        | Error::Endpoint { .. } => Code::Usage,
        _ => Code::Failed,
    };
    Failure::new(code, error)
}

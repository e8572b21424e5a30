//! Where the store is: hosted here, elsewhere by the settings, or where it was moved to.
//!
//! `store.json` in the data folder says where it was moved to; it counts more than the settings. `store.sock` beside it
//! is the way to the store that is, or can be, hosted here, wherever the agent's own store is: a move to this agent
//! comes by it.

use super::secrets::Keychain;
use crate::quota::Quota;
use crate::record_store::TXN_OPS_MAX;
use regrow_client::credentials::{Access, Endpoints};
use regrow_client::exit::{Code, Failure};
use regrow_encryption::EncryptedDisk;
use regrow_store::disk::RealDisk;
use regrow_store::relocate::{COPY, MOVED, Origin, Standing, StoreAddress, Switch, Ways, is_store_of};
use regrow_store::{Engine, Error, Options, RangeRequest, Store};
use regrow_sys::file;
use regrow_sys::file::if_exists;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// Where the store was moved to.
const STANDING: &str = "store.json";

/// The way to the hosted store.
pub const SOCKET: &str = "store.sock";

/// How long the addresses of `--store` may take to answer whether they lead to the store that was moved.
const SAME_MAX: Duration = Duration::from_secs(5);

/// The addresses of the agent's listeners, and of a store elsewhere.
const LISTENERS: &str = "doors.json";

/// The store that is hosted in a data folder, opened when it is wanted.
#[derive(Clone)]
pub struct HostedStore {
    data: PathBuf,
    quota: Quota,
    keychain: Keychain,
    engine: Arc<Mutex<Option<OpenStore>>>,
}

type OpenStore = (Engine, Arc<EncryptedDisk>);

impl HostedStore {
    /// Opens the engine, or returns the one that is open.
    pub fn open(&self) -> Result<Engine, Error> {
        let mut engine = self.engine.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((engine, _)) = &*engine {
            return Ok(engine.clone());
        }
        let options =
            Options { txn_ops_max: TXN_OPS_MAX, fence: Some(MOVED), quota_bytes: self.quota.0, ..Options::default() };
        let (folder, masters) = (self.data.join("store"), &self.keychain.masters);
        let failed =
            |action| move |source| Error::Disk { action, file: "its files".to_owned(), source: Arc::new(source) };
        let plain = Arc::new(RealDisk::open(&folder).map_err(failed("open"))?);
        let disk = Arc::new(EncryptedDisk::new(plain, masters).map_err(failed("decrypt"))?);
        let opened = Engine::open_at(disk.clone(), folder, options)?;
        // A store that moves here is encrypted before its first key arrives.
        if let Some(id) = self.keychain.store_master() {
            masters.for_sealing(&id).and_then(|master| disk.convert(Some(&master))).map_err(failed("encrypt"))?;
        }
        Ok(engine.insert((opened, disk)).0.clone())
    }

    /// Its disk, if it is open.
    pub fn disk(&self) -> Option<Arc<EncryptedDisk>> {
        self.engine.lock().unwrap_or_else(PoisonError::into_inner).as_ref().map(|(_, disk)| disk.clone())
    }
}

/// The ways to where the store may be.
struct StoreLocations {
    hosted: HostedStore,
    access: Access,
}

impl StoreLocations {
    /// Whether a place is this data folder.
    fn is_here(&self, standing: &Standing) -> bool {
        let id = std::fs::read_to_string(self.hosted.data.join("agent.id")).unwrap_or_default();
        standing.place.host.as_deref().is_some_and(|host| host == id.trim())
    }

    /// Uses other addresses from now on if they lead to the same store. They are those of this agent alone: others may
    /// not reach them.
    async fn readdress(&self, standing: &mut Standing, endpoints: &Endpoints) -> Result<(), Failure> {
        let remote = self.access.open(endpoints, "--store")?;
        let same = tokio::time::timeout(SAME_MAX, is_store_of(&remote, standing)).await;
        if !matches!(same, Ok(Ok(true))) {
            return Ok(());
        }
        let place = StoreAddress { urls: endpoints.0.clone(), host: standing.place.host.clone() };
        let before = std::mem::replace(&mut standing.place, place);
        tracing::info!("--store leads to the same store as {}: using the new addresses", before.urls.join(","));
        standing.recorded.get_or_insert(before);
        let path = self.hosted.data.join(STANDING);
        self.remember(standing).map_err(|error| Failure::failed(format!("cannot write {}: {error}", path.display())))
    }
}

impl Ways for StoreLocations {
    fn open(&self, standing: &Standing) -> Result<Origin, Error> {
        if self.is_here(standing) {
            return self.hosted.open().map(Origin::Hosted);
        }
        let endpoints = Endpoints(standing.place.urls.clone());
        let remote = self.access.open(&endpoints, "--store");
        remote.map(Origin::Elsewhere).map_err(|failure| Error::Unavailable { reason: failure.to_string() })
    }

    fn remember(&self, standing: &Standing) -> std::io::Result<()> {
        let data = &self.hosted.data;
        write(data, STANDING, &serde_json::to_vec(standing)?)?;
        // Commands read it to find the store when the agent has no etcd listener.
        // The agent writes the file with all addresses when it binds its listeners.
        let Some(addresses) = if_exists(std::fs::read(data.join(LISTENERS)))? else { return Ok(()) };
        let mut addresses: serde_json::Value = serde_json::from_slice(&addresses)?;
        if let Some(addresses) = addresses.as_object_mut() {
            match self.is_here(standing) {
                true => drop(addresses.remove("store")),
                false => drop(addresses.insert("store".into(), standing.place.urls.clone().into())),
            }
        }
        write(data, LISTENERS, format!("{addresses}\n").as_bytes())
    }
}

/// Writes a file of the data folder, whole or not at all.
fn write(data: &Path, name: &str, bytes: &[u8]) -> std::io::Result<()> {
    file::replace(&data.join(name), bytes, file::PRIVATE)
}

/// The addresses to which the store was moved, as the agent of a data folder last knew them.
pub fn known_urls(data: &Path) -> Result<Vec<String>, Failure> {
    Ok(read(&data.join(STANDING))?.map(|standing| standing.place.urls).unwrap_or_default())
}

/// The store: where it was moved to, else where `store` says, which says it too afterwards; `None`: hosted here.
pub async fn find(
    data: &Path,
    store: &mut Option<Endpoints>,
    access: &Access,
    quota: Quota,
    keychain: &Keychain,
) -> Result<(Switch, HostedStore), Failure> {
    let hosted = HostedStore { data: data.to_owned(), quota, keychain: keychain.clone(), engine: Arc::default() };
    let places = StoreLocations { hosted: hosted.clone(), access: access.clone() };
    let mut standing = read(&data.join(STANDING))?;
    if let (Some(standing), Some(endpoints)) = (&mut standing, &*store)
        && !places.is_here(standing)
        && standing.place.urls != endpoints.0
    {
        places.readdress(standing, endpoints).await?;
    }
    let origin = match &standing {
        Some(standing) => {
            let elsewhere = (!places.is_here(standing)).then(|| Endpoints(standing.place.urls.clone()));
            if store.is_some() && *store != elsewhere {
                tracing::info!(
                    "using the store at {}, where it was moved to: --store leads elsewhere, or does not answer, and has no \
                     effect until {} is removed",
                    standing.place.urls.join(","),
                    data.join(STANDING).display()
                );
            }
            *store = elsewhere;
            places.open(standing).map_err(|error| opening(data, &error))?
        }
        None => match store {
            Some(endpoints) => Origin::Elsewhere(access.open(endpoints, "--store")?),
            None => Origin::Hosted(whole(data, hosted.open()).await?),
        },
    };
    Ok((Switch::new(origin, standing, places), hosted))
}

/// A hosted store, unless it is a copy that is not finished: then others have the truth.
async fn whole(data: &Path, engine: Result<Engine, Error>) -> Result<Engine, Failure> {
    let engine = engine.map_err(|error| opening(data, &error))?;
    let copy = engine.range(RangeRequest::key(COPY)).await.map_err(|error| opening(data, &error))?;
    if copy.kvs.is_empty() {
        return Ok(engine);
    }
    Err(Failure::new(Code::Refused, format!("the store in {} is an unfinished copy of another one", data.display()))
        .with_hint(format!(
            "name that one with --store and finish with \
             `regrow store move --to hosted`, or remove the folder {}",
            data.join("store").display()
        )))
}

fn read(path: &Path) -> Result<Option<Standing>, Failure> {
    let unread = |error| Failure::failed(format!("cannot read {}: {error}", path.display()));
    let Some(text) = if_exists(std::fs::read(path)).map_err(unread)? else { return Ok(None) };
    let standing = serde_json::from_slice(&text);
    standing.map(Some).map_err(|error| {
        let hint = "it says where the store was moved to: name that store with --store and remove the file";
        Failure::failed(format!("{} cannot be parsed: {error}", path.display())).with_hint(hint)
    })
}

/// The error of a store in the data folder that cannot be opened.
pub fn opening(data: &Path, error: &Error) -> Failure {
    let mut message = format!("cannot open the store in {}: {}", data.display(), regrow_sys::error::with_causes(error));
    if let Error::Corrupt { .. } = error {
        message.push_str(
            "; nothing of the store is served. Check the disk; move the folder away, and restore a snapshot into a new one: \
             regrow store restore --help",
        );
    }
    Failure::new(Code::Failed, message)
}

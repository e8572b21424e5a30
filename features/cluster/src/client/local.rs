//! Turns this machine into a node.
//!
//! The keys are collected in the folder `joining`, which becomes `keys` last of all. So an interrupted command leaves no node,
//! and the next one has the same private key.

use super::scripts;
use crate::decide::settings::NodeSettings;
use regrow_agent::config::{self, Flags, ListenAddress};
use regrow_agent::{STORE_SOCKET, address_monitor, is_in_use};
use regrow_client::exit::{Code, Failure, say};
use regrow_client::keys::{self, Folder};
use regrow_encryption::{Key, MasterKeySource, MasterKeys};
use regrow_model::key::{ROOT, SECRETS};
use regrow_store::{Engine, RangeRequest, Remote, Store};
use regrow_sys::file;
use std::fs::File;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};

/// The folder of `cluster restore`. It has a copy of the master key.
pub(super) const RESTORING: &str = "restoring";
/// The files of an earlier agent that would mislead the new one.
const SET_ASIDE: [&str; 4] = ["store", "store.json", "agents", "keys"];

pub(crate) struct LocalMachine {
    pub(crate) data: PathBuf,
    /// The settings that it has so far.
    pub(crate) flags: Flags,
    pub(crate) staging: Folder,
    config: PathBuf,
    has_service: bool,
    _lock: File,
}

impl LocalMachine {
    /// Waits for an earlier command that still runs, as after a lost ssh connection.
    pub(crate) fn open(data: PathBuf, config: PathBuf, has_service: bool) -> Result<LocalMachine, Failure> {
        let flags = if config.exists() { config::read(&config)? } else { Flags::default() };
        regrow_agent::folder::open(&data)?;
        let lock = File::open(&data).map_err(cannot("open", &data))?;
        if lock.try_lock().is_err() {
            say("Waiting for another command that sets up this machine");
            lock.lock().map_err(cannot("lock", &data))?;
        }
        let staging = Folder::at(data.join("joining"));
        staging.create()?;
        Ok(LocalMachine { data, flags, staging, config, has_service, _lock: lock })
    }

    /// Refuses a machine whose agent has a spec, keys of users or a cluster. The one that a package has just started has none.
    pub(crate) async fn check_unused(&self) -> Result<(), Failure> {
        let (store, is_running) = (self.data.join("store"), is_in_use(&self.data));
        let has_entries = |folder: &Path| folder.read_dir().is_ok_and(|mut entries| entries.next().is_some());
        let is_used = if has_entries(&self.data.join("instances")) || is_running && self.flags.has_upstream() {
            Ok(true)
        } else if is_running {
            let socket = std::path::absolute(self.data.join(STORE_SOCKET)).map_err(cannot("open", &self.data))?;
            has_content(Remote::new([format!("unix:{}", socket.display())])).await
        } else if has_entries(&store) {
            has_content(Engine::open(&store, Default::default())).await
        } else {
            Ok(false)
        };
        let why = match is_used {
            Ok(false) => return Ok(()),
            Ok(true) => "Regrow is in use on this machine, with services or data".to_owned(),
            Err(error) => format!("this machine has a store that cannot be read: {error}"),
        };
        let hint = format!("to start afresh, run `regrow down` and move {} away", self.data.display());
        Err(Failure::new(Code::Refused, why).with_hint(hint))
    }

    pub(crate) fn master_keys(&self) -> MasterKeys {
        MasterKeys::new(self.flags.master_key.clone().unwrap_or_default())
    }

    /// Writes the settings and the master keys, and makes the collected keys the node's.
    ///
    /// `restored`: folders that move into the data folder before the keys.
    pub(crate) async fn commit(
        &self,
        settings: &NodeSettings,
        master_keys: &[Key],
        restored: &[PathBuf],
    ) -> Result<(), Failure> {
        self.stop().await?;
        let masters = self.master_keys();
        if !master_keys.is_empty() && matches!(masters.source(), MasterKeySource::File(_)) {
            masters.prepend(master_keys, "the cluster's").map_err(Failure::failed)?;
        }
        self.write_settings(settings)?;
        // A node that was removed must not keep what it could not erase then.
        if let Some(old) = Folder::found(&self.data) {
            let mut files = [keys::CA_KEY, keys::CA_OLD_KEY].into_iter().filter(|file| old.path(file).exists());
            files.try_for_each(|file| if settings.shares_keys { old.remove(file) } else { Ok(()) })?;
        }
        let aside = Folder::at(self.data.join(format!("before-{}", keys::now())));
        let restored = Vec::from_iter(restored.iter().filter_map(|path| Some((path.file_name()?.to_str()?, path))));
        for name in SET_ASIDE.into_iter().chain(restored.iter().map(|(name, _)| *name)) {
            let path = self.data.join(name);
            if path.exists() && std::fs::remove_dir(&path).is_err() {
                aside.create()?;
                std::fs::rename(&path, aside.path(name)).map_err(cannot("move", &path))?;
            }
        }
        for (name, path) in restored {
            std::fs::rename(path, self.data.join(name)).map_err(cannot("move", path))?;
        }
        let keys = Folder::of(&self.data);
        let moved = std::fs::rename(self.staging.as_path(), keys.as_path());
        moved.and_then(|()| file::sync_folder_of(keys.as_path())).map_err(cannot("write", keys.as_path()))
    }

    /// Gives the node its new address. Its instances keep running, and an interrupted command can be repeated.
    pub(crate) async fn commit_move(&self, settings: &NodeSettings, certificate: &str) -> Result<(), Failure> {
        self.stop().await?;
        let former_public = self.flags.address.filter(|former| self.flags.behind_nat && *former != settings.address);
        if let Some(former) = former_public {
            address_monitor::remove_from_loopback(former).await;
        }
        Folder::of(&self.data).write(keys::NODE, certificate)?;
        self.write_settings(settings)
    }

    /// The HTTP API of this machine's agent, on loopback.
    pub(crate) fn own_api(&self) -> Option<SocketAddr> {
        let Some(ListenAddress::At(listener)) = self.flags.http else { return None };
        let loopback = if listener.is_ipv6() { IpAddr::from(Ipv6Addr::LOCALHOST) } else { Ipv4Addr::LOCALHOST.into() };
        Some(SocketAddr::new(loopback, listener.port()))
    }

    async fn stop(&self) -> Result<(), Failure> {
        if self.has_service {
            scripts::run_here(scripts::SERVICE, "stop").await?;
        }
        if is_in_use(&self.data) {
            return Err(Failure::new(Code::Refused, "an agent runs here: stop it, and run this command again"));
        }
        Ok(())
    }

    /// Installs the programs that a node needs, and starts the agent.
    pub(crate) async fn start(&self) -> Result<(), Failure> {
        self.discard_staged()?;
        if !self.has_service {
            return Ok(());
        }
        if let Err(failure) = scripts::run_here(scripts::PACKAGES, "").await {
            say(format!("Warning: {failure}"));
        }
        say("Starting the agent");
        scripts::run_here(scripts::SERVICE, "start").await
    }

    pub(crate) fn discard_staged(&self) -> Result<(), Failure> {
        for path in [self.staging.as_path(), &self.data.join(RESTORING)] {
            file::if_exists(std::fs::remove_dir_all(path)).map_err(cannot("remove", path))?;
        }
        Ok(())
    }

    pub(crate) fn write_settings(&self, settings: &NodeSettings) -> Result<(), Failure> {
        let path = &self.config.canonicalize().unwrap_or_else(|_| self.config.clone());
        let old = if path.exists() { regrow_text::read(path).map_err(Failure::usage)? } else { String::new() };
        let new = settings.merged_into(&old).map_err(|why| Failure::usage(format!("{}: {why}", path.display())))?;
        let folder = std::fs::create_dir_all(file::folder_of(path));
        folder.and_then(|()| file::replace(path, new.as_bytes(), 0o640)).map_err(cannot("write", path))
    }
}

async fn has_content(store: Result<impl Store, regrow_store::Error>) -> Result<bool, regrow_store::Error> {
    let store = store?;
    let count = async |prefix: &'static str| {
        store.range(RangeRequest { count_only: true, ..RangeRequest::prefix(prefix) }).await.map(|found| found.count)
    };
    let applied =
        count("/regrow/desired/cluster").await? + count(SECRETS).await? + count("/regrow/registry/service").await?;
    Ok(applied > 0 || count("").await? > count(ROOT).await? + count("/members/").await?)
}

pub(super) fn cannot(verb: &str, path: &Path) -> impl FnOnce(std::io::Error) -> Failure {
    move |error| Failure::failed(format!("cannot {verb} {}: {error}", path.display()))
}

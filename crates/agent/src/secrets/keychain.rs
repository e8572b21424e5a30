//! Opens secrets on this node. It has a copy of the sealed values, so it works while the store is down.

use regrow_encryption::{Key, MasterKeySource, MasterKeys, WrappedKey};
use regrow_model::key::SECRETS;
use regrow_model::secret::{Keyring, SealedValue, StoredSecret};
use regrow_model::view::TableVersion;
use regrow_model::{Entry, Name, Revision, View};
use regrow_node::SecretReader;
use regrow_scheduler::secret::{SecretError, encrypts_store};
use regrow_store::{RangeRequest, Store};
use regrow_text::Secret;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use tokio::sync::watch;

/// The master keys and the sealed secrets. Cheap to clone.
#[derive(Clone)]
pub struct Keychain {
    pub(crate) masters: Arc<MasterKeys>,
    pub(crate) records: watch::Sender<Arc<Records>>,
    /// On a worker, the key for which its control node seals all values.
    worker_key: Option<Key>,
}

/// The part of the view that is about secrets.
#[derive(Default)]
pub(crate) struct Records {
    pub(super) keyring: Option<Entry<Keyring>>,
    pub(super) encrypts_store: bool,
    secrets: BTreeMap<Name, Entry<StoredSecret>>,
    /// That of `secrets`. A worker has no keyring that would change with them.
    version: TableVersion,
}

impl Keychain {
    /// A keychain that reads its master keys from `source`.
    pub fn new(source: MasterKeySource) -> Keychain {
        Keychain { masters: Arc::new(MasterKeys::new(source)), records: watch::Sender::default(), worker_key: None }
    }

    /// The keychain of a worker node, which never reads a master key.
    pub(crate) fn of_worker(key: Key) -> Keychain {
        Keychain { worker_key: Some(key), ..Keychain::new(MasterKeySource::default()) }
    }

    /// Copies the records, if they have changed.
    pub fn follow(&self, view: &View) {
        let (known, encrypts_store) = (self.records.borrow().clone(), encrypts_store(view));
        if (&known.keyring, known.encrypts_store, known.version)
            != (&view.keyring, encrypts_store, view.versions.secrets)
        {
            self.records.send_replace(Arc::new(Records {
                keyring: view.keyring.clone(),
                encrypts_store,
                secrets: view.secrets.clone(),
                version: view.versions.secrets,
            }));
        }
    }

    /// The same for `regrow worker`, which has no view.
    pub async fn load(&self, store: &dyn Store) -> Result<(), String> {
        let mut view = View::default();
        for found in store
            .range(RangeRequest::prefix(SECRETS))
            .await
            .map_err(|error| format!("cannot read secrets: {error}"))?
            .kvs
        {
            let (key, revision) = (String::from_utf8_lossy(&found.key), Revision(found.mod_revision.0));
            view.apply(&key, Some(&found.value), revision).map_err(|error| error.to_string())?;
        }
        self.follow(&view);
        Ok(())
    }

    pub(crate) fn reader(&self) -> SecretReader {
        let keychain = self.clone();
        SecretReader::new(move |secret| {
            keychain.open(&secret.name, Some(secret.number)).map_err(|error| error.to_string())
        })
    }

    /// The newest value of a secret.
    pub async fn newest(&self, name: Name) -> Result<Secret, String> {
        self.blocking(move |keychain| keychain.open(&name, None)).await
    }

    /// The id of the master key that the store must be encrypted under; `None`: it must not be encrypted.
    pub(crate) fn store_master(&self) -> Option<String> {
        let records = self.records.borrow();
        records.keyring.as_ref().filter(|_| records.encrypts_store).map(|keyring| keyring.master.clone())
    }

    /// Runs what may read the master key, which can take long.
    pub async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Keychain) -> io::Result<T> + Send + 'static,
    ) -> Result<T, String> {
        let keychain = self.clone();
        tokio::task::spawn_blocking(move || work(&keychain))
            .await
            .map_err(io::Error::other)
            .flatten()
            .map_err(|error| error.to_string())
    }

    pub(super) fn data_key(&self, keyring: &Keyring, place: usize) -> io::Result<Key> {
        let sealed = keyring.data_keys.get(place).ok_or_else(|| io::Error::other("its data key is missing"))?;
        self.masters.unwrap_key(&WrappedKey { master: keyring.master.clone(), sealed: sealed.clone() })
    }

    pub(super) fn seal(&self, keyring: &Keyring, label: &str, value: &Secret) -> io::Result<SealedValue> {
        let data_key = keyring.data_keys.len().saturating_sub(1);
        Ok(SealedValue { data_key, sealed: self.data_key(keyring, data_key)?.seal(label, value.expose().as_bytes()) })
    }

    pub(super) fn unseal(&self, keyring: &Keyring, label: &str, value: &SealedValue) -> io::Result<Secret> {
        open_with(&self.data_key(keyring, value.data_key)?, label, value)
            .ok_or_else(|| io::Error::other("it is damaged"))
    }

    /// Opens a value from this node's view.
    pub(super) fn unseal_known(&self, label: &str, value: &SealedValue) -> io::Result<Secret> {
        let records = self.records.borrow().clone();
        match (&self.worker_key, &records.keyring) {
            (Some(key), _) => open_with(key, label, value).ok_or_else(|| {
                io::Error::other("the control node of this worker cannot open it; see `regrow status` there")
            }),
            (None, Some(keyring)) => self.unseal(keyring, label, value),
            (None, None) => Err(io::Error::other("the store has no data keys")),
        }
    }

    fn open(&self, name: &Name, version: Option<u64>) -> io::Result<Secret> {
        let records = self.records.borrow().clone();
        let secret = records.secrets.get(name).ok_or_else(|| io::Error::other(SecretError::NotFound(name.clone())))?;
        let version = version.unwrap_or(secret.newest());
        let value =
            secret.versions.get(&version).ok_or_else(|| io::Error::other(format!("version {version} is not kept")));
        let opened = value.and_then(|value| self.unseal_known(name.as_str(), value));
        opened.map_err(|why| io::Error::other(format!("cannot open the secret `{name}`: {why}")))
    }
}

fn open_with(key: &Key, label: &str, value: &SealedValue) -> Option<Secret> {
    String::from_utf8(key.open(label, &value.sealed)?).ok().map(Secret::new)
}

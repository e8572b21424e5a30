//! Opens secrets on this node. It has a copy of the sealed values, so it works while the store is down.

use regrow_control::features::secret::{SecretError, encrypts_store};
use regrow_encryption::{Key, MasterKeySource, MasterKeys, WrappedKey};
use regrow_model::key::SECRETS;
use regrow_model::secret::{Keyring, SealedValue, StoredSecret};
use regrow_model::{Entry, Name, Revision, View};
use regrow_node::SecretReader;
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
}

/// The part of the view that is about secrets.
#[derive(Default)]
pub(crate) struct Records {
    pub(super) keyring: Option<Entry<Keyring>>,
    pub(super) encrypts_store: bool,
    secrets: BTreeMap<Name, Entry<StoredSecret>>,
}

impl Keychain {
    /// A keychain that reads its master keys from `source`.
    pub fn new(source: MasterKeySource) -> Keychain {
        Keychain { masters: Arc::new(MasterKeys::new(source)), records: watch::Sender::default() }
    }

    /// Copies the records, if they have changed.
    pub fn follow(&self, view: &View) {
        let (known, encrypts_store) = (self.records.borrow().clone(), encrypts_store(view));
        if (&known.keyring, known.encrypts_store) != (&view.keyring, encrypts_store) {
            self.records.send_replace(Arc::new(Records {
                keyring: view.keyring.clone(),
                encrypts_store,
                secrets: view.secrets.clone(),
            }));
        }
    }

    /// The same for a worker, which has no view.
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
        let bytes = self.data_key(keyring, value.data_key)?.open(label, &value.sealed);
        bytes
            .and_then(|bytes| String::from_utf8(bytes).ok())
            .map(Secret::new)
            .ok_or_else(|| io::Error::other("it is damaged"))
    }

    fn open(&self, name: &Name, version: Option<u64>) -> io::Result<Secret> {
        let records = self.records.borrow().clone();
        let found = records.keyring.as_ref().zip(records.secrets.get(name));
        let (keyring, secret) = found.ok_or_else(|| io::Error::other(SecretError::NotFound(name.clone())))?;
        let version = version.unwrap_or(secret.newest());
        let value =
            secret.versions.get(&version).ok_or_else(|| io::Error::other(format!("version {version} is not kept")));
        let opened = value.and_then(|value| self.unseal(keyring, name.as_str(), value));
        opened.map_err(|why| io::Error::other(format!("cannot open the secret `{name}`: {why}")))
    }
}

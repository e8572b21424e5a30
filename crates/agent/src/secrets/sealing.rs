//! Seals the private keys of features under the data keys of secrets.

use super::keyring;
use super::rotation::stored;
use crate::Agent;
use regrow_encryption::{Key, MasterKeySource};
use regrow_model::Name;
use regrow_model::secret::SealedValue;
use regrow_text::Secret;
use tokio::sync::Mutex;

/// Held while the first master key is created.
static FIRST_KEY: Mutex<()> = Mutex::const_new(());

impl Agent {
    /// The newest value of a stored secret.
    pub async fn secret(&self, name: &Name) -> Result<Secret, String> {
        self.keychain().newest(name.clone()).await
    }

    /// Seals a value, which then opens only with the same `label`. That is the name of its secret, or else has a slash.
    pub async fn seal(&self, label: &str, value: Secret) -> Result<SealedValue, String> {
        self.create_first_master_key().await?;
        let (keyring, label) = (keyring(self).await.map_err(|error| error.to_string())?, label.to_owned());
        self.keychain().blocking(move |keychain| keychain.seal(&keyring, &label, &value)).await
    }

    /// Opens a value of [`Agent::seal`]. It works while the store is down.
    pub async fn unseal(&self, label: &str, value: &SealedValue) -> Result<Secret, String> {
        // The keychain follows the view when the loop publishes.
        self.until_published().await.map_err(|error| error.to_string())?;
        let (label, value) = (label.to_owned(), value.clone());
        self.keychain().blocking(move |keychain| keychain.unseal_known(&label, &value)).await
    }

    /// A single node that has never sealed anything makes its own key. Other nodes would not get it.
    async fn create_first_master_key(&self) -> Result<(), String> {
        let (_turn, masters) = (FIRST_KEY.lock().await, self.master_keys());
        let is_missing = matches!(masters.source(), MasterKeySource::File(path) if path.symlink_metadata().is_err());
        if is_missing && stored(self).await.is_err() && self.others().await == 0 {
            self.keychain().blocking(|it| it.masters.prepend(&[Key::generate()], "created by the agent")).await?;
            tracing::warn!("created the master key {}: keep a copy, because backups need it", masters.source());
        }
        Ok(())
    }
}

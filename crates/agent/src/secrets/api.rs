//! The backend of `/api/secrets`.

use super::rotation::stored;
use super::{rotation, submit};
use crate::Agent;
use regrow_api::AgentError;
use regrow_api::wire::secrets::{RestoreSecret, Rotate, Rotated, SetSecret, SetSecrets};
use regrow_encryption::Key;
use regrow_model::limits::SECRET_BYTES_MAX;
use regrow_model::secret::{Keyring, SealedValue};
use regrow_model::{CauseId, Name};
use regrow_scheduler::secret::{self, Request, SecretError, SecretsStatus};
use regrow_text::Secret;
use std::collections::BTreeMap;

pub(crate) struct SecretsApi(pub(crate) Agent);

impl SecretsApi {
    /// The secrets without their values, and the state of the keys.
    pub(crate) async fn status(&self) -> Result<SecretsStatus, AgentError> {
        self.0.inspect(|it| secret::status(it.view())).await
    }

    /// Sets all of them, or none. Also returns the chain of the change, if there was one.
    pub(crate) async fn set(
        &self,
        SetSecrets { values, dry_run }: SetSecrets,
    ) -> Result<(Vec<SetSecret>, Option<CauseId>), AgentError> {
        values.iter().try_for_each(|(name, value)| check(name, value))?;
        self.0.check_store()?;
        let keyring = if dry_run { stored_or_new(&self.0).await? } else { keyring(&self.0).await? };
        let changed = self.seal_changed(keyring, values.clone()).await?;
        let cause = match dry_run || changed.is_empty() {
            true => None,
            false => Some(submit(&self.0, Request::Set(changed.clone())).await?),
        };
        let known = self.status().await?.secrets.into_iter().map(|it| (it.name, (it.version, it.used_by)));
        let mut known: BTreeMap<_, _> = known.collect();
        let result = |name: Name| {
            let ((version, used_by), changed) = (known.remove(&name).unwrap_or_default(), changed.contains_key(&name));
            SetSecret { name, version: version + u64::from(dry_run && changed), changed, used_by }
        };
        Ok((values.into_keys().map(result).collect(), cause))
    }

    /// Sets a secret to the value of one of its earlier versions.
    pub(crate) async fn restore(
        &self,
        name: Name,
        RestoreSecret { version, dry_run }: RestoreSecret,
    ) -> Result<(Vec<SetSecret>, Option<CauseId>), AgentError> {
        let secrets = self.0.inspect(|reconciler| reconciler.view().secrets.clone()).await?;
        let Some(secret) = secrets.get(&name) else {
            return Err(AgentError::NotFound(SecretError::NotFound(name).to_string()));
        };
        let Some(sealed) = secret.versions.get(&version).cloned() else {
            let kept = Vec::from_iter(secret.versions.keys().map(u64::to_string)).join(", ");
            return Err(AgentError::NotFound(format!("the secret `{name}` has no version {version}; it has {kept}")));
        };
        let keyring = stored(&self.0).await?;
        let label = name.to_string();
        let opened = self.0.keychain().blocking(move |keychain| keychain.unseal(&keyring, &label, &sealed));
        let value = opened.await.map_err(AgentError::Refused)?;
        self.set(SetSecrets { values: [(name, value)].into(), dry_run }).await
    }

    /// Seals all data keys with the first master key of the nodes' sources. Calling it again continues a rotation.
    pub(crate) async fn rotate(&self, request: Rotate) -> Result<Rotated, AgentError> {
        rotation::rotate(&self.0, request).await
    }
}

impl SecretsApi {
    /// Leaves out the values that are set already, so that a script can set them again without restarting anything.
    async fn seal_changed(
        &self,
        keyring: Keyring,
        values: BTreeMap<Name, Secret>,
    ) -> Result<BTreeMap<Name, SealedValue>, AgentError> {
        let stored = self.0.inspect(|it| it.view().secrets.clone()).await?;
        let sealed = self.0.keychain().blocking(move |keychain| {
            keychain.masters.for_sealing(&keyring.master)?;
            let newest = |name: &Name| {
                keychain.unseal(&keyring, name.as_str(), stored.get(name)?.versions.values().next_back()?).ok()
            };
            let changed = values.iter().filter(|(name, value)| newest(name).as_ref() != Some(value));
            changed.map(|(name, value)| Ok((name.clone(), keychain.seal(&keyring, name.as_str(), value)?))).collect()
        });
        sealed.await.map_err(AgentError::Refused)
    }
}

/// The cluster's keyring. The first call creates it under this node's first master key.
pub(crate) async fn keyring(agent: &Agent) -> Result<Keyring, AgentError> {
    if stored(agent).await.is_err() {
        submit(agent, Request::CreateKeyring(stored_or_new(agent).await?)).await?;
    }
    // Another agent may have been quicker.
    stored(agent).await
}

async fn stored_or_new(agent: &Agent) -> Result<Keyring, AgentError> {
    if let Ok(keyring) = stored(agent).await {
        return Ok(keyring);
    }
    let masters = agent.keychain().blocking(|keychain| keychain.masters.read()).await.map_err(AgentError::Refused)?;
    let wrapped = masters[0].wrap(&Key::generate());
    Ok(Keyring { master: wrapped.master, data_keys: vec![wrapped.sealed], rereads: 0 })
}

fn check(name: &Name, value: &Secret) -> Result<(), AgentError> {
    let why = match value.expose() {
        "" => "is empty".to_owned(),
        text if text.len() > SECRET_BYTES_MAX => format!("has more than {} KiB", SECRET_BYTES_MAX >> 10),
        text if text.contains('\0') => "has a zero byte; encode binary data with base64".to_owned(),
        _ => return Ok(()),
    };
    Err(AgentError::Usage(format!("the value of `{name}` {why}; nothing was changed")))
}

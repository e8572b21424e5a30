//! The ACME account and the local authority. Each is created when it is first needed.

use crate::client::x509::{self, X509Error};
use crate::client::{acme, local_authority};
use crate::decide::renewal::Failure;
use crate::state::submit;
use instant_acme::{Account, ExternalAccountKey};
use regrow_agent::Agent;
use regrow_api::AgentError;
use regrow_model::desired::Cluster;
use regrow_model::proxy::{AcmeAccount, LocalAuthority, ProxyKeys};
use regrow_node::clock::now;
use regrow_proxy_planner::Request;
use regrow_text::Secret;
use tokio::sync::Mutex;

const ACCOUNT_LABEL: &str = "proxy/account";
const AUTHORITY_LABEL: &str = "proxy/authority";

pub(super) struct Keys {
    agent: Agent,
    /// Held while an account is looked up or created, so that many domains make one.
    account_turn: Mutex<()>,
    /// Held while the record is changed.
    record_turn: Mutex<()>,
}

/// Why the key of the account or of the local CA cannot be read, made or saved. The cause is on our side.
#[derive(Debug, thiserror::Error)]
pub(super) enum KeysError {
    #[error(transparent)]
    Store(#[from] AgentError),
    /// A new key cannot be encrypted for the store.
    #[error("{0}")]
    Seal(String),
    /// A stored key cannot be decrypted.
    #[error("{0}")]
    Unseal(String),
    #[error(transparent)]
    X509(#[from] X509Error),
    #[error("the cluster's authority was removed")]
    CaRemoved,
    /// The secret of `proxy.acme.external_account.hmac` cannot be read.
    #[error("{0}")]
    HmacUnreadable(String),
    #[error("`proxy.acme.external_account.hmac` is not base64")]
    HmacNotBase64,
}

impl From<KeysError> for Failure {
    fn from(error: KeysError) -> Failure {
        Failure::not_ready(error)
    }
}

impl Keys {
    pub(super) fn new(agent: Agent) -> Keys {
        Keys { agent, account_turn: Mutex::new(()), record_turn: Mutex::new(()) }
    }

    pub(super) async fn account(&self, cluster: &Cluster) -> Result<Account, Failure> {
        let (turn, settings) = (self.account_turn.lock().await, &cluster.proxy.acme);
        let (url, email) = (settings.url().to_owned(), settings.email.clone());
        let Some(stored) = self.stored().await?.accounts.remove(&url) else {
            let external = self.external_key(cluster).await?;
            let (account, credentials) = acme::register(settings, &cluster.root, external.as_ref()).await?;
            let credentials = self.agent.seal(ACCOUNT_LABEL, credentials).await.map_err(KeysError::Seal)?;
            let new = AcmeAccount { thumbprint: account.key_thumbprint().to_owned(), email, credentials };
            self.change(|keys| _ = keys.accounts.insert(url, new)).await?;
            return Ok(account);
        };
        drop(turn);
        let credentials = self.agent.unseal(ACCOUNT_LABEL, &stored.credentials).await.map_err(KeysError::Unseal)?;
        let account = acme::log_in(settings, &cluster.root, &credentials).await?;
        if stored.email != email {
            match acme::set_contact(&account, settings).await {
                Ok(()) => self.change(|keys| _ = keys.accounts.entry(url).and_modify(|it| it.email = email)).await?,
                Err(why) => tracing::warn!("the ACME account keeps its old contact: {why}"),
            }
        }
        Ok(account)
    }

    /// Forgets an account that its authority no longer knows.
    pub(super) async fn forget(&self, account: &Account) -> Result<(), KeysError> {
        self.change(|keys| keys.accounts.retain(|_, it| it.thumbprint != account.key_thumbprint())).await
    }

    /// The local authority's certificate and key.
    pub(super) async fn authority(&self, cluster: &Cluster) -> Result<(String, Secret), KeysError> {
        if self.stored().await?.authority.is_none() {
            let key = x509::new_key()?;
            let certificate = local_authority::create(&cluster.name, &key, now())?;
            let key = self.agent.seal(AUTHORITY_LABEL, key).await.map_err(KeysError::Seal)?;
            let new = LocalAuthority { certificate, key };
            self.change(|keys| _ = keys.authority.get_or_insert(new)).await?;
        }
        let authority = self.stored().await?.authority.ok_or(KeysError::CaRemoved)?;
        let key = self.agent.unseal(AUTHORITY_LABEL, &authority.key).await.map_err(KeysError::Unseal)?;
        Ok((authority.certificate, key))
    }

    async fn external_key(&self, cluster: &Cluster) -> Result<Option<ExternalAccountKey>, KeysError> {
        let Some(account) = &cluster.proxy.acme.external_account else { return Ok(None) };
        let hmac = self.agent.secrets.one("proxy.acme.external_account.hmac", &account.hmac, &cluster.root).await;
        let hmac = hmac.map_err(KeysError::HmacUnreadable)?;
        let key = acme::external_key(&account.id, &hmac).ok_or(KeysError::HmacNotBase64)?;
        Ok(Some(key))
    }

    async fn stored(&self) -> Result<ProxyKeys, KeysError> {
        Ok(self.agent.inspect(|it| it.view().proxy_keys.as_deref().cloned().unwrap_or_default()).await?)
    }

    async fn change(&self, change: impl FnOnce(&mut ProxyKeys)) -> Result<(), KeysError> {
        let (_turn, old) = (self.record_turn.lock().await, self.stored().await?);
        let mut new = old.clone();
        change(&mut new);
        if new != old {
            submit(&self.agent, Request::Keys { old, new }).await?;
        }
        Ok(())
    }
}

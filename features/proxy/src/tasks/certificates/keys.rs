//! The ACME account and the local authority. Each is created when it is first needed.

use crate::client::{acme, local_authority, x509};
use crate::decide::renewal::Failure;
use crate::state::submit;
use instant_acme::{Account, ExternalAccountKey};
use regrow_agent::Agent;
use regrow_control::features::route::Request;
use regrow_model::desired::Cluster;
use regrow_model::proxy::{AcmeAccount, LocalAuthority, ProxyKeys};
use regrow_node::clock::now;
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
            let credentials = self.agent.seal(ACCOUNT_LABEL, credentials).await?;
            let new = AcmeAccount { thumbprint: account.key_thumbprint().to_owned(), email, credentials };
            self.change(|keys| _ = keys.accounts.insert(url, new)).await?;
            return Ok(account);
        };
        drop(turn);
        let account =
            acme::log_in(settings, &cluster.root, &self.agent.unseal(ACCOUNT_LABEL, &stored.credentials).await?)
                .await?;
        if stored.email != email {
            match acme::set_contact(&account, settings).await {
                Ok(()) => self.change(|keys| _ = keys.accounts.entry(url).and_modify(|it| it.email = email)).await?,
                Err(why) => tracing::warn!("the ACME account keeps its old contact: {why}"),
            }
        }
        Ok(account)
    }

    /// Forgets an account that its authority no longer knows.
    pub(super) async fn forget(&self, account: &Account) -> Result<(), String> {
        self.change(|keys| keys.accounts.retain(|_, it| it.thumbprint != account.key_thumbprint())).await
    }

    /// The local authority's certificate and key.
    pub(super) async fn authority(&self, cluster: &Cluster) -> Result<(String, Secret), String> {
        if self.stored().await?.authority.is_none() {
            let key = x509::new_key()?;
            let certificate = local_authority::create(&cluster.name, &key, now())?;
            let new = LocalAuthority { certificate, key: self.agent.seal(AUTHORITY_LABEL, key).await? };
            self.change(|keys| _ = keys.authority.get_or_insert(new)).await?;
        }
        let authority = self.stored().await?.authority.ok_or("the cluster's authority was removed")?;
        Ok((authority.certificate, self.agent.unseal(AUTHORITY_LABEL, &authority.key).await?))
    }

    async fn external_key(&self, cluster: &Cluster) -> Result<Option<ExternalAccountKey>, String> {
        let Some(account) = &cluster.proxy.acme.external_account else { return Ok(None) };
        let hmac = self.agent.secrets.one("proxy.acme.external_account.hmac", &account.hmac, &cluster.root).await?;
        acme::external_key(&account.id, &hmac).map(Some)
    }

    async fn stored(&self) -> Result<ProxyKeys, String> {
        self.agent
            .inspect(|it| it.view().proxy_keys.as_deref().cloned().unwrap_or_default())
            .await
            .map_err(|error| error.to_string())
    }

    async fn change(&self, change: impl FnOnce(&mut ProxyKeys)) -> Result<(), String> {
        let (_turn, old) = (self.record_turn.lock().await, self.stored().await?);
        let mut new = old.clone();
        change(&mut new);
        if new == old {
            Ok(())
        } else {
            submit(&self.agent, Request::Keys { old, new }).await.map_err(|error| error.to_string())
        }
    }
}

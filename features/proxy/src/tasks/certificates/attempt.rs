//! One step for the certificate of one domain.

use super::keys::{Keys, KeysError};
use crate::client::acme::{self, DnsChallenge, RecordWriter};
use crate::client::command::{CommandError, UserCommand};
use crate::client::dns_provider::{ProviderError, Zone};
use crate::client::local_authority;
use crate::client::reachability::DomainCheck;
use crate::client::x509::{self, Checked, X509Error};
use crate::decide::renewal::{self, Advice, Failure, Step};
use crate::state::submit;
use instant_acme::Account;
use regrow_agent::Agent;
use regrow_api::AgentError;
use regrow_model::desired::Cluster;
use regrow_model::proxy::key_label;
use regrow_model::proxy::{Certificate, IssuedCertificate, Issuer, PendingOrder};
use regrow_model::secret::SealedValue;
use regrow_model::{Domain, Name, Time};
use regrow_node::clock::now;
use regrow_proxy_planner::{self as route, Request};
use std::time::Duration;

/// Longest wait until all proxies know a new domain or account.
const PROXIES_WAIT_MAX: Duration = Duration::from_secs(15);
const POLL: Duration = Duration::from_millis(200);

pub(super) struct Attempt<'a> {
    pub(super) agent: &'a Agent,
    pub(super) keys: &'a Keys,
    pub(super) cluster: &'a Cluster,
    pub(super) domain: &'a Domain,
    /// As it is in the store.
    pub(super) record: Certificate,
}

/// Why a user's own certificate cannot be used, or must be replaced. `secret`: the one with the chain.
#[derive(Debug, thiserror::Error)]
enum OwnCertificateError {
    /// The secret with the chain or with the key cannot be read.
    #[error("{why}")]
    Unreadable { secret: Name, why: String },
    #[error(transparent)]
    Invalid(#[from] X509Error),
    #[error("the certificate in secret/{secret} ended {}", not_after.utc())]
    Expired { secret: Name, not_after: Time },
    #[error("the certificate in secret/{secret} is not valid before {}", not_before.utc())]
    NotYetValid { secret: Name, not_before: Time },
    /// It is in use already, and is due for renewal.
    #[error("the certificate in secret/{secret} ends soon")]
    ExpiresSoon { secret: Name },
}

/// Why nothing can write the TXT record of a challenge by DNS.
#[derive(Debug, thiserror::Error)]
enum RecordWriterError {
    #[error(
        "a wildcard needs its zone in `proxy.dns`, a command that sets DNS records in `proxy.acme.dns`, or a \
         `certificate` of your own"
    )]
    NotConfigured,
    #[error(transparent)]
    Command(#[from] CommandError),
    #[error(transparent)]
    Provider(#[from] ProviderError),
}

impl<'a> Attempt<'a> {
    /// Errors: the store did not take the result.
    pub(super) async fn run(mut self, step: Step) -> Result<(), AgentError> {
        if step.needs_authority() {
            // An order that cannot be saved would be placed again and again.
            self.save(self.record.clone()).await?;
        }
        let new = match step {
            Step::Obtain(issuer) => {
                let result = self.obtain(&issuer).await;
                renewal::attempted(&self.record, &issuer, &self.cluster.proxy, result, now())
            }
            Step::Ask => Certificate { issued: self.ask().await, ..self.record.clone() },
            Step::ForgetAttempt => Certificate { failure: None, ..self.record.clone() },
            Step::Remove => Certificate::default(),
        };
        self.save(new).await
    }

    async fn save(&mut self, new: Certificate) -> Result<(), AgentError> {
        let request = Request::Certificate {
            domain: self.domain.clone(),
            old: self.record.clone().into(),
            new: new.clone().into(),
        };
        submit(self.agent, request).await?;
        self.record = new;
        Ok(())
    }

    async fn ask(&self) -> Option<IssuedCertificate> {
        let issued = self.record.issued.as_ref()?;
        let advice = match self.keys.account(self.cluster).await {
            Ok(account) => acme::advice(&account, &issued.chain).await,
            Err(_) => Advice::Unavailable,
        };
        Some(renewal::advised(issued, self.record.ordered.len(), &advice, now()))
    }

    async fn obtain(&mut self, issuer: &Issuer) -> Result<IssuedCertificate, Failure> {
        let Checked { chain, key, not_before, not_after } = match issuer {
            Issuer::Acme(_) => self.by_acme(issuer).await?,
            Issuer::Cluster => self.by_local_authority().await?,
            Issuer::Secrets([(chain, _), (key, _)]) => {
                let hint = |error| {
                    let secret =
                        if let OwnCertificateError::Unreadable { secret, .. } = &error { secret } else { chain };
                    Failure::NotReady(format!("{error}; replace it with `regrow secret set {secret}`"))
                };
                self.by_secrets(issuer, chain, key).await.map_err(hint)?
            }
        };
        let key = self.agent.seal(&key_label(self.domain), key).await.map_err(Failure::NotReady)?;
        let at = now();
        let (renew_at, ask_at) =
            (renewal::renew_at(issuer, not_before, not_after, at), matches!(issuer, Issuer::Acme(_)).then_some(at));
        Ok(IssuedCertificate { issuer: issuer.clone(), chain, key, at, not_after, renew_at, ask_at })
    }

    async fn by_secrets(&self, issuer: &Issuer, chain: &Name, key: &Name) -> Result<Checked, OwnCertificateError> {
        let [source, key_source] = [chain, key].map(|name| format!("secret/{name}"));
        let read = async |secret: &Name| {
            let value = self.agent.secret(secret).await;
            value.map_err(|why| OwnCertificateError::Unreadable { secret: secret.clone(), why })
        };
        let chain_pem = read(chain).await?;
        let key_pem = read(key).await?;
        let checked = x509::check(self.domain, chain_pem.expose(), &key_pem, [&source, &key_source])?;
        let Checked { not_before, not_after, .. } = checked;
        let is_in_use = self.record.issued.as_ref().is_some_and(|issued| issued.issuer == *issuer);
        let secret = chain.clone();
        match now() {
            now if now > not_after => Err(OwnCertificateError::Expired { secret, not_after }),
            now if now < not_before => Err(OwnCertificateError::NotYetValid { secret, not_before }),
            _ if is_in_use => Err(OwnCertificateError::ExpiresSoon { secret }),
            _ => Ok(checked),
        }
    }

    async fn by_local_authority(&self) -> Result<Checked, KeysError> {
        let (authority, authority_key) = self.keys.authority(self.cluster).await?;
        let key = x509::new_key()?;
        let chain = local_authority::issue(&authority, &authority_key, self.domain, &key, now())?;
        Ok(x509::check(self.domain, &chain, &key, ["the cluster's authority"; 2])?)
    }

    /// All that can fail here comes before the first request to the authority.
    async fn by_acme(&mut self, issuer: &Issuer) -> Result<Checked, Failure> {
        let dns = self.dns_challenge().await.map_err(Failure::not_ready)?;
        let domain_check = self.agent.inspect(|it| DomainCheck::of(it.view())).await.map_err(Failure::not_ready)?;
        let is_checked = dns.is_none() && self.cluster.proxy.acme.check;
        if is_checked {
            domain_check.resolve(self.domain).await.map_err(Failure::not_ready)?;
        }
        let new_key = x509::new_key().map_err(Failure::not_ready)?;
        let new_key = self.agent.seal(&key_label(self.domain), new_key).await.map_err(Failure::NotReady)?;
        let account = self.keys.account(self.cluster).await?;
        if dns.is_none() {
            self.wait_for_proxies().await;
        }
        let silent = if is_checked {
            domain_check.check(self.domain, account.key_thumbprint()).await.map_err(Failure::not_ready)?
        } else {
            Vec::new()
        };
        let mut result = self.order(&account, issuer, new_key, dns.as_ref()).await;
        if let Err(Failure::NoAccount(_)) = result {
            self.keys.forget(&account).await?;
        }
        // An authority may try only one address.
        if let (Err(Failure::Rejected(why)), Some(ip)) = (&mut result, silent.first()) {
            *why = format!("it also leads to {ip}, where port 80 does not answer, so remove that record; {why}");
        }
        result
    }

    async fn order(
        &mut self,
        account: &Account,
        issuer: &Issuer,
        new_key: SealedValue,
        dns: Option<&DnsChallenge<'_>>,
    ) -> Result<Checked, Failure> {
        let (order, key) = match self.record.order.clone().filter(|it| it.account == account.id()) {
            Some(pending) => (account.order(pending.url).await?, pending.key),
            None => {
                let replaced = self.record.issued.as_ref().filter(|it| it.issuer == *issuer && it.ask_at.is_some());
                let order = acme::place(account, self.domain, replaced.map(|it| it.chain.as_str())).await?;
                let pending = PendingOrder {
                    account: account.id().to_owned(),
                    url: order.url().to_owned(),
                    key: new_key.clone(),
                };
                self.save(renewal::ordered(&self.record, pending, now())).await.map_err(Failure::not_ready)?;
                (order, new_key)
            }
        };
        let key = self.agent.unseal(&key_label(self.domain), &key).await.map_err(Failure::NotReady)?;
        let chain = acme::complete(order, self.domain, &key, dns).await?;
        let checked = x509::check(self.domain, &chain, &key, ["the authority's answer", "the order"]);
        checked.map_err(|error| Failure::Rejected(error.to_string()))
    }

    /// `None`: the proxies answer a challenge by HTTP.
    async fn dns_challenge(&self) -> Result<Option<DnsChallenge<'a>>, RecordWriterError> {
        let Cluster { proxy, root, .. } = self.cluster;
        if let Some(hook) = proxy.acme.dns.as_ref().filter(|hook| hook.all || self.domain.is_wildcard()) {
            let command = UserCommand::new(self.agent, &hook.command, &hook.secrets, root).await?;
            return Ok(Some(DnsChallenge { writer: RecordWriter::Command(command), wait: hook.wait.0 }));
        }
        if !self.domain.is_wildcard() {
            return Ok(None);
        }
        let Some(settings) = proxy.dns.as_ref().filter(|dns| dns.manages(self.domain)) else {
            return Err(RecordWriterError::NotConfigured);
        };
        let zone = Zone::of(self.agent, settings, root, self.domain).await?;
        Ok(Some(DnsChallenge { writer: RecordWriter::Provider(Box::new(zone)), wait: settings.wait.0 }))
    }

    async fn wait_for_proxies(&self) {
        let current = async {
            while self.agent.inspect(|it| route::proxies(it.view()).iter().all(|it| it.is_current)).await == Ok(false) {
                tokio::time::sleep(POLL).await;
            }
        };
        // A node that hangs may not be in DNS at all.
        let _ = tokio::time::timeout(PROXIES_WAIT_MAX, current).await;
    }
}

//! The records of one name at the provider of `proxy.dns`.

mod api;
mod call;
mod cloudflare;
mod digitalocean;
mod error;
mod hetzner;
mod json_api;
mod record;
mod rfc2136;
mod route53;

pub(crate) use error::ProviderError;

use api::ProviderApi;
use call::{CALL_MAX, call};
use error::ApiError;
use record::{Record, RecordType};
use regrow_agent::Agent;
use regrow_model::Domain;
use regrow_model::spec::{DnsProvider, PublicDns};
use regrow_proxy_planner::dns::{Change, Existing};
use regrow_text::Secret;
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

/// A change at Hetzner is up to two actions, and each can take many seconds.
const HETZNER_CALL_MAX: Duration = Duration::from_secs(90);
const CONFIRM_TRIES: u32 = 10;
const CONFIRM_PAUSE: Duration = Duration::from_secs(1);

/// The provider, for the zone of one domain.
pub(crate) struct Zone {
    api: ProviderApi,
    provider: DnsProvider,
    ttl_seconds: u32,
    token: Secret,
}

impl Zone {
    /// `root`: the spec's folder.
    pub(crate) async fn of(
        agent: &Agent,
        settings: &PublicDns,
        root: &str,
        domain: &Domain,
    ) -> Result<Zone, ProviderError> {
        let token = agent.secrets.one("proxy.dns.token", &settings.token, root).await.map_err(ProviderError::Token)?;
        let token = token.trimmed();
        Ok(Zone {
            api: ProviderApi::open(settings, &token, domain).await?,
            provider: settings.provider,
            ttl_seconds: u32::try_from(settings.ttl.0.as_secs()).unwrap_or(u32::MAX),
            token,
        })
    }

    pub(crate) async fn read(&self, domain: &Domain) -> Result<Existing, ProviderError> {
        let mut existing = Existing::default();
        for kind in [RecordType::A, RecordType::Aaaa, RecordType::Cname] {
            // A name with an address cannot be an alias.
            if kind == RecordType::Cname && !existing.addresses.is_empty() {
                break;
            }
            for record in self.call(|| self.api.list(domain.as_str(), kind)).await? {
                match record {
                    Record::Address(address) => _ = existing.addresses.insert(address),
                    Record::Alias(target) => existing.alias = Some(regrow_http::response::cut(&target)),
                    Record::Text(_) => {}
                }
            }
        }
        Ok(existing)
    }

    /// The records of the wildcard that stands for a name, if that is in the zone.
    pub(crate) async fn read_wildcard_of(&self, domain: &Domain) -> Result<Existing, ProviderError> {
        let is_apex = domain.as_str() == self.api.zone();
        match domain.wildcard() {
            Some(wildcard) if !is_apex => self.read(&wildcard).await,
            _ => Ok(Existing::default()),
        }
    }

    /// Adds before it removes, so that a failure in between leaves the name with an address.
    pub(crate) async fn apply(&self, domain: &Domain, change: &Change) -> Result<(), ProviderError> {
        // A name server is read by queries, whose responses may have come from a wildcard. So the name gets all its records.
        let added = if self.provider == DnsProvider::Rfc2136 { change.remaining() } else { change.add.clone() };
        for (kind, records) in by_type(&added) {
            self.add(domain.as_str(), kind, &records).await?;
        }
        self.confirm(domain, |addresses| change.add.is_subset(addresses)).await?;
        for (kind, records) in by_type(&change.remove) {
            self.remove(domain.as_str(), kind, &records).await?;
        }
        self.confirm(domain, |addresses| change.remove.is_disjoint(addresses)).await
    }

    /// Hetzner takes the TTL in a call of its own, which an interrupted change may not have reached.
    pub(crate) async fn repair_ttl(&self, domain: &Domain, existing: &Existing) -> Result<(), ProviderError> {
        let ProviderApi::Hetzner(hetzner) = &self.api else { return Ok(()) };
        for (kind, _) in by_type(&existing.addresses) {
            self.call(|| hetzner.set_ttl(domain.as_str(), kind, self.ttl_seconds)).await?;
        }
        Ok(())
    }

    /// A name server is read without the key. This finds a wrong one before a node fails, by removing a record that cannot exist.
    pub(crate) async fn check_access(&self, domain: &Domain) -> Result<(), ProviderError> {
        if self.provider != DnsProvider::Rfc2136 {
            return Ok(());
        }
        self.remove(domain.as_str(), RecordType::A, &[Record::Address(Ipv4Addr::UNSPECIFIED.into())]).await
    }

    pub(crate) async fn add_text(&self, name: &str, text: &str) -> Result<(), ProviderError> {
        self.add(name, RecordType::Txt, &[Record::Text(text.to_owned())]).await
    }

    pub(crate) async fn remove_text(&self, name: &str, text: &str) -> Result<(), ProviderError> {
        self.remove(name, RecordType::Txt, &[Record::Text(text.to_owned())]).await
    }

    /// A name server accepts records that a delegation hides.
    async fn confirm(&self, domain: &Domain, is_done: impl Fn(&BTreeSet<IpAddr>) -> bool) -> Result<(), ProviderError> {
        if self.provider != DnsProvider::Rfc2136 {
            return Ok(());
        }
        for _ in 0..CONFIRM_TRIES {
            if is_done(&self.read(domain).await?.addresses) {
                return Ok(());
            }
            tokio::time::sleep(CONFIRM_PAUSE).await;
        }
        Err(ProviderError::NotApplied(self.provider))
    }

    async fn add(&self, name: &str, kind: RecordType, records: &[Record]) -> Result<(), ProviderError> {
        self.call(|| self.api.add(name, kind, records, self.ttl_seconds)).await
    }

    async fn remove(&self, name: &str, kind: RecordType, records: &[Record]) -> Result<(), ProviderError> {
        self.call(|| self.api.remove(name, kind, records)).await
    }

    async fn call<T, F>(&self, request: impl Fn() -> F) -> Result<T, ProviderError>
    where
        F: Future<Output = Result<T, ApiError>>,
    {
        let limit = if self.provider == DnsProvider::Hetzner { HETZNER_CALL_MAX } else { CALL_MAX };
        call(limit, request).await.map_err(|error| error.of(self.provider, self.api.zone(), &self.token))
    }
}

fn by_type(addresses: &BTreeSet<IpAddr>) -> Vec<(RecordType, Vec<Record>)> {
    let records = addresses.iter().copied().map(Record::Address);
    let (v4, v6) = records.partition(|record| matches!(record, Record::Address(IpAddr::V4(_))));
    let mut sets: Vec<(RecordType, Vec<Record>)> = vec![(RecordType::A, v4), (RecordType::Aaaa, v6)];
    sets.retain(|(_, records)| !records.is_empty());
    sets
}

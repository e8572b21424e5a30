//! The three calls that every provider has, and the search for the zone of a domain.

use super::call::{CALL_MAX, call};
use super::cloudflare::Cloudflare;
use super::digitalocean::DigitalOcean;
use super::error::{ApiError, ProviderError};
use super::hetzner::Hetzner;
use super::record::{Record, RecordType};
use super::rfc2136::NameServer;
use super::route53::Route53;
use regrow_model::Domain;
use regrow_model::spec::{DnsProvider, PublicDns};
use regrow_text::Secret;

/// One zone at a provider. Names are complete, without the final dot.
pub(super) enum ProviderApi {
    Cloudflare(Cloudflare),
    DigitalOcean(DigitalOcean),
    Hetzner(Hetzner),
    Rfc2136(NameServer),
    Route53(Route53),
}

impl ProviderApi {
    pub(super) async fn open(
        settings: &PublicDns,
        token: &Secret,
        domain: &Domain,
    ) -> Result<ProviderApi, ProviderError> {
        let name = domain.without_wildcard();
        let explain = |error: ApiError| error.of(settings.provider, name, token);
        let key = settings.key.as_deref().unwrap_or_default();
        Ok(match settings.provider {
            DnsProvider::Cloudflare => {
                ProviderApi::Cloudflare(call(CALL_MAX, || Cloudflare::find(token, name)).await.map_err(explain)?)
            }
            DnsProvider::Route53 => {
                ProviderApi::Route53(call(CALL_MAX, || Route53::find(key, token, name)).await.map_err(explain)?)
            }
            DnsProvider::DigitalOcean => {
                ProviderApi::DigitalOcean(DigitalOcean::new(token, zone_of(settings, domain).await?))
            }
            DnsProvider::Hetzner => ProviderApi::Hetzner(Hetzner::new(token, zone_of(settings, domain).await?)),
            DnsProvider::Rfc2136 => {
                let zone = zone_of(settings, domain).await?;
                ProviderApi::Rfc2136(NameServer::new(settings, token, zone).await?)
            }
        })
    }

    pub(super) fn zone(&self) -> &str {
        match self {
            ProviderApi::Cloudflare(api) => &api.zone,
            ProviderApi::DigitalOcean(api) => &api.zone,
            ProviderApi::Hetzner(api) => &api.zone,
            ProviderApi::Rfc2136(api) => &api.zone,
            ProviderApi::Route53(api) => &api.zone,
        }
    }

    pub(super) async fn list(&self, name: &str, kind: RecordType) -> Result<Vec<Record>, ApiError> {
        match self {
            ProviderApi::Cloudflare(api) => api.list(name, kind).await,
            ProviderApi::DigitalOcean(api) => api.list(name, kind).await,
            ProviderApi::Hetzner(api) => api.list(name, kind).await,
            ProviderApi::Rfc2136(api) => api.list(name, kind).await,
            ProviderApi::Route53(api) => api.list(name, kind).await,
        }
    }

    /// A record that exists already is no error.
    pub(super) async fn add(&self, name: &str, kind: RecordType, records: &[Record], ttl: u32) -> Result<(), ApiError> {
        tracing::debug!("adding {} records to {name}: {records:?}", kind.as_str());
        match self {
            ProviderApi::Cloudflare(api) => api.add(name, kind, records, ttl).await,
            ProviderApi::DigitalOcean(api) => api.add(name, kind, records, ttl).await,
            ProviderApi::Hetzner(api) => api.add(name, kind, records, ttl).await,
            ProviderApi::Rfc2136(api) => api.add(name, kind, records, ttl).await,
            ProviderApi::Route53(api) => api.add(name, kind, records, ttl).await,
        }
    }

    /// A record that does not exist is no error.
    pub(super) async fn remove(&self, name: &str, kind: RecordType, records: &[Record]) -> Result<(), ApiError> {
        tracing::debug!("removing {} records from {name}: {records:?}", kind.as_str());
        match self {
            ProviderApi::Cloudflare(api) => api.remove(name, kind, records).await,
            ProviderApi::DigitalOcean(api) => api.remove(name, kind, records).await,
            ProviderApi::Hetzner(api) => api.remove(name, kind, records).await,
            ProviderApi::Rfc2136(api) => api.remove(name, kind, records).await,
            ProviderApi::Route53(api) => api.remove(name, kind, records).await,
        }
    }
}

/// From `proxy.dns.zones`, or else from DNS.
async fn zone_of(settings: &PublicDns, domain: &Domain) -> Result<String, ProviderError> {
    if let Some(zone) = settings.zone_of(domain) {
        return Ok(zone.to_string());
    }
    let server = settings.server_address();
    let server = server.as_ref().map(|(host, port)| (host.as_str(), *port));
    let error = if server.is_some() { ProviderError::NoZoneAtServer } else { ProviderError::NoZone };
    regrow_node::lookup::zone_of(domain.without_wildcard(), server).await.map_err(error)
}

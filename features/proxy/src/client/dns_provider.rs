//! The records of one name at the provider of `proxy.dns`.

use super::resolver::{LookupError, lookup};
use base64::prelude::{BASE64_STANDARD, Engine};
use dns_update::providers::rfc2136::DnsAddress;
use dns_update::providers::route53::Route53Config;
use dns_update::{DnsRecord, DnsRecordType, DnsUpdater};
use regrow_agent::Agent;
use regrow_model::Domain;
use regrow_model::spec::{DnsProvider, PublicDns, TsigAlgorithm};
use regrow_node::secrets::Mask;
use regrow_proxy_planner::dns::{Change, Existing};
use regrow_text::Secret;
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

/// Longest time for one call, in which the library waits as a throttling provider asks it to.
const CALL_MAX: Duration = Duration::from_secs(20);
const CONFIRM_TRIES: u32 = 10;
const CONFIRM_PAUSE: Duration = Duration::from_secs(1);

/// The provider, for the zone of one domain.
pub(crate) struct Zone {
    updater: DnsUpdater,
    provider: DnsProvider,
    name: String,
    ttl_seconds: u32,
    token: Secret,
}

/// Why records cannot be read or changed. A call that fails may still have had its effect.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ProviderError {
    #[error("{0}")]
    Token(String),
    #[error("`proxy.dns.token` is not base64; it must be the `secret` of the TSIG key alone")]
    TsigSecret,
    #[error("cannot find the address of `proxy.dns.server`: {0}")]
    ServerLookup(LookupError),
    #[error("cannot find the address of `proxy.dns.server`: it is missing")]
    NoServer,
    #[error("cannot find the address of `proxy.dns.server`: it has none")]
    NoServerAddress,
    #[error("this node has no certificates of authorities; install the package ca-certificates")]
    NoRoots,
    #[error("cannot find its zone ({0}); list the provider's zones in `proxy.dns.zones`")]
    NoZone(String),
    #[error("cannot find its zone ({0}); check `proxy.dns.server`, or list the server's zones in `proxy.dns.zones`")]
    NoZoneAtServer(String),
    #[error("the name server does not accept the TSIG key; check `key`, `token` and `algorithm`, and the clocks")]
    WrongKey,
    #[error("the name server refuses the request; check that it has the zone, and what its `update-policy` allows")]
    Refused,
    #[error("{} refuses the token; check `proxy.dns.token`", .0.title())]
    Unauthorized(DnsProvider),
    #[error("{} has no zone {}; list its zones in `proxy.dns.zones`", .0.title(), .1)]
    UnknownZone(DnsProvider, String),
    #[error("{} has not responded in {} s: it is down, or it throttles", .0.title(), CALL_MAX.as_secs())]
    Timeout(DnsProvider),
    #[error("{} has accepted a change, but does not show it; is the name delegated to another zone?", .0.title())]
    NotApplied(DnsProvider),
    #[error("the request to {} has failed ({}); if that lasts, check `proxy.dns`", .0.title(), .1)]
    Failed(DnsProvider, String),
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
        let token = Secret::new(token.expose().trim().to_owned());
        Ok(Zone {
            updater: updater(settings, &token).await?,
            provider: settings.provider,
            name: zone_name(settings, domain).await?,
            ttl_seconds: u32::try_from(settings.ttl.0.as_secs()).unwrap_or(u32::MAX),
            token,
        })
    }

    pub(crate) async fn read(&self, domain: &Domain) -> Result<Existing, ProviderError> {
        let name = self.spelling(domain);
        let mut existing = Existing::default();
        for kind in [DnsRecordType::A, DnsRecordType::AAAA, DnsRecordType::CNAME] {
            // A name with an address cannot be an alias.
            if kind == DnsRecordType::CNAME && !existing.addresses.is_empty() {
                break;
            }
            for record in self.call(self.updater.list_rrset(name.as_str(), kind, self.name.as_str())).await? {
                match record {
                    DnsRecord::A(address) => _ = existing.addresses.insert(address.into()),
                    DnsRecord::AAAA(address) => _ = existing.addresses.insert(address.into()),
                    DnsRecord::CNAME(target) => existing.alias = Some(regrow_http::response::cut(&target)),
                    _ => {}
                }
            }
        }
        Ok(existing)
    }

    /// The records of the wildcard that stands for a name, if that is in the zone.
    pub(crate) async fn read_wildcard_of(&self, domain: &Domain) -> Result<Existing, ProviderError> {
        // The library finds Cloudflare's zones, so an apex is not known as one. Its wildcard has no records there.
        let is_apex = domain.as_str() == self.name && self.provider != DnsProvider::Cloudflare;
        match domain.wildcard().filter(|_| !is_apex) {
            Some(wildcard) => self.read(&wildcard).await,
            None => Ok(Existing::default()),
        }
    }

    /// Adds before it removes, so that a failure in between leaves the name with an address.
    pub(crate) async fn apply(&self, domain: &Domain, change: &Change) -> Result<(), ProviderError> {
        let name = self.spelling(domain);
        // A name server is read by queries, whose responses may have come from a wildcard. So the name gets all its records.
        let added = if self.provider == DnsProvider::Rfc2136 { change.remaining() } else { change.add.clone() };
        self.add(&name, &added).await?;
        self.confirm(domain, |addresses| change.add.is_subset(addresses)).await?;
        for (kind, records) in by_type(&change.remove) {
            self.call(self.updater.remove_from_rrset(name.as_str(), kind, records, self.name.as_str())).await?;
        }
        self.confirm(domain, |addresses| change.remove.is_disjoint(addresses)).await
    }

    async fn add(&self, name: &str, addresses: &BTreeSet<IpAddr>) -> Result<(), ProviderError> {
        if self.provider == DnsProvider::Cloudflare {
            return self.call(super::cloudflare::add(&self.token, &self.name, name, addresses, self.ttl_seconds)).await;
        }
        for (kind, records) in by_type(addresses) {
            self.call(self.updater.add_to_rrset(name, kind, self.ttl_seconds, records, self.name.as_str())).await?;
        }
        Ok(())
    }

    /// Hetzner takes the TTL in a call of its own, which an interrupted change may not have reached.
    pub(crate) async fn repair_ttl(&self, domain: &Domain, existing: &Existing) -> Result<(), ProviderError> {
        if self.provider != DnsProvider::Hetzner {
            return Ok(());
        }
        for (kind, records) in by_type(&existing.addresses) {
            self.call(self.updater.set_rrset(domain.as_str(), kind, self.ttl_seconds, records, self.name.as_str()))
                .await?;
        }
        Ok(())
    }

    /// A name server is read without the key. This finds a wrong one before a node fails, by removing a record that cannot exist.
    pub(crate) async fn check_access(&self, domain: &Domain) -> Result<(), ProviderError> {
        if self.provider != DnsProvider::Rfc2136 {
            return Ok(());
        }
        let records = vec![DnsRecord::A(Ipv4Addr::UNSPECIFIED)];
        self.call(self.updater.remove_from_rrset(domain.as_str(), DnsRecordType::A, records, self.name.as_str())).await
    }

    /// Hetzner carries a change out after its response, the library can miss a record of Route 53 without an error, and a name
    /// server accepts records that a delegation hides.
    async fn confirm(&self, domain: &Domain, is_done: impl Fn(&BTreeSet<IpAddr>) -> bool) -> Result<(), ProviderError> {
        if matches!(self.provider, DnsProvider::Cloudflare | DnsProvider::DigitalOcean) {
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

    pub(crate) async fn add_text(&self, name: &str, text: &str) -> Result<(), ProviderError> {
        let records = vec![DnsRecord::TXT(text.to_owned())];
        self.call(self.updater.add_to_rrset(name, DnsRecordType::TXT, self.ttl_seconds, records, self.name.as_str()))
            .await
    }

    pub(crate) async fn remove_text(&self, name: &str, text: &str) -> Result<(), ProviderError> {
        let records = vec![DnsRecord::TXT(text.to_owned())];
        self.call(self.updater.remove_from_rrset(name, DnsRecordType::TXT, records, self.name.as_str())).await
    }

    /// Route 53 lists an asterisk by its octal code, and the library compares names as they are.
    fn spelling(&self, domain: &Domain) -> String {
        match self.provider {
            DnsProvider::Route53 => domain.as_str().replace('*', r"\052"),
            _ => domain.to_string(),
        }
    }

    async fn call<T>(&self, call: impl Future<Output = dns_update::Result<T>>) -> Result<T, ProviderError> {
        let result = tokio::time::timeout(CALL_MAX, call).await.map_err(|_| ProviderError::Timeout(self.provider))?;
        result.map_err(|error| match error {
            dns_update::Error::Unauthorized => ProviderError::Unauthorized(self.provider),
            dns_update::Error::NotFound => ProviderError::UnknownZone(self.provider, self.name.clone()),
            // The library has these only as text. A server cannot sign its response to a key that it does not know.
            dns_update::Error::Client(text) if text.contains("HMAC") => ProviderError::WrongKey,
            dns_update::Error::Response(code) if code == "Query Refused" => ProviderError::Refused,
            other => failure(self.provider, &other, &self.token),
        })
    }
}

async fn updater(settings: &PublicDns, token: &Secret) -> Result<DnsUpdater, ProviderError> {
    let provider = settings.provider;
    // The library panics without them.
    if provider != DnsProvider::Rfc2136 && !has_roots().await {
        return Err(ProviderError::NoRoots);
    }
    let key = settings.key.clone().unwrap_or_default();
    let updater = match provider {
        DnsProvider::Cloudflare => DnsUpdater::new_cloudflare(token.expose(), None),
        DnsProvider::DigitalOcean => DnsUpdater::new_digitalocean(token.expose(), None),
        DnsProvider::Hetzner => DnsUpdater::new_hetzner(token.expose(), None),
        DnsProvider::Route53 => DnsUpdater::new_route53(Route53Config {
            access_key_id: key,
            secret_access_key: token.expose().to_owned(),
            session_token: None,
            region: None,
            hosted_zone_id: None,
            private_zone_only: None,
            endpoint: None,
        }),
        DnsProvider::Rfc2136 => {
            let secret = BASE64_STANDARD.decode(token.expose()).map_err(|_| ProviderError::TsigSecret)?;
            let algorithm = match settings.algorithm.unwrap_or_default() {
                TsigAlgorithm::Sha256 => dns_update::TsigAlgorithm::HmacSha256,
                TsigAlgorithm::Sha384 => dns_update::TsigAlgorithm::HmacSha384,
                TsigAlgorithm::Sha512 => dns_update::TsigAlgorithm::HmacSha512,
            };
            DnsUpdater::new_rfc2136_tsig(server(settings).await?, key, secret, algorithm)
        }
    };
    updater.map_err(|error| failure(provider, &error, token))
}

async fn has_roots() -> bool {
    let roots = tokio::task::spawn_blocking(regrow_sys::tls::system_roots).await;
    roots.is_ok_and(|roots| !roots.is_empty())
}

async fn server(settings: &PublicDns) -> Result<DnsAddress, ProviderError> {
    let (host, port) = settings.server_address().ok_or(ProviderError::NoServer)?;
    let addresses = lookup(&host).await.map_err(ProviderError::ServerLookup)?;
    let address = addresses.first().ok_or(ProviderError::NoServerAddress)?;
    Ok(DnsAddress::Tcp((*address, port).into()))
}

async fn zone_name(settings: &PublicDns, domain: &Domain) -> Result<String, ProviderError> {
    if let Some(zone) = settings.zone_of(domain) {
        return Ok(zone.to_string());
    }
    let name = domain.without_wildcard();
    // The library searches the account's zones upwards from any name.
    if settings.provider == DnsProvider::Cloudflare {
        return Ok(name.to_owned());
    }
    let server = settings.server_address();
    let server = server.as_ref().map(|(host, port)| (host.as_str(), *port));
    let error = if server.is_some() { ProviderError::NoZoneAtServer } else { ProviderError::NoZone };
    regrow_node::lookup::zone_of(name, server).await.map_err(error)
}

/// The text can have a provider's response, which may repeat the token.
fn failure(provider: DnsProvider, error: &dns_update::Error, token: &Secret) -> ProviderError {
    let text = Mask::new([token]).masked(error.to_string());
    ProviderError::Failed(provider, regrow_http::response::cut(&text))
}

fn by_type(addresses: &BTreeSet<IpAddr>) -> Vec<(DnsRecordType, Vec<DnsRecord>)> {
    let mut v4 = Vec::new();
    let mut v6 = Vec::new();
    for address in addresses {
        match *address {
            IpAddr::V4(address) => v4.push(DnsRecord::A(address)),
            IpAddr::V6(address) => v6.push(DnsRecord::AAAA(address)),
        }
    }
    let mut sets = vec![(DnsRecordType::A, v4), (DnsRecordType::AAAA, v6)];
    sets.retain(|(_, records)| !records.is_empty());
    sets
}

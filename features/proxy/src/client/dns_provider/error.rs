//! Why a provider's records cannot be read or changed.

use crate::client::resolver::LookupError;
use regrow_model::spec::DnsProvider;
use regrow_node::secrets::Mask;
use regrow_text::Secret;
use std::time::Duration;

/// Why records cannot be read or changed. A call that fails may still have had its effect.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ProviderError {
    #[error("{0}")]
    Token(String),
    #[error("`proxy.dns.token` is not base64; it must be the `secret` of the TSIG key alone")]
    TsigSecret,
    #[error("`proxy.dns.key` is not the name of a TSIG key")]
    TsigName,
    #[error("cannot find the address of `proxy.dns.server`: {0}")]
    ServerLookup(LookupError),
    #[error("cannot find the address of `proxy.dns.server`: it is missing")]
    NoServer,
    #[error("cannot find the address of `proxy.dns.server`: it has none")]
    NoServerAddress,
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
    #[error("Route 53 has several public zones of the same name for it; delete those that its registrar does not name")]
    AmbiguousZone,
    #[error("it has a routing policy at Route 53, such as weights; Regrow changes only simple records")]
    RoutingPolicy,
    #[error("{} has not responded in {} s: it is down, or it throttles", .0.title(), .1.as_secs())]
    Timeout(DnsProvider, Duration),
    #[error("{} has accepted a change, but does not show it; is the name delegated to another zone?", .0.title())]
    NotApplied(DnsProvider),
    #[error("the request to {} has failed ({}); if that lasts, check `proxy.dns`", .0.title(), .1)]
    Failed(DnsProvider, String),
}

/// The failure of one request. Its texts come from the provider, and may repeat the token.
#[derive(Debug)]
pub(super) enum ApiError {
    Unauthorized,
    NotFound,
    WrongKey,
    Refused,
    RoutingPolicy,
    Throttled { response: String, retry_after: Option<Duration> },
    Timeout(Duration),
    AmbiguousZone,
    Failed(String),
}

impl ApiError {
    pub(super) fn failed(error: impl ToString) -> ApiError {
        ApiError::Failed(error.to_string())
    }

    /// The error for people, without the token.
    pub(super) fn of(self, provider: DnsProvider, zone: &str, token: &Secret) -> ProviderError {
        match self {
            ApiError::Unauthorized => ProviderError::Unauthorized(provider),
            ApiError::NotFound => ProviderError::UnknownZone(provider, zone.to_owned()),
            ApiError::WrongKey => ProviderError::WrongKey,
            ApiError::Refused => ProviderError::Refused,
            ApiError::RoutingPolicy => ProviderError::RoutingPolicy,
            ApiError::Timeout(limit) => ProviderError::Timeout(provider, limit),
            ApiError::AmbiguousZone => ProviderError::AmbiguousZone,
            ApiError::Throttled { response: text, .. } | ApiError::Failed(text) => {
                let masked = Mask::new([token]).masked(text);
                ProviderError::Failed(provider, regrow_http::response::cut(&masked))
            }
        }
    }
}

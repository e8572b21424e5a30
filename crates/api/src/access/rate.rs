//! Limits on how often one client, or one login, may send requests.

use super::{Caller, Origin, Peer};
use crate::wire::{Refusal, RefusalKind};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use governor::clock::Clock;
use governor::{DefaultKeyedRateLimiter, Quota};
use regrow_control::access::Identity;
use std::net::{IpAddr, Ipv6Addr};
use std::num::NonZeroU32;
use std::sync::atomic::{AtomicUsize, Ordering};

/// A client that was quiet may send the requests of so many seconds at once.
const BURST_SECONDS: NonZeroU32 = NonZeroU32::new(10).expect("not 0");
/// Quiet clients are forgotten after so many requests of all.
const FORGET_EVERY: usize = 4096;

/// Requests a second for each client and each login; `None`: no limit.
#[derive(Clone, Copy, Debug, Default)]
pub struct Rates {
    /// On the HTTP listener.
    pub http: Option<NonZeroU32>,
    /// On the etcd listeners.
    pub etcd: Option<NonZeroU32>,
}

/// One limit, counted for each key.
pub struct RateLimit {
    counters: DefaultKeyedRateLimiter<Key>,
    requests: AtomicUsize,
}

/// The client or account whose requests are counted.
#[derive(Clone, PartialEq, Eq, Hash)]
pub enum Key {
    /// An address, and on this machine the user.
    Client(IpAddr, Option<u32>),
    /// An account that somebody tries to log in to.
    Login(String),
}

/// A request above the limit: 429 with `Retry-After`.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("too many requests: try again in {seconds} s")]
pub struct TooMany {
    /// Time until the next request is admitted.
    pub seconds: u64,
}

impl Key {
    /// `None`: the Unix socket. A machine with IPv6 has a whole /64.
    pub fn of(peer: &Peer) -> Option<Key> {
        let Origin::Tcp { remote, user, .. } = peer.origin else { return None };
        Some(match remote.ip().to_canonical() {
            IpAddr::V6(ip) => Key::Client(Ipv6Addr::from_bits(ip.to_bits() >> 64 << 64).into(), user),
            ip => Key::Client(ip, user),
        })
    }
}

impl RateLimit {
    pub(crate) fn per_second(rate: NonZeroU32) -> RateLimit {
        // The counters work in nanoseconds.
        let rate = rate.min(NonZeroU32::new(100_000_000).expect("not 0"));
        RateLimit::new(Quota::per_second(rate).allow_burst(rate.saturating_mul(BURST_SECONDS)))
    }

    /// So many requests a minute for each key.
    pub fn per_minute(rate: u32) -> RateLimit {
        RateLimit::new(Quota::per_minute(NonZeroU32::new(rate).unwrap_or(NonZeroU32::MIN)))
    }

    fn new(quota: Quota) -> RateLimit {
        RateLimit { counters: DefaultKeyedRateLimiter::keyed(quota), requests: AtomicUsize::new(0) }
    }

    /// The agent's owner and other nodes have no limit: repairs must work during a flood.
    pub fn exempts(caller: &Caller) -> bool {
        matches!(caller.identity(), Some(Identity::Owner | Identity::Node { .. }))
    }

    /// Counts a request for its client, and for its login.
    pub fn admit(&self, peer: Option<&Peer>, caller: &Caller) -> Result<(), TooMany> {
        let is_login = matches!(
            caller.identity(),
            Some(Identity::Token { .. } | Identity::Client { .. } | Identity::Person { .. })
        );
        let keys = [peer.and_then(Key::of), is_login.then(|| Key::Login(caller.name().to_owned()))];
        keys.iter().flatten().filter(|_| !RateLimit::exempts(caller)).try_for_each(|key| self.count(key))
    }

    /// Counts a request, and refuses it above the limit.
    pub fn count(&self, key: &Key) -> Result<(), TooMany> {
        if self.requests.fetch_add(1, Ordering::Relaxed).is_multiple_of(FORGET_EVERY) {
            self.counters.retain_recent();
        }
        let counted = self.counters.check_key(key);
        counted.map_err(|early| TooMany { seconds: early.wait_time_from(self.counters.clock().now()).as_secs() + 1 })
    }
}

impl TooMany {
    /// With another body than JSON.
    pub fn with(self, body: impl IntoResponse) -> Response {
        (StatusCode::TOO_MANY_REQUESTS, [(header::RETRY_AFTER, self.seconds)], body).into_response()
    }
}

impl IntoResponse for TooMany {
    fn into_response(self) -> Response {
        self.with(Refusal { kind: RefusalKind::Unavailable, error: self.to_string() })
    }
}

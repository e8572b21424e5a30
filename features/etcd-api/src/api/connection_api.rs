//! The API that each connection gets: it may do what the caller may do.
//!
//! **How.** Connections that may do everything without credentials share one API. For any other connection the
//! credentials of a request are looked up once and kept for the requests that follow with the same ones. A call then
//! costs a comparison of its headers and a check whether the credentials are still valid.

use std::sync::{Arc, Mutex, PoisonError};

use axum::Router;
use http::HeaderMap;

use super::{
    EtcdApi,
    fast_path::{self, ResponseMemory},
    routes,
};
use regrow_api::BoxFuture;
use regrow_api::access::rate::RateLimit;
use regrow_api::access::{Caller, Credentials, Peer, RequestContext, Source, StoredCredentials};
use regrow_api::http::{Call, ConnectionApi, MakeApi};

/// Makes the API of each connection.
pub(super) fn make_api(api: EtcdApi) -> MakeApi {
    let (shared, shared_routes) = (Arc::new(api.clone()), routes(api.clone()));
    Arc::new(move |extensions| {
        let peer = extensions.get::<Peer>();
        let is_exempt = || peer.is_some_and(|peer| RateLimit::exempts(&api.guard.by_connection(peer)));
        let is_limited = api.guard.rates().etcd.is_some() && !is_exempt();
        if api.guard.is_open_to(peer) && !is_limited {
            let (api, routes) = (shared.clone(), shared_routes.clone());
            return Arc::new(OpenConnection { api, routes, memory: Arc::default() });
        }
        let (api, peer) = (api.clone(), peer.cloned());
        Arc::new(GuardedConnection { api, peer, is_limited, last: Mutex::default(), memory: Arc::default() })
    })
}

/// A connection that may do everything.
struct OpenConnection {
    api: Arc<EtcdApi>,
    routes: Router,
    memory: Arc<ResponseMemory>,
}

impl ConnectionApi for OpenConnection {
    fn routes(&self, _: &HeaderMap) -> Router {
        self.routes.clone()
    }

    fn answer_inline(&self, call: Call) -> Result<BoxFuture<'static, ()>, Box<Call>> {
        fast_path::answer(call, &self.memory, |_| self.api.clone())
    }
}

/// A connection whose requests may do what their credentials allow.
struct GuardedConnection {
    api: EtcdApi,
    peer: Option<Peer>,
    /// Its requests are counted, so all of them take the routes.
    is_limited: bool,
    last: Mutex<Option<CallerApi>>,
    memory: Arc<ResponseMemory>,
}

/// The API for the caller of the last request.
struct CallerApi {
    credentials: StoredCredentials,
    caller: Arc<Caller>,
    api: Arc<EtcdApi>,
    /// Made when needed: most connections make only calls of the fast path.
    routes: Option<Router>,
}

impl GuardedConnection {
    fn with_caller<T>(&self, headers: &HeaderMap, take: impl FnOnce(&mut CallerApi) -> T) -> T {
        let credentials = Credentials::of(headers);
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        // Credentials that were refused are looked up again: they may be valid by now.
        let is_valid = |known: &CallerApi| {
            known.credentials.matches(credentials)
                && known.caller.identity().is_some()
                && known.caller.check_valid().is_ok()
        };
        let known = last.take().filter(is_valid).unwrap_or_else(|| self.look_up(credentials));
        take(last.insert(known))
    }

    fn look_up(&self, credentials: Credentials<'_>) -> CallerApi {
        let guard = &self.api.guard;
        // Every connection has a peer. Without one the caller would be anonymous.
        let (caller, from) = match &self.peer {
            Some(peer) => (guard.caller(peer, credentials), Source::of("etcd", peer)),
            None => (guard.without_peer(), Source { api: "etcd", remote: None }),
        };
        let api = self.api.for_caller(RequestContext::new(caller.clone(), from, guard.audit().clone()));
        CallerApi { credentials: credentials.to_stored(), caller, api: Arc::new(api), routes: None }
    }
}

impl ConnectionApi for GuardedConnection {
    fn routes(&self, headers: &HeaderMap) -> Router {
        if let Some(limit) = &self.api.guard.rates().etcd
            && let Err(too_many) = self.with_caller(headers, |known| limit.admit(self.peer.as_ref(), &known.caller))
        {
            return Router::new().fallback(async move || too_many);
        }
        self.with_caller(headers, |known| known.routes.get_or_insert_with(|| routes((*known.api).clone())).clone())
    }

    fn answer_inline(&self, call: Call) -> Result<BoxFuture<'static, ()>, Box<Call>> {
        if self.is_limited {
            return Err(Box::new(call));
        }
        fast_path::answer(call, &self.memory, |headers| self.with_caller(headers, |known| known.api.clone()))
    }
}

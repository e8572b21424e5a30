//! The etcd API: serves any `Store` as a member of an etcd cluster, over gRPC and plain HTTP on one port.
//!
//! **Flow.** Each service turns a message into a request to the store, and the store's response into a message with
//! etcd's header. Codes and texts of errors are etcd's, because its clients decide by them. [`plain_http`] has what is
//! not gRPC; [`fast_path`] answers the calls that clients make most.
//!
//! **Guarantees.** Every call of every service gets a response: `UNIMPLEMENTED` and a sentence where Regrow does not
//! offer it. A client that does not read slows down only itself: [`limits`] bounds what waits for it.
//!
//! **Access.** Each caller gets an [`EtcdApi`] of its own, whose store does only what [`regrow_control::access`] allows
//! that caller. Without credentials a client can ask for the health of the member, and authenticate.
//!
//! **Caveats.** Transactions may be nested about 50 deep, which is where the decoder stops; etcd's own limit is 128.
//!
//! How it is built, and why: `docs/design/0007-etcd-api.md`.

mod auth;
mod candidate;
mod cluster;
mod connection_api;
mod election;
mod fallback;
mod fast_path;
mod gateway;
mod health;
mod identity;
mod kv;
mod lease;
pub mod limits;
mod lock;
mod maintenance;
mod plain_http;
mod reflection;
mod share;
mod txn;
mod v2;
mod watch;

use std::sync::{Arc, atomic::AtomicUsize};

use axum::{Router, middleware};
use regrow_control::access::Asked;

use regrow_store::{
    Error, Store,
    proto::{
        etcdserverpb::{
            auth_server::AuthServer, cluster_server::ClusterServer, kv_server::KvServer, lease_server::LeaseServer,
            maintenance_server::MaintenanceServer, watch_server::WatchServer,
        },
        health::health_server::HealthServer,
        status,
        v3electionpb::election_server::ElectionServer,
        v3lockpb::lock_server::LockServer,
    },
};
use tokio::sync::Semaphore;
use tonic::{Status, service::Routes};

pub use identity::{Identity, Member};

use regrow_api::access::{Guard, GuardedStore, RequestContext, Target};
use regrow_api::{Listener, http};

/// The state that the services of etcd's API use, on every listener.
#[derive(Clone)]
pub struct EtcdApi {
    /// The store as the caller may use it.
    store: Arc<dyn Store>,
    /// The store without checks.
    behind: Arc<dyn Store>,
    guard: Guard,
    /// The caller; `None`: any, without checks.
    context: Option<RequestContext>,
    /// `None`: the caller has no share.
    share: Option<share::Share>,
    identity: Arc<Identity>,
    /// Watches that may still be opened, on all connections together.
    room: Arc<Semaphore>,
    /// Bytes of responses that clients have not read yet, on all connections together.
    response_bytes: Arc<AtomicUsize>,
    v2: Arc<v2::Shared>,
    gateway: Arc<gateway::Shared>,
}

impl EtcdApi {
    /// The API of a store, for the callers that the guard lets in.
    pub fn new(store: Arc<dyn Store>, identity: Identity, guard: Guard) -> Self {
        Self {
            behind: store.clone(),
            store,
            guard,
            context: None,
            share: None,
            identity: Arc::new(identity),
            room: Arc::new(Semaphore::new(limits::WATCHES_MAX)),
            response_bytes: Arc::default(),
            v2: Arc::new(v2::Shared::new()),
            gateway: Arc::new(gateway::Shared::new()),
        }
    }

    /// The API as one caller may use it.
    fn for_caller(&self, context: RequestContext) -> Self {
        let store = Arc::new(GuardedStore::new(self.behind.clone(), context.clone()));
        Self { store, share: share::Share::of(&context), context: Some(context), ..self.clone() }
    }

    /// Whether the caller may maintain the whole store.
    fn may_maintain(&self, what: &'static str, did: &'static str) -> Result<(), Status> {
        let Some(context) = &self.context else { return Ok(()) };
        let asked = Asked::Maintenance(what);
        context.may(&asked, did, || Target::Named("store".to_owned())).map(drop).map_err(|why| status(&why.into()))
    }

    fn header(&self, revision: regrow_store::Revision) -> Option<regrow_store::proto::etcdserverpb::ResponseHeader> {
        Some(self.identity.header(revision))
    }
}

/// Serves the API on a listener until the future is dropped. The listeners of one API share its limits.
pub async fn serve(listener: impl Into<Listener>, api: EtcdApi) {
    http::serve_each(listener.into(), connection_api::make_api(api)).await;
}

/// The routes of all services.
fn routes(api: EtcdApi) -> Router {
    let bytes = limits::MESSAGE_BYTES_MAX;
    let auth = AuthServer::new(api.clone()).max_decoding_message_size(bytes);
    let routes = Routes::new(KvServer::new(api.clone()).max_decoding_message_size(bytes))
        .add_service(WatchServer::new(api.clone()).max_decoding_message_size(bytes))
        .add_service(LeaseServer::new(api.clone()).max_decoding_message_size(bytes))
        .add_service(ClusterServer::new(api.clone()).max_decoding_message_size(bytes))
        .add_service(MaintenanceServer::new(api.clone()).max_decoding_message_size(bytes))
        .add_service(LockServer::new(api.clone()).max_decoding_message_size(bytes))
        .add_service(ElectionServer::new(api.clone()).max_decoding_message_size(bytes))
        .add_service(HealthServer::new(api.clone()).max_decoding_message_size(bytes));
    // The other calls about users and roles get a sentence from the fallback.
    let auth = Router::new()
        .route_service("/etcdserverpb.Auth/Authenticate", auth.clone())
        .route_service("/etcdserverpb.Auth/AuthStatus", auth);
    let services = routes.into_axum_router().merge(auth).merge(reflection::router());
    let services = services.fallback(fallback::unimplemented).layer(middleware::from_fn(txn::checked));
    let share = api.share.clone();
    let routes = services.clone().merge(plain_http::router(api, services));
    match share {
        Some(share) => routes.layer(middleware::from_fn_with_state(share, share::wait)),
        None => routes,
    }
}

/// Why a watch ends, in etcd's words. The code precedes the text when the caller's credentials are the reason.
fn cancel_reason(error: Error) -> String {
    let of_caller = matches!(error, Error::Denied { .. } | Error::Anonymous { .. } | Error::Unauthenticated { .. });
    let status = refusal(error);
    if of_caller {
        format!("rpc error: code = {:?} desc = {}", status.code(), status.message())
    } else {
        status.message().to_owned()
    }
}

/// The status for a request that failed. Failures of the store are logged, because etcd's texts do not tell the cause.
fn refusal(error: Error) -> Status {
    if matches!(error, Error::Corrupt { .. } | Error::Disk { .. } | Error::Unavailable { .. }) {
        tracing::error!(%error, "a request of an etcd client failed");
    }
    status(&error)
}

/// The status for a call that Regrow does not offer.
fn not_offered(sentence: &'static str) -> Status {
    Status::unimplemented(sentence)
}

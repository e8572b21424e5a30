//! The calls that etcd's clients make most, answered within the task of their connection: `Range`, `Put`,
//! `DeleteRange`, `Txn` ([`unary`]) and `Watch` ([`watch_stream`]). All other calls go to the routes.

mod response_memory;
mod unary;
mod watch_stream;

use std::sync::Arc;

use http::HeaderMap;

use super::EtcdApi;
use regrow_api::BoxFuture;
use regrow_api::http::{Call, grpc};

pub(super) use response_memory::ResponseMemory;

/// Answers a call. `memory`: that of the responses of its connection; `api`: finds the API that the caller may use. The
/// error gives back a call that the routes are to answer.
pub(super) fn answer(
    call: Call,
    memory: &Arc<ResponseMemory>,
    api: impl FnOnce(&HeaderMap) -> Arc<EtcdApi>,
) -> Result<BoxFuture<'static, ()>, Box<Call>> {
    let path = call.request.uri().path();
    let method = unary::Method::of(path);
    if (method.is_none() && path != watch_stream::PATH) || !grpc::is_uncompressed(&call.request) {
        return Err(Box::new(call));
    }
    let api = api(call.request.headers());
    Ok(match method {
        Some(method) => Box::pin(unary::answer(method, api, memory.clone(), call)),
        None => Box::pin(watch_stream::answer(api, call)),
    })
}

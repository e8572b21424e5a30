//! Mounts HTTP APIs beside each other on one listener.
//!
//! **Flow.** An [`Api`] brings its prefix, its routes, and its entries for the table of [`Permissions`]. [`mount`] puts
//! a list of them behind the same checks: [`same_origin`] refuses what a web page of another origin sent, [`guard`]
//! finds the caller, counts the request and asks the table what it needs, [`share`] bounds what one caller asks at a time,
//! and a body has a largest size and time. No body is read before all of them have passed.
//!
//! **A new API** is a module with a function that returns an [`Api`], which its feature hands to the agent. A test fails for
//! a route that no entry covers, or that has no [description](crate::openapi). Only administrators reach such a route.

mod api;
mod body;
mod document;
mod forwarded;
mod guard;
mod in_process;
mod permissions;
mod query;
mod same_origin;
mod share;

pub use api::{Api, CrossOrigin, Dialect, RefusalPage};
pub use body::FORM_BYTES_MAX;
pub use body::is_json;
pub use body::lines;
pub use body::name;
pub use body::not_found;
pub use body::read;
pub use body::usage;
pub use document::document_api;
pub use forwarded::{TokenFinder, VIA_WORKER, via_worker};
pub use guard::FailureReason;
pub use guard::refuse;
pub use in_process::InProcessApi;
pub(crate) use permissions::is_below;
pub use permissions::{Permission, Permissions, RequestLine, is_covered};
pub use query::Query;
pub use same_origin::host;
pub use share::Share;

use crate::access::Guard;
use crate::wire::BODY_BYTES_MAX;
use axum::Router;
use axum::extract::{DefaultBodyLimit, Request};
use axum::middleware::from_fn_with_state;
use same_origin::Origins;

/// The routes of all `apis`, behind the checks. `guard`: who may do what.
///
/// Panics if two APIs have the same route.
pub fn mount(apis: Vec<Api>, guard: Guard) -> Router {
    let (permissions, origins) = (Permissions::of(&apis), Origins::of(&apis));
    let browsers: guard::Browsers = apis.iter().filter_map(|api| Some((api.prefix(), api.refusal_page()?))).collect();
    let dialects = guard::dialects(&apis);
    let streaming: share::Streaming = apis.iter().filter(|api| api.streams_bodies()).map(Api::prefix).collect();
    let routes = apis.into_iter().fold(Router::new(), |routes, api| routes.merge(api.into_routes()));
    let in_process = InProcessApi { routes: routes.clone(), permissions: permissions.clone() };
    routes
        .layer(axum::Extension(in_process))
        .fallback(async |request: Request| not_found(format!("there is no {}", request.uri().path())))
        .layer(axum::middleware::map_request(body::with_deadline))
        .layer(from_fn_with_state((permissions.clone(), streaming), share::wait))
        .layer(from_fn_with_state((guard, permissions, browsers, dialects), guard::check))
        .layer(DefaultBodyLimit::max(BODY_BYTES_MAX))
        .layer(from_fn_with_state(origins, same_origin::check))
}

//! Lets a request through if its caller may do what it asks for.
//!
//! **Flow.** [`check`] finds the caller and asks the table of permissions. It refuses the request, or passes it on with
//! the [`RequestContext`] among its extensions. It writes changes and refusals to the audit log. A response that is
//! still going on ends with the caller's credentials.

use super::permissions::is_below;
use super::{Api, Dialect, Permissions, RefusalPage, RequestLine};
use crate::access::{Caller, Credentials, Guard, Outcome, Peer, Refused, RequestContext, Source, Target, cookie};
use crate::wire::{Refusal, RefusalKind};
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, Uri, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use futures_util::StreamExt;
use regrow_control::access::{Access, Asked};
use regrow_model::CauseId;
use std::sync::Arc;

/// Why a request failed: an extension of its response, for the audit log.
#[derive(Clone)]
pub struct FailureReason(pub String);

/// Longest path in the audit log, characters.
const PATH_LENGTH_MAX: usize = 256;

/// The permission for a request that no entry of the table covers: only administrators have it.
const UNKNOWN: Asked<'static> = Asked::Maintenance("request a path that is not known here");

/// The APIs for browsers, by their prefixes.
pub(super) type Browsers = Arc<[(&'static str, RefusalPage)]>;

/// The APIs of other products, by their prefixes.
pub(super) type Dialects = Arc<[(&'static str, Dialect)]>;

pub(super) fn dialects(apis: &[Api]) -> Dialects {
    apis.iter().filter_map(|api| Some((api.prefix(), api.dialect()?))).collect()
}

pub(super) fn dialect_of(dialects: &Dialects, uri: &Uri) -> Option<Dialect> {
    dialects.iter().find(|(prefix, _)| is_below(prefix, uri.path())).map(|(_, dialect)| *dialect)
}

pub(super) async fn check(
    State((guard, permissions, browsers, dialects)): State<(Guard, Permissions, Browsers, Dialects)>,
    request: Request,
    next: Next,
) -> Response {
    let uri = request.uri();
    let dialect = dialect_of(&dialects, uri);
    let ignores_authorization = dialect.is_some_and(|dialect| dialect.ignores_authorization);
    let credentials = if ignores_authorization { Credentials::default() } else { Credentials::of(request.headers()) };
    let (caller, from) = match request.extensions().get::<Peer>() {
        Some(peer) => (guard.caller(peer, credentials), Source::of("http", peer)),
        None => (guard.without_peer(), Source { api: "http", remote: None }),
    };
    let token = dialect.filter(|_| guard.asks_for_credentials()).and_then(|it| (it.token)(uri, request.headers()));
    let caller = token.map_or(caller, |token| guard.token_holder(&token));
    let page = browsers.iter().find(|(prefix, _)| is_below(prefix, uri.path())).map(|(_, page)| *page);
    let session =
        page.filter(|_| guard.asks_for_credentials()).and_then(|_| cookie::get(request.headers(), cookie::SESSION));
    let caller = session.map(|token| guard.token_holder(token)).filter(|it| it.identity().is_some()).unwrap_or(caller);
    if let Some(Err(too_many)) =
        guard.rates().http.as_ref().map(|limit| limit.admit(request.extensions().get(), &caller))
    {
        return too_many.into_response();
    }
    let context = RequestContext::new(caller.clone(), from, guard.audit().clone());
    let uri = uri.clone();
    let page = page.filter(|_| wants_html(request.headers()));
    match (pass(&permissions, context, request, |request| next.run(request)).await, dialect) {
        (Ok(response), _) if guard.asks_for_credentials() => while_valid(response, caller),
        (Ok(response), _) => response,
        (Err(why), Some(dialect)) => (dialect.refuse)(why.into()),
        (Err(why), None) => refusal_response(&uri, page, why),
    }
}

/// Hands a request to its handler if the table allows that, and writes the audit log.
pub(super) async fn pass<F: Future<Output = Response>>(
    permissions: &Permissions,
    context: RequestContext,
    mut request: Request,
    handle: impl FnOnce(Request) -> F,
) -> Result<Response, Refused> {
    let uri = request.uri();
    let line = RequestLine { method: request.method(), path: uri.path(), query: uri.query().unwrap_or("") };
    let asked = permissions.asked(line).unwrap_or(UNKNOWN);
    let did = verb(request.method());
    let what = Target::Named(uri.path().chars().take(PATH_LENGTH_MAX).collect());
    context.may(&asked, did, || what.clone())?;
    let is_audited = is_change(&asked);
    request.extensions_mut().insert(context.clone());
    let response = handle(request).await;
    if is_audited {
        let cause = response.extensions().get::<CauseId>().cloned();
        context.record_with_cause(did, what, cause, outcome(&response));
    }
    Ok(response)
}

fn verb(method: &Method) -> &'static str {
    match *method {
        Method::GET => "GET",
        Method::HEAD => "HEAD",
        Method::POST => "POST",
        Method::PUT => "PUT",
        Method::DELETE => "DELETE",
        _ => "other",
    }
}

fn outcome(response: &Response) -> Outcome {
    if response.status().is_success() {
        return Outcome::Done(None);
    }
    let reason = response.extensions().get::<FailureReason>().map(|reason| reason.0.clone());
    Outcome::Failed(reason.unwrap_or_else(|| response.status().to_string()))
}

/// Ends a response that is still going on when the caller's credentials end.
fn while_valid(response: Response, caller: Arc<Caller>) -> Response {
    let kind = response.headers().get(header::CONTENT_TYPE);
    let is_stream = kind.is_some_and(|kind| kind == "application/x-ndjson" || kind == "text/event-stream");
    if !is_stream {
        return response;
    }
    response.map(|body| {
        let ended = Box::pin(async move { drop(caller.ended().await) });
        Body::from_stream(body.into_data_stream().take_until(ended))
    })
}

impl From<Refused> for Refusal {
    fn from(why: Refused) -> Refusal {
        let kind = match why {
            Refused::Anonymous(_) | Refused::Credentials(_) => RefusalKind::Unauthenticated,
            Refused::Denied(_) => RefusalKind::Denied,
        };
        Refusal { kind, error: why.to_string() }
    }
}

/// The response for a caller who may not do this: `page` for a browser, else JSON.
pub fn refuse(uri: &Uri, headers: &HeaderMap, page: Option<RefusalPage>, why: Refused) -> Response {
    refusal_response(uri, page.filter(|_| wants_html(headers)), why)
}

fn wants_html(headers: &HeaderMap) -> bool {
    headers.get(header::ACCEPT).is_some_and(|accept| accept.as_bytes().starts_with(b"text/html"))
}

fn refusal_response(uri: &Uri, page: Option<RefusalPage>, why: Refused) -> Response {
    if let Some(page) = page {
        return page(uri, why.into());
    }
    let mut response = Refusal::from(why).into_response();
    if response.status() == StatusCode::UNAUTHORIZED {
        response.headers_mut().insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
    }
    response
}

fn is_change(asked: &Asked<'_>) -> bool {
    match asked {
        Asked::Objects(access, _) | Asked::Credentials(access) | Asked::Leases(access) => *access == Access::Write,
        Asked::Keys(access, _) | Asked::SomeObjects(access, _) | Asked::Object(access, ..) => *access == Access::Write,
        Asked::App { otherwise, .. } => is_change(otherwise),
        Asked::Members(_) | Asked::Maintenance(_) | Asked::Secret(_) | Asked::Shell(_) | Asked::Signed => true,
        Asked::Health | Asked::Public | Asked::Script(_) | Asked::Store | Asked::Logs => false,
        Asked::Overview(_) | Asked::SomeOverview(_) | Asked::Uplink => false,
    }
}

//! Logging in and out in a browser.

use super::Pages;
use super::layout::{Content, document};
use super::viewer::{Fields, Viewer, derived};
use super::widgets::{sentence, url};
use crate::random::random;
use axum::Extension;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::{IntoResponse, Redirect, Response};
use maud::html;
use regrow_access::api::login::Proof;
use regrow_api::access::{Peer, cookie, now};
use regrow_api::mount::{host, usage};
use regrow_api::wire::{Refusal, RefusalKind};
use regrow_text::Secret;
use std::sync::Arc;

/// The cookie of a login that has gone to the provider: its verifier, and the page to return to.
const PENDING: &str = "__Host-regrow-login";
const PENDING_SECONDS: u64 = 900;

type Backend = State<Arc<Pages>>;

/// The response to a browser for a refusal.
pub(crate) fn refused(uri: &Uri, refusal: Refusal) -> Response {
    if refusal.kind == RefusalKind::Unauthenticated {
        let next = uri.path_and_query().map_or("/", |path| path.as_str());
        return Redirect::to(&url("/ui/login", [("next", next)])).into_response();
    }
    let content = Content::refusal(&refusal);
    document(content.status, &content.title, html! { main.login { (content.main[0]) a href="/ui/login" { "Log in" } } })
}

pub(super) async fn form(pages: Backend, viewer: Viewer) -> Response {
    page(&pages, viewer.query.get("next"), None).await
}

pub(super) async fn submit(pages: Backend, viewer: Viewer, peer: Extension<Peer>, body: Bytes) -> Response {
    let form = Fields::parse(&body);
    let proof = match form.0.get("token") {
        Some(token) => Proof::Token(Secret::new(token).trimmed()),
        None => Proof::Password(form.get("name").to_owned(), Secret::new(form.get("password"))),
    };
    log_in(&pages, &viewer, &peer, proof, form.get("next")).await
}

pub(super) async fn to_provider(pages: Backend, viewer: Viewer, peer: Extension<Peer>, headers: HeaderMap) -> Response {
    let (verifier, next) = (random(), viewer.query.get("next"));
    if let Err(too_many) = pages.logins.admit(&peer, None) {
        return too_many.with(page(&pages, next, Some(usage(too_many.to_string()))).await);
    }
    let (redirect, state) = (callback(&viewer, &headers), derived(&verifier, "state"));
    match pages.logins.logins.authorization_url(redirect, state, verifier.clone()).await {
        Ok(provider) => {
            let pending = url(verifier.expose(), [("next", next)]);
            (cookie::set(PENDING, &pending, PENDING_SECONDS), Redirect::to(&provider)).into_response()
        }
        Err(error) => page(&pages, next, Some(error.into())).await,
    }
}

pub(super) async fn from_provider(
    pages: Backend,
    viewer: Viewer,
    peer: Extension<Peer>,
    headers: HeaderMap,
) -> Response {
    let pending = cookie::get(&headers, PENDING).and_then(|pending| pending.split_once('?'));
    let pending = pending.map(|(verifier, rest)| (Secret::new(verifier), Fields::parse(rest.as_bytes())));
    let query = &viewer.query;
    let Some((verifier, pending)) = pending.filter(|(verifier, _)| derived(verifier, "state") == query.get("state"))
    else {
        return page(&pages, "/", Some(usage("this login is too old, or began elsewhere: try again".to_owned()))).await;
    };
    if let Some(error) = query.0.get("error") {
        let refusal = usage(format!("the provider refused: {error} {}", query.get("error_description")));
        return page(&pages, pending.get("next"), Some(refusal)).await;
    }
    let proof = Proof::Code { code: Secret::new(query.get("code")), redirect: callback(&viewer, &headers), verifier };
    log_in(&pages, &viewer, &peer, proof, pending.get("next")).await
}

pub(super) async fn log_out(pages: Backend, viewer: Viewer, body: Bytes) -> Response {
    let mut answer = Redirect::to("/ui/login").into_response();
    if let Some(session) = viewer.session.clone() {
        if let Err(refusal) = viewer.check_form(&Fields::parse(&body)) {
            return refused(&viewer.uri, refusal);
        }
        if let Err(error) = pages.logins.logins.log_out(session).await {
            answer = page(&pages, "/", Some(error.into())).await;
        }
    }
    (cookie::set(cookie::SESSION, "", 0), answer).into_response()
}

async fn log_in(pages: &Pages, viewer: &Viewer, peer: &Peer, proof: Proof, next: &str) -> Response {
    if let Err(too_many) = pages.logins.admit(peer, Some(&proof)) {
        return too_many.with(page(pages, next, Some(usage(too_many.to_string()))).await);
    }
    match pages.logins.log_in(&viewer.context, proof).await {
        Ok(Some(session)) => {
            let cookie = cookie::set(cookie::SESSION, &session.token, session.expires.since(now()).as_secs());
            (cookie, Redirect::to(own_page(next))).into_response()
        }
        failed => page(pages, next, failed.err()).await,
    }
}

/// The provider accepts only addresses that are registered there, so a forged host leads nowhere.
fn callback(viewer: &Viewer, headers: &HeaderMap) -> String {
    let forwarded = headers.get("x-forwarded-host").and_then(|host| host.to_str().ok()?.split(',').next());
    format!("https://{}/ui/login/callback", forwarded.unwrap_or(host(&viewer.uri, headers)))
}

/// A login returns only to one of our pages. Not to a script: a link from another site could start it that way.
fn own_page(next: &str) -> &str {
    let path = next.split('?').next().unwrap_or_default();
    let is_plain =
        !path.contains("..") && !path.contains(['%', '\\']) && next.bytes().all(|byte| byte.is_ascii_graphic());
    if path.starts_with("/ui/") && is_plain { next } else { "/" }
}

async fn page(pages: &Pages, next: &str, problem: Option<Refusal>) -> Response {
    let methods = pages.logins.logins.methods().await;
    let problem = problem.or(methods.clone().err().map(Refusal::from));
    let form = |fields| {
        html! {
            form action="/ui/login" method="post" { input type="hidden" name="next" value=(next); (fields) button.primary { "Log in" } }
        }
    };
    let token = form(html! { label { "Token" input name="token" type="password" placeholder="rgw_…" required; } });
    let body = html! {
        main.login { section.card.padded {
            h1.brand { img src="/ui/assets/icon.svg" alt=""; "Log in to Regrow" }
            @if let Some(problem) = &problem { p.notice.bad role="alert" { "✕ " (sentence(&problem.error)) } }
            @if let Ok(methods) = methods {
                @if methods.oidc { a.button.primary href=(url("/ui/login/oidc", [("next", next)])) { "Use single sign-on" } }
                @if methods.ldap {
                    (form(html! {
                        label { "Name" input name="name" autocomplete="username" autocapitalize="none" autofocus required; }
                        label { "Password" input name="password" type="password" autocomplete="current-password" required; }
                    }))
                }
                @if methods.ldap || methods.oidc { details { summary { "Use a token" } (token) } }
                @else { (token) p.soft { (sentence("`regrow token create` makes one.")) } }
            }
        } }
    };
    document(problem.map_or(StatusCode::OK, |problem| problem.kind.status()), "Log in · Regrow", body)
}

#[cfg(test)]
mod tests {
    use super::own_page;

    /// Shows that a login leads to no other site, and to nothing that a GET would start.
    #[test]
    fn logins_return_to_our_pages() {
        assert_eq!(own_page("/ui/events?q=a%20b"), "/ui/events?q=a%20b");
        for next in [
            "",
            "//a.example",
            "https://a.example/ui/",
            "/\\a",
            "/cgi-bin/a",
            "/ui/../ansible",
            "/ui/%2e%2e/a",
            "/ui/\n",
        ] {
            assert_eq!(own_page(next), "/", "{next}");
        }
    }
}

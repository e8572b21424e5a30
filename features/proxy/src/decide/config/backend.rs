//! The section of one route.

use super::{BackendId, Config, Files, HANDOVER, ONCE, ServedRoute, WAITING_ROOM, frontend};
use crate::decide::rotation::Servers;
use regrow_model::Name;
use regrow_model::duration::Span;
use regrow_model::spec::{Https, Route, RouteProtocol};

pub(super) const UNAVAILABLE: &str = "The service is not available.";

/// Most requests of a route in the waiting room. More wait in the backend's queue, which costs no connection.
const WAITING_MAX: usize = 256;

/// The options of a server that leads back into its own backend.
const DETOUR: &str = "pool-max-conn 0 send-proxy-v2 proxy-v2-options unique-id";

pub(super) fn of_route(out: &mut Files, config: &Config, name: &Name, route: &ServedRoute, servers: &Servers) {
    let (backend, spec) = (BackendId::Route(name.clone()).to_string(), &route.spec);
    match spec.port {
        Some(_) => tcp(out, config, &backend, route),
        None => {
            put!(out, "backend {backend}");
            put!(out, "  option abortonclose");
            if spec.service.is_some() {
                detours(out, &backend, spec);
            }
            admission(out, config, name, route);
            rewriting(out, spec);
            put!(
                out,
                "  http-response set-log-level silent if {{ be_sess_rate gt {} }} {{ status lt 500 }}",
                spec.log_rate
            );
        }
    }
    put!(out, "  timeout server {}", milliseconds(spec.timeout));
    put!(out, "  timeout tunnel {}", milliseconds(spec.idle_timeout));
    spec.haproxy.iter().for_each(|line| put!(out, "  {line}"));
    if let Some(url) = &spec.redirect {
        put!(out, "  http-request redirect prefix {url} code 308");
    }
    // HAProxy warns of each rule that stands behind these.
    if spec.port.is_none() && spec.service.is_some() {
        put!(out, "  use-server {ONCE} if !regrow_is_safe !regrow_is_back");
        put!(out, "  use-server {HANDOVER} if {{ fe_id 1 }} {{ stopping }}");
    }
    servers.iter().for_each(|(name, server)| put!(out, "  server {name} {}", server.settings(spec.protocol)));
    put!(out, "");
}

fn tcp(out: &mut Files, config: &Config, backend: &str, ServedRoute { spec, listen, .. }: &ServedRoute) {
    put!(out, "listen {backend}");
    put!(out, "  mode tcp");
    put!(out, "  no option idle-close-on-response");
    frontend::listen(out, config, listen, "");
    frontend::log(out, r#""ms":%Tt"#, "src");
    if let Some(networks) = &spec.allow {
        let allowed = out.list("allowed", networks);
        put!(out, "  tcp-request session reject unless {{ src -f {allowed} }}");
    }
    put!(out, "  tcp-request inspect-delay {}", 2 * milliseconds(spec.timeout));
    put!(out, "  tcp-request content lua.wait {backend} {} if {{ nbsrv eq 0 }}", wait_ms(spec));
}

/// A request that comes back from a detour skips the rules that it has passed already.
fn detours(out: &mut Files, backend: &str, route: &Route) {
    put!(out, "  acl regrow_is_back fe_id 1:2");
    at_most_once(out, route);
    waiting_room(out, backend, route);
    put!(out, "  http-request allow if regrow_is_back");
    if !route.haproxy.is_empty() {
        put!(out, "  http-response allow if regrow_is_back");
        put!(out, "  http-after-response allow if regrow_is_back");
    }
}

/// If a server hangs up, HAProxy tells the client to repeat its request, unless that is the first of an HTTP/1 connection. So a
/// request that may change something takes a detour on which it is the first, and fails with 502.
fn at_most_once(out: &mut Files, route: &Route) {
    put!(out, "  acl regrow_is_safe method GET HEAD OPTIONS");
    put!(out, "  retry-on conn-failure empty-response");
    put!(out, "  http-request disable-l7-retry unless regrow_is_safe");
    put!(out, "  server {ONCE} unix@run/once weight 0 {DETOUR}");
    // For the access log.
    put!(out, "  http-response set-var(txn.server) res.hdr(regrow-server) unless regrow_is_safe");
    put!(out, "  http-response del-header regrow-server unless regrow_is_safe");
    match route.protocol {
        RouteProtocol::Http => {}
        RouteProtocol::Http2 | RouteProtocol::Grpc => {
            put!(out, "  http-reuse always");
            // A gRPC error can end with its headers, and must not get an empty body on the detour.
            put!(
                out,
                "  http-response set-header content-length 0 if regrow_is_back {{ res.hdr(grpc-status) -m found }}"
            );
        }
    }
}

/// A request that finds no server, also at a retry, goes to the backup server, and waits when it comes back.
fn waiting_room(out: &mut Files, backend: &str, route: &Route) {
    put!(out, "  server {WAITING_ROOM} unix@run/waiting backup maxconn {WAITING_MAX} {DETOUR}");
    // A waiting request has a place in the room, and must not need a second one to get to a new worker.
    put!(out, "  server {HANDOVER} unix@run/waiting weight 0 {DETOUR}");
    put!(out, "  timeout queue {}", wait_ms(route));
    put!(out, "  http-request lua.wait {backend} {} if {{ fe_id 1 }}", wait_ms(route));
    let answer = format!(r#"status 503 content-type text/plain string "{UNAVAILABLE}\n" hdr cache-control no-store"#);
    put!(out, "  http-request return {answer} if {{ fe_id 1 }} {{ be_conn_free ge 0 }} !{{ stopping }}");
}

fn admission(out: &mut Files, config: &Config, name: &Name, ServedRoute { spec, login, .. }: &ServedRoute) {
    let client = config.client();
    if let Some(networks) = &spec.allow {
        let allowed = out.list("allowed", networks);
        put!(out, "  http-request deny unless {{ {client} -m ip -f {allowed} }}");
    }
    if spec.https == Https::Required && spec.secure_domains().next().is_some() {
        let port = config.https.first().map(|it| it.port()).filter(|port| *port != 443);
        let url =
            format!("https://%[var(txn.host)]{}%[pathq]", port.map(|port| format!(":{port}")).unwrap_or_default());
        let is_plain = match config.trusts_headers() {
            true => "var(txn.scheme) -m str http".to_owned(),
            false => format!("fe_id {}", frontend::HTTP_ID),
        };
        put!(out, "  http-request redirect location {url} code 308 if {{ {is_plain} }}");
    }
    if let Some(limit) = spec.rate_limit {
        let period = milliseconds(limit.per);
        put!(out, "  stick-table type ipv6 size 100k expire {period} store http_req_rate({period})");
        // One client has a whole /64 of IPv6.
        put!(out, "  http-request track-sc0 {client},ipmask(32,64)");
        let answer = format!(
            r#"content-type text/plain string "Too many requests.\n" hdr retry-after {}"#,
            period.div_ceil(1_000)
        );
        put!(out, "  http-request return status 429 {answer} if {{ sc_http_req_rate(0) gt {} }}", limit.requests);
    }
    if let Some(digest) = login {
        let is_right = format!(r#"{{ 'req.fhdr(authorization),word(2," "),sha2,hex' -m str -i {digest} }}"#);
        put!(out, "  http-request auth realm {name} unless {is_right}");
        put!(out, "  http-request del-header authorization");
    }
    if let Some(text) = spec.maintenance.as_deref().map(str::trim) {
        let (kind, page) = (if text.starts_with('<') { "html" } else { "plain" }, out.file(format!("{text}\n")));
        put!(
            out,
            "  http-request return status 503 content-type text/{kind};charset=utf-8 file {page} hdr cache-control no-store"
        );
    }
}

fn rewriting(out: &mut Files, route: &Route) {
    if route.strip_path {
        put!(out, r"  http-request replace-path '(?i)^/*{}/*(.*)' '/\1'", route.prefix().replace('.', "[.]"));
        put!(out, "  http-request set-header x-forwarded-prefix {}", route.prefix());
    }
}

fn wait_ms(route: &Route) -> u128 {
    milliseconds(route.wait).min(milliseconds(route.timeout))
}

/// At least 1, because 0 means no limit to HAProxy.
fn milliseconds(span: Span) -> u128 {
    span.0.as_millis().max(1)
}

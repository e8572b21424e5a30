//! The listeners, and the choice of a route. It is a lookup in a tree, so its cost does not grow with the routes.

use super::maps::{BY_DOMAIN, BY_PATH, CHALLENGES, HEALTH};
use super::{ACCOUNT_MAP, CERTIFICATE_LIST, CHALLENGE_PATH, Config, Files};
use std::net::SocketAddr;

/// Most trusted proxies that a request may have passed.
const HOPS_MAX: usize = 4;
/// The id of the frontend without TLS, which is cheaper to compare than its name. The detours have 1 and 2.
const HTTP_ID: u8 = 3;

/// The keys under which a request's domain is looked up: its name, the wildcard above it, and `*`.
const DOMAIN_KEYS: [&str; 3] = ["var(txn.host)", "var(txn.host),regsub(^[^.]+,*)", "str(*)"];

pub(super) fn http(out: &mut Files, config: &Config) {
    let tls = format!(" ssl crt-list {CERTIFICATE_LIST} strict-sni alpn h2,http/1.1");
    let frontends = [("http", HTTP_ID, &config.http, ""), ("https", HTTP_ID + 1, &config.https, &tls)];
    for (scheme, id, addresses, options) in frontends {
        put!(out, "frontend {scheme}");
        put!(out, "  id {id}");
        listen(out, config, addresses, options);
        put!(out, "  bind unix@run/{scheme} accept-proxy");
        put!(out, "  option http-ignore-probes");
        // The query is left out of the log, because it can have secrets.
        let path = r"capture.req.uri,field(1,?),regsub(^https?://.*?/,/),json(utf8s),regsub(\x5c/,/,g)";
        let request =
            format!(r#""status":%ST,"method":"%HM","host":"%[var(txn.host),json(utf8s)]","path":"%[{path}]","ms":%Ta"#);
        log(out, config, &request, config.client());
        put!(out, "  http-request set-var(txn.host) req.hdr(host),field(1,:/),rtrim(.),lower");
        forwarded(out, config, scheme);
        challenge(out);
        health(out, config);
        if config.has_paths() {
            find_route_by_path(out);
        }
        // An old worker takes no commands, so its servers are outdated. It passes new requests to the current one.
        put!(out, "  use_backend successor:{scheme} if {{ stopping }}");
        if config.has_paths() {
            put!(out, "  use_backend %[var(txn.route)]");
        } else {
            // A variable would cost a hundredth of a whole request, which is more than a second lookup.
            for key in DOMAIN_KEYS {
                put!(out, "  use_backend %[{key},map({BY_DOMAIN})] if {{ {key},map({BY_DOMAIN}) -m found }}");
            }
        }
        put!(out, "  default_backend unknown\n");
        put!(out, "backend successor:{scheme}");
        put!(out, "  http-request set-log-level silent");
        put!(out, "  server successor unix@run/{scheme} send-proxy-v2 pool-max-conn 0\n");
    }
}

/// The condition that the client has used `http` or `https`. It is false for a request that is back from a detour.
pub(super) fn came_by(config: &Config, scheme: &str) -> String {
    if config.trusts_headers() {
        return format!("{{ var(txn.scheme) -m str {scheme} }}");
    }
    format!("{{ fe_id {} }}", HTTP_ID + u8::from(scheme == "https"))
}

pub(super) fn listen(out: &mut Files, config: &Config, addresses: &[SocketAddr], options: &str) {
    for address in addresses {
        put!(out, "  bind {address}{}{options}", if address.is_ipv6() { " v6only" } else { "" });
    }
    if config.settings.proxy_protocol {
        let trusted = out.list("trusted", &config.settings.trusted);
        put!(out, "  tcp-request connection expect-proxy layer4 if {{ src -f {trusted} }}");
    }
}

/// One JSON object for each request or connection, with more `fields`.
pub(super) fn log(out: &mut Files, config: &Config, fields: &str, client: &str) {
    let (route, rest) = (
        "be_name,field(2,:)",
        r#""bytes":%B,"server":"%[srv_name,concat(/,txn.server),word(-1,/),field(1,:),json]","end":"%ts""#,
    );
    // Another app can get a route's name later, and must not read the earlier requests.
    let owners = config.routes.iter().filter_map(|(name, route)| Some(format!("{name} {}", route.app.as_ref()?)));
    let app = format!("{route},map({},-)", out.list("apps", owners));
    put!(out, "  log global");
    put!(out, r#"  log-format '{{"route":"%[{route}]","app":"%[{app}]",{fields},"client":"%[{client}]",{rest}}}'"#);
}

/// Replaces the headers about the client, so that an app can believe them.
fn forwarded(out: &mut Files, config: &Config, scheme: &str) {
    if config.trusts_headers() {
        let trusted = out.list("trusted", &config.settings.trusted);
        let header = config.settings.client_header.as_ref().map_or("x-forwarded-for", |it| it.as_str());
        // Some load balancers add the client's port, which HAProxy understands only behind an IPv4 address.
        put!(out, r"  http-request replace-value {header} '^\[(.*)\](:[0-9]+)?$' '\1'");
        put!(out, "  http-request set-var(txn.client) src");
        for hop in 1..=HOPS_MAX {
            let is_trusted = format!("{{ var(txn.client) -m ip -f {trusted} }}");
            // Behind an entry that is no address, the client's own claims begin.
            let is_unbroken: String =
                (1..hop).map(|hop| format!(" {{ req.hdr_ip({header},-{hop}) -m found }}")).collect();
            put!(out, "  http-request set-var(txn.client) req.hdr_ip({header},-{hop}) if {is_trusted}{is_unbroken}");
        }
        put!(out, "  http-request set-var(txn.scheme) str({scheme})");
        let is_said = "{ req.hdr(x-forwarded-proto,-1) -m str http https }";
        put!(
            out,
            "  http-request set-var(txn.scheme) req.hdr(x-forwarded-proto,-1) if {{ src -f {trusted} }} {is_said}"
        );
    }
    // CGI and some WSGI servers take an underscore for a hyphen.
    put!(out, "  http-request del-header '^(x[-_]forwarded[-_]|x[-_]real[-_]ip$|forwarded$)' -m reg");
    put!(out, "  http-request add-header x-forwarded-for %[{}]", config.client());
    put!(
        out,
        "  http-request add-header x-forwarded-proto {}",
        if config.trusts_headers() { "%[var(txn.scheme)]" } else { scheme }
    );
}

/// The answer to an HTTP challenge is its token and the account's thumbprint, so a node needs to know nothing of an order.
/// It comes by HTTPS if a CDN has redirected the authority.
fn challenge(out: &mut Files) {
    let answer = format!("%[path,field(-1,/)].%[str(thumbprint),map({ACCOUNT_MAP})]");
    let is_token = format!("{{ path_reg '^{CHALLENGE_PATH}[-_A-Za-z0-9]+$' }}");
    let is_challenge =
        format!("{{ path_beg {CHALLENGE_PATH} }} {{ var(txn.host),map({CHALLENGES}) -m found }} {is_token}");
    put!(out, "  http-request return status 200 content-type text/plain lf-string {answer} if {is_challenge}");
}

/// An old worker has an outdated map, and passes the request to the current one.
fn health(out: &mut Files, config: &Config) {
    let Some(path) = &config.settings.health_path else { return };
    let is_check = format!("{{ path {path} }} !{{ stopping }}");
    put!(out, "  http-request set-log-level silent if {is_check}");
    for (status, state) in [(200, "serving"), (503, "drained")] {
        let has_state = format!("{{ str(node),map({HEALTH}) -m str {state} }}");
        let response = format!("status {status} content-type text/plain string {state} hdr cache-control no-store");
        put!(out, "  http-request return {response} if {is_check} {has_state}");
    }
}

/// Sets `txn.route` to the request's backend.
fn find_route_by_path(out: &mut Files) {
    for key in DOMAIN_KEYS {
        put!(out, "  http-request set-var(txn.route) {key},map({BY_DOMAIN}) unless {{ var(txn.route) -m found }}");
    }
    // `/%61dmin`, `//admin`, `/ADMIN;x` and `/a/../admin` are `/admin` to some apps, and must not get around its password.
    let normalized = r#"'path,url_dec,lower,concat(/),regsub("[/;\x23\x5c]+",/,g)'"#;
    put!(out, "  acl has_paths var(txn.route) -m beg /");
    put!(out, "  http-request set-var(txn.path) {normalized} if has_paths");
    put!(out, "  http-request deny status 400 if has_paths !{{ var(txn.path) -m beg / }}");
    put!(out, "  http-request deny status 400 if has_paths {{ var(txn.path) -m sub /../ /./ }}");
    put!(out, "  http-request set-var(txn.route) var(txn.route),concat(,txn.path),map_beg({BY_PATH}) if has_paths");
}

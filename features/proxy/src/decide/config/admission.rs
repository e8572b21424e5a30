//! The rules that decide whether a request gets to the service of its route.

use super::refusal::{Moment, Refusal};
use super::responses::Page;
use super::{BackendId, Config, Files, PEERS, ServedRoute, frontend, milliseconds};
use regrow_model::Name;
use regrow_model::spec::{ForwardAuth, Https, RateLimit, Route};
use std::net::SocketAddr;

pub(super) fn render(out: &mut Files, config: &Config, name: &Name, route: &ServedRoute) {
    let spec = &route.spec;
    let moment = moment(spec);
    if let Some(networks) = &spec.allow {
        let allowed = out.list("allowed", networks);
        Refusal::forbidden().render(out, &format!("!{{ {} -m ip -f {allowed} }}", config.client()), moment);
    }
    if spec.https == Https::Required && spec.secure_domains().next().is_some() {
        require_https(out, config, moment);
    }
    if let Some(limit) = spec.rate_limit {
        limit_rate(out, config, limit, moment);
    }
    if let Some(digest) = &route.login {
        let is_wrong = format!(r#"!{{ 'req.fhdr(authorization),word(2," "),sha2,hex' -m str -i {digest} }}"#);
        Refusal::unauthorized(name.as_str()).render(out, &is_wrong, moment);
        put!(out, "  http-request del-header authorization");
    }
    if let Some(text) = &spec.maintenance {
        let action = format!("return status 503 {}", Page::new(text).reply(out));
        Refusal::new("maintenance", action).render(out, "TRUE", moment);
    }
    if let Some(limit) = spec.max_body {
        let action = r#"return status 413 content-type text/plain string "413 Payload Too Large\n""#;
        let is_too_large = format!("{{ req.hdr_val(content-length) gt {} }}", limit.0);
        Refusal::new("large", action.to_owned()).render(out, &is_too_large, moment);
    }
    if let Some(auth) = &spec.forward_auth {
        forward_auth(out, auth);
    }
}

/// When the route's refusals are sent.
pub(super) fn moment(route: &Route) -> Moment {
    if route.protocol.is_http2() { Moment::AtOnce } else { Moment::AfterUpload }
}

fn require_https(out: &mut Files, config: &Config, moment: Moment) {
    let is_plain = frontend::came_by(config, "http");
    let port_of = |addresses: &[SocketAddr]| addresses.first().map(SocketAddr::port);
    let url = match (port_of(&config.http), port_of(&config.https)) {
        (_, None | Some(443)) => "https://%[var(txn.host)]".to_owned(),
        (Some(80), Some(port)) => format!("https://%[var(txn.host)]:{port}"),
        // A client that names no port has come through a load balancer, which has the usual ones.
        (_, Some(port)) => {
            let has_port = "{ req.hdr(host) -m reg ':[0-9]+$' }";
            put!(out, "  http-request set-var(txn.origin) var(txn.host) if {is_plain}");
            put!(out, "  http-request set-var(txn.origin) var(txn.host),concat(:{port}) if {is_plain} {has_port}");
            "https://%[var(txn.origin)]".to_owned()
        }
    };
    Refusal::redirect(out, "plain", &url, &is_plain).render(out, &is_plain, moment);
}

fn forward_auth(out: &mut Files, ForwardAuth { route, path, copy_headers }: &ForwardAuth) {
    let mut copied = ",".to_owned();
    for name in copy_headers {
        // CGI and some WSGI servers take an underscore for a hyphen.
        put!(out, "  http-request del-header '^{}$' -m reg", name.as_str().replace('_', "-").replace('-', "[-_]"));
        copied += &format!("{name},");
    }
    put!(out, "  http-request lua.forward_auth {} {path} {copied}", BackendId::Route(route.clone()));
    // Also after an error in Lua.
    put!(out, "  http-request use-service lua.auth_refusal unless {{ var(txn.is_authorized) -m found }}");
}

fn limit_rate(out: &mut Files, config: &Config, limit: RateLimit, moment: Moment) {
    let period = milliseconds(limit.per);
    put!(out, "  stick-table type ipv6 size 100k expire {period} store http_req_rate({period}) peers {PEERS}");
    // One client has a whole /64 of IPv6.
    put!(out, "  http-request track-sc0 {},ipmask(32,64)", config.client());
    let seconds = period.div_ceil(1_000);
    let action =
        format!(r#"return status 429 content-type text/plain string "Too many requests.\n" hdr retry-after {seconds}"#);
    Refusal::new("limited", action).render(out, &format!("{{ sc_http_req_rate(0) gt {} }}", limit.requests), moment);
}

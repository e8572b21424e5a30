//! The section of one route.

use super::delivery::Detour;
use super::refusal::{Moment, Refusal};
use super::{
    BackendId, Config, Files, ServedRoute, admission, buffering, delivery, frontend, milliseconds, page, responses,
    sticky, wait_ms,
};
use crate::decide::rotation::{ServerOptions, Servers, TRUSTED_AUTHORITIES};
use regrow_model::Name;
use regrow_model::spec::{ForwardedHeaders, Route};

const SAFE_METHODS: &str = "acl regrow_is_safe method GET HEAD OPTIONS";

pub(super) fn of_route(out: &mut Files, config: &Config, name: &Name, route: &ServedRoute, servers: &Servers) {
    let backend = BackendId::Route(name.clone()).to_string();
    let spec = &route.spec;
    let options = ServerOptions::of(spec);
    match spec.port {
        Some(_) => tcp(out, config, &backend, route),
        None => http(out, config, name, route),
    }
    put!(out, "  timeout server {}ms", milliseconds(spec.timeout));
    put!(out, "  timeout tunnel {}ms", milliseconds(spec.idle_timeout));
    spec.haproxy.iter().for_each(|line| put!(out, "  {line}"));
    if let Some(url) = &spec.redirect {
        Refusal::redirect(out, "moved", url.as_str(), "TRUE").render(out, "TRUE", admission::moment(spec));
    }
    if let Some(agent) = &route.agent {
        page::render(out, config, agent);
    }
    if spec.port.is_none() && spec.service.is_some() {
        let detours = delivery::detours(spec);
        if options.is_sticky {
            sticky::render(out, name, spec, &detours);
        }
        // HAProxy warns of each rule that stands behind these.
        for Detour { server, condition } in detours {
            put!(out, "  use-server {server} if {condition}");
        }
    }
    if options.is_verified {
        // A server that is added later can use only the files that the configuration has loaded.
        put!(out, "  default-server {TRUSTED_AUTHORITIES}");
    }
    servers.iter().for_each(|(name, server)| put!(out, "  server {name} {}", server.settings(name, options)));
    put!(out, "");
}

/// The backend of the requests that no route takes.
pub(super) fn unknown(out: &mut Files) {
    let action = r#"return status 404 content-type text/plain string "There is no route for this domain and path.\n""#;
    put!(out, "backend unknown");
    put!(out, "  {SAFE_METHODS}");
    Refusal::new("unknown", action.to_owned()).render(out, "TRUE", Moment::AfterUpload);
    put!(out, "");
}

fn http(out: &mut Files, config: &Config, name: &Name, route: &ServedRoute) {
    let backend = BackendId::Route(name.clone()).to_string();
    let spec = &route.spec;
    put!(out, "backend {backend}");
    put!(out, "  option abortonclose");
    put!(out, "  {SAFE_METHODS}");
    if spec.service.is_some() {
        delivery::render(out, &backend, spec);
    }
    admission::render(out, config, name, route);
    buffering::render(out, spec);
    rewriting(out, config, spec);
    responses::render(out, config, spec);
    put!(out, "  http-response set-log-level silent if {{ be_sess_rate gt {} }} {{ status lt 500 }}", spec.log_rate);
}

fn tcp(out: &mut Files, config: &Config, backend: &str, ServedRoute { spec, listen, .. }: &ServedRoute) {
    put!(out, "listen {backend}");
    put!(out, "  mode tcp");
    put!(out, "  no option idle-close-on-response");
    frontend::listen(out, config, listen, "");
    frontend::log(out, config, r#""ms":%Tt"#, "src");
    if let Some(networks) = &spec.allow {
        let allowed = out.list("allowed", networks);
        put!(out, "  tcp-request session reject unless {{ src -f {allowed} }}");
    }
    put!(out, "  tcp-request inspect-delay {}", 2 * milliseconds(spec.timeout));
    put!(out, "  tcp-request content lua.wait {backend} {} if {{ nbsrv eq 0 }}", wait_ms(spec));
}

fn rewriting(out: &mut Files, config: &Config, route: &Route) {
    if route.forwarded_headers == Some(ForwardedHeaders::Full) {
        put!(out, "  http-request add-header x-forwarded-host %[req.hdr(host)]");
        put!(out, "  http-request add-header x-real-ip %[{}]", config.client());
    }
    if route.strip_path {
        put!(out, r"  http-request replace-path '(?i)^/*{}/*(.*)' '/\1'", route.prefix().replace('.', "[.]"));
        put!(out, "  http-request set-header x-forwarded-prefix {}", route.prefix());
    }
}

//! Rules of routes, and of the proxy that serves them.

use super::super::diagnostic::Wrongs;
use super::super::tree::At;
use super::{Written, field};
use regrow_model::spec::quoted::quoted;
use regrow_model::spec::{Buffering, HeaderName, Https, Proxy, Route, RouteMatch, RouteProtocol, Spec};
use regrow_model::{Domain, Name};
use std::collections::BTreeMap;

/// A response that HAProxy makes itself must fit into its buffer of 16 KiB, with its headers.
const PAGE_BYTES_MAX: usize = 12 << 10;
const HEADER_BYTES_MAX: usize = 8 << 10;
/// These say where a message ends, or are about one connection.
const FRAMING_HEADERS: [&str; 5] = ["content-length", "transfer-encoding", "connection", "upgrade", "host"];
const DOMAINS_MAX: usize = 100;
const RAW_LINES_MAX: usize = 50;

const ONLY_FOR_HTTP: [&str; 20] = [
    "domain",
    "path",
    "strip_path",
    "redirect",
    "protocol",
    "https",
    "certificate",
    "password",
    "rate_limit",
    "maintenance",
    "log_rate",
    "buffer",
    "max_body",
    "forwarded_headers",
    "forward_auth",
    "sticky",
    "compress",
    "headers",
    "hsts",
    "error_page",
];

/// The keys that are about a service, or that would change the page's addresses.
const NOT_FOR_PAGE: [&str; 8] = ["service", "redirect", "port", "path", "protocol", "buffer", "max_body", "sticky"];

pub(super) fn check(spec: &Spec, root: &At<'_>, written: &Written<'_>, wrong: &mut Wrongs) {
    proxy(&spec.proxy, &root.get("proxy"), wrong);
    super::steering::check(spec, &root.get("proxy"), wrong);
    let routes = root.get("routes").entries();
    let mut claims: BTreeMap<RouteMatch, &Name> = BTreeMap::new();
    for (name, route) in &spec.routes {
        let Some(at) = routes.get(name.as_str()) else { continue };
        entrance(route, at, wrong);
        if route.page {
            page(route, at, wrong);
        } else {
            destination(route, at, written, wrong);
        }
        verification(spec, route, at, wrong);
        options(route, at, wrong);
        buffering(route, at, wrong);
        responses(route, at, wrong);
        forward_auth(spec, name, at, wrong);
        for claim in route.claims() {
            if let Some(first) = claims.insert(claim.clone(), name).filter(|first| *first != name) {
                let (key, other) = if route.port.is_some() { ("port", "port") } else { ("domain", "domain or path") };
                let message = format!("the routes `{first}` and `{name}` are both for {claim}");
                wrong.value(&at.get(key), message, format!("give one of them another {other}"));
            }
        }
    }
}

fn entrance(route: &Route, at: &At<'_>, wrong: &mut Wrongs) {
    let domain = at.get("domain");
    if route.port.is_some() {
        for key in ONLY_FOR_HTTP.into_iter().filter(|key| at.get(key).is_written()) {
            let help = "`port` passes TCP on as it is; `proxy.http` and `proxy.https` are the ports of domains";
            wrong.key(&at.get(key), format!("a route with `port` cannot have `{key}`"), help);
        }
    } else if route.domain.is_empty() {
        wrong.key(at, "the route has no domain", "add `domain: shop.example.com`, or `port: 5432` for TCP");
    } else if route.domain.len() > DOMAINS_MAX {
        wrong.key(&domain, format!("a route may have {DOMAINS_MAX} domains"), "make several routes");
    } else if route.https == Https::Required
        && let Some(plain) = route.domain.iter().find(|it| !it.can_have_certificate())
        && (at.get("https").is_written() || route.domain.iter().any(Domain::can_have_certificate))
    {
        wrong.value(
            &domain,
            format!("`{plain}` cannot have HTTPS"),
            "give it a route of its own, or set `https: optional`",
        );
    } else if route.certificate.is_some() && route.secure_domains().next().is_none() {
        wrong.key(&at.get("certificate"), "the route has no domain with HTTPS", "leave `certificate` out");
    }
}

fn destination(route: &Route, at: &At<'_>, written: &Written<'_>, wrong: &mut Wrongs) {
    match (&route.service, &route.redirect) {
        (Some(_), Some(_)) => wrong.key(&at.get("redirect"), "the route has a service and a redirect", "leave one out"),
        (None, None) if route.maintenance.is_none() => {
            wrong.key(at, "the route leads nowhere", "add `service: NAME` or `redirect: https://example.com`");
        }
        // Any other name can be registered later.
        (Some(name), None)
            if written.groups.contains_key(name.as_str()) && !written.services.contains_key(name.as_str()) =>
        {
            let help = "name its service, or give the group a `check`, which makes a service of its name";
            wrong.value(&at.get("service"), format!("`{name}` is a group, not a service"), help);
        }
        (Some(_), None) | (None, _) => {}
    }
}

/// The way to a server outside can lead through anybody's network.
fn verification(spec: &Spec, route: &Route, at: &At<'_>, wrong: &mut Wrongs) {
    let is_own = spec.groups.values().any(|group| group.service == route.service);
    match (route.protocol, route.verify) {
        (RouteProtocol::Https, None) if !is_own => {
            let message = "the route does not say whether to verify the certificate of its service";
            wrong.value(&at.get("protocol"), message, "add `verify: true`, or `verify: false` to trust any server");
        }
        (RouteProtocol::Https, _) | (_, None) => {}
        (_, Some(_)) => wrong.key(&at.get("verify"), "the route has no TLS to verify", "add `protocol: https`"),
    }
}

fn page(route: &Route, at: &At<'_>, wrong: &mut Wrongs) {
    for key in NOT_FOR_PAGE.into_iter().filter(|key| at.get(key).is_written()) {
        wrong.key(&at.get(key), format!("the route of the web page cannot have `{key}`"), "leave it out");
    }
    let is_secure = |domain: &Domain| domain.can_have_certificate() && !domain.is_wildcard();
    if route.https != Https::Required || !route.domain.iter().all(is_secure) {
        let help = "give it a name such as regrow.example.com, and leave `https` out";
        wrong.value(&at.get("domain"), "the web page needs a domain of its own, with HTTPS", help);
    }
}

fn options(route: &Route, at: &At<'_>, wrong: &mut Wrongs) {
    field::positive(&at.get("timeout"), route.timeout, wrong);
    field::positive(&at.get("idle_timeout"), route.idle_timeout, wrong);
    if at.get("wait").is_written() && route.wait.0 > route.timeout.0 {
        wrong.value(
            &at.get("wait"),
            format!("`wait` is longer than the timeout of {}", route.timeout),
            "raise `timeout`",
        );
    }
    if let Some(limit) = route.rate_limit {
        field::positive(&at.get("rate_limit").get("per"), limit.per, wrong);
    }
    if route.strip_path && route.prefix().is_empty() {
        wrong.key(&at.get("strip_path"), "there is no path to strip", "add `path: /api`");
    }
    // An empty key would otherwise let everybody in.
    let guards = [
        ("allow", route.allow.is_none()),
        ("password", route.password.is_none()),
        ("forward_auth", route.forward_auth.is_none()),
    ];
    for (key, is_missing) in guards {
        if is_missing && at.get(key).is_written() {
            wrong.key(&at.get(key), format!("`{key}` has no value"), "give it one, or remove it to let everybody in");
        }
    }
    if route.password.as_ref().is_some_and(|it| it.user.contains(':')) {
        wrong.value(&at.get("password").get("user"), "a user's name cannot have a colon", "choose another name");
    }
    let page = at.get("maintenance");
    match route.maintenance.as_deref().map(str::trim) {
        Some("" | "true" | "false" | "on" | "off" | "yes" | "no") => {
            wrong.value(
                &page,
                "`maintenance` is the text that visitors see",
                "write `maintenance: Back at ten`, or remove the key",
            );
        }
        Some(text) if text.len() > PAGE_BYTES_MAX => {
            wrong.key(&page, format!("the page has more than {} KiB", PAGE_BYTES_MAX >> 10), "shorten it");
        }
        Some(_) | None => {}
    }
    if route.haproxy.len() > RAW_LINES_MAX {
        wrong.key(
            &at.get("haproxy"),
            format!("a route may have {RAW_LINES_MAX} raw lines"),
            "use a template of your own",
        );
    }
}

fn buffering(route: &Route, at: &At<'_>, wrong: &mut Wrongs) {
    if route.protocol.is_http2() && route.buffering() != Buffering::Off {
        let key = if route.max_body.is_some() { "max_body" } else { "buffer" };
        wrong.key(&at.get(key), format!("the streams of HTTP/2 and gRPC cannot have `{key}`"), "remove it");
    } else if route.max_body.is_some() && route.buffer == Some(Buffering::Off) {
        wrong.key(&at.get("max_body"), "`max_body` needs the buffer", "remove it, or remove `buffer: off`");
    }
}

fn responses(route: &Route, at: &At<'_>, wrong: &mut Wrongs) {
    if route.header_bytes() > HEADER_BYTES_MAX {
        let message = format!("the headers have more than {} KiB", HEADER_BYTES_MAX >> 10);
        wrong.key(&at.get("headers"), message, "let the service set them");
    }
    no_framing(route.headers.keys(), &at.get("headers"), wrong);
    if route.hsts.is_some() && route.secure_domains().next().is_none() {
        wrong.key(&at.get("hsts"), "the route has no domain with HTTPS", "leave `hsts` out");
    }
    if route.error_page.as_ref().is_some_and(|page| page.len() > PAGE_BYTES_MAX) {
        wrong.key(&at.get("error_page"), format!("the page has more than {} KiB", PAGE_BYTES_MAX >> 10), "shorten it");
    }
}

fn forward_auth(spec: &Spec, name: &Name, at: &At<'_>, wrong: &mut Wrongs) {
    let route = &spec.routes[name];
    let Some(auth) = &route.forward_auth else { return };
    let at = at.get("forward_auth");
    if route.service.is_none() {
        wrong.key(&at, "the route has no service to protect", "leave `forward_auth` out");
    }
    // Any other name can be that of another app's route.
    if spec.routes.get(&auth.route).is_some_and(|other| other.service.is_none() || other.port.is_some()) {
        let message = format!("the route `{}` leads to no HTTP service", auth.route);
        wrong.value(&at.get("route"), message, "name the route of the service that checks logins");
    }
    no_framing(&auth.copy_headers, &at.get("copy_headers"), wrong);
}

fn no_framing<'a>(names: impl IntoIterator<Item = &'a HeaderName>, at: &At<'_>, wrong: &mut Wrongs) {
    for name in names.into_iter().filter(|name| FRAMING_HEADERS.contains(&name.as_str())) {
        wrong.key(at, format!("the proxy sets `{name}` by itself"), "remove that header");
    }
}

fn proxy(proxy: &Proxy, at: &At<'_>, wrong: &mut Wrongs) {
    if proxy.http == proxy.https {
        wrong.value(
            &at.get("https"),
            format!("HTTP and HTTPS both have port {}", proxy.http),
            "give them different ports",
        );
    }
    if proxy.trusted.is_empty() && (proxy.proxy_protocol || proxy.client_header.is_some()) {
        wrong.key(at, "nobody is trusted with the client's address", "name the load balancer: `trusted: [10.0.0.0/8]`");
    }
    let (acme, at) = (&proxy.acme, at.get("acme"));
    let (directory, unknown) =
        (at.get("directory"), "neither `letsencrypt`, `letsencrypt-staging` nor an `https://` URL");
    match acme.url().starts_with("http://") {
        true => {
            wrong.value(&directory, "ACME needs HTTPS", "write `https://`; `ca` names the roots of a private authority")
        }
        false => field::url(&directory, acme.url(), unknown, "https://ca.example.com/directory", wrong),
    }
    if let Some(email) = acme.email.as_ref().filter(|it| it.matches('@').count() != 1 || it.contains([' ', ',', ':'])) {
        wrong.value(
            &at.get("email"),
            format!("{} is not an e-mail address", quoted(email)),
            "for example `ops@example.com`",
        );
    }
    if let Some(ca) = &acme.ca {
        field::path(&at.get("ca"), ca, wrong);
    }
    if let Some(account) = &acme.external_account {
        super::job::secret(&account.hmac, &at.get("external_account").get("hmac"), wrong);
    }
    if let Some(hook) = &acme.dns {
        let at = at.get("dns");
        if hook.command.is_empty() {
            wrong.key(&at.get("command"), "the command is empty", "for example `command: [/usr/local/bin/set-txt]`");
        }
        field::command(&at.get("command"), &hook.command, wrong);
        field::span(&at.get("wait"), hook.wait, wrong);
        for (name, secret) in &hook.secrets {
            super::job::secret(secret, &at.get("secrets").get(name), wrong);
        }
    }
}

//! Rules of the targets that logs are shipped to.

use super::super::diagnostic::Wrongs;
use super::super::tree::At;
use super::{access, field};
use regrow_model::spec::{LogProtocol, LogTarget, Spec, TextOrSecret, is_loopback_url};

/// Source: Loki, "Multi-tenancy".
const LOKI_TENANT_BYTES_MAX: usize = 150;
/// Headers that describe the body of a request.
const OWN_HEADERS: [&str; 4] = ["content-encoding", "content-length", "content-type", "transfer-encoding"];

pub(super) fn check(spec: &Spec, at: &At<'_>, wrong: &mut Wrongs) {
    let written = at.entries();
    for (name, target) in &spec.logs {
        let Some(at) = written.get(name.as_str()) else { continue };
        url(target, at, wrong);
        credentials(target, at, wrong);
        tenant(target, at, wrong);
        headers(target, at, wrong);
        certificates(target, at, wrong);
        if target.bulk_settings && target.protocol != LogProtocol::Elasticsearch {
            wrong.key(&at.get("bulk_settings"), "`bulk_settings` is for `elasticsearch`", "leave it out");
        }
    }
}

fn url(target: &LogTarget, at: &At<'_>, wrong: &mut Wrongs) {
    let (scheme, rest) = target.url.split_once("://").unwrap_or_default();
    let (host, path) = rest.split_once('/').unwrap_or((rest, ""));
    if host.contains('@') {
        return wrong.key(at, "`url` has credentials in it", "use `user` and `password`");
    }
    let is_http = matches!(scheme, "http" | "https");
    let has_port = host.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
    let (fits, example) = match target.protocol {
        LogProtocol::Elasticsearch => (is_http && !path.is_empty(), "https://es.example:9200/INDEX"),
        LogProtocol::Loki => (is_http, "https://loki.example:3100"),
        LogProtocol::VictoriaLogs => (is_http, "https://logs.example:9428"),
        LogProtocol::Syslog => {
            (matches!(scheme, "tcp" | "tls") && has_port && path.is_empty(), "tls://logs.example:6514")
        }
    };
    if !fits || !field::is_host(host) || path.contains(|c: char| !c.is_ascii_graphic() || "?#".contains(c)) {
        wrong.value(&at.get("url"), "`url` does not fit the protocol", format!("for example `{example}`"));
    } else if matches!(scheme, "http" | "tcp") && !is_loopback_url(&target.url) && !target.insecure {
        let message = format!("with {scheme}://, others on the network can read lines and credentials");
        wrong.value(&at.get("url"), message, "use TLS, or accept that with `insecure: true`");
    }
}

fn credentials(target: &LogTarget, at: &At<'_>, wrong: &mut Wrongs) {
    match (&target.user, &target.password, &target.token) {
        (None, None, None) => {}
        _ if target.protocol == LogProtocol::Syslog => {
            wrong.key(at, "syslog has no credentials", "remove `user`, `password` and `token`");
        }
        (Some(_), Some(password), None) => access::secret(password, &at.get("password"), wrong),
        (None, None, Some(token)) => access::secret(token, &at.get("token"), wrong),
        _ => wrong.key(at, "the credentials do not fit together", "give either `user` and `password`, or `token`"),
    }
}

fn tenant(target: &LogTarget, at: &At<'_>, wrong: &mut Wrongs) {
    let Some(tenant) = &target.tenant else { return };
    let (fits, help) = match target.protocol {
        LogProtocol::Loki => {
            let is_plain = tenant.bytes().all(|b| b.is_ascii_alphanumeric() || b"!-_.*'()".contains(&b));
            (is_plain && (1..=LOKI_TENANT_BYTES_MAX).contains(&tenant.len()), "use letters, digits, `-`, `_` and `.`")
        }
        LogProtocol::VictoriaLogs => {
            (tenant.splitn(2, ':').all(|id| id.parse::<u32>().is_ok()), "for example `\"12:34\"`")
        }
        LogProtocol::Elasticsearch | LogProtocol::Syslog => (false, "only `loki` and `victorialogs` have tenants"),
    };
    if !fits {
        wrong.value(&at.get("tenant"), "`tenant` does not fit the protocol", help);
    }
}

fn headers(target: &LogTarget, at: &At<'_>, wrong: &mut Wrongs) {
    let written = at.get("headers");
    if target.protocol == LogProtocol::Syslog && !target.headers.is_empty() {
        return wrong.key(&written, "syslog has no headers", "leave them out");
    }
    let (target_at, written) = (at, written.entries());
    for (name, value) in &target.headers {
        let Some(at) = written.get(name.as_str()) else { continue };
        super::job::header(name, at, wrong);
        match value {
            _ if OWN_HEADERS.iter().any(|own| own.eq_ignore_ascii_case(name)) => {
                wrong.key(at, "the protocol decides this header", "leave it out");
            }
            TextOrSecret::Secret(secret) => access::secret(secret, at, wrong),
            TextOrSecret::Text(_) if name.eq_ignore_ascii_case("authorization") => {
                // Not at its own line, which the message would quote.
                wrong.key(
                    target_at,
                    "every reader of the cluster could see its header `Authorization`",
                    "use `token`, or `{secret: NAME}`",
                );
            }
            TextOrSecret::Text(text) if text.contains(char::is_control) => {
                wrong.value(at, "the value has a control character in it", "a header is one line");
            }
            TextOrSecret::Text(_) => {}
        }
    }
}

fn certificates(target: &LogTarget, at: &At<'_>, wrong: &mut Wrongs) {
    for (key, path) in [("ca", &target.ca), ("cert", &target.cert), ("key", &target.key)] {
        path.iter().for_each(|path| field::path(&at.get(key), path, wrong));
    }
    if target.cert.is_some() != target.key.is_some() {
        wrong.key(at, "`cert` and `key` belong together", "give both; they may name the same file");
    } else if target.cert.is_some() && !["https://", "tls://"].iter().any(|scheme| target.url.starts_with(scheme)) {
        wrong.key(&at.get("cert"), "a certificate needs TLS", "use https:// or tls://");
    }
}

//! Rules of the targets that logs are shipped to.

use super::super::diagnostic::Wrongs;
use super::super::tree::At;
use super::{access, field};
use regrow_model::spec::{LogProtocol, LogTarget, Spec, is_loopback_url};

pub(super) fn check(spec: &Spec, at: &At<'_>, wrong: &mut Wrongs) {
    let written = at.entries();
    for (name, target) in &spec.logs {
        let Some(at) = written.get(name.as_str()) else { continue };
        url(target, at, wrong);
        credentials(target, at, wrong);
        target.ca.iter().for_each(|ca| field::path(&at.get("ca"), ca, wrong));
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

//! Rules of logins.

use super::super::diagnostic::Wrongs;
use super::super::tree::At;
use super::{field, job};
use regrow_model::spec::{Access, Secret, is_loopback_url};

pub(super) fn check(access: &Access, at: &At<'_>, wrong: &mut Wrongs) {
    field::positive(&at.get("session"), access.session, wrong);
    field::positive(&at.get("recheck"), access.recheck, wrong);
    if let Some(ldap) = &access.ldap {
        let at = at.get("ldap");
        directory_url(&ldap.url, &at.get("url"), wrong);
        for (index, url) in ldap.fallback_urls.iter().enumerate() {
            directory_url(url, &at.get("fallback_urls").index(index), wrong);
        }
        if !ldap.filter.contains("{user}") || !ldap.filter.starts_with('(') {
            wrong.value(
                &at.get("filter"),
                "`filter` needs brackets, and `{user}` in it",
                "for example `\"(mail={user})\"`",
            );
        }
        if let Some(bind) = &ldap.bind {
            secret(&bind.password, &at.get("bind").get("password"), wrong);
        }
    }
    if let Some(oidc) = &access.oidc {
        let at = at.get("oidc");
        let is_local = oidc.issuer.starts_with("http://") && is_loopback_url(&oidc.issuer);
        if !is_local && !oidc.issuer.starts_with("https://") {
            wrong.value(
                &at.get("issuer"),
                "`issuer` must begin with https://",
                "for example `https://login.example.com`",
            );
        }
        if let Some(place) = oidc.device.as_ref().and_then(|device| device.client_secret.as_ref()) {
            secret(place, &at.get("device").get("client_secret"), wrong);
        }
        if let Some(place) = &oidc.client_secret {
            secret(place, &at.get("client_secret"), wrong);
        }
    }
}

/// A secret that readers of the store must not see.
pub(super) fn secret(place: &Secret, at: &At<'_>, wrong: &mut Wrongs) {
    match place.key {
        Some(_) => wrong.value(
            &at.get("key"),
            "every reader could read this key of the store",
            "use `secret`, `file` or `env`",
        ),
        None => job::secret(place, at, wrong),
    }
}

fn directory_url(url: &str, at: &At<'_>, wrong: &mut Wrongs) {
    let host = url.strip_prefix("ldaps://").or(url.strip_prefix("ldap://")).unwrap_or_default().trim_end_matches('/');
    if host.is_empty() || host.contains(['/', '@', ' ', ',']) {
        let help = "for example `ldaps://dc.example.com`; further servers go into `fallback_urls`";
        wrong.value(at, "this is not the address of one directory", help);
    }
}

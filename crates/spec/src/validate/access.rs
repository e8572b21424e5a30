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
        let host = ldap.url.strip_prefix("ldaps://").or(ldap.url.strip_prefix("ldap://")).unwrap_or_default();
        let host = host.trim_end_matches('/');
        if host.is_empty() || host.contains(['/', '@', ' ', ',']) {
            wrong.value(
                &at.get("url"),
                "`url` is not the address of one directory",
                "for example `ldaps://dc.example.com`",
            );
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

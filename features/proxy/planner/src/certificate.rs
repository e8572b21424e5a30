//! Which certificate serves a domain, and where it comes from.

use regrow_model::proxy::{Certificate, IssuedCertificate, Issuer};
use regrow_model::{Domain, Name, View};
use regrow_scheduler::proxies::settings;
use std::collections::BTreeMap;

/// The domains with HTTPS, and where their certificates should come from.
pub type Issuers<'a> = BTreeMap<&'a Domain, Issuer>;

/// If two routes share a domain, a user's own certificate comes first.
pub fn issuers(view: &View) -> Issuers<'_> {
    let acme = settings(view).acme;
    let mut all = BTreeMap::new();
    let versioned = |name: &Name| (name.clone(), view.secrets.get(name).map_or(0, |secret| secret.newest()));
    for route in view.routes.values().map(|route| &route.spec) {
        for domain in route.secure_domains() {
            let issuer = match &route.certificate {
                Some(own) => Issuer::Secrets(own.secrets().map(versioned)),
                None if all.contains_key(domain) => continue,
                None if domain.is_private() => Issuer::Cluster,
                None => Issuer::Acme(acme.url().to_owned()),
            };
            all.insert(domain, issuer);
        }
    }
    if let Some(wildcard) = wildcard_of_apps(view, &all) {
        all.entry(wildcard).or_insert_with(|| Issuer::Acme(acme.url().to_owned()));
    }
    all
}

/// One certificate serves all names of `apps_domain`, if a record in DNS can prove its ownership.
fn wildcard_of_apps<'a>(view: &'a View, issuers: &Issuers<'_>) -> Option<&'a Domain> {
    let proxy = &view.cluster.as_ref()?.value.proxy;
    let apps = proxy.apps_domain.as_ref()?;
    let can_prove = proxy.acme.dns.is_some() || proxy.dns.as_ref().is_some_and(|dns| dns.manages(apps.wildcard()));
    let is_needed = issuers.iter().any(|(domain, issuer)| apps.has(domain) && matches!(issuer, Issuer::Acme(_)));
    (can_prove && is_needed).then(|| apps.wildcard())
}

/// The wildcard that saves a domain an order of its own. Both must be for the same public authority.
///
/// A domain that has a certificate keeps it: renewals do not count for Let's Encrypt's limit on new names.
pub fn covering_wildcard<'a>(view: &View, issuers: &Issuers<'a>, domain: &Domain) -> Option<&'a Domain> {
    let (wildcard, issuer) = issuers.get_key_value(&domain.wildcard()?)?;
    let has_same_authority = matches!(issuer, Issuer::Acme(_)) && issuers.get(domain) == Some(issuer);
    let is_usable = view.certificates.get(*wildcard).is_none_or(|record| is_reliable(record, issuer));
    let needs_certificate = issued(view, domain).is_none();
    (has_same_authority && is_usable && needs_certificate).then_some(*wildcard)
}

/// The certificate that the proxies serve for a domain, with the domain that it was issued for.
///
/// An ordered wildcard serves also after its route is removed, until the domain has its own certificate.
pub fn served_certificate<'a>(view: &'a View, domain: &Domain) -> Option<(&'a Domain, &'a IssuedCertificate)> {
    issued(view, domain).or_else(|| {
        let wildcard = issued(view, &domain.wildcard()?);
        wildcard.filter(|(_, certificate)| matches!(certificate.issuer, Issuer::Acme(_)))
    })
}

fn issued<'a>(view: &'a View, domain: &Domain) -> Option<(&'a Domain, &'a IssuedCertificate)> {
    let (domain, record) = view.certificates.get_key_value(domain)?;
    Some((domain, record.issued.as_ref()?))
}

/// Renewal begins with a third of the lifetime left. If it keeps failing, the names below get the last sixth for their own orders.
fn is_reliable(wildcard: &Certificate, issuer: &Issuer) -> bool {
    let Some(failure) = &wildcard.failure else { return true };
    let Some(issued) = wildcard.issued.as_ref().filter(|issued| issued.issuer == *issuer) else { return false };
    let lifetime = issued.not_after.since(issued.at);
    failure.retry_at < issued.at.after(lifetime * 5 / 6)
}

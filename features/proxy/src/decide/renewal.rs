//! When a certificate is obtained, and how long to wait after a failure. The limits are those of Let's Encrypt.

use regrow_backoff::Backoff;
use regrow_model::proxy::{Certificate, CertificateFailure, IssuedCertificate, Issuer, PendingOrder};
use regrow_model::spec::Proxy;
use regrow_model::{Digest, Domain, Key, Time, View};
use regrow_proxy_planner as route;
use regrow_scheduler::proxies;
use std::fmt::Display;
use std::time::Duration;

const HOUR: Duration = Duration::from_secs(3_600);
const DAY: Duration = Duration::from_secs(86_400);

/// An account may place 300 orders in three hours. The rest is a reserve for those in progress.
const ORDERS_MAX: usize = 280;
const ORDERS_WINDOW: Duration = Duration::from_secs(3 * 3_600);

/// For causes on our side, whose check costs the authority nothing.
const NOT_READY: Backoff = Backoff::secs(2, 60);
const UNAVAILABLE: Backoff = Backoff::secs(2, 900);
/// Failed validations that a name may have in an hour. The pauses keep to that.
const REJECTIONS_MAX: usize = 5;
const REJECTED: Backoff = Backoff::secs(180, 6 * 3_600);

/// The least age for a renewal by advice, by the number of recent orders. A faulty authority could always advise one.
const ADVISED: Backoff = Backoff::secs(3_600, 7 * 86_400);

/// One's own certificate is reported so long before its end.
const OWN_WARNING: Duration = Duration::from_secs(21 * 86_400);

/// The work that is due, and when to plan again.
pub(crate) struct Plan {
    pub(crate) jobs: Vec<Job>,
    pub(crate) recheck: Time,
}

#[derive(Clone, Debug)]
pub(crate) struct Job {
    pub(crate) domain: Domain,
    pub(crate) record: Certificate,
    pub(crate) step: Step,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Step {
    Obtain(Issuer),
    /// Ask the authority when to renew.
    Ask,
    /// The spec is back at the certificate in use, or a wildcard serves the domain now.
    ForgetAttempt,
    Remove,
}

/// Why an attempt failed, with what to do.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
#[error("{0}")]
pub(crate) enum Failure {
    /// DNS, a secret, a key or the store is not as it must be.
    NotReady(String),
    /// The authority did not answer. The order goes on.
    Unavailable(String),
    /// The authority has asked to wait, perhaps saying how long. The order goes on.
    Limited(String, Option<Duration>),
    /// The authority has said no. The next attempt needs a new order.
    Rejected(String),
    /// The authority does not know the account. The next attempt creates one.
    NoAccount(String),
}

impl Failure {
    /// The failure for a cause on our side. The certificate's record stores the text.
    pub(crate) fn not_ready(cause: impl Display) -> Failure {
        Failure::NotReady(cause.to_string())
    }
}

impl Step {
    pub(crate) fn needs_authority(&self) -> bool {
        matches!(self, Step::Obtain(Issuer::Acme(_)) | Step::Ask)
    }
}

pub(crate) fn plan(view: &View, now: Time) -> Plan {
    let mut plan = Plan { jobs: Vec::new(), recheck: now.after(HOUR) };
    if view.unknown.keys().any(|key| matches!(key, Key::Cluster | Key::ProxyKeys)) {
        return plan;
    }
    let (issuers, proxy, none) = (route::issuers(view), proxies::settings(view), Certificate::default());
    let recent = view
        .certificates
        .values()
        .flat_map(|it| &it.ordered)
        .map(|at| at.after(ORDERS_WINDOW))
        .filter(|end| *end > now);
    let (mut orders, first_free) = (recent.clone().count(), recent.min());
    let knows_routes = !view.unknown.keys().any(|key| matches!(key, Key::DesiredRoute(_)));
    let unused = view.certificates.keys().filter(|domain| knows_routes && !issuers.contains_key(domain));
    for domain in issuers.keys().copied().chain(unused) {
        let record = view.certificates.get(domain).map_or(&none, |it| it);
        let is_covered = route::covering_wildcard(view, &issuers, domain).is_some();
        let (step, due) = match issuers.get(domain) {
            None => (Step::Remove, kept_until(record)),
            Some(issuer) if !is_covered => next(record, issuer, &proxy),
            Some(_) if record.failure.is_some() => (Step::ForgetAttempt, now),
            Some(_) => continue,
        };
        let is_first = matches!(step, Step::Obtain(Issuer::Acme(_))) && record.issued.is_none();
        let due = if is_first { due.max(in_dns_at(view, &proxy, domain, now)) } else { due };
        if due > now {
            plan.recheck = plan.recheck.min(due);
        } else if !view.unknown.contains_key(&Key::Certificate(domain.clone())) {
            plan.jobs.push(Job { domain: domain.clone(), record: record.clone(), step });
        }
    }
    // Names that keep failing must not hold up the others, nor new names a renewal.
    plan.jobs.sort_by_key(|it| (it.record.failure.as_ref().map(|it| it.retry_at), it.record.issued.is_none()));
    plan.jobs.retain(|job| {
        let is_order = matches!(job.step, Step::Obtain(Issuer::Acme(_))) && job.record.order.is_none();
        orders += usize::from(is_order);
        !is_order || orders <= ORDERS_MAX
    });
    plan.recheck = first_free.into_iter().fold(plan.recheck, Ord::min);
    plan
}

fn next(record: &Certificate, issuer: &Issuer, proxy: &Proxy) -> (Step, Time) {
    let (obtain, at_once) = (Step::Obtain(issuer.clone()), Time(0));
    match (&record.failure, record.issued.as_ref().filter(|it| it.issuer == *issuer)) {
        (Some(failure), _) if failure.settings == settings(issuer, proxy) => (obtain, failure.retry_at),
        (Some(_), Some(_)) => (Step::ForgetAttempt, at_once),
        (_, None) => (obtain, at_once),
        (None, Some(IssuedCertificate { ask_at: Some(at), renew_at, .. })) if at < renew_at => (Step::Ask, *at),
        (None, Some(issued)) => (obtain, issued.renew_at),
    }
}

/// When a domain that Regrow adds to DNS can be looked up. An earlier query would leave "no such name" in the resolver's cache.
fn in_dns_at(view: &View, proxy: &Proxy, domain: &Domain, now: Time) -> Time {
    if domain.is_wildcard() || !proxy.dns.as_ref().is_some_and(|dns| dns.manages(domain)) {
        return now;
    }
    match view.dns_names.get(route::dns::name_of(proxy, domain)) {
        Some(name) if name.inputs.is_some() => name.visible_at,
        // Its record in the store wakes the planner.
        Some(_) | None => now.after(HOUR),
    }
}

/// A route that comes back needs no new order, and still keeps the authority's limits.
fn kept_until(record: &Certificate) -> Time {
    let end = record.issued.iter().filter(|it| matches!(it.issuer, Issuer::Acme(_))).map(|it| it.not_after);
    let limits = record.ordered.iter().map(|at| at.after(DAY)).chain(record.failure.iter().map(|it| it.retry_at));
    end.chain(limits).max().unwrap_or_default()
}

fn settings(issuer: &Issuer, proxy: &Proxy) -> Digest {
    match &proxy.dns {
        Some(dns) => Digest::of_json(&(issuer, &proxy.acme, dns)),
        // Earlier releases have stored this digest.
        None => Digest::of_json(&(issuer, &proxy.acme)),
    }
}

/// The record with a new order.
pub(crate) fn ordered(record: &Certificate, order: PendingOrder, now: Time) -> Certificate {
    let recent = record.ordered.iter().copied().filter(|at| now.since(*at) < 2 * DAY);
    Certificate { order: Some(order), ordered: recent.chain([now]).collect(), ..record.clone() }
}

/// The record with its pause ended by a user; `None`: it has none that may be ended.
pub(crate) fn retried(record: &Certificate, now: Time) -> Option<Certificate> {
    let orders = record.ordered.iter().filter(|at| now.since(**at) < HOUR).count();
    let failure =
        record.failure.clone().filter(|it| it.retry_at > now && !it.is_demanded && orders < REJECTIONS_MAX)?;
    Some(Certificate { failure: Some(CertificateFailure { retry_at: now, ..failure }), ..record.clone() })
}

/// The record after an attempt.
pub(crate) fn attempted(
    record: &Certificate,
    issuer: &Issuer,
    proxy: &Proxy,
    result: Result<IssuedCertificate, Failure>,
    now: Time,
) -> Certificate {
    let (mut record, settings) = (record.clone(), settings(issuer, proxy));
    let before = record.failure.take().filter(|it| it.settings == settings);
    let (count, unready) = before.map_or((1, 0), |it| (it.count.saturating_add(1), it.unready));
    let unready = unready.saturating_add(matches!(result, Err(Failure::NotReady(_))).into());
    let asked = count.saturating_sub(unready);
    let is_demanded = matches!(result, Err(Failure::Limited(_, Some(_))));
    let (reason, wait) = match result {
        Ok(issued) => return Certificate { issued: Some(issued), order: None, ..record },
        Err(Failure::NotReady(reason)) => (reason, NOT_READY.after(unready)),
        Err(Failure::Unavailable(reason) | Failure::NoAccount(reason)) => (reason, UNAVAILABLE.after(asked)),
        Err(Failure::Limited(reason, wait)) => (reason, wait.unwrap_or(HOUR).clamp(UNAVAILABLE.after(asked), 7 * DAY)),
        Err(Failure::Rejected(reason)) => {
            let orders =
                record.ordered.iter().filter(|at| record.issued.as_ref().is_none_or(|it| it.at < **at)).count();
            let rejections = if record.order.take().is_some() { orders as u32 } else { asked };
            (reason, REJECTED.after(rejections.max(1)))
        }
    };
    let reason = regrow_model::limits::truncated_output(&reason);
    Certificate {
        failure: Some(CertificateFailure { reason, count, unready, retry_at: now.after(wait), is_demanded, settings }),
        ..record
    }
}

/// At two thirds of its life. That of an authority is not renewed at once even if a clock is wrong.
pub(crate) fn renew_at(issuer: &Issuer, not_before: Time, not_after: Time, now: Time) -> Time {
    let life = not_after.since(not_before);
    match issuer {
        Issuer::Acme(_) | Issuer::Cluster => not_before.after(life * 2 / 3).max(now.after(life / 3)),
        Issuer::Secrets(_) => not_before.after(life - OWN_WARNING.min(life / 3)),
    }
}

/// An authority's answer about a certificate. Source: RFC 9773, section 4.
pub(crate) enum Advice {
    Window { start: Time, end: Time, ask_after: Duration },
    NotOffered,
    Unavailable,
}

/// The certificate after the authority was asked.
pub(crate) fn advised(
    issued: &IssuedCertificate,
    recent_orders: usize,
    advice: &Advice,
    now: Time,
) -> IssuedCertificate {
    let (renew_at, ask_after) = match *advice {
        Advice::Window { start, end, ask_after } if start < end => {
            // Spread over the window, and the same at each answer.
            let chosen = Time(start.0 + Digest::of([issued.chain.as_bytes()]).number() % (end.0 - start.0));
            let life = issued.not_after.since(issued.at);
            let (earliest, latest) =
                (issued.at.after(ADVISED.after(recent_orders as u32).min(life / 10)), issued.at.after(life * 5 / 6));
            (chosen.clamp(earliest, latest), Some(ask_after.clamp(Duration::from_secs(60), DAY)))
        }
        Advice::Window { .. } | Advice::Unavailable => (issued.renew_at, Some(6 * HOUR)),
        Advice::NotOffered => (issued.renew_at, None),
    };
    IssuedCertificate { renew_at, ask_at: ask_after.map(|wait| now.after(wait)), ..issued.clone() }
}

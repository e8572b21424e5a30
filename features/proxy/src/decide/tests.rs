//! Years of certificates on virtual time, against an authority with the limits of Let's Encrypt.

use super::renewal::{self, Advice, Failure, Job, Step};
use regrow_model::key::Record;
use regrow_model::proxy::{Certificate, IssuedCertificate, Issuer, PendingOrder};
use regrow_model::secret::SealedValue;
use regrow_model::spec::{Proxy, Route};
use regrow_model::{CauseId, Digest, Domain, Name, Revision, Time, View, desired};
use regrow_proxy_planner as route;
use std::time::Duration;

const HOUR: Duration = Duration::from_secs(3_600);
const DAY: Duration = Duration::from_secs(86_400);

#[derive(Clone, Copy)]
enum Weather {
    Fine,
    Down,
    Limited,
    Rejecting,
    /// Each leader is killed after it has saved its order.
    Killing,
    /// The command for DNS records fails, so only wildcards do.
    NoDns,
}

#[derive(Default)]
struct Simulation {
    view: View,
    now: Time,
    orders: Vec<(Domain, Time)>,
    rejections: Vec<(Domain, Time)>,
    limited: Vec<(Domain, Time)>,
    issued: usize,
    /// The authority advises renewing at this age.
    advised_age: Option<Duration>,
}

impl Simulation {
    fn with_domains(count: usize) -> Simulation {
        let mut simulation = Simulation { now: Time(0).after(DAY), ..Simulation::default() };
        simulation.set_route("web", (0..count).map(|number| format!("a{number}.com")));
        simulation
    }

    fn set_route(&mut self, name: &str, domains: impl IntoIterator<Item = impl AsRef<str>>) {
        let domain = domains.into_iter().map(|domain| domain.as_ref().parse().expect("a domain")).collect();
        let route = desired::Route { spec: Route { domain, ..Route::default() }, cause: CauseId::new(Time(1), 1) };
        self.view.put(Record::DesiredRoute(Name::new(name).expect("a name"), route.into()), Revision(1));
    }

    /// The domain of the certificate that a client gets.
    fn served(&self, domain: &str) -> Option<&str> {
        let (issued_for, certificate) = route::served_certificate(&self.view, &domain.parse().expect("a domain"))?;
        (certificate.not_after > self.now).then_some(issued_for.as_str())
    }

    fn pass(&mut self, length: Duration, weather: Weather) {
        let end = self.now.after(length);
        while self.now < end {
            let plan = renewal::plan(&self.view, self.now);
            self.now = if plan.jobs.is_empty() { plan.recheck } else { self.now.after(Duration::from_secs(1)) };
            for job in plan.jobs {
                let record = self.work(&job, weather);
                self.view.put(Record::Certificate(job.domain, record.into()), Revision(1));
            }
            let mut issued = self.view.certificates.values().flat_map(|it| &it.issued);
            assert!(issued.all(|it| it.not_after > self.now), "a certificate has ended");
        }
    }

    fn work(&mut self, Job { domain, record, step }: &Job, weather: Weather) -> Certificate {
        let (now, key, mut record) = (self.now, SealedValue { data_key: 0, sealed: String::new() }, record.clone());
        let own = |all: &[(Domain, Time)], within| {
            all.iter().filter(|it| it.0 == *domain && now.since(it.1) < within).count()
        };
        if *step == Step::ForgetAttempt {
            return Certificate { failure: None, ..record };
        }
        let Step::Obtain(issuer) = step else {
            let issued = record.issued.expect("the step is to ask about it");
            let window = |start: Time| Advice::Window { start, end: start.after(HOUR), ask_after: 6 * HOUR };
            let advice = self.advised_age.map_or(Advice::NotOffered, |age| window(issued.at.after(age)));
            return Certificate {
                issued: Some(renewal::advised(&issued, record.ordered.len(), &advice, now)),
                ..record
            };
        };
        assert_eq!(own(&self.limited, DAY), 0, "Retry-After was not kept");
        if matches!(weather, Weather::NoDns) && domain.is_wildcard() {
            return renewal::attempted(
                &record,
                issuer,
                &Proxy::default(),
                Err(Failure::Unavailable(String::new())),
                now,
            );
        }
        if record.order.is_none() && !matches!(weather, Weather::Down | Weather::Limited) {
            assert!(self.orders.iter().filter(|it| now.since(it.1) < 3 * HOUR).count() < 300, "too many orders");
            assert!(own(&self.rejections, HOUR) < 5, "too many failed validations");
            self.orders.push((domain.clone(), now));
            record = renewal::ordered(
                &record,
                PendingOrder { account: String::new(), url: String::new(), key: key.clone() },
                now,
            );
            if let Weather::Killing = weather {
                return record;
            }
        }
        let result = match weather {
            Weather::Down => Err(Failure::Unavailable(String::new())),
            Weather::Limited => {
                self.limited.push((domain.clone(), now));
                Err(Failure::Limited(String::new(), Some(DAY)))
            }
            Weather::Rejecting => {
                self.rejections.push((domain.clone(), now));
                Err(Failure::Rejected(String::new()))
            }
            Weather::Fine | Weather::Killing | Weather::NoDns => {
                self.issued += 1;
                let (issuer, chain, not_after) = (issuer.clone(), self.issued.to_string(), now.after(45 * DAY));
                let renew_at = renewal::renew_at(&issuer, now, not_after, now);
                Ok(IssuedCertificate { issuer, chain, key, at: now, not_after, renew_at, ask_at: Some(now) })
            }
        };
        renewal::attempted(&record, issuer, &Proxy::default(), result, now)
    }
}

#[test]
fn no_certificate_ends_and_no_order_is_wasted() {
    for seed in 0..10 {
        let mut simulation = Simulation::with_domains(2);
        for week in 0..52 {
            let choice = Digest::of_json(&(seed, week)).number() as usize;
            simulation
                .pass(5 * DAY, [Weather::Down, Weather::Limited, Weather::Rejecting, Weather::Killing][choice % 4]);
            simulation.pass(2 * DAY, Weather::Fine);
        }
        assert!((20..=26).contains(&simulation.issued), "seed {seed}: {} certificates", simulation.issued);
        assert_eq!(simulation.orders.len(), simulation.issued + simulation.rejections.len(), "seed {seed}");
    }
}

#[test]
fn a_thousand_domains_keep_the_limit_on_orders() {
    let mut simulation = Simulation::with_domains(1_000);
    simulation.pass(12 * HOUR, Weather::Fine);
    assert_eq!((simulation.issued, simulation.orders.len()), (1_000, 1_000));
}

#[test]
fn a_wildcard_saves_the_orders_of_new_names_below_it() {
    let mut simulation = Simulation::with_domains(0);
    simulation.set_route("old", ["old.a.com"]);
    simulation.pass(HOUR, Weather::Fine);
    simulation.set_route("failed", ["failed.a.com"]);
    simulation.pass(HOUR, Weather::Down);
    simulation.set_route("new", ["*.a.com", "new.a.com", "deep.new.a.com"]);
    simulation.pass(100 * DAY, Weather::Fine);
    let served = ["old.a.com", "failed.a.com", "new.a.com", "deep.new.a.com"].map(|domain| simulation.served(domain));
    assert_eq!(served, ["old.a.com", "*.a.com", "*.a.com", "deep.new.a.com"].map(Some));
    assert_eq!(route::failures(&simulation.view, &Name::new("failed").expect("a name")), [""; 0]);
}

#[test]
fn names_get_their_own_certificates_before_a_failing_wildcard_expires() {
    let mut simulation = Simulation::with_domains(0);
    simulation.set_route("web", ["*.a.com", "shop.a.com"]);
    simulation.pass(DAY, Weather::Fine);
    simulation.pass(36 * DAY, Weather::NoDns);
    assert_eq!(simulation.served("shop.a.com"), Some("*.a.com"));
    simulation.pass(DAY, Weather::NoDns);
    assert_eq!(simulation.served("shop.a.com"), Some("shop.a.com"));
}

#[test]
fn a_wildcard_that_was_never_issued_holds_up_no_name() {
    let mut simulation = Simulation::with_domains(0);
    simulation.set_route("web", ["*.a.com", "shop.a.com"]);
    simulation.pass(Duration::from_secs(5), Weather::NoDns);
    assert_eq!(simulation.served("shop.a.com"), Some("shop.a.com"));
}

#[test]
fn a_removed_wildcard_serves_until_the_names_below_it_have_their_own() {
    let mut simulation = Simulation::with_domains(0);
    simulation.set_route("web", ["*.a.com", "shop.a.com"]);
    simulation.pass(HOUR, Weather::Fine);
    simulation.set_route("web", ["shop.a.com"]);
    simulation.pass(DAY, Weather::Down);
    assert_eq!(simulation.served("shop.a.com"), Some("*.a.com"));
    simulation.pass(HOUR, Weather::Fine);
    assert_eq!(simulation.served("shop.a.com"), Some("shop.a.com"));
}

#[test]
fn advice_is_followed_within_bounds() {
    for (age_days, days, certificates) in [(10, 35, 4), (1_000, 100, 3), (0, 1, 5)] {
        let mut simulation = Simulation { advised_age: Some(age_days * DAY), ..Simulation::with_domains(1) };
        simulation.pass(days * DAY, Weather::Fine);
        assert_eq!(simulation.issued, certificates, "advised at {age_days} days");
    }
}

#[test]
fn a_wait_for_dns_does_not_lengthen_the_pauses_for_the_authority() {
    let fail = |record: &Certificate, failure| {
        renewal::attempted(record, &Issuer::Acme(String::new()), &Proxy::default(), Err(failure), Time(0))
    };
    let waited = (0..20).fold(Certificate::default(), |record, _| fail(&record, Failure::NotReady(String::new())));
    for (failure, seconds, may_retry) in [
        (Failure::Unavailable(String::new()), 2, true),
        (Failure::Rejected(String::new()), 180, true),
        (Failure::Limited(String::new(), Some(Duration::from_secs(60))), 60, false),
        (Failure::Limited(String::new(), None), 3_600, true),
    ] {
        let record = fail(&waited, failure.clone());
        assert_eq!(renewal::retried(&record, Time(0)).is_some(), may_retry, "{failure:?}");
        assert_eq!(record.failure.map(|it| (it.count, it.retry_at)), Some((21, Time(seconds * 1_000))), "{failure:?}");
    }
}

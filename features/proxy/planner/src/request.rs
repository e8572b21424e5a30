//! Changes of the records of proxies and certificates, with their events.

use regrow_model::event::{Draft, EventKind};
use regrow_model::key::{Change, Record};
use regrow_model::proxy::{Certificate, DnsName, ProxyKeys, ProxyState};
use regrow_model::spec::RouteMatch;
use regrow_model::{CauseId, Domain, Key, Kind, Name, Recorded, Ref, View, desired};

/// A change. Those with an `old` value are refused if the record differs from it, so a deposed leader overwrites nothing.
#[derive(Clone, Debug, PartialEq)]
#[expect(missing_docs, reason = "the fields are the record's key and its values")]
pub enum Request {
    /// The state of a node's proxy; `None`: it has none.
    Report(Name, Option<ProxyState>),
    /// Replaces the record of a certificate. An empty one is removed.
    Certificate { domain: Domain, old: Box<Certificate>, new: Box<Certificate> },
    /// Replaces the accounts and the authority.
    Keys { old: ProxyKeys, new: ProxyKeys },
    /// Replaces the record of a name in DNS. An empty one is removed.
    DnsName { domain: Domain, old: Box<DnsName>, new: Box<DnsName> },
    /// No more visitors come to a node that has this goal.
    VisitorsGone { node: Name, old: desired::Node },
}

/// Why a spec or a request is refused. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say what the variants and their fields are")]
pub enum RouteError {
    #[error("route/{0} and route/{1} are both for {2}; give one of them another domain, path or port")]
    Taken(Name, Name, RouteMatch),
    #[error("route/{0} is for {1}, which the proxy has for HTTP or HTTPS; give it another port")]
    OwnPort(Name, RouteMatch),
    #[error("route/{0} and route/{1} name different certificates for {2}; keep one")]
    TwoCertificates(Name, Name, Domain),
    #[error("route/{0} is for the web page, which only the cluster's spec may serve")]
    PageInApp(Name),
    #[error("route/{0} is for {1}, the domain of the web page; give it another domain")]
    DomainOfPage(Name, Domain),
    #[error("another agent has changed the record meanwhile")]
    Raced,
}

impl Request {
    /// The transaction that carries it out.
    pub fn work_out(&self, view: &View, cause: &CauseId) -> Result<Recorded, RouteError> {
        match self {
            Request::Report(node, state) => Ok(report(view, node, state.as_ref(), cause)),
            Request::Certificate { domain, old, new } => {
                unchanged(view.certificates.get(domain).map(|it| &**it), &**old)?;
                Ok(certificate(view, domain, old, new, cause))
            }
            Request::DnsName { domain, old, new } => {
                unchanged(view.dns_names.get(domain).map(|record| &**record), &**old)?;
                Ok(super::dns::recorded(view, domain, old, new, cause))
            }
            Request::VisitorsGone { node, old } => {
                view.node_goals.get(node).filter(|wanted| *wanted.value == *old).ok_or(RouteError::Raced)?;
                let new = desired::Node { has_visitors: false, ..old.clone() };
                Ok(Recorded { changes: vec![Change::Put(Record::DesiredNode(node.clone(), new))], events: Vec::new() })
            }
            Request::Keys { old, new } => {
                unchanged(view.proxy_keys.as_deref(), old)?;
                Ok(Recorded { changes: vec![Change::Put(Record::ProxyKeys(new.clone()))], events: Vec::new() })
            }
        }
    }
}

fn unchanged<T: Default + PartialEq>(stored: Option<&T>, old: &T) -> Result<(), RouteError> {
    if stored.unwrap_or(&T::default()) == old { Ok(()) } else { Err(RouteError::Raced) }
}

fn report(view: &View, node: &Name, state: Option<&ProxyState>, cause: &CauseId) -> Recorded {
    let gone = view.proxies.keys().filter(|other| *other != node && !view.nodes.contains_key(*other));
    let mut changes: Vec<Change> = gone.map(|other| Change::Delete(Key::Proxy(other.clone()))).collect();
    let Some(state) = state else {
        changes.push(Change::Delete(Key::Proxy(node.clone())));
        return Recorded { changes, events: Vec::new() };
    };
    changes.push(Change::Put(Record::Proxy(node.clone(), state.clone())));
    let (old, mut events) = (view.proxies.get(node), Vec::new());
    if old.is_none_or(|old| old.problem != state.problem) {
        let (kind, message) = match &state.problem {
            Some(problem) => (EventKind::ProxyFailed, problem.as_str()),
            None => (EventKind::ProxyReady, "its proxy serves"),
        };
        events.push(Draft::new(kind, Ref::new(Kind::Node, node), message, cause));
    }
    for (name, why) in state.refused.iter().filter(|(name, why)| old.and_then(|it| it.refused.get(*name)) != Some(why))
    {
        let cause = view.routes.get(name).map_or(cause, |route| &route.cause);
        events.push(Draft::new(EventKind::Refused, Ref::new(Kind::Route, name), format!("on {node}: {why}"), cause));
    }
    Recorded { changes, events }
}

fn certificate(view: &View, domain: &Domain, old: &Certificate, new: &Certificate, cause: &CauseId) -> Recorded {
    let event = match (&new.failure, &new.issued) {
        (Some(failure), _) if old.failure.as_ref().is_none_or(|old| old.reason != failure.reason) => {
            Some((EventKind::CertificateFailed, format!("no new certificate for {domain}: {}", failure.reason)))
        }
        (_, Some(issued)) if old.issued.as_ref().is_none_or(|old| old.chain != issued.chain) => {
            Some((EventKind::CertificateIssued, format!("{domain} has a certificate until {}", issued.not_after.utc())))
        }
        _ => None,
    };
    let route = view.routes.iter().find(|(_, route)| route.spec.secure_domains().any(|it| it == domain));
    let event =
        event.zip(route).map(|((kind, text), (name, _))| Draft::new(kind, Ref::new(Kind::Route, name), text, cause));
    let change = match *new == Certificate::default() {
        true => Change::Delete(Key::Certificate(domain.clone())),
        false => Change::Put(Record::Certificate(domain.clone(), Box::new(new.clone()))),
    };
    Recorded { changes: vec![change], events: event.into_iter().collect() }
}

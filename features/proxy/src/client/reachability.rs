//! Whether a domain leads to this cluster. An authority allows only a few failed validations, so Regrow asks itself first.

use super::resolver::{LookupError, lookup};
use crate::decide::config::CHALLENGE_PATH;
use futures_util::future::join_all;
use http::HeaderValue;
use http::header::{HOST, InvalidHeaderValue};
use regrow_http::tls::{Tls, Trust};
use regrow_http::{Response, Target};
use regrow_model::spec::PublicDns;
use regrow_model::{Domain, View};
use regrow_node::http::{ReadMode, Request, send};
use regrow_scheduler::proxies;
use std::collections::BTreeSet;
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use tokio::net::TcpStream;

const TOKEN: &str = "regrow-check";
const ANSWER_MAX: Duration = Duration::from_secs(5);
const BLOCKING_STATUSES: [&str; 4] = ["401", "403", "429", "503"];
const ADDRESSES_MAX: usize = 16;
/// Nodes that a hint names.
const NAMED_MAX: usize = 3;

/// The proxies as the outside should see them.
#[derive(Clone)]
pub(crate) struct DomainCheck {
    /// Authorities ask at port 80, which a router may forward to this one.
    port: u16,
    https_port: u16,
    public_address: PublicAddress,
    provider: Option<PublicDns>,
}

/// Why a domain does not point to this cluster, with what to do. The text follows the domain's name.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DomainError {
    #[error("it has no address in DNS ({error}); add an A record for {domain} with {wanted}")]
    NoRecord { domain: Domain, error: LookupError, wanted: PublicAddress },
    /// Regrow itself should have created the record.
    #[error("it has no address in DNS ({0}); `regrow status` shows whether `proxy.dns` could create it")]
    NoManagedRecord(LookupError),
    #[error("{}, where another server answers ({status}); remove that record, or change it to {wanted}", record(*ip))]
    OtherServer { ip: IpAddr, status: String, wanted: PublicAddress },
    #[error(
        "{}, where a server refuses the challenge ({status}); if that is your CDN or firewall, let it pass \
         {CHALLENGE_PATH} on, or set `proxy.acme.check: false` if it blocks only the nodes. Otherwise change the \
         record to {wanted}",
        record(*ip)
    )]
    Blocked { ip: IpAddr, status: String, wanted: PublicAddress },
    #[error(
        "{}, where another server redirects to HTTPS, which does not reach this cluster ({error}); let it pass \
         {CHALLENGE_PATH} on by HTTP, or change the record to {wanted}",
        record(*ip)
    )]
    Redirected { ip: IpAddr, error: ProbeError, wanted: PublicAddress },
    #[error(
        "{}, where port 80 does not answer ({error}); open that port, or change the record to {wanted}. If only the \
         nodes cannot reach it, set `proxy.acme.check: false`",
        record(*ip)
    )]
    Silent { ip: IpAddr, error: ProbeError, wanted: PublicAddress },
}

/// Why the request for a challenge did not get this cluster's response.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ProbeError {
    #[error("{0}")]
    Url(String),
    #[error(transparent)]
    Host(#[from] InvalidHeaderValue),
    /// There is no connection, or the response is not HTTP.
    #[error("{0}")]
    Exchange(String),
    #[error("timed out")]
    Timeout,
    #[error("{status}")]
    OtherResponse { status: String },
}

/// The address that a domain should point to, as a hint names it.
#[derive(Clone, Debug)]
pub(crate) struct PublicAddress {
    /// The addresses that some nodes have in the cluster.
    nodes: Vec<String>,
}

enum Answer {
    Ours,
    Other(String),
    /// With a status by which a CDN or a firewall refuses clients.
    Blocked(String),
    /// To HTTPS, where the challenge failed.
    Redirected(ProbeError),
    Silence(ProbeError),
}

impl DomainCheck {
    pub(crate) fn of(view: &View) -> DomainCheck {
        let nodes = proxies::proxy_nodes(view).map(|node| view.nodes[node].address.clone());
        let nodes = nodes.filter(|address| !address.parse().is_ok_and(|ip: IpAddr| ip.is_loopback()));
        let proxy = proxies::settings(view);
        DomainCheck {
            port: proxy.http,
            https_port: proxy.https,
            public_address: PublicAddress { nodes: nodes.take(NAMED_MAX).collect() },
            provider: proxy.dns.clone(),
        }
    }

    /// The addresses of a domain. The error names the missing record.
    pub(crate) async fn resolve(&self, domain: &Domain) -> Result<Vec<IpAddr>, DomainError> {
        let is_managed = self.provider.as_ref().is_some_and(|provider| provider.manages(domain));
        match lookup(domain.as_str()).await {
            Ok(addresses) => Ok(addresses),
            Err(error) if is_managed => Err(DomainError::NoManagedRecord(error)),
            Err(error) => {
                Err(DomainError::NoRecord { domain: domain.clone(), error, wanted: self.public_address.clone() })
            }
        }
    }

    /// One address must answer a challenge as this cluster does, and none otherwise. Returns those that are silent: a failed node
    /// must not stop a renewal.
    pub(crate) async fn check(&self, domain: &Domain, thumbprint: &str) -> Result<Vec<IpAddr>, DomainError> {
        let addresses = self.resolve(domain).await?;
        let answers = join_all(addresses.iter().take(ADDRESSES_MAX).map(|ip| self.ask(domain, *ip, thumbprint))).await;
        let is_reached = answers.iter().any(Answer::is_ours);
        let wanted = self.public_address.clone();
        let mut silent = Vec::new();
        for (ip, answer) in addresses.into_iter().zip(answers) {
            match answer {
                Answer::Ours => {}
                Answer::Other(status) => return Err(DomainError::OtherServer { ip, status, wanted }),
                Answer::Blocked(status) => return Err(DomainError::Blocked { ip, status, wanted }),
                Answer::Redirected(error) => return Err(DomainError::Redirected { ip, error, wanted }),
                Answer::Silence(_) if is_reached => silent.push(ip),
                Answer::Silence(error) => return Err(DomainError::Silent { ip, error, wanted }),
            }
        }
        Ok(silent)
    }

    /// The addresses of a domain that take no connection for HTTPS.
    pub(crate) async fn closed_to_https(&self, domain: &Domain) -> Vec<IpAddr> {
        let addresses = self.resolve(domain).await.unwrap_or_default();
        let closed = addresses.into_iter().take(ADDRESSES_MAX).map(async |ip| {
            let connections = BTreeSet::from([443, self.https_port]).into_iter().map(async |port| {
                tokio::time::timeout(ANSWER_MAX, TcpStream::connect((ip, port))).await.is_ok_and(|made| made.is_ok())
            });
            let is_open = join_all(connections).await.contains(&true);
            (!is_open).then_some(ip)
        });
        join_all(closed).await.into_iter().flatten().collect()
    }

    async fn ask(&self, domain: &Domain, ip: IpAddr, thumbprint: &str) -> Answer {
        let ports = BTreeSet::from([80, self.port]);
        let mut answers = join_all(ports.into_iter().map(async |port| {
            let is_ours = |response: &Response| response.body == format!("{TOKEN}.{thumbprint}").as_bytes();
            match get(domain, "http", SocketAddr::new(ip, port)).await {
                Ok(response) if is_ours(&response) => Answer::Ours,
                Ok(response) if redirects_to_https(domain, &response) => {
                    match get(domain, "https", SocketAddr::new(ip, 443)).await {
                        Ok(response) if is_ours(&response) => Answer::Ours,
                        Ok(Response { status, .. }) => Answer::Redirected(ProbeError::OtherResponse { status }),
                        Err(error) => Answer::Redirected(error),
                    }
                }
                Ok(response) if BLOCKING_STATUSES.iter().any(|code| response.status.starts_with(code)) => {
                    Answer::Blocked(response.status)
                }
                Ok(response) => Answer::Other(response.status),
                Err(error) => Answer::Silence(error),
            }
        }))
        .await;
        if answers.iter().any(Answer::is_ours) { Answer::Ours } else { answers.swap_remove(0) }
    }
}

impl fmt::Display for PublicAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.nodes.join(", ").as_str() {
            "" => f.write_str("the public address of the node"),
            own => write!(f, "the public address of a node ({own} in the cluster)"),
        }
    }
}

impl Answer {
    fn is_ours(&self) -> bool {
        matches!(self, Answer::Ours)
    }
}

/// Requests a challenge. Like an authority, it accepts any certificate.
async fn get(domain: &Domain, scheme: &str, address: SocketAddr) -> Result<Response, ProbeError> {
    let target = Target::url(&format!("{scheme}://{address}{CHALLENGE_PATH}{TOKEN}")).map_err(ProbeError::Url)?;
    let headers = vec![(HOST, HeaderValue::from_str(domain.as_str())?)];
    let tls = Tls { server_name: Some(domain.to_string()), ..Tls::new(Trust::Any) };
    let request = Request { target: &target, method: "GET", headers, body: &[], tls, mode: ReadMode::Whole };
    let response = tokio::time::timeout(ANSWER_MAX, send(request, 16 << 10)).await.map_err(|_| ProbeError::Timeout)?;
    response.map_err(ProbeError::Exchange)
}

fn redirects_to_https(domain: &Domain, response: &Response) -> bool {
    let urls = ["", ":443"].map(|port| format!("https://{domain}{port}{CHALLENGE_PATH}{TOKEN}"));
    response.location.as_ref().is_some_and(|location| urls.contains(location))
}

fn record(ip: IpAddr) -> String {
    let kind = if ip.is_ipv4() { "A" } else { "AAAA" };
    format!("its {kind} record leads to {ip}")
}

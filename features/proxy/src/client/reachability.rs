//! Whether a domain leads to this cluster. An authority allows only a few failed validations, so Regrow asks itself first.

use super::resolver::lookup;
use crate::decide::config::CHALLENGE_PATH;
use futures_util::future::join_all;
use http::HeaderValue;
use http::header::HOST;
use regrow_control::features::route;
use regrow_http::tls::{Tls, Trust};
use regrow_http::{Response, Target};
use regrow_model::spec::PublicDns;
use regrow_model::{Domain, View};
use regrow_node::http::{ReadMode, Request, send};
use std::collections::BTreeSet;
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
    addresses: Vec<String>,
    provider: Option<PublicDns>,
}

#[derive(PartialEq)]
enum Answer {
    Ours,
    Other(String),
    /// With a status by which a CDN or a firewall refuses clients.
    Blocked(String),
    /// To HTTPS, where the challenge failed.
    Redirected(String),
    Silence(String),
}

impl DomainCheck {
    pub(crate) fn of(view: &View) -> DomainCheck {
        let nodes = route::proxy_nodes(view).map(|node| view.nodes[node].address.clone());
        let nodes = nodes.filter(|address| !address.parse().is_ok_and(|ip: IpAddr| ip.is_loopback()));
        let proxy = route::settings(view);
        DomainCheck {
            port: proxy.http,
            https_port: proxy.https,
            addresses: nodes.take(NAMED_MAX).collect(),
            provider: proxy.dns.clone(),
        }
    }

    /// The addresses of a domain. The error names the missing record.
    pub(crate) async fn resolve(&self, domain: &Domain) -> Result<Vec<IpAddr>, String> {
        let advice = if self.provider.as_ref().is_some_and(|provider| provider.manages(domain)) {
            "`regrow status` shows whether `proxy.dns` could create it".to_owned()
        } else {
            format!("add an A record for {domain} with {}", self.public_address())
        };
        lookup(domain.as_str()).await.map_err(|why| format!("it has no address in DNS ({why}); {advice}"))
    }

    /// One address must answer a challenge as this cluster does, and none otherwise. Returns those that are silent: a failed node
    /// must not stop a renewal.
    pub(crate) async fn check(&self, domain: &Domain, thumbprint: &str) -> Result<Vec<IpAddr>, String> {
        let addresses = self.resolve(domain).await?;
        let answers = join_all(addresses.iter().take(ADDRESSES_MAX).map(|ip| self.ask(domain, *ip, thumbprint))).await;
        let (is_reached, hint, mut silent) = (answers.contains(&Answer::Ours), self.public_address(), Vec::new());
        for (ip, answer) in addresses.into_iter().zip(answers) {
            let record = format!("its {} record leads to {ip}", if ip.is_ipv4() { "A" } else { "AAAA" });
            match answer {
                Answer::Ours => {}
                Answer::Other(status) => {
                    return Err(format!(
                        "{record}, where another server answers ({status}); remove that record, or change it to {hint}"
                    ));
                }
                Answer::Blocked(status) => {
                    return Err(format!(
                        "{record}, where a server refuses the challenge ({status}); if that is your CDN or firewall, let it pass \
                         {CHALLENGE_PATH} on, or set `proxy.acme.check: false` if it blocks only the nodes. Otherwise change the \
                         record to {hint}"
                    ));
                }
                Answer::Redirected(why) => {
                    return Err(format!(
                        "{record}, where another server redirects to HTTPS, which does not reach this cluster ({why}); let it pass \
                         {CHALLENGE_PATH} on by HTTP, or change the record to {hint}"
                    ));
                }
                Answer::Silence(_) if is_reached => silent.push(ip),
                Answer::Silence(why) => {
                    return Err(format!(
                        "{record}, where port 80 does not answer ({why}); open that port, or change the record to {hint}. If only the \
                         nodes cannot reach it, set `proxy.acme.check: false`"
                    ));
                }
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
                        Ok(Response { status: why, .. }) | Err(why) => Answer::Redirected(why),
                    }
                }
                Ok(response) if BLOCKING_STATUSES.iter().any(|code| response.status.starts_with(code)) => {
                    Answer::Blocked(response.status)
                }
                Ok(response) => Answer::Other(response.status),
                Err(why) => Answer::Silence(why),
            }
        }))
        .await;
        if answers.contains(&Answer::Ours) { Answer::Ours } else { answers.swap_remove(0) }
    }

    fn public_address(&self) -> String {
        match self.addresses.join(", ").as_str() {
            "" => "the public address of the node".to_owned(),
            own => format!("the public address of a node ({own} in the cluster)"),
        }
    }
}

/// Requests a challenge. Like an authority, it accepts any certificate.
async fn get(domain: &Domain, scheme: &str, address: SocketAddr) -> Result<Response, String> {
    let target = Target::url(&format!("{scheme}://{address}{CHALLENGE_PATH}{TOKEN}"))?;
    let headers = vec![(HOST, HeaderValue::from_str(domain.as_str()).map_err(|error| error.to_string())?)];
    let tls = Tls { server_name: Some(domain.to_string()), ..Tls::new(Trust::Any) };
    let request = Request { target: &target, method: "GET", headers, body: &[], tls, mode: ReadMode::Whole };
    tokio::time::timeout(ANSWER_MAX, send(request, 16 << 10)).await.unwrap_or_else(|_| Err("timed out".to_owned()))
}

fn redirects_to_https(domain: &Domain, response: &Response) -> bool {
    let urls = ["", ":443"].map(|port| format!("https://{domain}{port}{CHALLENGE_PATH}{TOKEN}"));
    response.location.as_ref().is_some_and(|location| urls.contains(location))
}

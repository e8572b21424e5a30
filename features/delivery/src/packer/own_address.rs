//! The addresses from which this machine can reach the machine of a build.

use regrow_build::error::{Error, Result};
use regrow_http::tls::Tls;
use regrow_http::{Request, Target};
use std::net::Ipv4Addr;
use std::time::Duration;

/// Only AWS's own network, and those that are connected to it, have such senders. Source: RFC 1918.
const PRIVATE_NETWORKS: [&str; 3] = ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16"];
/// It answers with the caller's address.
const ECHO: &str = "https://checkip.amazonaws.com/";
const ECHO_TIMEOUT: Duration = Duration::from_secs(10);
const ECHO_BYTES_MAX: usize = 64;

/// The sources for a temporary security group whose template names none.
pub(super) async fn sources(has_public_route: bool) -> Result<Vec<String>> {
    let mut sources = Vec::from(PRIVATE_NETWORKS.map(str::to_owned));
    if has_public_route {
        let answer = tokio::time::timeout(ECHO_TIMEOUT, public_address()).await;
        let address = answer.unwrap_or_else(|_| Err("timed out".to_owned())).map_err(|why| {
            let hint = "name the addresses that may log in, with `temporary_security_group_source_cidrs`";
            Error::Failed(format!("cannot learn this machine's address from {ECHO}: {why}; {hint}"))
        })?;
        sources.push(format!("{address}/32"));
    }
    Ok(sources)
}

async fn public_address() -> std::result::Result<Ipv4Addr, String> {
    let target = Target::url(ECHO)?;
    let request =
        Request { target: &target, method: "GET", headers: Vec::new(), body: Vec::new(), tls: Tls::default() };
    let response = regrow_http::send(request, ECHO_BYTES_MAX).await?;
    String::from_utf8_lossy(&response.body).trim().parse().map_err(|_| response.summary())
}

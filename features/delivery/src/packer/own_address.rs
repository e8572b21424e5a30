//! The addresses from which this machine can reach the machine of a build.

use regrow_build::error::{Error, Result};
use regrow_http::tls::Tls;
use regrow_http::{Request, Target};
use std::net::Ipv4Addr;
use std::time::Duration;

/// Only AWS's own network, and those that are connected to it, have such senders. Source: RFC 1918.
const PRIVATE_NETWORKS: [&str; 3] = ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16"];
/// It answers with the caller's address.
pub(super) const ECHO: &str = "https://checkip.amazonaws.com/";
const ECHO_TIMEOUT: Duration = Duration::from_secs(10);
const ECHO_BYTES_MAX: usize = 64;

/// The sources for a temporary security group whose template names none. `echo`: [`ECHO`], if the way is the internet.
pub(super) async fn sources(echo: Option<&str>) -> Result<Vec<String>> {
    let mut sources = Vec::from(PRIVATE_NETWORKS.map(str::to_owned));
    if let Some(echo) = echo {
        let answer = tokio::time::timeout(ECHO_TIMEOUT, public_address(echo)).await;
        let address = answer.unwrap_or_else(|_| Err("timed out".to_owned())).map_err(|why| {
            let hint = "name the addresses that may log in, with `temporary_security_group_source_cidrs`";
            Error::Failed(format!("cannot learn this machine's address from {echo}: {why}; {hint}"))
        })?;
        sources.push(format!("{address}/32"));
    }
    Ok(sources)
}

async fn public_address(echo: &str) -> std::result::Result<Ipv4Addr, String> {
    let target = Target::url(echo)?;
    let request =
        Request { target: &target, method: "GET", headers: Vec::new(), body: Vec::new(), tls: Tls::default() };
    let response = regrow_http::send(request, ECHO_BYTES_MAX).await?;
    String::from_utf8_lossy(&response.body).trim().parse().map_err(|_| response.summary())
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    async fn sources_with_response(body: &'static str) -> Result<Vec<String>> {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let url = format!("http://{}/", listener.local_addr().expect("an address"));
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await?;
            stream.read_buf(&mut Vec::with_capacity(4096)).await?;
            stream
                .write_all(format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{body}", body.len()).as_bytes())
                .await
        });
        sources(Some(&url)).await
    }

    #[tokio::test]
    async fn only_an_address_opens_the_group() {
        let sources = sources_with_response("203.0.113.7\n").await.expect("sources");
        assert_eq!(sources[PRIVATE_NETWORKS.len()..], ["203.0.113.7/32"]);
        for wrong in ["0.0.0.0/0", "<html>Log in to this network</html>", ""] {
            let error = sources_with_response(wrong).await.expect_err(wrong).to_string();
            assert!(error.contains("temporary_security_group_source_cidrs"), "{error}");
        }
    }
}

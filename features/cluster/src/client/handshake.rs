//! The new machine's side of joining. It sends its token only to a server of the authority that the token pins.

use crate::decide::token::{Token, fingerprint};
use crate::wire::{AUTHORITY, PublicAuthority};
use regrow_client::connection::Client;
use regrow_client::exit::{Code, Failure};
use regrow_client::keys::{CA, CRL, Folder, parse_certificates, pem};
use regrow_http::tls::{Tls, Trust};
use regrow_node::http::{ReadMode, Request, send};
use std::time::Duration;

const ANSWER_MAX: Duration = Duration::from_secs(5);
/// The revocation list can have 1 MiB.
const ANSWER_BYTES_MAX: usize = 2 << 20;

/// Why an agent has not sent its CA certificates. The token was not sent.
#[derive(Debug, thiserror::Error)]
enum FetchError {
    /// The token's address does not make a URL.
    #[error("{0}")]
    Url(String),
    /// There is no connection, or the response is not HTTP.
    #[error("{0}")]
    Exchange(String),
    #[error("no answer; is a firewall in the way?")]
    Timeout,
    #[error("it answers {code}; is it an earlier release?")]
    Unexpected { code: u16 },
}

/// Saves the public files of the token's authority in `folder`, and returns a client that trusts only this authority.
pub(crate) async fn connect(token: &Token, address: &str, folder: &Folder) -> Result<Client, Failure> {
    let offered = tokio::time::timeout(ANSWER_MAX, unverified(address)).await;
    let offered = offered.unwrap_or(Err(FetchError::Timeout));
    let offered = offered.map_err(|why| Failure::new(Code::Unreachable, format!("cannot reach {address}: {why}")))?;
    let authorities = parse_certificates(&offered.certificates);
    if fingerprint(&authorities) != token.authority {
        let why = format!("the join token is of another cluster than the agent at {address}, so it was not sent there");
        return Err(Failure::new(Code::Refused, why));
    }
    folder.write(CA, &authorities.iter().map(|der| pem("CERTIFICATE", der)).collect::<String>())?;
    let tls = regrow_store::tls::Tls { ca: Some(folder.path(CA)), cert: None, key: None };
    let client = Client::Tcp { address: address.to_owned(), tls: Some(tls), token: None, of_agent: false };
    let verified: PublicAuthority = client.get(AUTHORITY).await?;
    verified.revocations.iter().try_for_each(|list| folder.write(CRL, list))?;
    Ok(client)
}

async fn unverified(address: &str) -> Result<PublicAuthority, FetchError> {
    let target = &regrow_http::Target::url(&format!("https://{address}{AUTHORITY}")).map_err(FetchError::Url)?;
    let request = Request {
        target,
        method: "GET",
        headers: Vec::new(),
        body: &[],
        tls: Tls::new(Trust::Any),
        mode: ReadMode::Whole,
    };
    let response = send(request, ANSWER_BYTES_MAX).await.map_err(FetchError::Exchange)?;
    serde_json::from_slice(&response.body).map_err(|_| FetchError::Unexpected { code: response.code })
}

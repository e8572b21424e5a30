//! Accounts and orders at an ACME authority. Source: RFC 8555, and RFC 9773 for renewal information.

mod dns_challenge;
mod transport;

pub(crate) use dns_challenge::{DnsChallenge, RecordWriter};

use crate::decide::renewal::{Advice, Failure};
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use instant_acme::{
    Account, AccountBuilder, AuthorizationStatus, CertificateIdentifier, ChallengeStatus, ChallengeType, Error,
    ExternalAccountKey, Identifier, NewAccount, NewOrder, Order, OrderStatus, RetryPolicy,
};
use regrow_http::tls::Tls;
use regrow_model::spec::Acme;
use regrow_model::{Domain, Time};
use regrow_text::Secret;
use std::path::Path;
use std::time::{Duration, Instant};

const POLLING: RetryPolicy = RetryPolicy::new().backoff(1.5).timeout(Duration::from_secs(120));

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        let unexpected = |why: String| {
            Failure::Unavailable(format!("unexpected answer from the authority: {why}; check `proxy.acme.directory`"))
        };
        match error {
            Error::Api(problem) => {
                let kind =
                    problem.r#type.as_deref().unwrap_or_default().trim_start_matches("urn:ietf:params:acme:error:");
                let said = format!(
                    "the authority refuses: {} ({kind})",
                    problem.detail.as_deref().unwrap_or("no reason given")
                );
                match kind {
                    "badNonce" | "orderNotReady" => Failure::Unavailable(said),
                    "externalAccountRequired" => {
                        Failure::Rejected(format!("{said}; set `proxy.acme.external_account`"))
                    }
                    "accountDoesNotExist" => Failure::NoAccount(said),
                    // RFC 8555, 7.3.6 has no type for this. An account that the authority has revoked is not replaced.
                    "unauthorized" if said.contains("Account") && said.contains("deactivated") => {
                        Failure::NoAccount(said)
                    }
                    _ => Failure::Rejected(format!("{said}; remove the cause, then run `regrow route retry`")),
                }
            }
            Error::Timeout(at) => {
                let wait = at.map(|at| at.saturating_duration_since(Instant::now())).unwrap_or_default();
                Failure::Limited("the authority has not finished the order yet".to_owned(), Some(wait))
            }
            Error::Other(other) => {
                other.downcast().map_or_else(|other| unexpected(other.to_string()), |failure| *failure)
            }
            other => unexpected(other.to_string()),
        }
    }
}

/// Creates an account, and returns it with its credentials. `root`: the spec's folder.
pub(crate) async fn register(
    acme: &Acme,
    root: &str,
    external: Option<&ExternalAccountKey>,
) -> Result<(Account, Secret), Failure> {
    let contact = contact(acme);
    let contact = contact.as_deref();
    let new = NewAccount { contact: contact.as_slice(), terms_of_service_agreed: true, only_return_existing: false };
    let (account, credentials) = builder(acme, root).create(&new, acme.url().to_owned(), external).await?;
    Ok((account, Secret::new(serde_json::to_string(&credentials).expect("credentials always serialise"))))
}

/// Takes both alphabets of base64, with or without padding. `None`: `hmac` is not base64.
pub(crate) fn external_key(id: &str, hmac: &Secret) -> Option<ExternalAccountKey> {
    let encoded = hmac.expose().trim().trim_end_matches('=').replace('+', "-").replace('/', "_");
    let key = BASE64_URL_SAFE_NO_PAD.decode(encoded).ok()?;
    Some(ExternalAccountKey::new(id.to_owned(), &key))
}

pub(crate) async fn log_in(acme: &Acme, root: &str, credentials: &Secret) -> Result<Account, Failure> {
    let credentials = serde_json::from_str(credentials.expose())
        .map_err(|_| Failure::NoAccount("the account is damaged".to_owned()))?;
    Ok(builder(acme, root).from_credentials(credentials).await?)
}

pub(crate) async fn set_contact(account: &Account, acme: &Acme) -> Result<(), Failure> {
    Ok(account.update_contacts(contact(acme).as_deref().as_slice()).await?)
}

/// Places an order. One that names the chain which it `replaces` is exempt from limits.
pub(crate) async fn place(account: &Account, domain: &Domain, replaces: Option<&str>) -> Result<Order, Failure> {
    let names = [Identifier::Dns(domain.to_string())];
    if let Some(old) = replaces.and_then(identify) {
        match account.new_order(&NewOrder::new(&names).replaces(old)).await {
            Err(Error::Other(error)) if error.is::<Failure>() => return Err(Error::Other(error).into()),
            // It was replaced before, or belongs to another account.
            Err(_) => {}
            Ok(order) => return Ok(order),
        }
    }
    Ok(account.new_order(&NewOrder::new(&names)).await?)
}

/// Takes an order from wherever it stands to its chain. Without `dns`, the proxies answer the challenge.
pub(crate) async fn complete(
    mut order: Order,
    domain: &Domain,
    key: &Secret,
    dns: Option<&DnsChallenge<'_>>,
) -> Result<String, Failure> {
    let status = order.state().status;
    let validated = if status == OrderStatus::Pending { validate(&mut order, domain, dns).await } else { Ok(()) };
    // The authority may look for the record for as long as the order goes on.
    let goes_on = matches!(validated, Err(Failure::Unavailable(_) | Failure::Limited(..)));
    if let Some(dns) = dns.filter(|_| !goes_on && !matches!(status, OrderStatus::Processing | OrderStatus::Valid))
        && let Err(why) = remove_record(&mut order, domain, dns).await
    {
        tracing::warn!("the TXT record for {domain} stays: {why}");
    }
    validated?;
    match order.state().status {
        OrderStatus::Ready => {
            let request = super::x509::request(domain, key).map_err(Failure::not_ready)?;
            order.finalize_csr(&request).await?;
        }
        OrderStatus::Invalid => return Err(rejection(&mut order).await),
        OrderStatus::Pending | OrderStatus::Processing | OrderStatus::Valid => {}
    }
    Ok(order.poll_certificate(&POLLING).await?)
}

pub(crate) async fn advice(account: &Account, chain: &str) -> Advice {
    let Some(id) = identify(chain) else { return Advice::NotOffered };
    match account.renewal_info(&id).await {
        Ok((info, ask_after)) => {
            let window = [info.suggested_window.start, info.suggested_window.end];
            let [start, end] = window.map(|at| Time(u64::try_from(at.unix_timestamp()).unwrap_or(0) * 1_000));
            Advice::Window { start, end, ask_after }
        }
        Err(Error::Unsupported(_)) => Advice::NotOffered,
        Err(_) => Advice::Unavailable,
    }
}

async fn validate(order: &mut Order, domain: &Domain, dns: Option<&DnsChallenge<'_>>) -> Result<(), Failure> {
    let (kind, word) = if dns.is_some() { (ChallengeType::Dns01, "DNS") } else { (ChallengeType::Http01, "HTTP") };
    // An order for one name has one authorization.
    let mut authorizations = order.authorizations();
    if let Some(mut authorization) =
        authorizations.next().await.transpose()?.filter(|it| it.status == AuthorizationStatus::Pending)
    {
        let missing = || Failure::Rejected(format!("the authority offers no challenge by {word}"));
        let mut challenge = authorization.challenge(kind).ok_or_else(missing)?;
        if challenge.status == ChallengeStatus::Pending {
            if let Some(dns) = dns {
                let value = challenge.key_authorization().dns_value();
                dns.present(domain, &value).await.map_err(|error| Failure::Unavailable(error.to_string()))?;
                tokio::time::sleep(dns.wait).await;
            }
            challenge.set_ready().await?;
        }
    }
    order.poll_ready(&POLLING).await?;
    Ok(())
}

async fn remove_record(order: &mut Order, domain: &Domain, dns: &DnsChallenge<'_>) -> Result<(), Failure> {
    if let Some(mut authorization) = order.authorizations().next().await.transpose()?
        && let Some(challenge) = authorization.challenge(ChallengeType::Dns01)
    {
        let value = challenge.key_authorization().dns_value();
        dns.clean_up(domain, &value).await.map_err(Failure::not_ready)?;
    }
    Ok(())
}

/// The reason for an invalid order is in its challenge.
async fn rejection(order: &mut Order) -> Failure {
    let mut problem = order.state().error.clone();
    if let Some(Ok(mut authorization)) = order.authorizations().next().await
        && let Ok(state) = authorization.refresh().await
    {
        problem = state.challenges.iter().find_map(|challenge| challenge.error.clone()).or(problem);
    }
    Failure::Rejected(
        problem.map_or("the order has expired".to_owned(), |it| Failure::from(Error::Api(it)).to_string()),
    )
}

fn builder(acme: &Acme, root: &str) -> AccountBuilder {
    Account::builder_with_http(Box::new(transport::Transport(Tls::with_ca(
        acme.ca.as_ref().map(|ca| Path::new(root).join(ca)),
    ))))
}

fn contact(acme: &Acme) -> Option<String> {
    acme.email.as_ref().map(|email| format!("mailto:{email}"))
}

fn identify(chain: &str) -> Option<CertificateIdentifier<'static>> {
    CertificateIdentifier::try_from(regrow_text::pem::certificates_in("", chain).ok()?.first()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_deactivated_account_is_replaced() {
        for (status, is_replaced) in [("deactivated", true), ("revoked", false)] {
            let detail = format!("Account is not valid, has status {status:?}");
            let problem = serde_json::json!({"type": "urn:ietf:params:acme:error:unauthorized", "detail": detail});
            let failure = Failure::from(Error::Api(serde_json::from_value(problem).expect("a problem")));
            assert_eq!(matches!(failure, Failure::NoAccount(_)), is_replaced, "{failure:?}");
        }
    }
}

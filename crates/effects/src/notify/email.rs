//! Incidents by e-mail. A follow-up refers to the first message (RFC 5322, section 3.6.4).

use super::Credentials;
use super::request::in_time;
use lettre::address::Envelope;
use lettre::message::{Mailbox, SinglePart};
use lettre::transport::smtp::client::{Certificate, CertificateStore, Tls, TlsParameters};
use lettre::transport::smtp::{SMTP_PORT, SUBMISSION_PORT, SUBMISSIONS_PORT};
use lettre::{AsyncSmtpTransport, AsyncTransport, Message, Tokio1Executor};
use regrow_control::features::notify::{Delivery, MessageId, Operation, SendError};
use regrow_model::spec::{Email, SmtpTls};

pub(super) async fn send(
    email: &Email,
    credentials: &Credentials,
    delivery: &Delivery,
) -> Result<MessageId, SendError> {
    let from = mailbox(&email.from)?;
    let id = format!("<{}@{}>", delivery.id, from.email.domain());
    let mut message = Message::builder().from(from).message_id(Some(id.clone())).subject(&delivery.notice.title);
    for recipient in &email.to {
        message = message.to(mailbox(recipient)?);
    }
    if let Operation::Reply(first) = &delivery.operation {
        message = message.in_reply_to(first.id.clone()).references(first.id.clone());
    }
    let message = message.singlepart(SinglePart::plain(delivery.notice.body())).map_err(refused)?;
    let transport = transport(email, credentials).await?;
    match in_time(&email.host, transport.send(message.clone())).await? {
        Ok(_) => {}
        Err(error) if is_about_the_message(&error) && email.to.len() == 1 => {
            return Err(SendError::Rejected(format!("{}: {error}", email.host)));
        }
        Err(error) if error.status().is_some() && email.to.len() > 1 => {
            send_to_each(&transport, &email.host, &message).await?
        }
        Err(error) => return Err(SendError::Unavailable(format!("{}: {error}", email.host))),
    }
    Ok(MessageId { id, ..MessageId::default() })
}

/// In one transaction, a mailbox that is gone or full would keep the message from all others.
async fn send_to_each(
    transport: &AsyncSmtpTransport<Tokio1Executor>,
    host: &str,
    message: &Message,
) -> Result<(), SendError> {
    let (all, text, mut failures) = (message.envelope(), message.formatted(), Vec::new());
    let mut is_rejected = true;
    for recipient in all.to() {
        let envelope = Envelope::new(all.from().cloned(), vec![recipient.clone()]).map_err(refused)?;
        if let Err(error) = in_time(host, transport.send_raw(&envelope, &text)).await? {
            let why = format!("{host}: mail to {recipient}: {error}");
            // Without an answer it is the server that fails, not this mailbox.
            if error.status().is_none() {
                return Err(SendError::Unavailable(why));
            }
            is_rejected &= is_about_the_message(&error);
            failures.push(why);
        }
    }
    if failures.len() == all.to().len() {
        let why = failures.join("; ");
        return Err(if is_rejected { SendError::Rejected(why) } else { SendError::Unavailable(why) });
    }
    failures.iter().for_each(|why| tracing::warn!("{why}"));
    Ok(())
}

/// Whether the server refuses this message for its size or content, and may well take the next one. Source: RFC 5321, 4.2.3.
/// A 554 is also how Postfix refuses to relay, which an operator can correct.
fn is_about_the_message(error: &lettre::transport::smtp::Error) -> bool {
    let is_relay = error.to_string().to_ascii_lowercase().contains("relay");
    error.status().is_some_and(|code| matches!(u16::from(code), 552 | 554)) && !is_relay
}

async fn transport(email: &Email, credentials: &Credentials) -> Result<AsyncSmtpTransport<Tokio1Executor>, SendError> {
    if email.exposes_password() {
        return Err(refused("the password would be sent unencrypted"));
    }
    let (tls, port) = match email.tls {
        SmtpTls::Starttls => (Tls::Required(tls_parameters(email, credentials).await?), SUBMISSION_PORT),
        SmtpTls::Implicit => (Tls::Wrapper(tls_parameters(email, credentials).await?), SUBMISSIONS_PORT),
        SmtpTls::None => (Tls::None, SMTP_PORT),
    };
    let mut transport =
        AsyncSmtpTransport::<Tokio1Executor>::builder_dangerous(&email.host).port(email.port.unwrap_or(port)).tls(tls);
    if let Some(login) = &email.login {
        transport = transport.credentials((&login.user, credentials.secret.expose()).into());
    }
    Ok(transport.build())
}

async fn tls_parameters(email: &Email, credentials: &Credentials) -> Result<TlsParameters, SendError> {
    let (mut parameters, ca) = (TlsParameters::builder(email.host.clone()), credentials.ca.clone());
    let read = move || {
        if let Some(ca) = ca {
            let authority =
                Certificate::from_pem(regrow_text::read(&ca).map_err(refused)?.as_bytes()).map_err(refused)?;
            parameters = parameters.certificate_store(CertificateStore::None).add_root_certificate(authority);
        }
        parameters.build().map_err(refused)
    };
    crate::blocking(read).await.map_err(refused)?
}

fn mailbox(address: &str) -> Result<Mailbox, SendError> {
    address.parse().map_err(|error| refused(format!("`{address}` is not an e-mail address: {error}")))
}

fn refused(why: impl ToString) -> SendError {
    SendError::Refused(why.to_string())
}

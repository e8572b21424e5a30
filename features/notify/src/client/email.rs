//! Incidents by e-mail. A follow-up refers to the first message (RFC 5322, section 3.6.4).

use super::Credentials;
use super::request::in_time;
use crate::decide::{Delivery, MessageId, Operation, SendError};
use lettre::address::Envelope;
use lettre::message::{Mailbox, SinglePart};
use lettre::transport::smtp::client::{Certificate, CertificateStore, Tls, TlsParameters};
use lettre::transport::smtp::extension::ClientId;
use lettre::transport::smtp::{SMTP_PORT, SUBMISSION_PORT, SUBMISSIONS_PORT};
use lettre::{AsyncSmtpTransport, AsyncTransport, Message, Tokio1Executor};
use regrow_model::spec::{Email, SmtpTls};
use std::time::Duration;

type Transport = AsyncSmtpTransport<Tokio1Executor>;

/// Seconds before each further attempt for one recipient of several. Greylisting lasts up to some minutes.
const RETRY_SECONDS: [u64; 5] = [2, 60, 300, 600, 1800];

pub(super) async fn send(
    email: &Email,
    credentials: &Credentials,
    delivery: &Delivery,
) -> Result<MessageId, SendError> {
    let from = mailbox(&email.from)?;
    let id = format!("<{}@{}>", delivery.id, from.email.domain());
    let mut addressed = Message::builder().from(from);
    for recipient in &email.to {
        addressed = addressed.to(mailbox(recipient)?);
    }
    let mut message = addressed.clone().message_id(Some(id.clone())).subject(&delivery.notice.title);
    if let Operation::Reply(first) | Operation::Remind(first) = &delivery.operation {
        message = message.in_reply_to(first.id.clone()).references(first.id.clone());
    }
    let message = message.singlepart(SinglePart::plain(delivery.notice.body())).map_err(refused)?;
    let transport = transport(email, credentials).await?;
    match deliver(&transport, &email.host, &message).await {
        Ok(()) => Ok(MessageId { id, ..MessageId::default() }),
        // The same codes refuse a client or a sender, which an operator can correct. A second mail tells the two apart.
        Err(SendError::Rejected(why)) => {
            let text = "The mail server has refused a notification of Regrow. `regrow notify ls` shows what is open.\n";
            let substitute =
                addressed.subject("A notification was refused").singlepart(SinglePart::plain(text.to_owned()));
            match deliver(&transport, &email.host, &substitute.map_err(refused)?).await {
                Ok(()) => Err(SendError::Rejected(why)),
                Err(_) => Err(SendError::Unavailable(why)),
            }
        }
        Err(error) => Err(error),
    }
}

async fn deliver(transport: &Transport, host: &str, message: &Message) -> Result<(), SendError> {
    match in_time(host, transport.send(message.clone())).await? {
        Ok(_) => Ok(()),
        Err(error) if error.status().is_some() && message.envelope().to().len() > 1 => {
            send_to_each(transport, host, message).await
        }
        Err(error) if may_be_about_the_message(&error) => Err(SendError::Rejected(format!("{host}: {error}"))),
        Err(error) => Err(SendError::Unavailable(format!("{host}: {error}"))),
    }
}

/// In one transaction, a mailbox that is gone or full would keep the message from all others.
async fn send_to_each(transport: &Transport, host: &str, message: &Message) -> Result<(), SendError> {
    let (all, text, mut failures) = (message.envelope(), message.formatted(), Vec::new());
    let (mut is_rejected, mut deferred) = (true, Vec::new());
    for recipient in all.to() {
        let envelope = Envelope::new(all.from().cloned(), vec![recipient.clone()]).map_err(refused)?;
        if let Err(error) = in_time(host, transport.send_raw(&envelope, &text)).await? {
            let why = format!("{host}: mail to {recipient}: {error}");
            // Without an answer it is the server that fails, not this mailbox.
            if error.status().is_none() {
                return Err(SendError::Unavailable(why));
            }
            is_rejected &= may_be_about_the_message(&error);
            deferred.extend(error.is_transient().then_some(envelope));
            failures.push(why);
        }
    }
    if failures.len() == all.to().len() {
        let why = failures.join("; ");
        return Err(if is_rejected { SendError::Rejected(why) } else { SendError::Unavailable(why) });
    }
    failures.iter().for_each(|why| tracing::warn!("{why}"));
    for envelope in deferred {
        tokio::spawn(retry(transport.clone(), envelope, text.clone()));
    }
    Ok(())
}

/// The others have the message already, so it counts as sent. These attempts end with the agent.
async fn retry(transport: Transport, envelope: Envelope, text: Vec<u8>) {
    for seconds in RETRY_SECONDS {
        tokio::time::sleep(Duration::from_secs(seconds)).await;
        if in_time("", transport.send_raw(&envelope, &text)).await.is_ok_and(|sent| sent.is_ok()) {
            return;
        }
    }
}

/// Whether the server may refuse only this message, for its size or content. Source: RFC 5321, 4.2.3.
fn may_be_about_the_message(error: &lettre::transport::smtp::Error) -> bool {
    error.status().is_some_and(|code| matches!(u16::from(code), 552 | 554))
}

async fn transport(email: &Email, credentials: &Credentials) -> Result<Transport, SendError> {
    if email.exposes_password() {
        return Err(refused("the password would be sent unencrypted"));
    }
    let (tls, port) = match email.tls {
        SmtpTls::Starttls => (Tls::Required(tls_parameters(email, credentials).await?), SUBMISSION_PORT),
        SmtpTls::Implicit => (Tls::Wrapper(tls_parameters(email, credentials).await?), SUBMISSIONS_PORT),
        SmtpTls::None => (Tls::None, SMTP_PORT),
    };
    let mut transport = Transport::builder_dangerous(&email.host).port(email.port.unwrap_or(port)).tls(tls);
    if let Some(login) = &email.login {
        transport = transport.credentials((&login.user, credentials.secret.expose()).into());
    }
    Ok(transport.hello_name(hello_name(&mailbox(&email.from)?)).build())
}

/// Many servers refuse a greeting without a fully qualified name (RFC 5321, 4.1.1.1).
fn hello_name(sender: &Mailbox) -> ClientId {
    let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
    let is_qualified = host.contains('.') && !host.starts_with("localhost");
    ClientId::Domain(if is_qualified { host } else { sender.email.domain().to_owned() })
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
    regrow_node::blocking(read).await.map_err(refused)?
}

fn mailbox(address: &str) -> Result<Mailbox, SendError> {
    address.parse().map_err(|error| refused(format!("`{address}` is not an e-mail address: {error}")))
}

fn refused(why: impl ToString) -> SendError {
    SendError::Refused(why.to_string())
}

//! The `postgres` check. Source: PostgreSQL's manual, "Frontend/Backend Protocol".

use super::connection::{Connection, READ_BYTES_MAX, reason};
use super::{Endpoint, judge_role};
use crate::checks::protocol::connection::Encryption;
use bytes::{Buf, BytesMut};
use fallible_iterator::FallibleIterator;
use postgres_protocol::authentication::md5_hash;
use postgres_protocol::authentication::sasl::{ChannelBinding, SCRAM_SHA_256, ScramSha256};
use postgres_protocol::message::backend::{ErrorResponseBody, Message};
use postgres_protocol::message::frontend;
use regrow_model::spec::protocol::{Postgres, ReplicationRole};
use regrow_text::Secret;
use std::io;

/// The user and the database that a new installation has.
const DEFAULT_NAME: &str = "postgres";
/// The SQLSTATE of a server that is starting, stopping or recovering.
const CANNOT_CONNECT_NOW: &str = "57P03";
const NOT_POSTGRES: &str = "the answer is not from a PostgreSQL server";

// Fields of an error.
const SQLSTATE: u8 = b'C';
const MESSAGE: u8 = b'M';

pub(super) async fn check(
    options: &Postgres,
    endpoint: Endpoint<'_>,
    password: Option<&Secret>,
) -> Result<String, String> {
    let user = options.user.as_deref().unwrap_or(DEFAULT_NAME);
    let database = options.database.as_deref().unwrap_or(DEFAULT_NAME);
    let parameters = [("user", user), ("database", database), ("application_name", "regrow")];
    let encryption = Encryption { is_required: options.encrypt, skip_verify: options.skip_verify };
    let mut session = Session::open(endpoint, encryption).await?;
    session.send(|out| frontend::startup_message(parameters, out)).await?;
    if password.is_none() && options.role.is_none() {
        return session.ping().await.map(|()| "PostgreSQL accepts connections".to_owned());
    }
    session.log_in(user, password).await?;
    let role = session.role().await;
    session.close().await;
    judge_role("PostgreSQL", role?, options.role)
}

struct Session {
    connection: Connection,
}

impl Session {
    async fn open(endpoint: Endpoint<'_>, encryption: Encryption) -> Result<Session, String> {
        let mut connection = Connection::open(endpoint).await?;
        if encryption.is_required {
            let mut request = BytesMut::new();
            frontend::ssl_request(&mut request);
            connection.write(&request).await?;
            if connection.read_exact(1).await?.get_u8() != b'S' {
                return Err("the server does not offer TLS".to_owned());
            }
            connection = connection.start_database_tls(endpoint.host, encryption).await?;
        }
        Ok(Session { connection })
    }

    /// As for `pg_isready`, a server that asks for a password or refuses this user is running.
    async fn ping(mut self) -> Result<(), String> {
        loop {
            match self.receive().await? {
                Message::ErrorResponse(error)
                    if field(&error, SQLSTATE).is_none_or(|code| code == CANNOT_CONNECT_NOW) =>
                {
                    return Err(unexpected(Message::ErrorResponse(error)));
                }
                Message::ErrorResponse(_)
                | Message::AuthenticationSasl(_)
                | Message::AuthenticationMd5Password(_)
                | Message::AuthenticationCleartextPassword
                | Message::AuthenticationGss
                | Message::AuthenticationSspi => return Ok(()),
                Message::AuthenticationOk => {}
                Message::ReadyForQuery(_) => break,
                other => return Err(unexpected(other)),
            }
        }
        self.close().await;
        Ok(())
    }

    async fn log_in(&mut self, user: &str, password: Option<&Secret>) -> Result<(), String> {
        let password = password.map(|password| password.expose().as_bytes());
        let password = password.ok_or("PostgreSQL needs a password: add `password` to the check");
        loop {
            match self.receive().await? {
                Message::AuthenticationSasl(_) => self.scram(password?).await?,
                Message::AuthenticationMd5Password(request) => {
                    let hash = md5_hash(user.as_bytes(), password?, request.salt());
                    self.send(|out| frontend::password_message(hash.as_bytes(), out)).await?;
                }
                Message::AuthenticationCleartextPassword if self.connection.is_encrypted() => {
                    let password = password?;
                    self.send(|out| frontend::password_message(password, out)).await?;
                }
                Message::AuthenticationCleartextPassword => {
                    return Err("PostgreSQL asks for the password in clear text: add `encrypt: true`".to_owned());
                }
                Message::AuthenticationGss | Message::AuthenticationSspi => {
                    return Err("PostgreSQL asks for Kerberos, which checks do not support".to_owned());
                }
                Message::AuthenticationOk => {}
                Message::ReadyForQuery(_) => return Ok(()),
                other => return Err(unexpected(other)),
            }
        }
    }

    async fn scram(&mut self, password: &[u8]) -> Result<(), String> {
        let failed = |error: io::Error| format!("SCRAM authentication failed: {error}");
        let mut scram = ScramSha256::new(password, ChannelBinding::unsupported());
        self.send(|out| frontend::sasl_initial_response(SCRAM_SHA_256, scram.message(), out)).await?;
        let challenge = match self.receive().await? {
            Message::AuthenticationSaslContinue(challenge) => challenge,
            other => return Err(unexpected(other)),
        };
        // Deriving the key takes thousands of hashes.
        let derived = crate::blocking(move || scram.update(challenge.data()).map(|()| scram)).await;
        let mut scram = derived.map_err(|error| error.text)?.map_err(failed)?;
        self.send(|out| frontend::sasl_response(scram.message(), out)).await?;
        match self.receive().await? {
            Message::AuthenticationSaslFinal(proof) => scram.finish(proof.data()).map_err(failed),
            other => Err(unexpected(other)),
        }
    }

    async fn role(&mut self) -> Result<ReplicationRole, String> {
        self.send(|out| frontend::query("SELECT pg_catalog.pg_is_in_recovery()", out)).await?;
        let mut role = None;
        loop {
            match self.receive().await? {
                Message::DataRow(row) if row.buffer().ends_with(b"t") => role = Some(ReplicationRole::Replica),
                Message::DataRow(row) if row.buffer().ends_with(b"f") => role = Some(ReplicationRole::Primary),
                Message::RowDescription(_) | Message::CommandComplete(_) => {}
                Message::ReadyForQuery(_) => return role.ok_or_else(|| NOT_POSTGRES.to_owned()),
                other => return Err(unexpected(other)),
            }
        }
    }

    /// Keeps the server from logging a lost connection. The result of the check does not depend on it.
    async fn close(mut self) {
        let mut message = BytesMut::new();
        frontend::terminate(&mut message);
        let _ = self.connection.write(&message).await;
    }

    async fn send(&mut self, encode: impl FnOnce(&mut BytesMut) -> io::Result<()>) -> Result<(), String> {
        let mut message = BytesMut::new();
        encode(&mut message).map_err(reason)?;
        self.connection.write(&message).await
    }

    /// The next message that matters to a check. Shape: a tag, four bytes of length that count themselves, the body.
    async fn receive(&mut self) -> Result<Message, String> {
        loop {
            let mut bytes = BytesMut::from(self.connection.read_exact(5).await?);
            let length = (&bytes[1..]).get_u32() as usize;
            if !(4..READ_BYTES_MAX).contains(&length) {
                return Err(NOT_POSTGRES.to_owned());
            }
            bytes.extend_from_slice(&self.connection.read_exact(length - 4).await?);
            match Message::parse(&mut bytes).ok().flatten().ok_or(NOT_POSTGRES)? {
                Message::NoticeResponse(_) | Message::ParameterStatus(_) | Message::BackendKeyData(_) => {}
                message => return Ok(message),
            }
        }
    }
}

/// The server's own text if the message is an error.
fn unexpected(message: Message) -> String {
    let text = if let Message::ErrorResponse(error) = message { field(&error, MESSAGE) } else { None };
    text.unwrap_or_else(|| NOT_POSTGRES.to_owned())
}

fn field(error: &ErrorResponseBody, tag: u8) -> Option<String> {
    let field = error.fields().find(|field| Ok(field.type_() == tag)).ok()??;
    Some(String::from_utf8_lossy(field.value_bytes()).into_owned())
}

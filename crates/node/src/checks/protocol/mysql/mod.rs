//! The `mysql` check, and the client that the `galera` check uses too.
//!
//! A server blocks a host after `max_connect_errors` interrupted handshakes; denied logins do not count. So a check
//! completes the handshake even when it knows that the login will fail. Client libraries give no such guarantee.
//!
//! Source: MySQL's source documentation, "Client/Server Protocol".

mod login;
mod plugin;
mod session;

pub(super) use login::log_in;

use super::Endpoint;
use crate::checks::protocol::connection::Encryption;
use regrow_model::spec::protocol::Mysql;
use regrow_text::Secret;
use std::fmt;

/// The user of a check that has none. The server's log shows it.
const DEFAULT_USER: &str = "regrow";
/// `ER_ACCESS_DENIED_ERROR` and `ER_ACCESS_DENIED_NO_PASSWORD_ERROR`.
const ACCESS_DENIED: [u16; 2] = [1045, 1698];

#[derive(Debug)]
pub(super) enum Error {
    /// The connection failed.
    Connection(String),
    /// The answer does not follow the protocol.
    Malformed,
    /// The server answered with an error.
    Server { code: u16, message: String },
    /// The server denied the login, because the check cannot authenticate in the way that the account needs.
    Unsupported(String),
}

pub(super) async fn check(
    options: &Mysql,
    endpoint: Endpoint<'_>,
    password: Option<&Secret>,
) -> Result<String, String> {
    let user = options.user.as_deref().unwrap_or(DEFAULT_USER);
    let encryption = Encryption { is_required: options.encrypt, skip_verify: options.skip_verify };
    match log_in(endpoint, user, password, encryption).await {
        Ok(session) => {
            session.close().await;
            Ok(format!("MySQL accepts the login of `{user}`"))
        }
        Err(error) if options.user.is_none() && error.is_denied_login() => Ok("MySQL accepts connections".to_owned()),
        Err(error) => Err(error.to_string()),
    }
}

impl Error {
    fn is_denied_login(&self) -> bool {
        match self {
            Error::Server { code, .. } => ACCESS_DENIED.contains(code),
            Error::Unsupported(_) => true,
            Error::Connection(_) | Error::Malformed => false,
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Connection(why) | Error::Unsupported(why) => f.write_str(why),
            Error::Malformed => f.write_str("the answer is not from a MySQL server"),
            Error::Server { code, message } => write!(f, "{message} (MySQL error {code})"),
        }
    }
}

//! Sessions are tokens that expire and say whose login they are. So every node knows them, and `regrow token revoke` ends one.

use super::tokens::{TokenRecord, Tokens, unavailable};
use crate::wire::Session;
use regrow_api::AgentError;
use regrow_model::access::{Grant, Login, Seal, Token};
use regrow_model::limits::{SESSIONS_MAX, SESSIONS_OF_ONE_MAX};
use regrow_model::{Digest, Name, Time};
use regrow_node::clock::now;
use regrow_store::{Error, Revision};
use regrow_text::Secret;
use std::time::Duration;

/// Somebody waits at the login.
const STORE_WAIT_MAX: Duration = Duration::from_secs(5);
/// How long a session lasts that the store could not take. Nobody can revoke it, or check its role again.
const WITHOUT_STORE: Duration = Duration::from_secs(15 * 60);

impl Tokens {
    /// All sessions, also those that have ended; the oldest first.
    pub(super) async fn sessions(&self) -> Result<Vec<TokenRecord>, AgentError> {
        let mut all = in_time(self.all()).await?;
        all.retain(|record| record.token.login.is_some());
        all.sort_by_key(|record| record.token.created);
        Ok(all)
    }

    /// While the store is away, which is when people need the page, the session is short and only this node knows it.
    pub(super) async fn begin_session(&self, login: Login, grant: Grant, expires: Time) -> Result<Session, AgentError> {
        let secret = regrow_client::keys::token().map_err(|failure| AgentError::Unavailable(failure.to_string()))?;
        let id =
            Name::new(&format!("login-{:.16}", Digest::of([secret.as_bytes()]).to_string())).expect("hex digits fit");
        let mut session = Session {
            token: secret,
            name: login.caller(),
            role: grant.role,
            permissions: Some(grant.to_string()),
            expires,
        };
        let token = Token {
            seal: Seal::of(&session.token),
            grant,
            note: format!("a login of {}", session.name),
            created: now(),
            created_by: session.name.clone(),
            expires: Some(expires),
            revoked: None,
            login: Some(login),
            node: None,
        };
        match self.store_session(&id, &token).await {
            Err(AgentError::Unavailable(why)) => {
                tracing::warn!("the login of {} counts only on this node: {why}", session.name);
                session.expires = expires.min(now().after(WITHOUT_STORE));
                self.guard.set_token(id.as_str(), Some(Token { expires: Some(session.expires), ..token }), 0);
            }
            stored => stored?,
        }
        Ok(session)
    }

    pub(super) async fn end_session(&self, secret: &Secret) -> Result<(), AgentError> {
        let found = self.guard.valid_token(secret.expose()).filter(|(_, token)| token.login.is_some());
        let Some((id, _)) = found else { return Ok(()) };
        self.guard.set_token(&id, None, i64::MAX);
        in_time(self.delete(&id)).await.map_err(|error| error.map(|why| format!("logged out only on this node: {why}")))
    }

    async fn store_session(&self, id: &Name, token: &Token) -> Result<(), AgentError> {
        let all = self.sessions().await?;
        let own: Vec<&TokenRecord> = all.iter().filter(|other| other.token.created_by == token.created_by).collect();
        if own.len() >= SESSIONS_OF_ONE_MAX {
            in_time(self.delete(own[0].id.as_str())).await?;
        } else if all.len() >= SESSIONS_MAX {
            return Err(AgentError::Refused(format!(
                "there are {SESSIONS_MAX} logins already: shorten access.session"
            )));
        }
        in_time(self.write(id, token, Revision(0))).await.map(drop)
    }
}

async fn in_time<T>(request: impl Future<Output = Result<T, Error>>) -> Result<T, AgentError> {
    let late = |_| Err(Error::Unavailable { reason: format!("no answer within {STORE_WAIT_MAX:?}") });
    tokio::time::timeout(STORE_WAIT_MAX, request).await.unwrap_or_else(late).map_err(unavailable)
}

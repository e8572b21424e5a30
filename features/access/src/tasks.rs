//! The leader checks the roles of those who are logged in, and deletes sessions that have ended.

use super::backend::LoginsApi;
use super::tokens::{TokenRecord, unavailable};
use crate::client::Directory;
use regrow_agent::background::{Task, Ticker};
use regrow_api::AgentError;
use regrow_control::access::Person;
use regrow_model::access::{Grant, Login, Token};
use regrow_node::clock::now;
use std::sync::Arc;
use std::time::Instant;

pub(super) fn task(logins: Arc<LoginsApi>) -> Task {
    Task::new("login-roles", logins, run).on_leader()
}

async fn run(logins: Arc<LoginsApi>, mut ticker: Ticker) {
    let mut last = Instant::now();
    while let Ok((access, _)) = logins.settings().await {
        if last.elapsed() >= access.recheck.0 {
            last = Instant::now();
            if let Some(error) = ticker.report(&check_all(&logins).await) {
                tracing::warn!("cannot check the roles of logins, so they stay as they are: {error}");
            }
        }
        ticker.tick().await;
    }
}

/// A person who cannot be checked does not hold up the others.
async fn check_all(logins: &LoginsApi) -> Result<(), AgentError> {
    let (mut directory, mut result) = (None, Ok(()));
    for TokenRecord { id, token, revision } in logins.tokens.sessions().await? {
        match grant(logins, &token, &mut directory).await {
            Ok(Some(grant)) if grant == token.grant => {}
            Ok(Some(grant)) => {
                tracing::info!("{} is {grant} now", token.created_by);
                logins.tokens.write(&id, &Token { grant, ..token }, revision).await.map_err(unavailable)?;
            }
            Ok(None) => {
                tracing::info!("a login of {} has ended", token.created_by);
                logins.tokens.delete(id.as_str()).await.map_err(unavailable)?;
            }
            Err(error) => result = Err(error),
        }
    }
    result
}

/// The permissions that a session should have now. `directory`: the connection of this round, once one was needed.
async fn grant(
    logins: &LoginsApi,
    token: &Token,
    directory: &mut Option<Result<Directory, AgentError>>,
) -> Result<Option<Grant>, AgentError> {
    let (access, _) = logins.settings().await?;
    let is_valid = token.revoked.is_none() && token.expires.is_some_and(|expires| expires > now());
    Ok(match token.login.as_ref().filter(|_| is_valid) {
        None => None,
        // The guard ends it with its token.
        Some(Login::Token { .. }) => Some(token.grant.clone()),
        Some(Login::Oidc { name, groups, .. }) => access
            .oidc
            .and_then(|oidc| Person::of_claims(name, groups).with_roles(&oidc.groups).with_apps(&oidc.apps).grant()),
        Some(Login::Ldap { .. }) if access.ldap.is_none() => None,
        // Until then, the primary groups are left out.
        Some(Login::Ldap { .. }) if !logins.is_migrated().await? => Some(token.grant.clone()),
        Some(Login::Ldap { name, account, dn }) => {
            let mut connection = match directory.take() {
                Some(known) => known,
                None => logins.directory().await,
            }
            .inspect_err(|error| *directory = Some(Err(error.clone())))?;
            // After an error, the next person gets a new connection.
            let person = connection.same_person(account, dn).await.map_err(AgentError::Unavailable)?;
            *directory = Some(Ok(connection));
            person.filter(|person| person.name == *name).and_then(|person| person.grant())
        }
    })
}

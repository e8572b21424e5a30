//! Checks what somebody logs in with, as the spec's `access` says.

use super::tokens::Tokens;
use crate::api::login::Proof;
use crate::client::{Directory, Flow, Provider};
use crate::wire::{Methods, Session};
use regrow_agent::Agent;
use regrow_agent::secrets::Secrets;
use regrow_api::AgentError;
use regrow_control::access::Person;
use regrow_model::access::{Grant, Login};
use regrow_model::{format, spec};
use regrow_node::clock::now;
use regrow_text::Secret;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// A wrong password is answered after this time, so that the time does not tell whether the name exists.
const REFUSAL_TAKES: Duration = Duration::from_secs(1);

pub struct LoginsApi {
    pub agent: Agent,
    pub(super) tokens: Arc<Tokens>,
    pub secrets: Secrets,
}

impl LoginsApi {
    /// The settings, and the spec's folder.
    pub async fn settings(&self) -> Result<(spec::Access, String), AgentError> {
        let look = self.agent.inspect(|it| it.view().cluster.as_ref().map(|it| (it.access.clone(), it.root.clone())));
        Ok(look.await?.unwrap_or_default())
    }

    /// Whether the store has the format of this release.
    pub(crate) async fn is_migrated(&self) -> Result<bool, AgentError> {
        self.agent.inspect(|it| format::is_current(it.view())).await
    }

    pub async fn directory(&self) -> Result<Directory, AgentError> {
        let (access, root) = self.settings().await?;
        let ldap = access.ldap.ok_or_else(|| AgentError::Usage("the spec has no `access.ldap`".to_owned()))?;
        let password =
            self.secret("access.ldap.bind.password", ldap.bind.as_ref().map(|bind| &bind.password), &root).await?;
        let directory = Directory::connect(&ldap, &root, password).await.map_err(AgentError::Unavailable)?;
        // The migration of the store can still turn them off.
        let counts_primary_groups = self.is_migrated().await? && ldap.primary_groups.unwrap_or(true);
        Ok(if counts_primary_groups { directory } else { directory.without_primary_groups() })
    }

    async fn provider(&self, flow: Flow) -> Result<Provider, AgentError> {
        let (access, root) = self.settings().await?;
        let mut oidc = access.oidc.ok_or_else(|| AgentError::Usage("the spec has no `access.oidc`".to_owned()))?;
        if let (Flow::Device, Some(device)) = (flow, oidc.device.take()) {
            (oidc.client_id, oidc.client_secret) = (device.client_id, device.client_secret);
        }
        let secret = self.secret("access.oidc.client_secret", oidc.client_secret.as_ref(), &root).await?;
        Provider::discover(&oidc, &root, secret).await.map_err(AgentError::Unavailable)
    }

    async fn secret(&self, name: &str, place: Option<&spec::Secret>, root: &str) -> Result<Option<Secret>, AgentError> {
        let Some(place) = place else { return Ok(None) };
        self.secrets.one(name, place, root).await.map(Some).map_err(AgentError::Unavailable)
    }

    async fn by_password(&self, account: &str, password: &Secret) -> Result<(Login, Grant), AgentError> {
        let delay = tokio::time::sleep(REFUSAL_TAKES);
        let verified = async {
            let mut directory = self.directory().await?;
            let Some(person) = directory.person(account).await.map_err(AgentError::Unavailable)? else {
                return Ok(None);
            };
            let is_right = directory.verify(&person, password).await.map_err(AgentError::Unavailable)?;
            if !is_right {
                tracing::info!("the directory has refused a password for {:?}", person.name);
            }
            Ok(is_right.then_some(person))
        };
        // The reason can name entries of the directory, and the caller is not known yet.
        let hide = |why: &str| {
            tracing::warn!("a login has failed: {why}");
            "the directory cannot check this login. `regrow access who NAME` on a node shows why".to_owned()
        };
        match verified.await.map_err(|error: AgentError| error.map(hide))? {
            Some(person) => {
                let (grant, account) = (grant(&person)?, account.to_owned());
                Ok((Login::Ldap { name: person.name, account, dn: person.dn.unwrap_or_default() }, grant))
            }
            None => {
                delay.await;
                Err(AgentError::Refused("the name or the password is wrong".to_owned()))
            }
        }
    }

    async fn begin(&self, proof: Proof) -> Result<Option<Session>, AgentError> {
        self.methods().await?;
        let mut expires = now().after(self.settings().await?.0.session.0);
        let (login, grant) = match proof {
            Proof::Token(secret) => {
                // A session cannot be extended by logging in with it.
                let found = self.tokens.guard.valid_token(secret.expose()).filter(|(_, token)| token.login.is_none());
                let (id, token) =
                    found.ok_or_else(|| AgentError::Refused("the token is wrong, expired or revoked".to_owned()))?;
                expires = expires.min(token.expires.unwrap_or(expires));
                (Login::Token { id, seal: token.seal }, token.grant)
            }
            Proof::Password(name, password) => self.by_password(name.trim(), &password).await?,
            Proof::Code { code, redirect, verifier } => of_provider(
                self.provider(Flow::Browser)
                    .await?
                    .by_code(&code, &redirect, &verifier)
                    .await
                    .map_err(AgentError::Refused)?,
            )?,
            Proof::Device(code) => {
                match self.provider(Flow::Device).await?.by_device_code(&code).await.map_err(AgentError::Refused)? {
                    Some(person) => of_provider(person)?,
                    None => return Ok(None),
                }
            }
        };
        self.tokens.begin_session(login, grant, expires).await.map(Some)
    }

    /// An OpenID provider cannot be asked about somebody, so those who are logged in stand for it.
    async fn find(&self, wanted: Option<String>) -> Result<Vec<Person>, AgentError> {
        let mut people = match (self.settings().await?.0, &wanted) {
            (spec::Access { ldap: None, oidc: Some(_), .. }, _) => Ok(Vec::new()),
            (_, Some(name)) => self.directory().await?.person(name).await.map(Vec::from_iter),
            (_, None) => self.directory().await?.people().await,
        }
        .map_err(AgentError::Unavailable)?;
        if let Some(oidc) = self.settings().await?.0.oidc {
            let mut latest = BTreeMap::new();
            for record in self.tokens.sessions().await? {
                if let Some(Login::Oidc { name, subject, groups }) = record.token.login
                    && wanted.as_ref().is_none_or(|it| *it == name)
                {
                    latest.insert((name, subject), groups);
                }
            }
            people.extend(latest.into_iter().map(|((name, subject), groups)| {
                Person { subject, ..Person::of_claims(&name, &groups) }.with_roles(&oidc.groups).with_apps(&oidc.apps)
            }));
        }
        Ok(people)
    }
}

impl LoginsApi {
    /// How people can log in. Errors: `Refused`, the agent has no keys.
    pub async fn methods(&self) -> Result<Methods, AgentError> {
        if !self.tokens.guard.asks_for_credentials() {
            return Err(AgentError::Refused(
                "this agent has no keys, and so no logins: `regrow init` makes them".to_owned(),
            ));
        }
        let (access, _) = self.settings().await?;
        Ok(Methods { ldap: access.ldap.is_some(), oidc: access.oidc.is_some() })
    }

    /// Begins a session; `None`: a device code is not confirmed yet. Errors: `Refused`, the proof does not count.
    pub async fn log_in(&self, proof: Proof) -> Result<Option<Session>, AgentError> {
        self.begin(proof).await
    }

    /// Ends the session of this token. Other tokens stay valid.
    pub async fn log_out(&self, token: Secret) -> Result<(), AgentError> {
        self.tokens.end_session(&token).await
    }

    /// Where a browser logs in at the provider.
    pub async fn authorization_url(
        &self,
        redirect: String,
        state: String,
        verifier: Secret,
    ) -> Result<String, AgentError> {
        self.provider(Flow::Browser)
            .await?
            .authorization_url(&redirect, &state, &verifier)
            .map_err(AgentError::Unavailable)
    }

    /// Begins a login on another device.
    pub(crate) async fn device_code(&self) -> Result<serde_json::Value, AgentError> {
        self.provider(Flow::Device).await?.device_code().await.map_err(AgentError::Refused)
    }

    /// Those of a name, or everybody.
    pub(crate) async fn people(&self, name: Option<String>) -> Result<Vec<Person>, AgentError> {
        self.find(name).await
    }
}

fn grant(person: &Person) -> Result<Grant, AgentError> {
    let groups: Vec<&str> = person.groups.iter().map(|group| group.name.as_str()).collect();
    person.grant().ok_or_else(|| {
        AgentError::Refused(match person.disabled {
            true => format!("the account of {} is disabled", person.name),
            false => format!(
                "no group of {} has a role in the spec's `access`; the groups are: [{:.300}]",
                person.name,
                groups.join(", ")
            ),
        })
    })
}

fn of_provider(person: Person) -> Result<(Login, Grant), AgentError> {
    let grant = grant(&person)?;
    let groups = person.groups.into_iter().map(|group| group.name).collect();
    Ok((Login::Oidc { name: person.name, subject: person.subject, groups }, grant))
}

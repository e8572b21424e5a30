//! The caller of a request, as long as its credentials are valid.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use regrow_control::access::{Access, Asked, Identity, Refusal, Visibility, decide};
use regrow_model::{
    Kind, Name, Time,
    access::{Grant, Login, Role, Scope, Token},
    app::Privileges,
};
use tokio::{sync::Notify, time::sleep};

use super::{Certificate, CertificateKind};

/// Longest sleep until credentials expire. The clock may be set meanwhile.
const SLEEP_MAX: Duration = Duration::from_secs(60);

/// Why a request was refused. Nothing was done.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    /// It has no credentials.
    #[error("{0}")]
    Anonymous(String),
    /// Its credentials are wrong, expired or revoked.
    #[error("{0}")]
    Credentials(String),
    /// The caller may not do this.
    #[error("{0}")]
    Denied(String),
}

impl From<Refusal> for Refused {
    fn from(refusal: Refusal) -> Refused {
        match refusal {
            Refusal::Unauthenticated(why) => Refused::Anonymous(why),
            Refusal::Denied(why) => Refused::Denied(why),
        }
    }
}

impl From<Refused> for regrow_store::Error {
    fn from(refused: Refused) -> regrow_store::Error {
        match refused {
            Refused::Anonymous(reason) => regrow_store::Error::Anonymous { reason },
            Refused::Credentials(reason) => regrow_store::Error::Unauthenticated { reason },
            Refused::Denied(reason) => regrow_store::Error::Denied { reason },
        }
    }
}

/// The caller of a request.
#[derive(Debug)]
pub struct Caller {
    /// The error says why the credentials are refused.
    identity: Result<Identity, String>,
    /// The name in the audit log: `token/ci`, `certificate/ann`, `node/db1`, `owner`, `anonymous`.
    name: String,
    /// Of a person. Two accounts can have one name, and some providers let people choose theirs.
    account: Option<String>,
    expires: Option<Time>,
    revoked: AtomicBool,
    changed: Notify,
}

impl Caller {
    fn new(identity: Result<Identity, String>, name: String, token: Option<&Token>) -> Arc<Caller> {
        let account = token.and_then(|token| token.login.as_ref()?.account()).map(str::to_owned);
        let expires = token.and_then(|token| token.expires);
        Arc::new(Caller { identity, name, account, expires, revoked: AtomicBool::new(false), changed: Notify::new() })
    }

    /// A caller whose credentials do not expire.
    pub fn of(identity: Identity) -> Arc<Caller> {
        let name = match &identity {
            Identity::Anonymous => "anonymous".to_owned(),
            Identity::Open => "anybody".to_owned(),
            Identity::Owner => "owner".to_owned(),
            Identity::LocalUser { uid: Some(uid), .. } => format!("user/{uid}"),
            Identity::LocalUser { uid: None, .. } => "user/unknown".to_owned(),
            Identity::Node { name } => format!("node/{name}"),
            Identity::Worker { name } => format!("worker/{name}"),
            Identity::Client { name, .. } => format!("certificate/{name}"),
            Identity::Token { id, .. } => format!("token/{id}"),
            Identity::Person { name, .. } => format!("person/{name}"),
            Identity::RpcKey => "rpc-key".to_owned(),
        };
        Caller::new(Ok(identity), name, None)
    }

    /// The holder of a token.
    pub fn token(id: &str, token: &Token) -> Arc<Caller> {
        let identity = match &token.login {
            None => Identity::Token { id: id.to_owned(), grant: token.grant.clone() },
            Some(Login::Token { id, .. }) => Identity::Token { id: id.clone(), grant: token.grant.clone() },
            Some(Login::Ldap { name, .. } | Login::Oidc { name, .. }) => {
                Identity::Person { name: name.clone(), grant: token.grant.clone() }
            }
        };
        Caller::new(
            Ok(identity),
            token.login.as_ref().map_or_else(|| format!("token/{id}"), Login::caller),
            Some(token),
        )
    }

    /// The holder of a certificate. Its listener closes the connection when the certificate is revoked.
    pub fn certificate(certificate: &Certificate) -> Arc<Caller> {
        let name = certificate.subject.clone();
        Caller::of(match &certificate.kind {
            CertificateKind::Node => Identity::Node { name },
            CertificateKind::Worker { .. } => Identity::Worker { name },
            CertificateKind::Client { role } => Identity::Client { name, role: role.parse::<Role>().ok() },
        })
    }

    /// A caller with credentials that are refused, and why.
    pub(super) fn rejected(why: String) -> Arc<Caller> {
        Caller::new(Err(why), "anonymous".to_owned(), None)
    }

    /// The name in the audit log.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The account of a person at the directory or the provider.
    pub fn account(&self) -> Option<&str> {
        self.account.as_deref()
    }

    /// The kinds and names that its token is narrowed to.
    pub fn scopes(&self) -> &[Scope] {
        self.grant().map_or(&[], |grant| &grant.kinds)
    }

    /// The apps that it is narrowed to. Empty: it is not narrowed to apps.
    pub fn apps(&self) -> Vec<Name> {
        self.grant().into_iter().flat_map(Grant::apps).filter_map(|app| Name::new(app).ok()).collect()
    }

    /// Its privileges as a deployer of this one app. `None`: it is no such deployer.
    pub fn privileges_in(&self, app: &Name) -> Option<&Privileges> {
        self.grant()?.deploys.get(app)
    }

    fn grant(&self) -> Option<&Grant> {
        self.identity()?.grant()
    }

    /// The prefixes of keys that its token is narrowed to.
    pub fn prefixes(&self) -> &[String] {
        match &self.identity {
            Ok(Identity::Token { grant, .. }) => &grant.prefixes,
            _ => &[],
        }
    }

    /// Whether the caller may apply a spec, and so run any program on the nodes.
    pub fn may_apply(&self) -> bool {
        self.is_unrestricted() || self.may(&Asked::Objects(Access::Write, Kind::Cluster)).is_ok()
    }

    /// Whether the caller may read an object.
    pub fn reads(&self, kind: Kind, name: &str) -> bool {
        self.may(&Asked::Object(Access::Read, kind, name)).is_ok()
    }

    /// The identity; `None` if the credentials are refused.
    pub fn identity(&self) -> Option<&Identity> {
        self.identity.as_ref().ok()
    }

    /// Whether the caller may do everything, so that no single request has to be checked.
    pub fn is_unrestricted(&self) -> bool {
        self.identity.as_ref().is_ok_and(Identity::is_unrestricted)
    }

    /// Whether the token is narrowed to some keys or kinds.
    pub fn is_narrowed(&self) -> bool {
        self.grant().is_some_and(Grant::is_narrowed)
    }

    /// Whether the caller may do this, and which keys are hidden from it.
    pub fn may(&self, asked: &Asked<'_>) -> Result<Visibility, Refused> {
        let identity = match &self.identity {
            // These need no credentials, so wrong ones do not matter.
            Err(why) if !matches!(asked, Asked::Health | Asked::Public) => {
                return Err(Refused::Credentials(why.clone()));
            }
            Err(_) => return Ok(Visibility::Whole),
            Ok(identity) => identity,
        };
        self.check_valid()?;
        Ok(decide(identity, asked)?)
    }

    /// Whether the credentials are still valid.
    pub fn check_valid(&self) -> Result<(), Refused> {
        if self.revoked.load(Ordering::Acquire) {
            return Err(Refused::Credentials(format!("{} was revoked or changed", self.name)));
        }
        match self.expires {
            Some(expires) if now() >= expires => Err(Refused::Credentials(format!("{} has expired", self.name))),
            _ => Ok(()),
        }
    }

    /// Ends the credentials, and wakes the tasks that wait for that.
    pub fn end(&self) {
        self.revoked.store(true, Ordering::Release);
        self.changed.notify_waiters();
    }

    /// Waits until the credentials end; returns the reason.
    pub async fn ended(&self) -> Refused {
        loop {
            // It notices every change from here on, polled or not.
            let changed = self.changed.notified();
            let left = match (self.check_valid(), self.expires) {
                (Err(why), _) => return why,
                (Ok(()), Some(expires)) => Some(expires.since(now()).clamp(Duration::from_millis(1), SLEEP_MAX)),
                (Ok(()), None) => None,
            };
            match left {
                None => changed.await,
                Some(left) => tokio::select! {
                    () = changed => {}
                    () = sleep(left) => {}
                },
            }
        }
    }
}

/// The node's clock.
pub fn now() -> Time {
    Time(regrow_sys::clock::now_ms())
}

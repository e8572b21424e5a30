//! Access to the APIs of the agent: the tokens in the store, logins, and the audit log.

mod fair_share;
mod follow;
mod journal;
mod logins;
mod recheck;
mod sessions;
mod tokens;

pub(super) use journal::Journal;

use super::task::spawn;
use crate::config::Settings;
use regrow_api::access::{Audit, Guard, tokens::Registry};
use regrow_client::exit::Failure;
use regrow_client::keys::ADMIN_TOKEN;
use regrow_model::access::{FIRST_TOKEN, Grant, Role, Seal, TOKENS, Token, is_token};
use regrow_node::clock::now;
use regrow_store::{Compare, CompareOp, CompareTarget, Error, Op, PutRequest, Revision, Store, TxnRequest};
use regrow_text::Secret;
use std::path::Path;
use std::sync::Arc;

/// The guard of the APIs, and the registry of tokens.
pub(super) struct Access {
    pub(super) guard: Guard,
    pub(super) registry: Arc<dyn Registry>,
    pub(super) logins: Arc<logins::LoginsApi>,
}

impl Access {
    /// With keys every listener needs credentials: this reads all tokens, and follows their changes from then on.
    /// Without keys the user of this machine counts.
    pub(super) async fn open(
        data: &Path,
        settings: &Settings,
        store: Arc<dyn Store>,
        journal: &Journal,
        agent: super::Handle,
        secrets: super::jobs::Secrets,
    ) -> Result<Access, Failure> {
        let audit = Audit::into(journal.queue());
        let keyed = settings.keys.is_some();
        let owner = rustix::process::geteuid().as_raw();
        let guard = if keyed {
            Guard::by_credentials(owner, audit)
        } else {
            Guard::by_user(owner, settings.local_users, settings.insecure, audit)
        };
        let guard = guard.with_rates(settings.rates);
        if keyed {
            let unavailable = |error: Error| Failure::failed(format!("cannot read the tokens in the store: {error}"));
            record_first_token(data, &*store).await.map_err(unavailable)?;
            let follower = follow::Follower::begin(store.clone(), guard.clone()).await.map_err(unavailable)?;
            spawn(follower.run());
        }
        let registry = Arc::new(tokens::Tokens::new(store, guard.clone(), journal.clone()));
        let logins = Arc::new(logins::LoginsApi { agent, tokens: registry.clone(), secrets });
        if keyed {
            spawn(recheck::run(logins.clone()));
        }
        Ok(Access { guard, registry, logins })
    }
}

/// Writes a record of the first administrator's token, which `regrow init` left in the data folder. An existing record
/// stays: the token may have been revoked.
async fn record_first_token(data: &Path, store: &dyn Store) -> Result<(), Error> {
    let path = data.join("keys").join(ADMIN_TOKEN);
    let secret = match Secret::read(&path) {
        Ok(secret) => secret.trimmed(),
        Err(error) if error.is_missing() => return Ok(()),
        Err(error) => {
            tracing::warn!("ignoring the first administrator's token: {error}");
            return Ok(());
        }
    };
    if !is_token(secret.expose()) {
        tracing::warn!("ignoring {}: it has no token", path.display());
        return Ok(());
    }
    let token = Token {
        seal: Seal::of(secret.expose()),
        grant: Grant::whole(Role::Admin),
        note: "the first administrator's, made by regrow init".to_owned(),
        created: now(),
        created_by: "regrow init".to_owned(),
        expires: None,
        revoked: None,
        login: None,
    };
    let key = format!("{TOKENS}{FIRST_TOKEN}");
    let absent = Compare::new(key.clone(), CompareOp::Equal, CompareTarget::CreateRevision(Revision(0)));
    let put = Op::Put(PutRequest::new(key, serde_json::to_vec(&token).expect("model types always serialise")));
    store.txn(TxnRequest { compare: vec![absent], success: vec![put], failure: Vec::new() }).await.map(drop)
}

/// Reads a token's id and record from a key and its value. A wrong record is ignored, with a warning.
fn record(key: &[u8], value: &[u8]) -> Option<(String, Token)> {
    let id = std::str::from_utf8(key).ok()?.strip_prefix(TOKENS)?;
    match serde_json::from_slice(value) {
        Ok(token) => Some((id.to_owned(), token)),
        Err(error) => {
            tracing::warn!("ignoring the record of token/{id}: {error}");
            None
        }
    }
}

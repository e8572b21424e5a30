//! Access to the APIs of the agent: the tokens in the store, logins, and the audit log.

mod fair_share;
mod follow;
mod journal;
mod revocations;

pub use journal::Journal;
pub use revocations::{revoke_again, revoked_tokens};

use crate::background::{Task, Tasks};
use crate::config::Settings;
use crate::listeners::Listeners;
use crate::when_available;
pub use follow::record;
use regrow_api::access::{Audit, Guard};
use regrow_client::exit::Failure;
use regrow_client::keys::ADMIN_TOKEN;
use regrow_model::access::{FIRST_TOKEN, Grant, Role, Seal, TOKENS, Token, is_token};
use regrow_node::clock::now;
use regrow_store::{Compare, CompareOp, CompareTarget, Error, Op, PutRequest, Revision, Store, TxnRequest};
use regrow_text::Secret;
use std::sync::Arc;
use tokio::sync::Mutex;

/// The guard of the APIs. With keys every listener needs credentials: this reads all tokens, and follows their changes from then
/// on. Without keys the user of this machine counts.
pub(super) async fn open(
    settings: &Settings,
    store: Arc<dyn Store>,
    listeners: &Listeners,
    journal: &Journal,
    tasks: &mut Tasks,
) -> Result<Guard, Failure> {
    let (audit, owner) = (Audit::into(journal.queue()), rustix::process::geteuid().as_raw());
    if settings.keys.is_none() {
        return Ok(Guard::by_user(owner, settings.local_users, settings.insecure, audit).with_rates(settings.rates));
    }
    let guard = Guard::by_credentials(owner, audit).with_rates(settings.rates);
    if settings.worker.is_some() {
        // It asks for each token that it is shown.
        return Ok(guard);
    }
    let unavailable = |error: Error| Failure::failed(format!("cannot read the tokens in the store: {error}"));
    when_available(listeners, || record_first_token(settings, &*store)).await.map_err(unavailable)?;
    let follower = when_available(listeners, || follow::Follower::begin(store.clone(), guard.clone(), &settings.data));
    let follower = follower.await.map_err(unavailable)?;
    tasks.start(Task::new("tokens", Arc::new(Mutex::new(follower)), async |it, ticker| {
        it.lock().await.run(ticker).await
    }));
    Ok(guard)
}

/// Writes a record of the first administrator's token, which `regrow init` left in the data folder. An existing record
/// stays: the token may have been revoked.
async fn record_first_token(settings: &Settings, store: &dyn Store) -> Result<(), Error> {
    let path = settings.data.join("keys").join(ADMIN_TOKEN);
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
        node: Some(settings.node.clone()),
    };
    let key = format!("{TOKENS}{FIRST_TOKEN}");
    let absent = Compare::new(key.clone(), CompareOp::Equal, CompareTarget::CreateRevision(Revision(0)));
    let put = Op::Put(PutRequest::new(key, serde_json::to_vec(&token).expect("model types always serialise")));
    store.txn(TxnRequest { compare: vec![absent], success: vec![put], failure: Vec::new() }).await.map(drop)
}

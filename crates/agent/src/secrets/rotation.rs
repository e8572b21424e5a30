//! Changes the master key.
//!
//! 1. All nodes read their sources again, and must have the same new key first.
//! 2. One transaction replaces the keyring.
//! 3. Each node with an embedded store replaces that store's key file, also after a restart.
//!
//! A kill before step 2 changes nothing. After it, the nodes finish by themselves.

use super::{submit, wait_while};
use crate::Agent;
use crate::agent::order;
use regrow_api::AgentError;
use regrow_api::wire::secrets::{Rotate, Rotated};
use regrow_encryption::Key;
use regrow_model::secret::Keyring;
use regrow_scheduler::secret::{Request, SecretError, rotation};

pub(super) async fn rotate(agent: &Agent, Rotate { data_key, dry_run }: Rotate) -> Result<Rotated, AgentError> {
    agent.check_store()?;
    let old = stored(agent).await?;
    let new = rewrapped(agent, old.clone(), data_key).await?;
    submit(agent, Request::Reread).await?;
    wait_while(agent, rotation::not_answered).await?;
    let (from, to) = (old.master.clone(), new.master.clone());
    if agent.shares_keys {
        // The others are fetching the key. The check below names a node that has not.
        let master = to.clone();
        let _ = wait_while(agent, move |view| rotation::check(view, &master).err().map(|why| why.to_string())).await;
    }
    let master = to.clone();
    let absent = agent.inspect(move |it| rotation::check(it.view(), &master)).await?;
    let absent = absent.map_err(|refusal| AgentError::Refused(refusal.to_string()))?;
    if !dry_run {
        if from != to || data_key {
            submit(agent, Request::Rotate { old, new }).await?;
        }
        wait_while(agent, rotation::not_finished).await?;
    }
    Ok(Rotated { from, to, absent })
}

async fn rewrapped(agent: &Agent, old: Keyring, add_key: bool) -> Result<Keyring, AgentError> {
    let new = agent.keychain().blocking(move |keychain| {
        let master = keychain.masters.read()?.remove(0);
        let keys = (0..old.data_keys.len())
            .map(|place| keychain.data_key(&old, place))
            .chain(add_key.then(Key::generate).map(Ok));
        let data_keys = keys.map(|key| key.map(|key| master.wrap(&key).sealed)).collect::<Result<_, _>>()?;
        Ok(Keyring { master: master.id(), data_keys, ..old })
    });
    new.await.map_err(AgentError::Refused)
}

pub(super) async fn stored(agent: &Agent) -> Result<Keyring, AgentError> {
    agent
        .inspect(|it| it.view().keyring.as_deref().cloned())
        .await?
        .ok_or_else(|| order(&SecretError::NoKeyring.into()))
}

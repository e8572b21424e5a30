//! Lets Patroni hold an election after it has lost a primary that had no voters.

use super::patroni;
use crate::decide::history::GenerationId;
use crate::decide::quorum::FailoverQuorum;
use crate::decide::settings::Settings;
use crate::manager::context::Manager;
use crate::manager::error::ManagerError;
use crate::manager::store::in_time;
use regrow_agent::json_key::put;
use regrow_client::exit::say;
use regrow_store::{Compare, CompareOp, CompareTarget, Op, Store, TxnRequest};

/// Changes nothing while a member holds the leader's key.
pub(super) async fn add_voters(manager: &Manager, settings: &Settings, id: GenerationId) -> Result<(), ManagerError> {
    let store = &manager.store;
    let key = store.keys.of_patroni(id, "sync");
    let Some(text) = store.text(key.clone()).await? else { return Ok(()) };
    let stored: FailoverQuorum =
        serde_json::from_str(&text).map_err(|error| ManagerError::Unreadable { key: key.clone(), error })?;
    let members = settings.members.keys().cloned().collect();
    let Some(cautious) = stored.after_loss(&members, settings.size) else { return Ok(()) };
    if !patroni::is_strict(manager, settings, id).await? {
        return Ok(());
    }

    let is_unchanged = Compare::new(key.clone(), CompareOp::Equal, CompareTarget::Value(text.into()));
    let has_no_leader = Compare::new(store.keys.of_patroni(id, "leader"), CompareOp::Equal, CompareTarget::Version(0));
    let success = vec![Op::Put(put(key, &cautious))];
    let request = TxnRequest { compare: vec![is_unchanged, has_no_leader], success, failure: Vec::new() };
    if in_time(store.client()?.txn(request)).await?.succeeded {
        say("regrow: the primary was lost before a replica counted for the quorum, so a failover needs all replicas");
    }
    Ok(())
}

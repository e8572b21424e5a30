//! `POST /ansible/set_eip/` without a job: the instance claims an address of the pool `ROLE-ENV`.
//!
//! The id that the caller gets names the claim, so its result is read from the pool and needs no record of its own.

use regrow_agent::Agent;
use regrow_api::mount::usage;
use regrow_api::wire::Refusal;

use regrow_agent::api::pools;
use regrow_ec2_planner::pool::Request;
use regrow_model::Name;
use regrow_model::pool::ClaimPhase;
use regrow_model::run::{Recap, State};
use serde_json::Value;
use std::collections::BTreeMap;

/// Neither the id of a run nor the name of a pool or a holder has this character.
const SEPARATOR: char = '~';

/// Returns the id of the claim; `None`: the spec has no such pool.
pub(super) async fn claim(agent: &Agent, fields: &BTreeMap<String, Value>) -> Result<Option<String>, Refusal> {
    let text = |field: &str| fields.get(field).and_then(Value::as_str).filter(|text| !text.is_empty());
    let parts: Vec<&str> = text("role").into_iter().chain(text("env")).collect();
    let Ok(pool) = Name::new(&parts.join("-")) else { return Ok(None) };
    if pools::status(agent, &pool).await.is_err() {
        return Ok(None);
    }
    let holder = text("instance_id").ok_or_else(|| usage("the field `instance_id` is missing".to_owned()))?;
    pools::change(agent, &pool, Request::Claim(holder.to_owned())).await?;
    Ok(Some(format!("{pool}{SEPARATOR}{holder}")))
}

/// A claim as if it were a run on its instance; `None`: the id is none of a claim.
pub(super) async fn result(agent: &Agent, id: &str) -> Result<Option<(State, BTreeMap<String, Recap>)>, Refusal> {
    let Some((pool, holder)) = id.split_once(SEPARATOR) else { return Ok(None) };
    let pool = pools::status(agent, &regrow_api::mount::name(pool)?).await?;
    Ok(Some(match pool.held_by(holder).and_then(|address| address.phase) {
        Some(ClaimPhase::Held) => {
            (State::Succeeded, [(holder.to_owned(), Recap { ok: 1, changed: 1, ..Recap::default() })].into())
        }
        Some(ClaimPhase::Associating) => (State::Running, BTreeMap::new()),
        Some(ClaimPhase::Releasing) | None => (State::Failed, BTreeMap::new()),
    }))
}

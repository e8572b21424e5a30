//! Changes to a pool, each as one transaction.

use super::edit::Edit;
use super::elastic::Survey;
use super::error::{HOLDER_LENGTH_MAX, PoolError};
use regrow_model::pool::ClaimPhase;
use regrow_model::{CauseId, Name, Recorded, Time, View};
use std::net::IpAddr;
use std::time::Duration;

const ASSOCIATED_WITHIN: Duration = Duration::from_secs(30);

/// What is asked of a pool.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// Give this holder an address, unless it has one.
    Claim(String),
    /// Free this holder's address, if it has one.
    Release(String),
    /// Record what EC2 says.
    Surveyed(Survey),
    /// Record why EC2 cannot be asked.
    Failed(String),
    /// Record the result of the command that attaches a floating address.
    Attached {
        /// The address.
        address: IpAddr,
        /// The node that has run the command.
        holder: Name,
        /// Why it has failed.
        problem: Option<String>,
    },
}

impl Request {
    /// Its transaction.
    pub fn work_out(&self, view: &View, name: &Name, cause: &CauseId, now: Time) -> Result<Recorded, PoolError> {
        let mut edit = Edit::of(view, name, cause, now)?;
        match self {
            Request::Claim(holder) => claim(&mut edit, holder)?,
            Request::Release(holder) => release(&mut edit, holder)?,
            Request::Surveyed(survey) => survey.apply(&mut edit),
            Request::Failed(why) => edit.fail(why),
            Request::Attached { address, holder, problem } => {
                edit.attached(*address, holder.as_str(), problem.as_deref())
            }
        }
        Ok(edit.end())
    }
}

fn claim(edit: &mut Edit<'_>, holder: &str) -> Result<(), PoolError> {
    let is_plain = holder.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_.:".contains(&b));
    if !is_plain || !(1..=HOLDER_LENGTH_MAX).contains(&holder.len()) {
        return Err(PoolError::BadHolder);
    }
    let is_hex = |id: &str| (8..=17).contains(&id.len()) && id.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f'));
    if edit.spec.elastic.is_some() && !holder.strip_prefix("i-").is_some_and(is_hex) {
        return Err(PoolError::NoInstance);
    }
    if let Some(pool) = edit.other_elastic_pool(holder) {
        return Err(PoolError::HasAnother { holder: holder.to_owned(), pool: pool.clone() });
    }
    match edit.held_by(holder).map(|address| edit.state.claims[&address].phase) {
        Some(ClaimPhase::Releasing) => Err(PoolError::Changing(holder.to_owned())),
        Some(ClaimPhase::Associating | ClaimPhase::Held) => Ok(()),
        None if edit.claim(holder, None) => Ok(()),
        None => Err(PoolError::Empty(edit.name.clone())),
    }
}

fn release(edit: &mut Edit<'_>, holder: &str) -> Result<(), PoolError> {
    let Some((address, claim)) = edit.state.claims.iter_mut().find(|(_, claim)| claim.holder == holder) else {
        return Ok(());
    };
    let address = *address;
    match (&claim.group, &edit.spec.elastic) {
        (Some(group), _) => return Err(PoolError::OfGroup { holder: holder.to_owned(), group: group.clone() }),
        // EC2 may have made the association, and not show it yet.
        (None, Some(_))
            if claim.phase == ClaimPhase::Associating && edit.now.since(claim.since) < ASSOCIATED_WITHIN =>
        {
            return Err(PoolError::Changing(holder.to_owned()));
        }
        (None, Some(_)) => claim.phase = ClaimPhase::Releasing,
        (None, None) => edit.release(address, "has given it up"),
    }
    Ok(())
}

//! Changes to a pool, each as one transaction.

use super::{Edit, Survey};
use regrow_model::pool::ClaimPhase;
use regrow_model::{CauseId, Name, Recorded, Time, View};
use std::time::Duration;

/// Longest name of a holder.
const HOLDER_LENGTH_MAX: usize = 128;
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
}

/// Why a request to a pool is refused. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PoolError {
    /// The caller's fault.
    #[error("there is no pool `{0}`: `regrow pool ls` lists them")]
    NotFound(Name),
    /// It can be asked again when an address is free.
    #[error("pool `{0}` has no free address: `regrow pool ls` shows why; add addresses in the spec, or release one")]
    Empty(Name),
    /// The caller's fault.
    #[error("a holder's name has 1 to {HOLDER_LENGTH_MAX} letters, digits and `-_.:`")]
    BadHolder,
    /// The caller's fault.
    #[error("the holder of an elastic IP is the id of an instance, such as i-0123456789abcdef0")]
    NoInstance,
    /// The caller's fault.
    #[error("{holder} is a machine of group `{group}`: its address is released when it is terminated")]
    OfGroup {
        /// The instance.
        holder: String,
        /// Its group.
        group: Name,
    },
    /// The caller's fault.
    #[error("{holder} has an elastic IP of pool `{pool}` already: release that first")]
    HasAnother {
        /// The instance.
        holder: String,
        /// The other pool.
        pool: Name,
    },
    /// It can be asked again in a moment.
    #[error("EC2 is still changing the address of {0}: try again in a moment")]
    Changing(String),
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

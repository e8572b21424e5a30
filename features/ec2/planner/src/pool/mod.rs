//! Address pools: each address has one holder.
//!
//! Flow: a caller or [`plan`], for the machines of a group, writes a claim. For elastic IPs the leader then compares the
//! claims with EC2 ([`Survey`]), associates what is claimed, and frees what a terminated instance had.
//!
//! Guarantees: all claims of a pool are one record, which is written by compare-and-swap. An address is free again only
//! when its holder has released it or is terminated. Regrow never takes an elastic IP from another instance.

mod edit;
mod elastic;
mod error;
mod floating;
mod request;
mod status;
#[cfg(test)]
mod tests;

pub use edit::spec_of;
pub use elastic::{ElasticIp, Step, Survey, steps};
pub use error::PoolError;
pub use floating::{floating, floating_addresses, pending_move};
pub use request::Request;
pub use status::{AddressStatus, PoolStatus, statuses};

use edit::Edit;
use regrow_model::key::Change;
use regrow_model::{CauseId, Digest, Key, Kind, Plan, Planned, Recorded, Ref, Time, View};
use regrow_plan::record;

/// Gives the machines of groups and the proxies their addresses, and frees those of terminated machines.
pub fn plan(view: &View, now: Time) -> Plan {
    let mut plan = Plan::default();
    for name in view.cluster.iter().flat_map(|cluster| cluster.pools.keys()) {
        let cause = CauseId::new(now, Digest::of_json(name).number());
        let Ok(mut edit) = Edit::of(view, name, &cause, now) else { continue };
        edit.follow_groups();
        if edit.is_floating()
            && let Some(at) = edit.follow_proxies()
        {
            plan.recheck(at);
        }
        let Recorded { changes, events } = edit.end();
        if !changes.is_empty() {
            plan.actions.push(Planned { events, ..record(Ref::new(Kind::Pool, name), changes, "its holders", &cause) });
        }
    }
    // The claims of a removed pool stay, in case its addresses come back while their holders still use them.
    for (name, _) in view.pools.iter().filter(|(name, state)| state.claims.is_empty() && spec_of(view, name).is_none())
    {
        let (changes, cause) = (vec![Change::Delete(Key::Pool(name.clone()))], CauseId::new(now, 0));
        plan.actions.push(record(Ref::new(Kind::Pool, name), changes, "it is no longer in the spec", &cause));
    }
    plan
}

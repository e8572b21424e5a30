//! The members of a replicated store, as `regrow status` and the API show them.

use regrow_model::{Name, View};
use regrow_scheduler::store::problem;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A member of the store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct StoreMemberStatus {
    /// The node that runs it.
    pub node: Name,
    /// Its name in etcd.
    pub name: String,
    /// Why it does not run; `None`: it runs.
    pub problem: Option<String>,
    /// It has been part of the store.
    #[serde(default)]
    pub has_joined: bool,
}

/// The members that the store uses.
pub(super) fn store_members(view: &View) -> Vec<StoreMemberStatus> {
    let record = view.store_members.as_ref().filter(|record| record.in_use);
    let members = record.iter().flat_map(|record| &record.members);
    let status = members.map(|member| StoreMemberStatus {
        node: member.node.clone(),
        name: member.name.clone(),
        problem: problem(view, member),
        has_joined: member.has_run,
    });
    status.collect()
}

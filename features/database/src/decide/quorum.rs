//! Patroni's key `sync`, which says whose votes a replica needs to take over. Source: Patroni 5's "Replication modes".

use regrow_model::InstanceId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct FailoverQuorum {
    leader: Option<InstanceId>,
    /// How many other voters must confirm that they are not ahead of a candidate.
    quorum: usize,
    /// The voters, separated by commas.
    sync_standby: Option<String>,
}

impl FailoverQuorum {
    /// A failover then needs all other members. One of them has each commit of a strict primary.
    pub(crate) fn cautious<'a>(
        primary: &InstanceId,
        members: impl IntoIterator<Item = &'a InstanceId>,
    ) -> FailoverQuorum {
        let replicas = Vec::from_iter(members.into_iter().filter(|member| *member != primary).map(ToString::to_string));
        FailoverQuorum {
            leader: Some(primary.clone()),
            quorum: replicas.len().saturating_sub(1),
            sync_standby: Some(replicas.join(",")),
        }
    }

    pub(crate) fn has_voters(&self) -> bool {
        self.sync_standby.as_ref().is_some_and(|voters| !voters.is_empty())
    }

    /// The key to use after the loss of a strict primary. `None`: this one stays.
    ///
    /// A replica confirms commits some seconds before Patroni makes it a voter. Without any voter, none could take over.
    pub(crate) fn after_loss(&self, members: &BTreeSet<InstanceId>, size: u32) -> Option<FailoverQuorum> {
        let primary = self.leader.as_ref().filter(|leader| members.contains(leader))?;
        // A missing member may be the one that has confirmed the last commits.
        let is_complete = members.len() == size as usize;
        (!self.has_voters() && is_complete).then(|| FailoverQuorum::cautious(primary, members))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn after_loss(key: Value, members: &[&str]) -> Value {
        let key: FailoverQuorum = serde_json::from_value(key).expect("a valid key");
        let members = members.iter().map(|member| member.parse().expect("an instance")).collect();
        json!(key.after_loss(&members, 3))
    }

    #[test]
    fn without_voters_a_failover_needs_all_replicas() {
        let key = json!({"leader": "db-1", "quorum": 0, "sync_standby": null});
        let expected = json!({"leader": "db-1", "quorum": 1, "sync_standby": "db-0,db-2"});
        assert_eq!(after_loss(key, &["db-0", "db-1", "db-2"]), expected);
    }

    #[test]
    fn a_key_with_voters_or_without_a_leader_stays() {
        for key in [json!({"leader": "db-1", "quorum": 0, "sync_standby": "db-0"}), json!({})] {
            assert_eq!(after_loss(key, &["db-0", "db-1", "db-2"]), Value::Null);
        }
    }

    #[test]
    fn the_key_stays_while_a_member_is_missing() {
        let key = json!({"leader": "db-1", "quorum": 0, "sync_standby": null});
        assert_eq!(after_loss(key, &["db-0", "db-1"]), Value::Null);
    }
}

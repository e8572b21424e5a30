//! Who may still write while the store fills up, and how much history it keeps. Nothing here reads the store: every
//! function is one of numbers.
//!
//! The quota is what everybody's keys may take. Regrow's own records go on beyond it, because without them no instance is
//! replaced, nothing can be stopped, and no agent starts. History never keeps a write out: it is given up before.

use crate::{
    Op,
    limits::{HISTORY_PART, OWN_BYTES_MIN, OWN_PART},
};

/// What Regrow's own records begin with.
const OWN: &[u8] = b"/regrow/";
/// Runs of jobs. Anybody may ask for those, so they get half of the room that is kept.
const RUNS: &[u8] = b"/regrow/job/";
/// Registered services, which applications write: like runs, they get half.
const REGISTRY: &[u8] = b"/regrow/registry/";
/// Commands from chat, which any member of a workspace can send: they get half, too.
const CHAT: &[u8] = b"/regrow/chat/";
/// Flags, locks and sessions of Consul's API. They belong to the keys of users.
const CONSUL: &[u8] = b"/regrow/consul/";
/// The files of deployed commits. They must not take the room that healing needs.
const FILES: &[u8] = b"/regrow/files/";
/// What runs print. The bulk of all that Regrow writes, and the least important: it has no room of its own.
const OUTPUT: &[u8] = b"/regrow/job/log/";

/// Who asks for room, those that have to give way first first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Claim {
    /// Keys of users, and the output of runs.
    Users,
    /// Records of runs, registered services, and commands from chat.
    Runs,
    /// Regrow's other records, and leases: an agent begins with one.
    Own,
    /// What gives space back in the end: deletions, revocations, compactions.
    Shrinks,
}

/// What is in use, in bytes.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Usage {
    /// Keys as they are now, and leases.
    pub(crate) live: u64,
    /// What compaction would give back.
    pub(crate) history: u64,
}

impl Claim {
    /// The claim of an operation: the strongest among what it may put, since one transaction may carry a user's key along
    /// with a record, as the list of members is.
    pub(crate) fn of(op: &Op) -> Claim {
        match op {
            Op::Range(_) | Op::DeleteRange(_) => Claim::Shrinks,
            Op::Put(put) if [OUTPUT, CONSUL, FILES].iter().any(|prefix| put.key.starts_with(prefix)) => Claim::Users,
            Op::Put(put) if [RUNS, REGISTRY, CHAT].iter().any(|prefix| put.key.starts_with(prefix)) => Claim::Runs,
            Op::Put(put) if put.key.starts_with(OWN) => Claim::Own,
            Op::Put(_) => Claim::Users,
            Op::Txn(txn) => {
                // The event of a registration gives it no more room.
                if txn.success.iter().any(|op| matches!(op, Op::Put(put) if put.key.starts_with(REGISTRY))) {
                    return Claim::Runs;
                }
                let claims = txn.success.iter().chain(&txn.failure).map(Claim::of);
                claims.filter(|claim| *claim != Claim::Shrinks).max().unwrap_or(Claim::Shrinks)
            }
        }
    }

    /// Up to how many bytes it may fill a store.
    fn limit(self, quota: u64) -> u64 {
        let own = (quota / OWN_PART).max(OWN_BYTES_MIN);
        match self {
            Claim::Users => quota,
            Claim::Runs => quota.saturating_add(own / 2),
            Claim::Own => quota.saturating_add(own),
            Claim::Shrinks => u64::MAX,
        }
    }

    /// Whether there is room for so many bytes more. `held`: history that does not go by itself.
    pub(crate) fn fits(self, quota: u64, live: u64, held: u64, bytes: u64) -> bool {
        live.saturating_add(held).saturating_add(bytes) <= self.limit(quota)
    }
}

/// Bytes of history that are kept: an eighth of the quota, less where keys need the room, and never so little that a
/// client could not go on after a short break.
fn history_max(quota: u64, live: u64) -> u64 {
    let most = quota / HISTORY_PART;
    most.min(quota.saturating_sub(live)).max(most / 8)
}

/// How much history to keep if there is too much of it now. Each time at least an eighth goes, so that this is done once in
/// many writes.
pub(crate) fn trim(quota: u64, usage: Usage) -> Option<u64> {
    let most = history_max(quota, usage.live);
    (usage.history > most).then_some(most - most / 8)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{DeleteRangeRequest, PutRequest, TxnRequest};

    const MIB: u64 = 1024 * 1024;

    /// What is written says who needs it; what only gives space back is always done.
    #[test]
    fn claims() {
        let put = |key: &'static str| Op::Put(PutRequest::new(key, "v"));
        let txn = |success, failure| Op::Txn(TxnRequest { compare: Vec::new(), success, failure });
        let delete = || Op::DeleteRange(DeleteRangeRequest::prefix(""));
        for (op, expect) in [
            (put("color"), Claim::Users),
            (put("/regrowth"), Claim::Users),
            (put("/regrow/job/log/r1/0001-00000000"), Claim::Users),
            (put("/regrow/job/queue/live/r1"), Claim::Runs),
            (put("/regrow/chat/request/1"), Claim::Runs),
            (put("/regrow/notify/ops"), Claim::Own),
            (put("/regrow/desired/job/greet"), Claim::Own),
            (put("/regrow/observed/instance/web-0"), Claim::Own),
            (txn(vec![put("/color"), put("/regrow/consul/meta/color")], vec![]), Claim::Users),
            (txn(vec![put("/regrow/registry/service/n1/db"), put("/regrow/events/1")], vec![]), Claim::Runs),
            (delete(), Claim::Shrinks),
            (txn(vec![delete()], vec![]), Claim::Shrinks),
            (txn(vec![], vec![put("color"), delete()]), Claim::Users),
            (
                txn(vec![put("/cluster/members/n1"), txn(vec![put("/regrow/observed/member/n1")], vec![])], vec![]),
                Claim::Own,
            ),
        ] {
            assert_eq!(Claim::of(&op), expect, "{op:?}");
        }
    }

    /// At the quota users have to stop, runs at half of what is kept for Regrow, its own records at the end of that.
    #[test]
    fn room() {
        let quota = 2048 * MIB;
        for (live, users, runs, own) in [
            (0, true, true, true),
            (quota - 1, true, true, true),
            (quota, false, true, true),
            (quota + 127 * MIB, false, true, true),
            (quota + 128 * MIB, false, false, true),
            (quota + 256 * MIB - 1, false, false, true),
            (quota + 256 * MIB, false, false, false),
        ] {
            let fits = [Claim::Users, Claim::Runs, Claim::Own].map(|claim| claim.fits(quota, live, 0, 1));
            assert_eq!(fits, [users, runs, own], "{live}");
            assert!(Claim::Shrinks.fits(quota, live, 0, quota));
        }
        assert!(Claim::Own.fits(MIB, MIB, 0, 15 * MIB), "a small quota leaves enough for a cluster");
        assert!(!Claim::Users.fits(MIB, MIB / 2, MIB / 2, 1), "history that stays counts");
    }

    /// History goes long before the quota is reached, and all the sooner the more room the keys need.
    #[test]
    fn history() {
        let quota = 2048 * MIB;
        let trimmed =
            |live, history| trim(quota, Usage { live: live * MIB, history: history * MIB }).map(|keep| keep / MIB);
        assert_eq!(trimmed(1, 256), None);
        assert_eq!(trimmed(1, 257), Some(224));
        assert_eq!(trimmed(1, 2047), Some(224), "filled by whoever did not bound it");
        assert_eq!(trimmed(1948, 100), None);
        assert_eq!(trimmed(1948, 101), Some(87));
        assert_eq!(trimmed(2048, 32), None);
        assert_eq!(trimmed(3000, 33), Some(28));
    }
}

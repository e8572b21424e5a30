//! The identity of this member, and the other members: ids, names and URLs.

use regrow_store::{Revision, proto::etcdserverpb::ResponseHeader};
use tokio::sync::watch;

/// The term in headers. In etcd it rises with each election. Here every member takes writes, so none is needed.
pub(super) const TERM: u64 = 1;

/// The version of etcd's interface that clients may count on: manual progress that can be trusted came with 3.5.13.
pub(super) const VERSION: &str = "3.5.21";

/// A member: an agent that serves this API for the store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// Its name.
    pub name: String,
    /// Where clients reach it, as `http://IP:PORT`.
    pub urls: Vec<String>,
}

impl Member {
    /// Made from the name: the same after a restart, another one for each member. Never 0, which means "all members"
    /// in requests.
    pub fn id(&self) -> u64 {
        id("member", &self.name)
    }
}

/// The identity of this member.
#[derive(Debug, Clone)]
pub struct Identity {
    cluster: u64,
    member: u64,
    own: Member,
    all: watch::Receiver<Vec<Member>>,
}

impl Identity {
    /// A member by its name, reached at `urls` (`http://IP:PORT`), that is a cluster for itself.
    pub fn new(name: &str, urls: Vec<String>) -> Self {
        let own = Member { name: name.to_owned(), urls };
        Self { cluster: id("cluster", name), member: own.id(), own, all: watch::channel(Vec::new()).1 }
    }

    /// The same member as one of several. `all`: the members of the cluster, in the same order on each of them; this
    /// one may be missing.
    #[must_use]
    pub fn among(self, cluster: u64, all: watch::Receiver<Vec<Member>>) -> Self {
        Self { cluster, all, ..self }
    }

    /// The id of this member.
    pub fn member(&self) -> u64 {
        self.member
    }

    /// The id of the cluster.
    pub fn cluster(&self) -> u64 {
        self.cluster
    }

    pub(crate) fn name(&self) -> &str {
        &self.own.name
    }

    /// All members, this one included.
    pub fn members(&self) -> Vec<Member> {
        let mut all = self.all.borrow().clone();
        if !all.iter().any(|member| member.name == self.own.name) {
            all.push(self.own.clone());
        }
        all
    }

    /// The member that clients take for the leader. Every member takes writes, but clients expect one leader, and the
    /// same one wherever they ask.
    pub fn leader(&self) -> Member {
        self.all.borrow().first().unwrap_or(&self.own).clone()
    }

    pub(crate) fn header(&self, revision: Revision) -> ResponseHeader {
        ResponseHeader { cluster_id: self.cluster, member_id: self.member, revision: revision.0, raft_term: TERM }
    }
}

/// FNV-1a, 64 bits, with a salt; 0 becomes 1. Source: draft-eastlake-fnv.
fn id(salt: &str, name: &str) -> u64 {
    let bytes = salt.bytes().chain([0]).chain(name.bytes());
    bytes.fold(0xcbf2_9ce4_8422_2325, |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3)).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Ids stay over restarts, differ between nodes, and member and cluster are told apart.
    #[test]
    fn ids_follow_the_name() {
        let header = |name: &str| Identity::new(name, vec![]).header(Revision(7));
        let (one, two) = (header("one"), header("two"));
        assert_eq!(one, header("one"));
        assert!(one.cluster_id != two.cluster_id && one.member_id != two.member_id);
        assert!(one.cluster_id != one.member_id && one.revision == 7);
    }

    /// Members of one cluster tell the same id, members and leader, each with a member id of its own.
    #[test]
    fn members_of_one_cluster() {
        let member = |name: &str| Member { name: name.to_owned(), urls: vec![format!("http://{name}:2379")] };
        let (sender, all) = watch::channel(vec![member("one"), member("two")]);
        let [one, two] = ["one", "two"].map(|name| Identity::new(name, Vec::new()).among(7, all.clone()));
        assert_eq!(
            (one.header(Revision(1)).cluster_id, one.members()),
            (two.header(Revision(1)).cluster_id, two.members())
        );
        assert!(one.member() != two.member() && one.leader() == two.leader());
        sender.send_replace(Vec::new());
        assert_eq!(two.members(), [Member { name: "two".to_owned(), urls: Vec::new() }], "it knows at least itself");
    }
}

//! Who the members of an etcd cluster are, and changes of them.

use super::{
    Remote,
    endpoints::{Kind, Way},
};
use crate::{
    Result,
    proto::{
        RequestInfo,
        etcdserverpb::{self as pb, cluster_client::ClusterClient},
    },
};

/// A member as the cluster lists it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListedMember {
    /// Its id.
    pub id: u64,
    /// Its name; empty until it has started.
    pub name: String,
    /// Where other members reach it.
    pub peer_urls: Vec<String>,
    /// Where clients reach it; empty until it has started.
    pub client_urls: Vec<String>,
    /// It does not vote.
    pub is_learner: bool,
}

impl Remote {
    /// The members of the cluster.
    ///
    /// # Errors
    /// `Unavailable`, and those of who may ask.
    pub async fn member_list(&self) -> Result<Vec<ListedMember>> {
        let call = |way| async move { cluster(way).member_list(pb::MemberListRequest { linearizable: true }).await };
        let answer = self.0.call(Kind::Read, RequestInfo::default(), call).await?;
        Ok(answer.members.into_iter().map(read).collect())
    }

    /// Adds a member, which is to be started after that; the members then.
    ///
    /// # Errors
    /// `Unavailable`: it may be done or not. etcd refuses a change that would leave too few members that answer.
    pub async fn member_add(&self, peer_url: &str, is_learner: bool) -> Result<Vec<ListedMember>> {
        let call = |way| async move {
            let request = pb::MemberAddRequest { peer_ur_ls: vec![peer_url.to_owned()], is_learner };
            cluster(way).member_add(request).await
        };
        let answer = self.0.call(Kind::Write, RequestInfo::default(), call).await?;
        Ok(answer.members.into_iter().map(read).collect())
    }

    /// Lets a learner vote.
    ///
    /// # Errors
    /// As for [`Remote::member_add`]. etcd refuses a learner that has not caught up.
    pub async fn member_promote(&self, id: u64) -> Result<()> {
        let call = |way| async move { cluster(way).member_promote(pb::MemberPromoteRequest { id }).await };
        self.0.call(Kind::Write, RequestInfo::default(), call).await.map(drop)
    }

    /// Removes a member for good: its process ends, and its data is of no more use.
    ///
    /// # Errors
    /// As for [`Remote::member_add`].
    pub async fn member_remove(&self, id: u64) -> Result<()> {
        let call = |way| async move { cluster(way).member_remove(pb::MemberRemoveRequest { id }).await };
        self.0.call(Kind::Write, RequestInfo::default(), call).await.map(drop)
    }
}

fn cluster(way: Way) -> ClusterClient<Way> {
    ClusterClient::new(way)
}

fn read(member: pb::Member) -> ListedMember {
    ListedMember {
        id: member.id,
        name: member.name,
        peer_urls: member.peer_ur_ls,
        client_urls: member.client_ur_ls,
        is_learner: member.is_learner,
    }
}

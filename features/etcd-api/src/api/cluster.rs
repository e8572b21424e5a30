//! The list of members: the agents that serve this API for one store.

use regrow_store::proto::etcdserverpb as pb;
use tonic::{Request, Response, Status, async_trait};

use super::{EtcdApi, not_offered};

const BY_AGENTS: &str = "regrow: members cannot be added, removed or changed by request: each agent that serves the etcd \
                         API for this store is one";

#[async_trait]
impl pb::cluster_server::Cluster for EtcdApi {
    async fn member_add(&self, _: Request<pb::MemberAddRequest>) -> Result<Response<pb::MemberAddResponse>, Status> {
        Err(not_offered(BY_AGENTS))
    }

    async fn member_remove(
        &self,
        _: Request<pb::MemberRemoveRequest>,
    ) -> Result<Response<pb::MemberRemoveResponse>, Status> {
        Err(not_offered(BY_AGENTS))
    }

    async fn member_update(
        &self,
        _: Request<pb::MemberUpdateRequest>,
    ) -> Result<Response<pb::MemberUpdateResponse>, Status> {
        Err(not_offered(BY_AGENTS))
    }

    async fn member_list(&self, _: Request<pb::MemberListRequest>) -> Result<Response<pb::MemberListResponse>, Status> {
        let members = self.identity.members().into_iter().map(|member| pb::Member {
            id: member.id(),
            name: member.name,
            // Clients expect some. There are no peers, and this is where the member is.
            peer_ur_ls: member.urls.clone(),
            client_ur_ls: member.urls,
            is_learner: false,
        });
        Ok(Response::new(pb::MemberListResponse { header: self.now().await?, members: members.collect() }))
    }

    async fn member_promote(
        &self,
        _: Request<pb::MemberPromoteRequest>,
    ) -> Result<Response<pb::MemberPromoteResponse>, Status> {
        Err(not_offered(BY_AGENTS))
    }
}

//! Locks by RPC, as jetcd and others use them.

use bytes::Bytes;
use regrow_store::{DeleteRangeRequest, RangeRequest, proto::v3lockpb as pb};
use tonic::{Request, Response, Status, async_trait};

use super::{EtcdApi, refusal};

#[async_trait]
impl pb::lock_server::Lock for EtcdApi {
    /// Returns when the caller holds the lock.
    async fn lock(&self, request: Request<pb::LockRequest>) -> Result<Response<pb::LockResponse>, Status> {
        let request = request.into_inner();
        let mut candidate = self.candidate(&request.name, request.lease, Bytes::new()).await.map_err(refusal)?;
        candidate.wait(&*self.store).await.map_err(refusal)?;
        // Its lease may have ended while it waited.
        let found = self.store.range(RangeRequest::key(candidate.key.clone())).await.map_err(refusal)?;
        if found.kvs.is_empty() {
            return Err(Status::unknown("mutex: session is expired"));
        }
        Ok(Response::new(pb::LockResponse { header: self.header(found.revision), key: candidate.key }))
    }

    async fn unlock(&self, request: Request<pb::UnlockRequest>) -> Result<Response<pb::UnlockResponse>, Status> {
        let request = DeleteRangeRequest::key(request.into_inner().key);
        let deleted = self.store.delete_range(request).await.map_err(refusal)?;
        Ok(Response::new(pb::UnlockResponse { header: self.header(deleted.revision) }))
    }
}

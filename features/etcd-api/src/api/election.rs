//! Elections by RPC, as jetcd and others use them.

use bytes::Bytes;
use futures_util::stream::{BoxStream, StreamExt, unfold};
use regrow_store::{
    DeleteRangeRequest, Error, KeyValue, LeaseId, Op, PutRequest, RangeRequest, Revision, SortOrder, SortTarget,
    TxnRequest, Watch, WatchItem, WatchRequest, proto::v3electionpb as pb,
};
use tonic::{Request, Response, Status, async_trait};

use super::{
    EtcdApi,
    candidate::{created, prefix},
    refusal,
};

const MISSING: &str = "\"leader\" field must be provided";

#[async_trait]
impl pb::election_server::Election for EtcdApi {
    /// Returns when the caller leads.
    async fn campaign(&self, request: Request<pb::CampaignRequest>) -> Result<Response<pb::CampaignResponse>, Status> {
        let pb::CampaignRequest { name, lease, value } = request.into_inner();
        let mut candidate = self.candidate(&name, lease, value.clone()).await.map_err(refusal)?;
        let (key, rev) = (candidate.key.clone(), candidate.created);
        let leader = pb::LeaderKey { name, key, rev: rev.0, lease: candidate.lease.0 };
        if candidate.found.as_ref().is_some_and(|kv| kv.value != value) {
            self.say(&leader, value).await?;
        }
        candidate.wait(&*self.store).await.map_err(refusal)?;
        // As etcd: the header is that of the entry, not of the end of the wait.
        Ok(Response::new(pb::CampaignResponse { header: self.header(candidate.entered), leader: Some(leader) }))
    }

    async fn proclaim(&self, request: Request<pb::ProclaimRequest>) -> Result<Response<pb::ProclaimResponse>, Status> {
        let request = request.into_inner();
        let leader = request.leader.ok_or_else(|| Status::unknown(MISSING))?;
        let revision = self.say(&leader, request.value).await?;
        Ok(Response::new(pb::ProclaimResponse { header: self.header(revision) }))
    }

    async fn leader(&self, request: Request<pb::LeaderRequest>) -> Result<Response<pb::LeaderResponse>, Status> {
        let (kv, revision) = self.first(&request.into_inner().name).await.map_err(refusal)?;
        let kv = kv.ok_or_else(|| Status::unknown("election: no leader"))?;
        Ok(Response::new(pb::LeaderResponse { header: self.header(revision), kv: Some(kv.into()) }))
    }

    type ObserveStream = BoxStream<'static, Result<pb::LeaderResponse, Status>>;

    /// Sends the leader, and again after each change of the leader or its value.
    async fn observe(&self, request: Request<pb::LeaderRequest>) -> Result<Response<Self::ObserveStream>, Status> {
        let observer = Observer { api: self.clone(), name: request.into_inner().name, watch: None, told: Revision(0) };
        let answers = unfold(Some(observer), async |observer| {
            let mut observer = observer?;
            match observer.next().await {
                Ok(answer) => Some((Ok(answer), Some(observer))),
                Err(error) => Some((Err(refusal(error)), None)),
            }
        });
        Ok(Response::new(answers.boxed()))
    }

    async fn resign(&self, request: Request<pb::ResignRequest>) -> Result<Response<pb::ResignResponse>, Status> {
        let leader = request.into_inner().leader.ok_or_else(|| Status::unknown(MISSING))?;
        let compare = vec![created(&leader.key, Revision(leader.rev))];
        let success = vec![Op::DeleteRange(DeleteRangeRequest::key(leader.key))];
        let answer = self.store.txn(TxnRequest { compare, success, failure: Vec::new() }).await.map_err(refusal)?;
        Ok(Response::new(pb::ResignResponse { header: self.header(answer.revision) }))
    }
}

impl EtcdApi {
    /// Changes the value of a candidate.
    async fn say(&self, leader: &pb::LeaderKey, value: Bytes) -> Result<Revision, Status> {
        let put = PutRequest { lease: LeaseId(leader.lease), ..PutRequest::new(leader.key.clone(), value) };
        let compare = vec![created(&leader.key, Revision(leader.rev))];
        let request = TxnRequest { compare, success: vec![Op::Put(put)], failure: Vec::new() };
        let answer = self.store.txn(request).await.map_err(refusal)?;
        if answer.succeeded { Ok(answer.revision) } else { Err(Status::unknown("election: not leader")) }
    }

    /// The oldest key under a name: its owner leads.
    async fn first(&self, name: &[u8]) -> Result<(Option<KeyValue>, Revision), Error> {
        let request = RangeRequest {
            sort_order: SortOrder::Ascend,
            sort_target: SortTarget::Create,
            limit: 1,
            ..RangeRequest::prefix(prefix(name))
        };
        let found = self.store.range(request).await?;
        Ok((found.kvs.into_iter().next(), found.revision))
    }
}

/// The state of a stream that observes an election.
struct Observer {
    api: EtcdApi,
    name: Bytes,
    watch: Option<Watch>,
    /// The revision of the value that was sent last.
    told: Revision,
}

impl Observer {
    async fn next(&mut self) -> Result<pb::LeaderResponse, Error> {
        loop {
            let (kv, revision) = self.api.first(&self.name).await?;
            if let Some(kv) = kv.filter(|kv| kv.mod_revision != self.told) {
                self.told = kv.mod_revision;
                return Ok(pb::LeaderResponse { header: self.api.header(revision), kv: Some(kv.into()) });
            }
            self.changed(revision).await?;
        }
    }

    /// Waits until something has changed under the name since a revision.
    async fn changed(&mut self, since: Revision) -> Result<(), Error> {
        let watch = match &mut self.watch {
            Some(watch) => watch,
            None => {
                let request = WatchRequest::prefix(prefix(&self.name)).from(since.next());
                self.watch.insert(self.api.store.watch(request).await?)
            }
        };
        loop {
            match watch.next().await {
                Some(Ok(WatchItem::Events { events, .. })) => {
                    if events.iter().any(|event| event.kv.mod_revision > since) {
                        return Ok(());
                    }
                }
                Some(Ok(WatchItem::Progress { .. })) => {}
                Some(Err(Error::Compacted { .. })) | None => {
                    self.watch = None;
                    return Ok(());
                }
                Some(Err(error)) => return Err(error),
            }
        }
    }
}

//! Leases of a store elsewhere.

use super::{
    endpoints::{Endpoints, Kind, Way},
    revision,
};
use crate::{
    Error, LeaseGrantRequest, LeaseGrantResponse, LeaseId, LeaseRevokeResponse, LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse, LeasesResponse, Result,
    proto::{
        RequestInfo,
        etcdserverpb::{self as pb, lease_client::LeaseClient},
    },
};

fn client(channel: Way) -> LeaseClient<Way> {
    LeaseClient::new(channel).max_decoding_message_size(super::RESPONSE_BYTES_MAX)
}

fn about(lease: LeaseId) -> RequestInfo {
    RequestInfo { lease, ..RequestInfo::default() }
}

pub(super) async fn grant(endpoints: &Endpoints, request: LeaseGrantRequest) -> Result<LeaseGrantResponse> {
    let asked = RequestInfo { ttl: request.ttl, ..about(request.id) };
    let request = pb::LeaseGrantRequest { ttl: request.ttl, id: request.id.0 };
    let call = |channel| async move { client(channel).lease_grant(request).await };
    let granted = endpoints.call(Kind::Write, asked, call).await?;
    Ok(LeaseGrantResponse { revision: revision(granted.header), id: LeaseId(granted.id), ttl: granted.ttl })
}

pub(super) async fn revoke(endpoints: &Endpoints, id: LeaseId) -> Result<LeaseRevokeResponse> {
    let request = pb::LeaseRevokeRequest { id: id.0 };
    let call = |channel| async move { client(channel).lease_revoke(request).await };
    let revoked = endpoints.call(Kind::Write, about(id), call).await?;
    Ok(LeaseRevokeResponse { revision: revision(revoked.header) })
}

pub(super) async fn time_to_live(
    endpoints: &Endpoints,
    request: LeaseTimeToLiveRequest,
) -> Result<LeaseTimeToLiveResponse> {
    let id = request.id;
    let request = pb::LeaseTimeToLiveRequest { id: id.0, keys: request.keys };
    let call = |channel| async move { client(channel).lease_time_to_live(request).await };
    let mut lease = endpoints.call(Kind::Read, about(id), call).await?;
    // etcd answers -1 for a lease that is not there.
    if lease.ttl < 0 {
        return Err(Error::LeaseNotFound(id));
    }
    lease.keys.sort();
    Ok(LeaseTimeToLiveResponse {
        revision: revision(lease.header),
        id,
        ttl: lease.ttl,
        granted_ttl: lease.granted_ttl,
        keys: lease.keys,
    })
}

pub(super) async fn all(endpoints: &Endpoints) -> Result<LeasesResponse> {
    let call = |channel| async move { client(channel).lease_leases(pb::LeaseLeasesRequest {}).await };
    let leases = endpoints.call(Kind::Read, RequestInfo::default(), call).await?;
    let mut ids: Vec<LeaseId> = leases.leases.into_iter().map(|lease| LeaseId(lease.id)).collect();
    ids.sort();
    Ok(LeasesResponse { revision: revision(leases.header), leases: ids })
}

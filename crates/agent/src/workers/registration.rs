//! Gives a worker that connects its lease, its name and its records.

use super::Workers;
use crate::claim::{Holder, NameTaken};
use crate::uplink::wire::{CallError, Hello};
use regrow_api::access::{Certificate, CertificateKind};
use regrow_control::workers;
use regrow_model::Revision;
use regrow_model::key::AGENTS;
use regrow_node::clock::now;
use regrow_store::{Error, LeaseGrantRequest, LeaseId, RangeRequest};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

/// Most bytes of a worker's record, which other workers may get.
const RECORD_BYTES_MAX: usize = 16 << 10;

pub(super) struct WorkerLease {
    pub(super) id: LeaseId,
    pub(super) seconds: i64,
}

impl Workers {
    /// Returns the worker's lease, and the revision of its session. The view has that revision.
    pub(super) async fn register(
        &self,
        hello: &Hello,
        certificate: Option<&Certificate>,
    ) -> Result<(WorkerLease, Revision), CallError> {
        let listener = self.check(hello, certificate).map_err(CallError::Denied)?;
        self.agent.check_store().map_err(CallError::unavailable)?;
        let _place = self.registrations.acquire().await;
        let (store, key) = (&*self.agent.store, format!("{AGENTS}{}", hello.node));
        let claims = store.range(RangeRequest::key(key.clone())).await.map_err(CallError::unavailable)?;
        self.reach(Revision(claims.revision.0)).await?;

        let (worker, record, is_first) = (hello.node.clone(), hello.record.clone(), hello.is_first);
        let admit = self.agent.inspect(move |it| {
            let transaction = workers::admit(it.view(), it.node(), (&worker, record), listener, is_first, now())?;
            Ok((transaction, workers::lease(it.view())))
        });
        let admitted: Result<_, workers::AdmissionError> = admit.await.map_err(CallError::unavailable)?;
        let (transaction, length) = admitted.map_err(|refusal| CallError::Denied(refusal.to_string()))?;

        let holder = Holder { node: hello.node.to_string(), agent: hello.agent.clone(), lock: hello.lock.clone() };
        let lease = match claims.kvs.first() {
            Some(claim) if holder.succeeds(&claim.value) => {
                store.lease_keep_alive(claim.lease).await.map(|it| Some(WorkerLease { id: it.id, seconds: it.ttl }))
            }
            Some(_) => Ok(None),
            None => self.claim(&holder, &key, length).await,
        };
        let taken = || CallError::Denied(NameTaken(hello.node.clone()).to_string());
        let lease = lease.map_err(CallError::unavailable)?.ok_or_else(taken)?;
        self.commit(transaction, lease.id).await.map(|revision| (lease, revision))
    }

    /// Takes a name under a new lease; `None`: another agent was faster.
    async fn claim(&self, holder: &Holder, key: &str, length: Duration) -> Result<Option<WorkerLease>, Error> {
        let store = &*self.agent.store;
        let lease =
            store.lease_grant(LeaseGrantRequest { id: LeaseId::NONE, ttl: length.as_secs().cast_signed() }).await?;
        Ok(holder.take(store, lease.id, key, false).await?.map(|_| WorkerLease { id: lease.id, seconds: lease.ttl }))
    }

    /// Refuses a name or an address that the certificate is not for. Returns the worker's HTTP listener; port 0: it has none.
    fn check(
        &self,
        Hello { node, record, agent, lock, .. }: &Hello,
        certificate: Option<&Certificate>,
    ) -> Result<SocketAddr, String> {
        if serde_json::to_vec(&(record, agent, lock)).is_ok_and(|json| json.len() > RECORD_BYTES_MAX) {
            return Err(format!("the record of a worker has at most {RECORD_BYTES_MAX} bytes"));
        }
        let address: IpAddr = record.address.parse().map_err(|_| "its address is no IP address")?;
        let has_keys = self.guard.asks_for_credentials();
        let scheme = if has_keys { "https://" } else { "http://" };
        let listener = match &record.http {
            Some(url) => url.strip_prefix(scheme).and_then(|it| it.parse().ok()),
            None => Some(SocketAddr::new(address, 0)),
        };
        let listener = listener.ok_or_else(|| format!("its HTTP API is not at {scheme}IP:PORT"))?;
        match certificate {
            _ if !has_keys => Ok(listener),
            Some(Certificate { subject, kind: CertificateKind::Worker { addresses }, .. }) => {
                if subject != node.as_str() {
                    return Err(format!(
                        "its certificate is for {subject}, not for {node}: start it with --node {subject}"
                    ));
                }
                match [address, listener.ip()].into_iter().find(|ip| !addresses.contains(ip)) {
                    Some(other) => {
                        Err(format!("its certificate is not for the address {other}: correct --address or --http"))
                    }
                    None => Ok(listener),
                }
            }
            _ => Err("it has no certificate of a worker: join with `regrow node token --worker`".to_owned()),
        }
    }
}

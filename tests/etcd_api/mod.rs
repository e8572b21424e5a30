//! etcd's API with unchanged clients: `etcdctl`, the JSON gateway, Python's packages, gRPC by reflection, and the discovery of
//! real etcd members. Injected faults are in [`trouble`].

mod discovery;
mod etcdctl2;
mod etcdctl3;
mod json;
mod python;
mod snapshot;
mod trouble;
mod v2;
mod v3;

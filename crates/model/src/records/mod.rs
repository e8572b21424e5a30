//! The table of objects and records. From a row follow the key in the store, its text, the record's type and the field
//! of [`View`] that holds it.
//!
//! Values are JSON, so that any etcd client can read them. A change of a key or of a field's meaning needs a
//! [`crate::migration`].
//!
//! A new section of the spec is a row in each of the two tables.

#[macro_use]
mod table;
mod events;
mod indexes;
#[cfg(test)]
mod tests;
mod unknown;

pub use events::Events;
pub use indexes::{Endpoints, HasNode, InstanceTable};
pub use unknown::Unknown;

use crate::app::WantedApp;
use crate::app::{AppState, ArchivedCommit, Checkout, Owners, Release};
use crate::backup::{BackupCatalog, BackupStop, ClusterBackups, RecoveryKey, Restore};
use crate::condition::Condition;
use crate::database::DatabaseRecord;
use crate::key::{BadRecord, Keep, KeyPart, ROOT};
use crate::machines::{MachineGroupState, Notice};
use crate::pool::PoolState;
use crate::proxy::{Certificate, DnsName, ProxyKeys, ProxyState};
use crate::registry::{Id, PreparedQuery, RegisteredNode, Registration, Registrations};
use crate::secret::{Keyring, NodeKeys, StoredSecret};
use crate::tunnel::{Tunnel, TunnelState};
use crate::view::{Entry, Local, TableVersion, UserKey};
use crate::worker::{Session, WorkerSettings};
use crate::{Digest, Domain, Event, EventId, InstanceId, Name, Revision, desired, observed};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

objects! {
    /// The cluster as a whole: its spec, pause, halt.
    Cluster = "cluster",
    /// A machine that runs an agent.
    Node = "node",
    /// A name with healthy endpoints.
    Service = "service",
    /// Instances kept at a size.
    Group = "group",
    /// One of a group's instances.
    Instance = "instance",
    /// A set of files rendered from the view.
    Template = "template",
    /// A thing to execute.
    Job = "job",
    /// A job at times.
    Schedule = "schedule",
    /// An image of containers on the nodes, by the first 12 digits of its digest.
    Image = "image",
    /// A branch whose commits are applied.
    Deploy = "deploy",
    /// A sealed value.
    Secret = "secret",
    /// Addresses that have one holder each.
    Pool = "pool",
    /// The results of builds on a node.
    Cache = "cache",
    /// Leads from a domain or a port to a service.
    Route = "route",
}

records! {
    /// The cluster's own record; none before the first spec was applied.
    Cluster = "desired/cluster", Box<desired::Cluster>, cluster: Option<Entry<desired::Cluster>>;
    /// The governor's pause.
    Pause = "desired/pause", desired::Pause, pause: Option<Entry<desired::Pause>>;
    /// The request that everything stops.
    Halt = "desired/halt", desired::Halt, halt: Option<Entry<desired::Halt>>;
    /// The number of the store's format. See [`crate::format`].
    Format = "format", u32, format: Option<Entry<u32>>;
    /// The private network, if it is on by default.
    DefaultNetwork = "desired/network", crate::tunnel::DefaultNetwork,
        default_network: Option<Entry<crate::tunnel::DefaultNetwork>>;
    /// A service as the spec has it.
    DesiredService(name: Name) = "desired/service", desired::Service,
        services: BTreeMap<Name, Entry<desired::Service>>;
    /// A group as the spec has it.
    DesiredGroup(name: Name) = "desired/group", Box<desired::Group>,
        groups: BTreeMap<Name, Entry<desired::Group>>;
    /// A group of machines as the spec has it.
    DesiredMachines(name: Name) = "desired/machines", Box<desired::MachineGroup>,
        machine_groups: BTreeMap<Name, Entry<desired::MachineGroup>>;
    /// A template as the spec has it.
    DesiredTemplate(name: Name) = "desired/template", Box<desired::Template>,
        templates: BTreeMap<Name, Entry<desired::Template>>;
    /// A route as the spec has it.
    DesiredRoute(name: Name) = "desired/route", Box<desired::Route>, routes: BTreeMap<Name, Entry<desired::Route>>;
    /// A job as the spec has it.
    DesiredJob(name: Name) = "desired/job", Box<desired::Job>,
        jobs: BTreeMap<Name, Entry<desired::Job>>;
    /// A schedule as the spec has it.
    DesiredSchedule(name: Name) = "desired/schedule", Box<desired::Schedule>,
        schedules: BTreeMap<Name, Entry<desired::Schedule>>;
    /// An app with its source. The keys of apps have the word `deploy`, which agents of the previous release read during an upgrade.
    DesiredApp(name: Name) = "desired/deploy", Box<WantedApp>,
        apps: BTreeMap<Name, Entry<WantedApp>>;
    /// What a node is asked for.
    DesiredNode(name: Name) = "desired/node", desired::Node,
        node_goals: BTreeMap<Name, Entry<desired::Node>>;
    /// The settings of a worker.
    DesiredWorker(name: Name) = "desired/worker", WorkerSettings, workers: BTreeMap<Name, Entry<WorkerSettings>>;
    /// The members of the store that Regrow runs.
    StoreMembers = "desired/store-members", desired::StoreMembers, store_members: Option<Entry<desired::StoreMembers>>;
    /// An instance as a planner has assigned it.
    Assignment(instance: InstanceId) = "desired/instance", Box<desired::Assignment>,
        assignments: InstanceTable<desired::Assignment>;
    /// A node.
    Node(name: Name) = "observed/node", Box<observed::Node>,
        nodes: BTreeMap<Name, Entry<observed::Node>>;
    /// The connection of a worker.
    Session(node: Name) = "observed/session", Session, sessions: BTreeMap<Name, Entry<Session>>;
    /// The problems of a node.
    Condition(node: Name) = "observed/condition", Condition, conditions: BTreeMap<Name, Entry<Condition>>;
    /// The member of the store on a node.
    StoreMember(node: Name) = "observed/store-member", observed::StoreMember,
        store_member_status: BTreeMap<Name, Entry<observed::StoreMember>>;
    /// A member of gossip.
    Member(name: Name) = "observed/member", Box<observed::Member>,
        members: BTreeMap<Name, Entry<observed::Member>>;
    /// A service's index, written with every change of one of its endpoints.
    Service(name: Name) = "observed/service", observed::Service,
        service_index: BTreeMap<Name, Entry<observed::Service>>;
    /// An endpoint, by service and instance.
    Endpoint(service: Name, instance: InstanceId) = "observed/endpoint", Box<observed::Endpoint>,
        endpoints: Endpoints;
    /// A group as observed.
    Group(name: Name) = "observed/group", Box<observed::Group>,
        group_status: BTreeMap<Name, Entry<observed::Group>>;
    /// The machines of a group.
    Machines(name: Name) = "observed/machines", Box<MachineGroupState>,
        machine_states: BTreeMap<Name, Entry<MachineGroupState>>;
    /// What EC2 has announced to the spot instance of a node.
    Notice(node: Name) = "observed/notice", Notice, notices: BTreeMap<Name, Entry<Notice>>;
    /// Who holds the addresses of a pool.
    Pool(name: Name) = "observed/pool", Box<PoolState>, pools: BTreeMap<Name, Entry<PoolState>>;
    /// An instance as observed.
    Instance(instance: InstanceId) = "observed/instance", Box<observed::Instance>,
        instances: InstanceTable<observed::Instance>;
    /// Where an instance's data is.
    Data(instance: InstanceId) = "observed/data", observed::Data, data: BTreeMap<InstanceId, Entry<observed::Data>>;
    /// A database of an app.
    Database(name: Name) = "observed/database", Box<DatabaseRecord>, databases: BTreeMap<Name, Entry<DatabaseRecord>>;
    /// A template as observed, by template and node.
    Template(name: Name, node: Name) = "observed/template", Box<observed::Template>,
        template_status: BTreeMap<(Name, Name), Entry<observed::Template>>;
    /// The store's backups on a node.
    Backup(node: Name) = "observed/backup", observed::Backup, backups: BTreeMap<Name, Entry<observed::Backup>>;
    /// The backups of an instance's data.
    DataBackup(instance: InstanceId) = "observed/data-backup", BackupCatalog,
        data_backups: BTreeMap<InstanceId, Entry<BackupCatalog>>;
    /// The backups of the store, the keys and the releases.
    ClusterBackups = "observed/cluster-backup", ClusterBackups, cluster_backups: Option<Entry<ClusterBackups>>;
    /// The instances that are stopped for the backup of an instance's data.
    BackupStop(instance: InstanceId) = "desired/backup-stop", BackupStop,
        backup_stops: BTreeMap<InstanceId, Entry<BackupStop>>;
    /// The last restore of an app or a group.
    Restore(name: Name) = "desired/restore", Box<Restore>, restores: BTreeMap<Name, Entry<Restore>>;
    /// The password of the backups of data; none before it is first needed.
    RecoveryKey = "backups/key", RecoveryKey, recovery_key: Option<Entry<RecoveryKey>>;
    /// Images of containers on a node.
    Images(node: Name) = "observed/images", observed::Images, images: BTreeMap<Name, Entry<observed::Images>>;
    /// The history of an app, and how far it is.
    App(name: Name) = "observed/deploy", Box<AppState>, app_states: BTreeMap<Name, Entry<AppState>>;
    /// An older commit, by deploy and the digest of its id.
    Commit(deploy: Name, id: Digest) = "observed/commit", Box<ArchivedCommit>,
        archived_commits: BTreeMap<Name, BTreeMap<Digest, Entry<ArchivedCommit>>>;
    /// The objects of a commit, by deploy and id.
    Release(deploy: Name, id: Digest) = "observed/release", Box<Release>,
        releases: BTreeMap<Name, BTreeMap<Digest, Entry<Release>>>;
    /// The files of a deploy on a node, by deploy and node.
    Checkout(deploy: Name, node: Name) = "observed/checkout", Checkout,
        checkouts: BTreeMap<Name, BTreeMap<Name, Entry<Checkout>>>;
    /// The proxy on a node.
    Proxy(node: Name) = "observed/proxy", ProxyState, proxies: BTreeMap<Name, Entry<ProxyState>>;
    /// A node's place in the private network.
    DesiredTunnel(node: Name) = "desired/tunnel", Tunnel, tunnels: BTreeMap<Name, Entry<Tunnel>>;
    /// A node's report on its tunnel.
    Tunnel(node: Name) = "observed/tunnel", TunnelState, tunnel_states: BTreeMap<Name, Entry<TunnelState>>;
    /// The certificate of a domain.
    Certificate(domain: Domain) = "proxy/certificate", Box<Certificate>,
        certificates: BTreeMap<Domain, Entry<Certificate>>;
    /// The addresses of a domain in DNS.
    DnsName(domain: Domain) = "proxy/dns", Box<DnsName>, dns_names: BTreeMap<Domain, Entry<DnsName>>;
    /// The keys with which certificates are obtained.
    ProxyKeys = "proxy/keys", ProxyKeys, proxy_keys: Option<Entry<ProxyKeys>>;
    /// A group's recent changes, which count against its budget.
    Governor(group: Name) = "observed/governor", observed::Governor,
        governor: BTreeMap<Name, Entry<observed::Governor>>;
    /// A registered endpoint, by node and id.
    Registration(node: Id, id: Id) = "registry/service", Box<Registration>, registrations: Registrations;
    /// What is registered for a whole node.
    RegisteredNode(node: Id) = "registry/node", Box<RegisteredNode>,
        registered_nodes: BTreeMap<Id, Entry<RegisteredNode>>;
    /// A prepared query.
    Query(id: Id) = "registry/query", Box<PreparedQuery>, queries: BTreeMap<Id, Entry<PreparedQuery>>;
    /// The data keys of secrets; none before the first one is set.
    Keyring = "secrets/keyring", Keyring, keyring: Option<Entry<Keyring>>;
    /// A secret.
    Secret(name: Name) = "secrets/value", StoredSecret, secrets: BTreeMap<Name, Entry<StoredSecret>>;
    /// The master keys of a node.
    NodeKeys(node: Name) = "secrets/node", NodeKeys, node_keys: BTreeMap<Name, Entry<NodeKeys>>;
    /// An event.
    Event(id: EventId) = "events", Box<Event>, events: Events;
}

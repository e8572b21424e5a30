//! Connects the reconciler with the store, the world, the listeners and the clock.
//!
//! Listeners are bound first and served last, so that an agent fails before it has started anything.

mod access;
mod agent;
mod backups;
mod beside_loop;
mod chat;
pub mod config;
mod dashboard;
mod data_slots;
mod deploy;
mod docker;
mod doctor;
mod driver;
mod events;
mod folder;
mod follower;
pub(crate) mod gossip;
pub(crate) mod handlers;
mod hangup;
pub mod jobs;
mod json_key;
mod leader_task;
mod leadership;
mod listeners;
mod listing;
mod log_archive;
pub mod logging;
mod logs;
mod lookups;
mod machines;
mod metrics;
mod node_address;
mod notify;
mod other_agents;
mod other_store;
mod peers;
mod pools;
mod quota;
mod record_store;
pub mod registry;
mod revocation;
mod scripts;
mod secrets;
mod service_manager;
mod staged_commits;
mod store_contact;
mod store_location;
mod store_members;
pub mod task;
mod tidy;
mod tls_reload;
mod usage;

pub use agent::Handle;
pub use folder::is_in_use;
use regrow_node::clock::now;
pub(crate) use service_manager::NOTIFY_SOCKET;
pub use service_manager::is_there as has_service_manager;
pub use store_location::SOCKET as STORE_SOCKET;
pub use store_location::record_cluster_id;

use access::{Access, Journal};

use crate::config::Settings;
use driver::{Driver, INBOX, Message, SEEN};
use leadership::{Leadership, LeadershipError};
use record_store::{Lease, RecordStore};
use registry::RegistryApi;
use regrow_api::membership::Membership;
use regrow_client::exit::{Code, Failure};
use regrow_control::reconcile::{Input, Reconciler};
use regrow_model::observed::Node;
use regrow_node::run::Runs;
use regrow_node::{ShimCommand, World};
use regrow_store::Store;
use service_manager::State;
use staged_commits::StagedCommits;
use std::sync::Arc;
use std::time::Duration;
use store_contact::StoreContact;
use task::{TaskSet, spawn};
use tls_reload::TlsReloader;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

/// Regrow's own program, also when its file was replaced by an upgrade meanwhile (proc(5)).
const OWN_PROGRAM: &str = "/proc/self/exe";

/// Operations of one of our own transactions: a spec is applied whole, and it may have
/// [`regrow_model::limits::OBJECTS_MAX`] objects of each kind. Clients of the etcd API have etcd's limit.
const TXN_OPS_MAX: usize = 8 * regrow_model::limits::OBJECTS_MAX;

/// How often an agent that starts asks for a store that is not there.
const STORE_PAUSE: Duration = Duration::from_secs(1);

/// How often an agent asks for a name that is taken: for longer than the claim of one that has failed lasts.
const CLAIM_LOOKS: u32 = 15;

/// How long a node that leaves tries to tell the others: somewhat more than the gossip machine itself takes.
const LEAVE_MAX: Duration = Duration::from_secs(8);

/// Everything of one agent, started.
pub struct Runtime {
    handle: Handle,
    inbox: mpsc::Sender<Message>,
    driver: JoinHandle<Ending>,
    listeners: listeners::Listeners,
    store: Arc<dyn Store>,
    journal: Journal,
    lease: Lease,
    gossip_handle: Option<gossip::GossipHandle>,
    /// What looks after the keys; ends with it.
    keepers: TaskSet,
    workers: jobs::Workers,
    logs: log_archive::LogArchive,
    drain: Duration,
    place: (regrow_model::Name, Node),
    is_alone: bool,
    has_keys: bool,
    store_member: store_members::MemberProcess,
}

/// How an agent ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// Everything was stopped, in order.
    Halted,
    /// The node has left the cluster: its instances have moved to other nodes, or stopped.
    Removed,
    /// Instances go on.
    Left,
}

impl Runtime {
    /// Starts an agent: opens its data folder, finds what still runs, binds its listeners.
    pub async fn start(mut settings: Settings) -> Result<Runtime, Failure> {
        logging::start(settings.node.clone());
        regrow_node::raise_open_files();
        let data = folder::open(&settings.data)?;
        folder::wait_for_previous(&data).await;
        let keychain = secrets::Keychain::new(settings.master_key.clone());
        let (switch, hosted) =
            store_location::find(&data, &mut settings.store, &settings.access, settings.quota, &keychain).await?;
        let timed_store = Arc::new(metrics::TimedStore::new(switch.clone()));
        let store: Arc<dyn Store> = timed_store.clone();
        let folder = folder::claim(&data)?;
        // Before the store is asked for anything: it may be this member that is missing.
        let store_member = store_members::MemberProcess::open(&data, settings.quota).await?;
        let (address, why) = node_address::choose(&settings).await?;
        if let Some(why) = why {
            tracing::info!("instances of this node listen at {address}, because {why}; --address IP sets another");
        }
        let (seen_sender, seen) = mpsc::channel(SEEN);
        regrow_node::allocator::keep_little();
        let shim = ShimCommand { program: OWN_PROGRAM.into(), arguments: vec!["shim".into()] };
        let world = World::open(&data, shim, keychain.reader(), seen_sender).map_err(Failure::failed)?;
        let prepared = settings.gossip.clone().map(|gossip| gossip::prepare(gossip, address)).transpose()?;
        let gossip_at = prepared.as_ref().map(gossip::Prepared::address);
        let has_keys = settings.keys.is_some();
        let tls_reloader = settings.keys.clone().map(TlsReloader::open).transpose()?;
        let keys = tls_reloader.as_ref().map(TlsReloader::keys);
        let listeners = listeners::Listeners::bind(&data, &settings, address, keys, gossip_at).await?;
        let (address, version) = (address.to_string(), env!("CARGO_PKG_VERSION").to_owned());
        let tags = settings.gossip.as_ref().map(gossip::GossipSettings::tags).unwrap_or_default();
        let listeners::Urls { http, etcd } = listeners.urls.clone();
        let (hosts_store, host_keys) = (switch.is_hosted(), regrow_node::inventory::host_keys());
        let features = regrow_model::feature::Feature::known();
        let record =
            Node { address, version, features, since: now(), away: false, tags, http, hosts_store, etcd, host_keys };
        let environment = std::env::vars_os()
            .filter(|(name, _)| name != NOTIFY_SOCKET)
            .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
            .collect();
        let gossip_handle = prepared.map(|prepared| prepared.start(settings.node.as_str(), &data)).transpose()?;
        let mut keepers = TaskSet::new();
        keepers.spawn(store_members::keep_space(store_member.clone(), settings.access.clone()));
        if let (Some(tls_reloader), Some(folder)) = (tls_reloader, settings.keys.clone()) {
            keepers.spawn(tls_reloader.run(gossip_handle.clone()));
            keepers.spawn(revocation::run(folder, store.clone()));
        }
        let lease = Lease::default();
        let node = settings.node.clone();
        let mut leadership = Leadership::new(store.clone(), node.clone(), &folder, record.clone(), lease.clone());
        let (moved, led) = (switch.changes(), switch.clone());
        let lead = tokio::select! {
            lead = take_place(&mut leadership, &listeners) => lead?,
            never = listeners.serve_dns_early(&node) => match never {},
        };
        let data_slots = world.data_slots().unwrap_or_else(|error| {
            tracing::warn!("cannot read which instances have their data on this node: {error}");
            Default::default()
        });
        let mut reconciler = Reconciler::new(node.clone(), record.clone(), environment).with_data(data_slots.clone());
        let record_store = RecordStore::new(store.clone(), lease.clone(), &node, switch.clone());
        record_store.recover().await.map_err(unavailable)?;
        // Before the loop looks at it: an agent that starts is to run things again.
        record_store.end_halt().await.map_err(unavailable)?;
        record_store.end_leave(&node).await.map_err(unavailable)?;
        let (own, elsewhere) = (listeners.identity.cluster(), settings.store.as_ref());
        let cluster_id = store_location::cluster_id(&*store, elsewhere, &settings.access, own).await?;
        let (changes, revision, watch) = record_store.load().await.map_err(unavailable)?;
        let mut overlay = StagedCommits::default();
        let changes = overlay.read(changes);
        let known = changes.iter().map(|change| change.key.clone()).collect();
        reconciler.input(Input::Changed { changes, revision }, now());
        reconciler.input(Input::Led(lead), now());
        keychain.follow(reconciler.view());
        let found = world.adopt().await.map_err(Failure::failed)?;
        let is_alone = settings.store.is_none() && found.iter().all(|found| found.handle.is_none());
        let loaded = driver::kept_sets(&world, reconciler.view());
        let written = driver::placed_sets(&world, reconciler.view());
        reconciler.input(Input::Adopted { found, loaded, written }, now());
        let (inbox, messages) = mpsc::channel(INBOX);
        let store_contact = StoreContact::new();
        let secrets = jobs::Secrets::of_agent(store.clone(), keychain);
        let handle = Handle::new(
            inbox.clone(),
            record_store.clone(),
            world.clone(),
            other_agents::OtherAgents::new(data.clone()),
            secrets.clone(),
            gossip_handle.as_ref().map(gossip::GossipHandle::history),
            store_contact.clone(),
        );
        let deploys = deploy::start(handle.clone(), store.clone(), &data, &mut keepers);
        keepers.spawn(tidy::run(handle.clone(), world.clone()));
        let member_supervisor = store_members::MemberSupervisor {
            node: node.clone(),
            agent: handle.clone(),
            switch: led.clone(),
            lease: lease.clone(),
            access: settings.access.clone(),
            process: store_member.clone(),
        };
        keepers.spawn(member_supervisor.run());
        keepers.spawn(backups::run(handle.clone(), store.clone(), inbox.clone()));
        let driver = Driver::new(
            reconciler,
            record_store.clone(),
            world.clone(),
            secrets.clone(),
            inbox.clone(),
            messages,
            known,
        );
        driver.follow(overlay, watch, seen, moved);
        let members = driver.etcd_members();
        let (published, files) = (driver.publisher.subscribe(), settings.registry.folder.clone());
        let services =
            RegistryApi::new(handle.clone(), published, store.clone(), files, (&node).into(), store_contact.clone());
        spawn(leadership.keep(inbox.clone(), led, store_contact.clone()));
        keepers.spawn(lookups::run(handle.clone(), inbox.clone()));
        keepers.spawn(secrets::follow_keyring(handle.clone(), hosted.clone()));
        hosted.open_socket(&settings.node, &mut keepers)?;
        if let Some(gossip_handle) = &gossip_handle {
            spawn(peers::follow(gossip_handle.clone(), settings.member_prefix.clone(), inbox.clone()));
            spawn(peers::meet(gossip_handle.clone(), handle.clone()));
            keepers.spawn(other_store::run(handle.clone()));
            if let Some(under) = settings.member_prefix.clone() {
                keepers.spawn(listing::run(gossip_handle.clone(), handle.clone(), store.clone(), under));
            }
        }
        let driver = spawn(async move {
            let _folder = folder;
            driver.run(data_slots).await
        });
        let membership = gossip_handle.clone().map(|gossip_handle| Arc::new(gossip_handle) as Arc<dyn Membership>);
        let datacenter = settings.registry.dns.datacenter.clone();
        let consul = registry::start(&services, world, membership.as_deref(), datacenter, &mut keepers);
        let journal = Journal::new(&data);
        let access = Access::open(&data, &settings, store.clone(), &journal, handle.clone(), secrets.clone()).await?;
        spawn(journal.clone().run());
        let queue = jobs::open(&settings.jobs.place, store.clone(), switch.changes());
        let queue = queue.await.map_err(|error| Failure::failed(format!("cannot open the queue of runs: {error}")))?;
        handle.knows_runs(queue.clone());
        keepers.spawn(handle.samples().clone().record(handle.clone(), queue.clone()));
        let doctor =
            doctor::DoctorApi::new(handle.clone(), gossip_handle.clone(), &data, &settings, listeners.has_dns());
        let clock_offset = doctor.monitor_clock(&mut keepers);
        let drain = settings.jobs.drain;
        let logs = log_archive::LogArchive::start(&handle, &node, &store, &data, &mut keepers)?;
        let worker = work(&data, &node, settings.jobs, secrets.clone(), logs.clone()).await?;
        spawn(jobs::follow_hooks(handle.clone(), queue.clone(), inbox.clone()));
        let workers = jobs::Workers::start(&queue, Arc::new(handle.clone()), worker);
        let exporter = metrics::Exporter::new(
            handle.clone(),
            store_contact,
            timed_store,
            queue.clone(),
            clock_offset,
            logs.clone(),
        );
        let notifier = notify::start(&handle, &store, &queue, &data, &mut keepers);
        let jobs_api = Arc::new(jobs::JobsApi::new(handle.clone(), queue, secrets));
        machines::start(&handle, jobs_api.clone(), &mut keepers);
        keepers.spawn(pools::run(handle.clone()));
        services.until_listed().await;
        let cache = regrow_cache::Cache::new(data.join("cache"));
        cache.remove_uploads();
        let backends = regrow_api::Backends {
            agent: Arc::new(handle.clone()),
            membership,
            registry: access.registry,
            services,
            consul,
            dashboard: Arc::new(dashboard::DashboardApi::new(handle.clone(), jobs_api.clone(), record_store)),
            logins: access.logins,
            logs: Arc::new(logs.clone()),
            scripts: Arc::new(handle.clone()),
            chat: chat::start(&handle, &store, &jobs_api, access.guard.audit(), &notifier.pacer, &mut keepers),
            notifications: notifier,
            secrets: Arc::new(secrets::SecretsApi(handle.clone())),
            jobs: jobs_api,
            deploys,
            docker: Arc::new(handle.docker()),
            cache,
            doctor: Arc::new(doctor),
            metrics: Arc::new(exporter),
        };
        let listeners = listeners.among(cluster_id, members).serve(backends, Arc::new(switch), access.guard);
        let place = (node, record);
        let runtime = Runtime {
            handle,
            inbox,
            driver,
            listeners,
            store,
            journal,
            lease,
            gossip_handle,
            keepers,
            workers,
            logs,
            drain,
            place,
            is_alone,
            has_keys,
            store_member,
        };
        service_manager::notify(State::Serving);
        Ok(runtime)
    }

    /// It has a store of its own, and nothing still ran here when it started.
    pub fn is_alone(&self) -> bool {
        self.is_alone
    }

    /// The agent, for the APIs and for commands.
    pub fn agent(&self) -> Handle {
        self.handle.clone()
    }

    /// Runs until everything was halted, or until a signal. `halts`: the first signal stops everything in order and
    /// only the second leaves it; without it the first one leaves.
    pub async fn run(self, halts: bool) -> Result<Ending, Failure> {
        let listen =
            |kind| signal(kind).map_err(|error| Failure::failed(format!("cannot listen for signals: {error}")));
        let (mut interrupt, mut terminate) = (listen(SignalKind::interrupt())?, listen(SignalKind::terminate())?);
        let (mut driver, mut workers) = (self.driver, self.workers);
        let (mut asked, mut draining, mut worked) = (false, false, false);
        let mut interrupted = false;
        let mut ending = None;
        let mut hangup = std::pin::pin!(hangup::wait(self.has_keys));
        // What is stopped in order may want runs, so the worker goes on until it is; where everything is only left, the
        // worker ends first: what runs may ask for what the agent serves.
        while ending.is_none() || !worked {
            let mut signalled = false;
            tokio::select! {
                end = &mut driver, if ending.is_none() => {
                    ending = Some(end);
                    if !std::mem::replace(&mut draining, true) {
                        finish_runs(&workers, self.drain);
                    }
                    continue;
                }
                () = workers.ended(), if !worked => worked = true,
                _ = interrupt.recv() => (signalled, interrupted) = (true, true),
                _ = terminate.recv() => signalled = true,
                () = &mut hangup, if halts && !asked => signalled = true,
            }
            if signalled && halts && !std::mem::replace(&mut asked, true) {
                let others = self.handle.others().await;
                regrow_client::exit::say(match others {
                    0 => "Stopping all services in order. Press Ctrl-C again to exit and leave the rest running.",
                    _ => {
                        "Moving the services of this node to the other nodes. Press Ctrl-C again to exit and leave the \
                         rest running."
                    }
                });
                // A loop that takes no more messages is ending.
                let _ = self.inbox.send(if others == 0 { Message::halt() } else { Message::stop(&self.place.0) }).await;
            } else if signalled && !std::mem::replace(&mut draining, true) {
                finish_runs(&workers, self.drain);
            } else if signalled {
                workers.stop();
            }
            if worked && draining {
                let _ = self.inbox.send(Message::Leave).await;
            }
        }
        workers.close().await;
        let ending = ending.unwrap_or(Ok(Ending::Left));
        self.listeners.close();
        if matches!(ending, Ok(Ending::Halted | Ending::Removed)) {
            self.logs.flush().await;
        }
        drop(self.keepers);
        self.journal.close();
        let own_name = self.place.0.clone();
        match &ending {
            // Others would take what goes on here for dead.
            Ok(Ending::Left) if self.gossip_handle.is_some() => {
                let (node, record) = self.place;
                Leadership::rest(&*self.store, &self.lease, node, record).await;
            }
            _ => Leadership::end(&*self.store, &self.lease).await,
        }
        if let Some(gossip_handle) = &self.gossip_handle {
            // As Serf's agent: who types Ctrl-C takes the node out, a service manager's SIGTERM is mostly a restart.
            let leaves = interrupted || matches!(ending, Ok(Ending::Removed));
            if leaves && let Ok(Err(error)) = tokio::time::timeout(LEAVE_MAX, gossip_handle.leave()).await {
                tracing::warn!("cannot announce to the other members that this node leaves: {error}");
            }
            gossip_handle.stop().await;
        }
        if let Ok(ending) = &ending {
            self.store_member.end(ending.into(), &*self.store, &own_name).await;
        }
        ending.map_err(|error| Failure::failed(format!("the agent failed: {error}")))
    }
}

/// The agent ends: it takes no more runs of jobs, and those under way have `drain` to finish.
fn finish_runs(workers: &jobs::Workers, drain: Duration) {
    service_manager::notify(State::Stopping { drain });
    workers.drain();
    jobs::tell_drain(workers, drain);
}

/// The worker of an agent that has one: what runs of an earlier life have left behind is ended first.
async fn work(
    data: &std::path::Path,
    node: &regrow_model::Name,
    settings: jobs::JobSettings,
    secrets: jobs::Secrets,
    logs: log_archive::LogArchive,
) -> Result<Option<(regrow_queue::worker::Settings, Arc<jobs::JobRunner>)>, Failure> {
    let runs = Runs::open(data.join("runs"), OWN_PROGRAM.into()).map_err(Failure::failed)?;
    runs.clean().await;
    let jobs::JobSettings { room, labels, drain, .. } = settings;
    if room == 0 {
        return Ok(None);
    }
    let settings = regrow_queue::worker::Settings { node: node.clone(), labels, room, drain };
    Ok(Some((settings, Arc::new(jobs::JobRunner::new(runs, secrets, Some(logs))))))
}

/// Takes the agent's place, as soon as the store is there. `hosted`: nobody else reaches the store yet, so whoever has
/// the name there, as in one restored from a copy, can only have left it; its claim ends soon.
async fn take_place(
    leadership: &mut Leadership,
    listeners: &listeners::Listeners,
) -> Result<Option<regrow_model::Revision>, Failure> {
    let mut told = false;
    let mut claims = CLAIM_LOOKS;
    loop {
        match leadership.begin().await {
            Ok(lead) => return Ok(lead),
            Err(LeadershipError::Store(
                error @ (regrow_store::Error::Unavailable { .. } | regrow_store::Error::QuotaExceeded),
            )) => {
                if !told {
                    tracing::warn!("waiting for the store: {error}");
                    service_manager::notify(State::WaitingForStore { error: &error.to_string() });
                }
                told = true;
                let why = format!("the agent is starting, and waits for the store: {error}");
                listeners.refuse_for(STORE_PAUSE, why).await;
            }
            Err(LeadershipError::Store(error)) => return Err(unavailable(error)),
            Err(LeadershipError::NameTaken(name)) if claims > 0 => {
                if claims == CLAIM_LOOKS {
                    tracing::warn!("waiting until an earlier agent's lease on the name `{name}` expires");
                }
                claims -= 1;
                tokio::time::sleep(STORE_PAUSE).await;
            }
            Err(error @ LeadershipError::NameTaken(_)) => return Err(Failure::new(Code::Refused, error)),
        }
    }
}

fn unavailable(error: regrow_store::Error) -> Failure {
    let code = if error.is_retryable() { Code::Unreachable } else { Code::Failed };
    Failure::new(code, format!("cannot write this agent's records to the store: {error}"))
}

//! The start of an agent, in two steps: bind, then join.

use crate::access::{self, Journal};
use crate::agent::{Agent, Shared};
use crate::background::{Task, Tasks};
use crate::config::Settings;
use crate::data_slots::DataSlots;
use crate::driver::{self, Driver, SEEN};
use crate::gossip::{self, GossipHandle};
use crate::inbox::INBOX;
use crate::joining::{self, DirectStore, Joined};
use crate::leadership::Leadership;
use crate::listeners::{Listeners, Urls};
use crate::metrics::TimedStore;
use crate::other_agents::OtherAgents;
use crate::published::Publisher;
use crate::record_store::{Lease, RecordStore, WriteRoute};
use crate::renewal;
use crate::runtime::RunningParts;
use crate::secrets::{Keychain, Secrets};
use crate::service_manager::NOTIFY_SOCKET;
use crate::setup::Setup;
use crate::store_contact::StoreContact;
use crate::store_location;
use crate::store_members::{self, MemberProcess};
use crate::task::spawn;
use crate::tls_reload::TlsReloader;
use crate::uplink::{ControlNodes, Hello, LoopRecipient, Uplink};
use crate::{OWN_PROGRAM, folder, logging, node_address, queue, revocation};
use regrow_client::exit::Failure;
use regrow_control::reconcile::{Input, Reconciler};
use regrow_encryption::Key;
use regrow_model::Observation;
use regrow_model::observed::Node;
use regrow_node::clock::now;
use regrow_node::fence::Fence;
use regrow_node::{LocalNode, ShimCommand};
use regrow_store::Store;
use std::sync::Arc;
use tokio::sync::{Mutex, mpsc};

/// An agent that has its data folder and its listeners, and has started nothing.
pub struct ListeningAgent {
    /// Its listeners.
    pub listeners: Listeners,
    /// With the absolute path of the data folder, and the store where it is now.
    pub settings: Settings,
    folder: folder::Folder,
    keychain: Keychain,
    direct: Option<DirectStore>,
    route: WriteRoute,
    store: Arc<TimedStore>,
    data_slots: DataSlots,
    world: LocalNode,
    fence: Fence,
    seen: mpsc::Receiver<Observation>,
    record: Node,
    gossip: Option<GossipHandle>,
    publisher: Publisher,
    tasks: Tasks,
    certificate_problem: renewal::Problem,
}

impl ListeningAgent {
    /// Opens the data folder and the store, and binds the listeners.
    pub async fn new(mut settings: Settings) -> Result<ListeningAgent, Failure> {
        logging::start(settings.node.clone());
        regrow_node::raise_open_files();
        let data = folder::open(&settings.data)?;
        folder::wait_for_previous(&data).await;
        crate::address_monitor::prepare(&settings).await?;
        let worker_key = Key::generate();
        let (keychain, direct, folder) = match settings.worker {
            Some(_) => (Keychain::of_worker(worker_key.clone()), None, folder::claim(&data)?),
            None => {
                let keychain = Keychain::new(settings.master_key.clone());
                let (switch, hosted) =
                    store_location::find(&data, &mut settings.store, &settings.access, settings.quota, &keychain)
                        .await?;
                let folder = folder::claim(&data)?;
                // Before the store is asked for anything: it may be this member that is missing.
                let member = MemberProcess::open(&data, &settings).await?;
                (keychain, Some(DirectStore { switch, hosted, member }), folder)
            }
        };
        let (address, why) = node_address::choose(&settings).await?;
        if let Some(why) = why {
            tracing::info!("instances of this node listen at {address}, because {why}; --address IP sets another");
        }
        let (seen_sender, seen) = mpsc::channel(SEEN);
        regrow_node::allocator::keep_little();
        let shim = ShimCommand { program: OWN_PROGRAM.into(), arguments: vec!["shim".into()] };
        let fence = Fence::new(data.clone(), shim.clone());
        let world = LocalNode::open(&data, shim, keychain.reader(), seen_sender).map_err(Failure::failed)?;
        let prepared = settings.gossip.clone().map(|gossip| gossip::prepare(gossip, address)).transpose()?;
        let gossip_at = prepared.as_ref().map(gossip::Prepared::address);
        let tls_reloader = settings.keys.clone().map(TlsReloader::open).transpose()?;
        let keys = tls_reloader.as_ref().map(TlsReloader::keys);
        let listeners = Listeners::bind(&data, &settings, address, keys, gossip_at).await?;
        let Urls { http, etcd } = listeners.urls.clone();
        let record = Node {
            address: address.to_string(),
            other_addresses: regrow_node::interface::addresses_beside(address),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            features: regrow_model::migration::announced_features(),
            since: now(),
            away: false,
            tags: settings.tags(),
            http,
            hosts_store: direct.as_ref().is_some_and(|it| it.switch.is_hosted()),
            etcd,
            host_keys: regrow_node::host_keys::host_keys(),
            capacity: regrow_node::doctor::capacity(),
            worker: direct.is_none(),
            unprivileged: !regrow_node::links::is_privileged(),
            user: regrow_node::owner::non_root_name(),
            architecture: Some(regrow_node::architecture()),
        };
        let data_slots = world.data_slots().unwrap_or_else(|error| {
            tracing::warn!("cannot read which instances have their data on this node: {error}");
            Default::default()
        });
        settings.data = data.clone();
        let (route, store): (_, Arc<dyn Store>) = match &direct {
            Some(DirectStore { switch, .. }) => (WriteRoute::Direct(switch.clone()), Arc::new(switch.clone())),
            None => {
                let uplink = uplink(&settings, &folder, record.clone(), &worker_key);
                uplink.set_data(data_slots.keys().cloned().collect());
                (WriteRoute::Uplink(uplink.clone()), Arc::new(uplink))
            }
        };
        let store = Arc::new(TimedStore::new(store));
        let gossip = prepared.map(|prepared| prepared.start(settings.node.as_str(), &data)).transpose()?;

        // These tasks start before the node joins, because joining may depend on them.
        let publisher = Publisher::default();
        let mut tasks = Tasks::new(publisher.subscribe());
        if let Some(DirectStore { member, .. }) = &direct {
            tasks.start(store_members::recovery_task(member.clone(), data.clone()));
            tasks.start(store_members::space_task(member.clone(), settings.access.clone()));
        }
        let certificate_problem = renewal::Problem::default();
        if let (Some(reloader), Some(folder)) = (tls_reloader, settings.keys.clone()) {
            let state = (Arc::new(Mutex::new(reloader)), gossip.clone());
            tasks.start(Task::new("tls-reload", state, async |(it, gossip), ticker| {
                it.lock().await.run(gossip, ticker).await
            }));
            tasks.start(renewal::task(data.clone(), folder.clone(), certificate_problem.clone()));
            if direct.is_some() {
                tasks.start(revocation::task(folder, store.clone()));
            }
        }
        Ok(ListeningAgent {
            listeners,
            settings,
            folder,
            keychain,
            direct,
            route,
            store,
            data_slots,
            world,
            fence,
            seen,
            record,
            gossip,
            publisher,
            tasks,
            certificate_problem,
        })
    }

    /// Waits for the store, takes the node's name there, finds the instances that still run, and starts the loop.
    pub async fn join(self) -> Result<Setup, Failure> {
        let ListeningAgent {
            listeners,
            settings,
            keychain,
            direct,
            data_slots,
            world,
            record,
            gossip,
            mut publisher,
            mut tasks,
            ..
        } = self;
        let (node, lease, store): (_, _, Arc<dyn Store>) =
            (settings.node.clone(), Lease::default(), self.store.clone());
        let records = RecordStore::new(store.clone(), lease.clone(), &node, self.route.clone());
        let ((inbox, mut messages), store_contact, fence) =
            (mpsc::channel(INBOX), StoreContact::new(), self.fence.clone());
        let Joined { records: changes, revision, lead, feeders } = match self.route {
            WriteRoute::Direct(switch) => {
                let leadership =
                    Leadership::new(store.clone(), node.clone(), &self.folder, record.clone(), lease.clone(), fence);
                joining::as_control_node(&node, leadership, (&records, switch), &listeners).await?
            }
            WriteRoute::Uplink(uplink) => {
                let (inbox, contact, keys) = (inbox.clone(), store_contact.clone(), settings.keys.clone());
                let recipient = LoopRecipient { inbox, fence, contact, keys, failure: Default::default() };
                joining::as_worker(uplink, recipient, &mut messages, &listeners).await?
            }
        };
        store_contact.record(None);
        if let Some(gossip) = &gossip {
            // Before it meets the members. After a failure, the task `gossip-key` tries again.
            let _ = crate::expulsion::catch_up(&*store, gossip).await;
        }
        let environment = std::env::vars_os()
            .filter(|(name, _)| name != NOTIFY_SOCKET)
            .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
            .collect();
        let mut reconciler = Reconciler::new(node.clone(), record.clone(), environment).with_data(data_slots.clone());
        let known = changes.iter().map(|change| change.key.clone()).collect();
        reconciler.input(Input::Changed { changes, revision }, now());
        reconciler.input(Input::Led(lead), now());
        keychain.follow(reconciler.view());
        let found = world.adopt().await.map_err(Failure::failed)?;
        let is_alone = settings.store.is_none() && found.iter().all(|found| found.handle.is_none());
        let (loaded, written) =
            (driver::kept_sets(&world, reconciler.view()), driver::placed_sets(&world, reconciler.view()));
        reconciler.input(Input::Adopted { found, loaded, written }, now());

        publisher.publish(&reconciler);
        let (published, secrets) = (publisher.subscribe(), Secrets::of_agent(store.clone(), keychain));
        let channel = (inbox.clone(), messages);
        let driver = Driver::new(
            reconciler,
            records.clone(),
            (world.clone(), self.fence),
            secrets.clone(),
            channel,
            known,
            publisher,
        );
        driver.follow_machine(self.seen);
        if let Some(feeders) = feeders {
            feeders.start(&driver, &inbox, store_contact.clone());
        }
        if let Some(gossip) = &gossip {
            tasks.start(crate::peers::follow_task(gossip.clone(), settings.member_prefix.clone(), inbox.clone()));
        }
        tasks.start(crate::data_slots::task(world.clone(), driver.data_slots(data_slots)));
        let folder = self.folder;
        let driver = spawn(async move {
            let _claimed_until_the_end = folder;
            driver.run().await
        });

        let journal = Journal::new(&settings.data);
        tasks.start(Task::new("audit-log", journal.clone(), Journal::run));
        let guard = access::open(&settings, store.clone(), &listeners, &journal, &mut tasks).await?;
        let queue = match &direct {
            Some(direct) => open_queue(&settings, &store, direct, &listeners).await.map(Some),
            None => Ok(None),
        };
        let queue = queue.map_err(|error| Failure::failed(format!("cannot open the queue of runs: {error}")))?;
        let agent = Agent::new(Shared {
            node,
            data: settings.data.clone(),
            shares_keys: settings.share_keys,
            others: OtherAgents::new(settings.data.clone()),
            store,
            queue,
            records,
            world,
            secrets,
            gossip,
            published,
            inbox,
            store_contact,
            timed_store: self.store,
            tasks: tasks.statuses.clone(),
            phase: Default::default(),
            samples: Default::default(),
            last_usage: Default::default(),
            clock_offset: Default::default(),
            feature_metrics: Default::default(),
            spec_checks: Default::default(),
        });
        if settings.keys.is_some() {
            tasks.start(renewal::report_task(&agent, self.certificate_problem));
        }
        let joined = RunningParts {
            agent: agent.clone(),
            driver,
            tasks,
            journal,
            lease,
            record,
            store_member: direct.as_ref().map(|it| it.member.clone()),
            is_alone,
        };
        Ok(Setup { agent, settings, listeners, guard, direct, joined })
    }
}

async fn open_queue(
    settings: &Settings,
    store: &Arc<dyn Store>,
    direct: &DirectStore,
    listeners: &Listeners,
) -> Result<Arc<dyn regrow_queue::Queue>, regrow_queue::Error> {
    let open = || async {
        match queue::open(&settings.jobs.place, store.clone(), direct.switch.changes()).await {
            Err(regrow_queue::Error::Store(error)) => Err(error),
            other => Ok(other),
        }
    };
    joining::when_available(listeners, open).await?
}

fn uplink(settings: &Settings, folder: &folder::Folder, record: Node, key: &Key) -> Uplink {
    let control_nodes = ControlNodes {
        urls: settings.worker.iter().flat_map(|it| it.control.0.clone()).collect(),
        // Without certificates, the agent at an old address could be of another cluster.
        file: settings.keys.as_ref().map(|_| settings.data.join(renewal::AGENTS)),
        access: settings.access.clone(),
    };
    let (node, agent, lock, key) =
        (settings.node.clone(), folder.id().to_owned(), folder.lock_id(), key.to_text().expose().to_owned());
    Uplink::new(control_nodes, Hello { node, record, agent, lock, is_first: true, key, interests: Default::default() })
}

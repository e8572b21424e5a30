//! The start of an agent, in two steps: bind, then join.

use crate::access::{self, Journal};
use crate::agent::{Agent, Shared};
use crate::background::{Task, Tasks};
use crate::config::Settings;
use crate::driver::{self, Driver, SEEN};
use crate::gossip::{self, GossipHandle};
use crate::inbox::{INBOX, spawn_essential};
use crate::leadership::{Leadership, LeadershipError};
use crate::listeners::{Listeners, Urls};
use crate::metrics::TimedStore;
use crate::other_agents::OtherAgents;
use crate::published::Publisher;
use crate::record_store::{Lease, RecordStore, unavailable};
use crate::renewal;
use crate::runtime::RunningParts;
use crate::secrets::{Keychain, Secrets};
use crate::service_manager::{self, NOTIFY_SOCKET, State};
use crate::setup::Setup;
use crate::staged_commits::StagedCommits;
use crate::store_contact::StoreContact;
use crate::store_location::{self, HostedStore};
use crate::store_members::{self, MemberProcess};
use crate::task::spawn;
use crate::tls_reload::TlsReloader;
use crate::{OWN_PROGRAM, folder, logging, node_address, queue, revocation};
use regrow_client::exit::{Code, Failure};
use regrow_control::reconcile::{Input, Reconciler};
use regrow_model::Observation;
use regrow_model::observed::Node;
use regrow_node::clock::now;
use regrow_node::fence::Fence;
use regrow_node::{LocalNode, ShimCommand};
use regrow_store::Store;
use regrow_store::relocate::Switch;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, mpsc};

/// How often an agent that starts asks for a store that is not there.
const STORE_PAUSE: Duration = Duration::from_secs(1);

/// How often an agent asks for a name that is taken: for longer than the claim of one that has failed lasts.
const CLAIM_TRIES: u32 = 15;

/// An agent that has its data folder and its listeners, and has started nothing.
pub struct ListeningAgent {
    /// Its listeners.
    pub listeners: Listeners,
    /// With the absolute path of the data folder, and the store where it is now.
    pub settings: Settings,
    folder: folder::Folder,
    keychain: Keychain,
    switch: Switch,
    hosted: HostedStore,
    store: Arc<TimedStore>,
    store_member: MemberProcess,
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
        let keychain = Keychain::new(settings.master_key.clone());
        let (switch, hosted) =
            store_location::find(&data, &mut settings.store, &settings.access, settings.quota, &keychain).await?;
        let store = Arc::new(TimedStore::new(switch.clone()));
        let folder = folder::claim(&data)?;
        // Before the store is asked for anything: it may be this member that is missing.
        let store_member = MemberProcess::open(&data, settings.quota).await?;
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
            version: env!("CARGO_PKG_VERSION").to_owned(),
            features: regrow_model::feature::Feature::known(),
            since: now(),
            away: false,
            tags: settings.gossip.as_ref().map(gossip::GossipSettings::tags).unwrap_or_default(),
            http,
            hosts_store: switch.is_hosted(),
            etcd,
            host_keys: regrow_node::host_keys::host_keys(),
            capacity: regrow_node::doctor::capacity(),
        };
        let gossip = prepared.map(|prepared| prepared.start(settings.node.as_str(), &data)).transpose()?;

        // These tasks start before the node joins, because joining may depend on them.
        let publisher = Publisher::default();
        let mut tasks = Tasks::new(publisher.subscribe());
        tasks.start(store_members::recovery_task(store_member.clone(), data.clone()));
        tasks.start(store_members::space_task(store_member.clone(), settings.access.clone()));
        let certificate_problem = renewal::Problem::default();
        if let (Some(reloader), Some(folder)) = (tls_reloader, settings.keys.clone()) {
            let state = (Arc::new(Mutex::new(reloader)), gossip.clone());
            tasks.start(Task::new("tls-reload", state, async |(it, gossip), ticker| {
                it.lock().await.run(gossip, ticker).await
            }));
            tasks.start(renewal::task(data.clone(), folder.clone(), certificate_problem.clone()));
            tasks.start(revocation::task(folder, store.clone()));
        }
        settings.data = data;
        Ok(ListeningAgent {
            listeners,
            settings,
            folder,
            keychain,
            switch,
            hosted,
            store,
            store_member,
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
            switch,
            world,
            record,
            gossip,
            mut publisher,
            mut tasks,
            ..
        } = self;
        let (node, lease, store): (_, _, Arc<dyn Store>) =
            (settings.node.clone(), Lease::default(), self.store.clone());
        let mut leadership = Leadership::new(
            store.clone(),
            node.clone(),
            &self.folder,
            record.clone(),
            lease.clone(),
            self.fence.clone(),
        );
        let lead = take_place(&mut leadership, &listeners).await?;
        if let Some(gossip) = &gossip {
            // Before it meets the members. After a failure, the task `gossip-key` tries again.
            let _ = crate::expulsion::catch_up(&*store, gossip).await;
        }
        let data_slots = world.data_slots().unwrap_or_else(|error| {
            tracing::warn!("cannot read which instances have their data on this node: {error}");
            Default::default()
        });
        let environment = std::env::vars_os()
            .filter(|(name, _)| name != NOTIFY_SOCKET)
            .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
            .collect();
        let mut reconciler = Reconciler::new(node.clone(), record.clone(), environment).with_data(data_slots.clone());
        let records = RecordStore::new(store.clone(), lease.clone(), &node, switch.clone());
        let moved = switch.changes();
        records.recover().await.map_err(unavailable)?;
        // Before the loop reads them: an agent that starts runs its instances again.
        records.end_halt().await.map_err(unavailable)?;
        records.end_leave(&node).await.map_err(unavailable)?;
        let (changes, revision, watch) = records.load().await.map_err(unavailable)?;
        let mut overlay = StagedCommits::default();
        let changes = overlay.read(changes);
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
        let (published, (inbox, messages)) = (publisher.subscribe(), mpsc::channel(INBOX));
        let (secrets, store_contact) = (Secrets::of_agent(store.clone(), keychain), StoreContact::new());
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
        driver.follow(overlay, watch, self.seen, moved);
        spawn_essential(&inbox, leadership.keep(inbox.clone(), switch.clone(), store_contact.clone()));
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
        let guard = access::open(&settings, store.clone(), &journal, &mut tasks).await?;
        let queue = queue::open(&settings.jobs.place, store.clone(), switch.changes()).await;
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
            store_member: self.store_member,
            is_alone,
        };
        Ok(Setup { agent, settings, listeners, guard, switch, hosted: self.hosted, joined })
    }
}

/// Takes the node's name as soon as the store answers. A lease of an earlier agent on that name, as in a store that was restored,
/// ends soon.
async fn take_place(
    leadership: &mut Leadership,
    listeners: &Listeners,
) -> Result<Option<regrow_model::Revision>, Failure> {
    let mut told = false;
    let mut claims = CLAIM_TRIES;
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
                if claims == CLAIM_TRIES {
                    tracing::warn!("waiting until an earlier agent's lease on the name `{name}` expires");
                }
                claims -= 1;
                tokio::time::sleep(STORE_PAUSE).await;
            }
            Err(error @ LeadershipError::NameTaken(_)) => return Err(Failure::new(Code::Refused, error)),
        }
    }
}

//! Keeps the node's routes, iptables and WireGuard as its records want them, and reports on its tunnel.

use super::loaded::{Loaded, RETRY, VERIFY};
use super::probe::Probed;
use super::sandbox::{SandboxRules, traffic_by_app};
use crate::client::wireguard::WireGuard;
use crate::client::{ip, iptables, may_change};
use crate::decide::chains::Rules;
use crate::decide::family::IpFamily;
use crate::decide::firewall::{self, moved};
use crate::decide::sandbox::SandboxInputs;
use crate::decide::wireguard::Config;
use crate::error::NetworkError;
use crate::{Network, preflight};
use regrow_agent::Ticker;
use regrow_api::AgentError;
use regrow_control::reconcile::Command;
use regrow_model::link::{self, CallOrigin, ContainerAddress, NAMED};
use regrow_model::tunnel::TunnelState;
use regrow_node::port::try_bind;
use regrow_scheduler::network::{NetworkSnapshot, NodeRouting, NodeSandboxes};
use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::timeout;

/// A Docker or a store that hangs must not hold up the rest.
const ANSWER_MAX: Duration = Duration::from_secs(3);

/// In the data folder. It is there once the kernel may have something of this agent.
const FOLDER: &str = "network";

pub(crate) struct NodeSetup {
    network: Arc<Network>,
    folder: PathBuf,
    wireguard: WireGuard,
    containers: Vec<ContainerAddress>,
    are_containers_current: bool,
    local: Loaded<BTreeSet<Ipv4Addr>>,
    rules: Loaded<Option<Rules>>,
    sandbox_rules: SandboxRules,
    tunnel: Loaded<Option<Config>>,
    /// The last check of whether the node can join.
    fitness: Loaded<regrow_model::spec::NodeNetwork>,
}

pub(crate) async fn run(setup: Arc<Mutex<NodeSetup>>, mut ticker: Ticker) {
    let mut setup = setup.lock().await;
    let agent = setup.network.agent.clone();
    let (mut commands, mut containers) =
        (agent.world.links().of_commands.subscribe(), agent.world.containers().changes());
    let (mut role, mut probed) = (agent.published.role.clone(), setup.network.probed.subscribe());
    let mut leases = agent.world.links().firewall.leases();
    loop {
        let links = commands.borrow_and_update().clone();
        let leased = traffic_by_app(&leases.borrow_and_update());
        let snapshots = agent.inspect(|reconciler| {
            let network = NetworkSnapshot::of(reconciler.view(), reconciler.node(), links);
            (network, NodeSandboxes::of(reconciler.view(), reconciler.node(), leased))
        });
        let Ok((snapshot, sandboxes)) = snapshots.await else {
            // The proxy waits for a first routing, and the agent's end waits for the proxy.
            return setup.network.routing.send_modify(|routing| _ = routing.get_or_insert_default());
        };
        let is_settled = setup.round(&snapshot, &sandboxes, &ticker).await;
        tokio::select! {
            () = ticker.tick_within(if is_settled { VERIFY } else { RETRY }) => {}
            _ = commands.changed() => {}
            _ = leases.changed() => {}
            _ = probed.changed() => {}
            _ = containers.changed() => setup.are_containers_current = false,
            // The agent's loop has ended.
            () = async { while role.changed().await.is_ok() {} } => {}
            why = setup.wireguard.exited() => {
                tracing::error!("{why}");
                setup.tunnel = Loaded(None);
            }
        }
    }
}

impl NodeSetup {
    pub(crate) fn new(network: Arc<Network>) -> NodeSetup {
        let folder = network.agent.data.join(FOLDER);
        NodeSetup {
            wireguard: WireGuard::new(folder.clone(), network.interface()),
            sandbox_rules: SandboxRules::new(&network.id, &folder),
            network,
            folder,
            containers: Vec::new(),
            are_containers_current: false,
            local: Loaded(None),
            rules: Loaded(None),
            tunnel: Loaded(None),
            fitness: Loaded(None),
        }
    }

    /// Removes the tunnel and the rules, when the node has stopped for good.
    pub(crate) async fn remove(&mut self) {
        for result in [self.load_tunnel(None, "").await, self.load_rules(None).await, self.sandbox_rules.remove().await]
        {
            result.unwrap_or_else(|why| tracing::warn!("cannot clean up the node's network: {why}"));
        }
    }

    /// Returns whether all is as wanted.
    async fn round(&mut self, snapshot: &NetworkSnapshot, sandboxes: &NodeSandboxes, ticker: &Ticker) -> bool {
        let knows_containers = if snapshot.has_containers() || sandboxes.has_containers() {
            self.list_containers().await
        } else {
            self.containers.clear();
            self.are_containers_current = false;
            true
        };
        let mut routing = NodeRouting::of(snapshot, &self.containers, link::address_in(NAMED, &self.network.id));
        let inputs = SandboxInputs { network: snapshot, routing: &routing, sandboxes, containers: &self.containers };
        let confined = self.sandbox_rules.load(&inputs, &self.network.agent.world.links().firewall).await;
        let local =
            self.load_local(routing.local.iter().filter(|address| NAMED.contains(*address)).copied().collect()).await;
        let rules = self.load_rules(firewall::rules(snapshot, &routing, &self.network.interface())).await;
        let config = Config::of(snapshot, &routing);
        // Without its rules, the private address would be open to the node's neighbours.
        let tunnel = match &rules {
            Err(why) if config.is_some() => Err(why.clone()),
            Ok(()) | Err(_) => self.load_tunnel(config.clone(), &snapshot.address).await,
        };
        for ((address, caller), verdict) in &mut routing.served {
            let needs_rules = *caller == CallOrigin::Container || !routing.links[address].members.is_empty();
            let of_rules = rules.as_ref().err().filter(|_| needs_rules);
            if verdict.is_ok()
                && let Some(error) = local.as_ref().err().or(of_rules)
            {
                *verdict = Err(error.to_string());
            }
        }
        let (routing, before) = (Arc::new(routing), self.network.routing.borrow().clone());
        if before.as_ref() != Some(&routing) {
            self.network.routing.send_replace(Some(routing.clone()));
            iptables::forget_datagrams(before.map(|before| moved(&before, &routing)).unwrap_or_default()).await;
        }

        let state = self.state(snapshot, config.as_ref(), &tunnel).await;
        let reported = self.report(snapshot, state).await;
        // The other failures are reported with the instances or the tunnel that they concern.
        ticker.report(&reported);
        knows_containers && reported.is_ok() && [confined, local, rules, tunnel].iter().all(Result::is_ok)
    }

    /// While Docker does not answer, its containers are taken to be where they were.
    async fn list_containers(&mut self) -> bool {
        if !self.are_containers_current
            && let Ok(Ok(all)) = timeout(ANSWER_MAX, self.network.agent.world.containers().addresses()).await
        {
            (self.containers, self.are_containers_current) = (all, true);
        }
        self.are_containers_current
    }

    async fn load_local(&mut self, addresses: BTreeSet<Ipv4Addr>) -> Result<(), NetworkError> {
        let Some(was_loaded) = self.local.is_due(&addresses) else { return self.local.result() };
        let is_whole = was_loaded && addresses.iter().all(|address| try_bind((*address, 0).into()).is_ok());
        let result = match may_change() {
            _ if addresses.is_empty() || is_whole => Ok(()),
            Ok(()) => ip::make_local(&addresses).await,
            Err(why) => Err(why),
        };
        self.local.set(addresses, result)
    }

    async fn load_rules(&mut self, rules: Option<Rules>) -> Result<(), NetworkError> {
        let Some(was_loaded) = self.rules.is_due(&rules) else { return self.rules.result() };
        let load = async {
            match &rules {
                Some(rules) => {
                    self.begin()?;
                    iptables::load(IpFamily::V4, &self.network.id, rules, was_loaded.then_some(rules)).await
                }
                None if was_loaded || !self.folder.exists() => Ok(()),
                // If they could not be loaded, they cannot be removed either.
                None => iptables::remove(IpFamily::V4, &self.network.id).await.or(Ok(())),
            }
        };
        let result = load.await;
        self.rules.set(rules, result)
    }

    async fn load_tunnel(&mut self, config: Option<Config>, node: &str) -> Result<(), NetworkError> {
        let Some(was_loaded) = self.tunnel.is_due(&config) else { return self.tunnel.result() };
        let result = match &config {
            Some(config) => {
                self.network.stop_echo().await;
                self.wireguard.load(config, node, was_loaded).await
            }
            None if was_loaded || !self.folder.exists() => Ok(()),
            None => self.wireguard.remove().await,
        };
        self.tunnel.set(config, result)
    }

    /// `None`: the node takes no part in a private network.
    async fn state(
        &mut self,
        snapshot: &NetworkSnapshot,
        config: Option<&Config>,
        tunnel: &Result<(), NetworkError>,
    ) -> Option<TunnelState> {
        let mut state = TunnelState::default();
        let result = async {
            match (config, &snapshot.settings) {
                (None, None) => return Ok(false),
                (None, Some(settings)) => self.check_fitness(settings).await?,
                (Some(_), _) => {}
            }
            self.begin()?;
            state.key = Some(self.wireguard.keys().await?.1.clone());
            tunnel.clone()?;
            Probed { reached: state.reached, problem: state.peer_problem } = self.network.probed.borrow().clone();
            Ok::<_, NetworkError>(true)
        };
        match result.await {
            Ok(takes_part) => takes_part.then_some(state),
            Err(why) => Some(TunnelState { problem: Some(why.to_string()), ..state }),
        }
    }

    async fn check_fitness(&mut self, settings: &regrow_model::spec::NodeNetwork) -> Result<(), NetworkError> {
        if self.fitness.is_due(settings).is_none() {
            return self.fitness.result();
        }
        self.network.stop_echo().await;
        let result = preflight::check_node(&self.network, settings, None).await.map(drop);
        self.fitness.set(settings.clone(), result)
    }

    async fn report(&self, snapshot: &NetworkSnapshot, state: Option<TunnelState>) -> Result<(), AgentError> {
        let agent = &self.network.agent;
        if snapshot.reported.as_deref() == state.as_ref() {
            return Ok(());
        }
        agent.check_store()?;
        let answer = timeout(ANSWER_MAX, agent.ask(Command::Tunnel(agent.node.clone(), state))).await;
        answer.map_err(|_| AgentError::Unavailable("the store does not answer".to_owned()))?.map(drop)
    }

    /// Notes on the disk that the kernel is about to be changed.
    fn begin(&self) -> Result<(), NetworkError> {
        may_change()?;
        std::fs::create_dir_all(&self.folder).map_err(|error| NetworkError::file("create", &self.folder, error))
    }
}

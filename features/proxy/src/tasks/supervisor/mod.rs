//! Keeps HAProxy running with the newest routes and certificates.
//!
//! Each round compares what is wanted with what the worker itself reports, so it can follow a kill of the agent at any point.

mod buffer;
mod certificates;
mod links;
mod routes;
mod updates;

pub(crate) use certificates::thumbprint;

use crate::Proxy;
use crate::client::haproxy::{
    self, CheckError, Folder, FolderError, MAIN_FILE, Master, MasterError, SocketError, Sockets, Worker,
};
use crate::decide::config::{Config, DATA_PREFIX, Links, Map};
use crate::decide::rotation::Rotation;
use buffer::Buffer;
use certificates::Certificates;
use regrow_agent::Ticker;
use regrow_model::observed::WorldError;
use regrow_model::proxy::ProxyState;
use regrow_model::{Digest, Key, Name, View};
use regrow_node::clock::now;
use regrow_proxy_planner::{self as route, Inputs};
use regrow_scheduler::network::NodeRouting;
use regrow_scheduler::proxies;
use regrow_text::counted;
use routes::RouteChecks;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::Instant;
use updates::Updates;

/// The loaded configuration as JSON, for the next agent.
const LOADED_FILE: &str = "loaded.json";
/// Interval between two attempts while something is wrong.
const RETRY: Duration = Duration::from_secs(3);
/// Time for open connections when the node no longer has a proxy.
const GRACE: Duration = Duration::from_secs(30);

pub(crate) struct Supervisor {
    proxy: Arc<Proxy>,
    /// Opened when there is a route, or was one.
    master: Option<Master>,
    buffer: Buffer,
    loaded: Config,
    /// Those that the worker is known to have.
    maps: Vec<Map>,
    checks: RouteChecks,
    certificates: Certificates,
    /// The links of the last round, and whether HAProxy has them.
    links: Option<(Links, Result<(), Arc<RoundError>>)>,
    retry_at: Option<Instant>,
    updates: Updates,
    /// Everything stops, so no request can be answered any more.
    is_halting: bool,
    /// The node is drained or leaves, which `health_path` shows.
    is_drained: bool,
}

/// Why a round has not brought HAProxy up to date.
#[derive(Debug, thiserror::Error)]
enum RoundError {
    #[error(transparent)]
    Folder(#[from] FolderError),
    #[error(transparent)]
    Check(#[from] CheckError),
    #[error(transparent)]
    Master(#[from] MasterError),
    #[error(transparent)]
    Socket(#[from] SocketError),
    /// Another program has the port for calls to services. HAProxy keeps the links that it has.
    #[error(transparent)]
    LinkPort(WorldError),
}

pub(crate) async fn run(supervisor: Arc<Mutex<Supervisor>>, mut ticker: Ticker) {
    let mut supervisor = supervisor.lock().await;
    let agent = supervisor.proxy.agent.clone();
    let (mut known, mut routings) = (None, supervisor.proxy.routing.clone());
    // A HAProxy that runs may be needed for its links alone.
    let _ = routings.wait_for(Option::is_some).await;
    ticker.ignore_instances(true);
    loop {
        let facts = agent.inspect(move |state| {
            let (view, node) = (state.view(), state.node());
            (wanted(view, node, known), view.halt.is_some(), view.node_goals.contains_key(node))
        });
        let Ok((version, is_halting, is_drained)) = facts.await else { return };
        let routing = routings.borrow_and_update().clone().unwrap_or_default();
        let is_outdated = supervisor.withdraw_links(&routing).await;
        if is_outdated {
            let _ = tokio::time::timeout(RETRY, routings.changed()).await;
            continue;
        }
        let (routes, links) = (version.map(|(_, version)| version), Links::of(&routing));
        let has_same_links = supervisor.links.as_ref().is_some_and(|(tried, _)| *tried == links);
        let is_updated = supervisor.look_for_updates();
        let is_same = has_same_links && supervisor.is_drained == is_drained && !is_updated;
        supervisor.is_drained = is_drained;
        (known, supervisor.is_halting) = (version, is_halting);
        if routes.is_none() && links.is_empty() {
            supervisor.stop().await;
        } else if !is_same || !supervisor.is_current(routes).await {
            supervisor.round(&ticker, routes.is_some(), &routing).await;
        }
        supervisor.publish_links(&routing);
        tokio::select! {
            () = supervisor.wait(&mut ticker) => {}
            Ok(()) = routings.changed() => {}
        }
    }
}

/// The version to serve, with the inputs that it is for; `None`: this node serves no routes.
fn wanted(view: &View, node: &Name, known: Option<(Inputs, Digest)>) -> Option<(Inputs, Digest)> {
    let may_have_routes = view.routes.is_empty() && view.unknown.keys().any(|key| matches!(key, Key::DesiredRoute(_)));
    let inputs = route::inputs(view);
    let version = || known.filter(|(old, _)| *old == inputs).unwrap_or_else(|| (inputs, route::version(view)));
    (proxies::runs_proxy(view, node) || may_have_routes).then(version)
}

impl Supervisor {
    pub(crate) fn new(proxy: Arc<Proxy>) -> Supervisor {
        Supervisor {
            buffer: Buffer::new(&proxy.agent.data),
            proxy,
            master: None,
            loaded: Config::default(),
            maps: Vec::new(),
            checks: RouteChecks::default(),
            certificates: Certificates::default(),
            links: None,
            retry_at: None,
            updates: Updates::default(),
            is_halting: false,
            is_drained: false,
        }
    }

    /// Stops HAProxy if it runs, and removes its files.
    pub(crate) async fn stop(&mut self) {
        let proxy = self.proxy.clone();
        if self.master.is_none() && Master::may_exist(&proxy.agent.data) {
            self.master = Master::open(&proxy.agent.data).await.ok();
        }
        if proxy.state.borrow().is_none() && !self.runs() {
            return self.buffer.stop().await;
        }
        self.detach().await;
        proxy.state.send_replace(None);
        if let Some(master) = &mut self.master {
            master.stop(if self.is_halting { Duration::from_millis(200) } else { GRACE }).await;
        }
        self.buffer.stop().await;
        Folder::remove(&proxy.agent.data);
        *proxy.traffic.lock().await = Default::default();
        (self.loaded, self.certificates, self.links, self.retry_at) = Default::default();
    }

    fn runs(&self) -> bool {
        self.master.as_ref().is_some_and(Master::runs)
    }

    async fn is_current(&self, version: Option<Digest>) -> bool {
        let is_same = self.proxy.state.borrow().as_ref().is_some_and(|state| state.version == version);
        let (worker, sockets) =
            (self.proxy.rotation.lock().await.as_ref().map(|it| it.worker), self.proxy.sockets.borrow().clone());
        match (self.retry_at, sockets) {
            (Some(at), _) => is_same && Instant::now() < at,
            (None, Some(sockets)) => is_same && sockets.worker().await.is_ok_and(|it| Some(it.pid) == worker),
            (None, None) => false,
        }
    }

    async fn wait(&mut self, ticker: &mut Ticker) {
        let mut role = self.proxy.agent.published.role.clone();
        let exited = futures_util::future::OptionFuture::from(self.master.as_mut().map(Master::exited));
        tokio::select! {
            () = ticker.tick() => {}
            () = tokio::time::sleep_until(self.retry_at.unwrap_or_else(Instant::now)), if self.retry_at.is_some() => {}
            () = self.proxy.lost_track.notified() => self.retry_at = None,
            // The agent's loop has ended.
            () = async { while role.changed().await.is_ok() {} } => {}
            why = self.buffer.exited() => {
                tracing::error!("{why}");
                self.proxy.state.send_modify(|state| state.get_or_insert_default().problem = Some(why));
                self.retry_at = Some(Instant::now() + RETRY);
            }
            Some(error) = exited => {
                tracing::error!("{error}");
                self.proxy.state.send_modify(|state| state.get_or_insert_default().problem = Some(error.to_string()));
                self.retry_at = None;
                self.detach().await;
            }
        }
    }

    async fn detach(&self) {
        *self.proxy.rotation.lock().await = None;
        self.proxy.sockets.send_replace(None);
    }

    async fn round(&mut self, ticker: &Ticker, serves_routes: bool, routing: &NodeRouting) {
        let view = self.proxy.agent.inspect(move |it| if serves_routes { it.view().clone() } else { View::default() });
        let Ok(view) = view.await else { return };
        let links = routing.links.values().map(|link| link.service.clone()).collect();
        let mut state =
            ProxyState { version: serves_routes.then(|| route::version(&view)), links, ..ProxyState::default() };
        let links = Links::of(routing);
        let port_check = links::check_port(routing).map_err(Arc::new);
        let usable_links = if port_check.is_ok() { links.clone() } else { self.loaded.links.clone() };
        let converged = self.converge(&view, usable_links, &mut state).await.map_err(Arc::new);
        let has_links = self.runs() && self.loaded.links == links;
        let served = if has_links { Ok(()) } else { port_check.and(converged.clone()) };
        // Containers that can do with Docker's own names are no reason for an alarm.
        let is_required = routing.links.values().any(|link| link.is_required);
        let result = if serves_routes && converged.is_err() {
            converged
        } else if is_required {
            served.clone()
        } else {
            Ok(())
        };
        ticker.report(&result);
        if let Err(error) = result {
            state.problem = Some(error.to_string());
        }
        if serves_routes && state.problem.is_none() {
            state.problem = haproxy::too_old().await;
        }
        if !self.runs() {
            self.detach().await;
        }
        state.is_listening = self.runs() && self.loaded.has_all_listeners();
        let is_failing = state.problem.is_some() || !state.refused.is_empty() || served.is_err();
        (self.links, self.retry_at) = (Some((links, served)), is_failing.then(|| Instant::now() + RETRY));
        self.proxy.state.send_replace(Some(state));
    }

    /// Errors: the reason why nothing was changed. Problems that leave the rest working go into `state`.
    async fn converge(&mut self, view: &View, links: Links, state: &mut ProxyState) -> Result<(), RoundError> {
        let (proxy, folder) = (self.proxy.clone(), self.open().await?);
        let sockets = folder.sockets();
        let worker = if self.runs() { sockets.worker().await.ok() } else { None };
        // Endpoints go on changing, whatever is wrong with the new routes.
        let is_attached = match &worker {
            Some(worker) => self.attach(&mut *proxy.rotation.lock().await, &sockets, worker).await.is_ok(),
            None => false,
        };
        let own_ports = if self.runs() { self.loaded.ports() } else { Default::default() };
        self.certificates.write(&proxy.agent, &folder, view, &self.loaded, state).await?;
        let mut config = self.checks.usable(&proxy.agent, &folder, view, (&self.loaded, &own_ports), state).await?;
        config.links = links;
        config.is_drained = self.is_drained && config.settings.health_path.is_some();
        if config.needs_buffer()
            && let Err(why) = self.buffer.start(&folder).await
        {
            state.problem.get_or_insert(format!("cannot start the proxy's buffer, so requests are streamed: {why}"));
        }
        self.certificates.list(&folder, &mut config)?;
        let is_loaded = is_attached && worker.is_some_and(|worker| worker.config == config.digest());
        if !is_loaded {
            return self.load(&folder, config).await;
        }
        if let Err(why) = self.send(&folder, &config).await {
            tracing::warn!("{why}; reloading it");
            return self.load(&folder, config).await;
        }
        if self.updates.pending().is_some() {
            return self.load(&folder, config).await;
        }
        if config != self.loaded {
            // A route has other domains or another service, which needs no reload.
            self.remember(&folder, config)?;
            let mut rotation = proxy.rotation.lock().await;
            *rotation = None;
            self.attach(&mut rotation, &sockets, &sockets.worker().await?).await?;
        }
        Ok(())
    }

    /// Changes the certificates and the domains of the running worker.
    async fn send(&mut self, folder: &Folder, config: &Config) -> Result<(), RoundError> {
        self.certificates.send(folder, config).await?;
        let before = std::mem::take(&mut self.maps);
        let maps = config.maps();
        for map in maps.iter().filter(|map| !before.contains(map)) {
            tracing::debug!("replacing HAProxy's {}", map.file);
            folder.write_map(map)?;
            folder.sockets().replace_map(map).await?;
        }
        self.maps = maps;
        Ok(())
    }

    async fn open(&mut self) -> Result<Folder, RoundError> {
        let data = &self.proxy.agent.data;
        if self.master.is_none() && !self.master.insert(Master::open(data).await?).runs() {
            // Its socket is in that folder.
            self.buffer.stop().await;
            Folder::remove(data);
        }
        let folder = Folder::open(data)?;
        if self.loaded == Config::default() {
            self.loaded =
                folder.read(LOADED_FILE).ok().and_then(|json| serde_json::from_slice(&json).ok()).unwrap_or_default();
        }
        Ok(folder)
    }

    /// Reads a worker's servers unless they are known, and brings them up to date.
    async fn attach(&self, known: &mut Option<Rotation>, sockets: &Sockets, worker: &Worker) -> Result<(), RoundError> {
        self.proxy.sockets.send_replace(Some(sockets.clone()));
        known.take_if(|rotation| rotation.worker != worker.pid);
        if known.is_none() {
            let mut rotation = Rotation::new(worker.pid, &self.loaded, &sockets.stats(None).await?, now());
            self.proxy.follow_catalog(&mut rotation, sockets).await?;
            *known = Some(rotation);
            // A full disk can keep the counters from being saved, and the new worker serves all the same.
            if let Err(error) = self.proxy.read_traffic().await {
                tracing::debug!("cannot read the traffic of the new worker: {error}");
            }
        }
        Ok(())
    }

    async fn load(&mut self, folder: &Folder, config: Config) -> Result<(), RoundError> {
        let (proxy, sockets) = (self.proxy.clone(), folder.sockets());
        folder.check(&config.render(|_, _| Default::default())).await?;
        // The old worker's counters end here.
        let _ = proxy.read_traffic().await;
        let mut rotation = proxy.rotation.lock().await;
        let files = {
            let resolve = |host: &str| proxy.resolver.addresses(host);
            let sources = proxy.sources(&resolve);
            config.render(|backend, service| sources.servers(backend, service))
        };
        self.maps.clear();
        files.maps.iter().try_for_each(|map| folder.write_map(map))?;
        folder.write_files(MAIN_FILE, &files)?;
        // Before the reload: an agent that is killed during it must know the new ports as HAProxy's own.
        let before = self.remember(folder, config)?;
        let master = self.master.as_mut().expect("`open` comes first");
        if let Err(error) = master.load(folder).await {
            if sockets.worker().await.is_err() {
                master.stop(RETRY).await;
            }
            self.remember(folder, before)?;
            return Err(error.into());
        }
        let (routes, names) = (counted(self.loaded.routes.len(), "route"), self.loaded.links.count());
        match names {
            0 => tracing::info!("HAProxy serves {routes}"),
            _ => tracing::info!("HAProxy serves {routes}, and calls to {}", counted(names, "service")),
        }
        self.certificates.mark_loaded();
        self.updates.mark_loaded();
        folder.retain(DATA_PREFIX, |name| files.data.contains_key(name));
        self.maps = files.maps;
        *rotation = None;
        self.attach(&mut rotation, &sockets, &sockets.worker().await?).await
    }

    /// Returns the configuration before.
    fn remember(&mut self, folder: &Folder, config: Config) -> Result<Config, FolderError> {
        folder.write(LOADED_FILE, &serde_json::to_string(&config).expect("a configuration always serialises"))?;
        Ok(std::mem::replace(&mut self.loaded, config))
    }
}

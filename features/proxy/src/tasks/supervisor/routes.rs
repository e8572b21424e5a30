//! Finds the part of the spec that this node can serve.

use crate::client::haproxy::ports::{self, ListenError};
use crate::client::haproxy::{CheckError, Folder};
use crate::decide::config::{AgentListener, Config, ServedRoute};
use base64::prelude::{BASE64_STANDARD, Engine};
use regrow_agent::Agent;
use regrow_client::exit::Failure;
use regrow_client::keys;
use regrow_model::app::owner;
use regrow_model::proxy::ProxyState;
use regrow_model::spec::{Password, Route};
use regrow_model::{Key, Kind, Name, Ref, View};
use regrow_scheduler::proxies;
use ring::digest::{SHA256, digest};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

/// The routes that HAProxy has refused, with its reasons. They are not checked again until they change.
#[derive(Default)]
pub(super) struct RouteChecks(BTreeMap<Name, (ServedRoute, String)>);

/// Why this node cannot serve a route. Other routes are not affected.
#[derive(Debug, thiserror::Error)]
enum RouteError {
    /// The secret with its password cannot be read.
    #[error("{0}")]
    Password(String),
    #[error(transparent)]
    Listen(#[from] ListenError),
    #[error("the web page needs an agent with keys and an HTTP listener: see `regrow init`, and --http")]
    NoHttpsListener,
    /// The agent's CA certificate cannot be read.
    #[error(transparent)]
    CaFile(Failure),
}

impl RouteChecks {
    /// The configuration to run. Each route and listener that cannot be used is named in `state`, and stays as in `loaded`.
    pub(super) async fn usable(
        &mut self,
        agent: &Agent,
        folder: &Folder,
        view: &View,
        (loaded, own_ports): (&Config, &BTreeSet<u16>),
        state: &mut ProxyState,
    ) -> Result<Config, CheckError> {
        let settings = if view.cluster.is_some() { proxies::settings(view) } else { loaded.settings.clone() };
        let (address, mut config, mut refused) =
            (settings.address, Config { settings, ..Config::default() }, BTreeMap::new());
        let listeners = |port| ports::listeners(address, port, own_ports);
        for (name, route) in &view.routes {
            let app = owner(view, &Ref::new(Kind::Route, name)).cloned();
            match prepare(agent, &route.spec, app, listeners).await {
                Ok(route) => _ = config.routes.insert(name.clone(), route),
                Err(error) => _ = refused.insert(name.clone(), error.to_string()),
            }
        }
        self.check(folder, &config, loaded).await?;
        refused.extend(self.0.iter().map(|(name, (_, why))| (name.clone(), why.clone())));
        for (key, unknown) in &view.unknown {
            // A key that is skipped could be one that keeps people out.
            if let Key::DesiredRoute(name) = key {
                refused.insert(name.clone(), format!("{}; upgrade this node", unknown.why()));
            }
        }
        config.routes.retain(|name, _| !refused.contains_key(name));
        let is_held = |old: &[SocketAddr]| old.iter().all(|it| own_ports.contains(&it.port()));
        for name in refused.keys() {
            let last_good = loaded.routes.get(name).filter(|it| is_held(&it.listen));
            config.fall_back(name, last_good, view.routes.get(name).map(|it| &it.spec));
        }
        state.refused.extend(refused);

        let mut listen = |port, old: &Vec<SocketAddr>| {
            listeners(port).unwrap_or_else(|error| {
                state.problem.get_or_insert(error.to_string());
                if is_held(old) { old.clone() } else { Vec::new() }
            })
        };
        if config.routes.values().any(|route| route.spec.port.is_none()) {
            config.http = listen(config.settings.http, &loaded.http);
        }
        if !config.secure_domains().is_empty() {
            config.https = listen(config.settings.https, &loaded.https);
        }
        Ok(config)
    }

    /// Checks the changed routes together, and halves each set that fails.
    async fn check(&mut self, folder: &Folder, config: &Config, loaded: &Config) -> Result<(), CheckError> {
        self.0.retain(|name, (route, _)| config.routes.get(name) == Some(route));
        let changed = config
            .routes
            .iter()
            .filter(|(name, route)| loaded.routes.get(*name) != Some(route) && !self.0.contains_key(*name));
        let changed: Vec<_> = changed.map(|(name, route)| (name.clone(), route.clone())).collect();
        let only = |routes: &[(Name, ServedRoute)]| {
            let routes = routes.iter().cloned().collect();
            Config { settings: config.settings.clone(), routes, ..Config::default() }.render(|_, _| Default::default())
        };
        let mut suspects = vec![changed.as_slice()];
        while let Some(routes) = suspects.pop().filter(|routes| !routes.is_empty()) {
            let why = match folder.check(&only(routes)).await {
                Ok(()) => continue,
                Err(CheckError::Refused(why)) => why,
                Err(error) => return Err(error),
            };
            if routes.len() == changed.len() {
                // If it fails without any route, none is to blame.
                folder.check(&only(&[])).await?;
            }
            match routes {
                [(name, route)] => {
                    let why = format!(
                        "HAProxy refuses it: {}; correct `routes.{name}.haproxy`",
                        regrow_http::response::cut(&why)
                    );
                    self.0.insert(name.clone(), (route.clone(), why));
                }
                _ => suspects.extend(routes.chunks(routes.len().div_ceil(2))),
            }
        }
        Ok(())
    }
}

async fn prepare(
    agent: &Agent,
    route: &Route,
    app: Option<Name>,
    listeners: impl Fn(u16) -> Result<Vec<SocketAddr>, ListenError>,
) -> Result<ServedRoute, RouteError> {
    let mut login = None;
    if let Some(Password { user, secret }) = &route.password {
        let password = agent.secret(secret).await.map_err(RouteError::Password)?;
        let credentials = BASE64_STANDARD.encode(format!("{user}:{}", password.expose()));
        login = Some(hex::encode(digest(&SHA256, credentials.as_bytes())));
    }
    let listen = route.port.map(listeners).transpose()?.unwrap_or_default();
    let agent = route.page.then(|| https_listener(agent)).transpose()?;
    Ok(ServedRoute { spec: route.clone(), app, login, listen, agent })
}

/// An agent without keys asks for no login, so its page must not become public.
fn https_listener(agent: &Agent) -> Result<AgentListener, RouteError> {
    let address = regrow_client::target::https_listener(&agent.data).ok_or(RouteError::NoHttpsListener)?;
    let authority = keys::Folder::of(&agent.data).read_if_there(keys::CA).map_err(RouteError::CaFile)?;
    let authority = authority.ok_or(RouteError::NoHttpsListener)?;
    Ok(AgentListener { address, authority })
}

//! Chooses an agent of a context: the first that answers and reaches its store.

use super::{Body, Client, STORE_OUTAGE, Tunnel};
use crate::context::{CLUSTER_INFO, ClusterInfo, Context};
use crate::credentials::{Access, SYSTEM_DATA};
use crate::exit::{Code, Failure};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use hyper::Method;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;

/// The head start of HTTPS before ssh, and of each login before the next.
const HEAD_START: Duration = Duration::from_millis(700);
/// Most nodes that are tried by ssh.
const LOGINS_MAX: usize = 5;
/// Time limit for the answer of one agent.
const PROBE_MAX: Duration = Duration::from_secs(7);

/// The agents of a context.
#[derive(Debug)]
pub struct Failover {
    pub(super) context: Context,
    /// Each with the wait before it is tried.
    agents: Vec<(Duration, Client)>,
    chosen: Mutex<Option<Client>>,
}

enum Probe {
    Current(Option<ClusterInfo>),
    CutOff,
}

impl Failover {
    pub(super) fn new(context: Context, given: &Access) -> Result<Failover, Failure> {
        let access = context.access(given);
        let direct =
            context.routes.agents.values().filter(|urls| access.has_credentials() && urls.http.starts_with("https://"));
        let direct = direct.map(|urls| Client::find(Some(&urls.http), Path::new(""), &access));
        let mut agents = direct.map(|client| Ok((Duration::ZERO, client?))).collect::<Result<Vec<_>, Failure>>()?;
        // A login has all rights, so it must not stand in for credentials with fewer.
        if !given.has_credentials() {
            // Those of control nodes first.
            let mut logins = Vec::from_iter(&context.routes.logins);
            logins.sort_by_key(|(node, _)| !context.routes.agents.contains_key(*node));
            let logins = logins.into_iter().take(LOGINS_MAX).map(|(_, ssh)| ssh.clone());
            let tunnels = logins.map(|ssh| Tunnel::new(ssh.with_option("BatchMode=yes"), SYSTEM_DATA));
            let logins = tunnels.map(|tunnel| Client::Ssh(Arc::new(tunnel.shared_in(context.folder.as_path()))));
            agents.extend((1..).map(|place| HEAD_START * place).zip(logins));
        }
        Ok(Failover { context, agents, chosen: Mutex::default() })
    }

    pub(super) async fn agent(&self) -> Result<Client, Failure> {
        let mut chosen = self.chosen.lock().await;
        match &*chosen {
            Some(client) => Ok(client.clone()),
            None => Ok(chosen.insert(self.choose().await?).clone()),
        }
    }

    /// Forgets the agent after a failure. `false`: none was chosen.
    pub(super) async fn forget(&self) -> bool {
        self.chosen.lock().await.take().is_some()
    }

    async fn choose(&self) -> Result<Client, Failure> {
        let mut probes = FuturesUnordered::new();
        for (wait, client) in &self.agents {
            probes.push(async move {
                tokio::time::sleep(*wait).await;
                (client, self.probe(client).await)
            });
        }
        let (mut cut_off, mut reasons) = (None, String::new());
        while let Some((client, probe)) = probes.next().await {
            match probe {
                Ok(Probe::Current(info)) => {
                    info.into_iter().for_each(|info| self.context.follow(info));
                    return Ok(client.clone());
                }
                Ok(Probe::CutOff) => cut_off = cut_off.or(Some(client.clone())),
                Err(failure) => reasons += &format!("\n  {}", failure.summary()),
            }
        }
        let (name, hint) = (&self.context.name, "`regrow context ls` lists your clusters");
        let message = format!("no node of the cluster {name} answers{reasons}\n  {hint}");
        cut_off.ok_or_else(|| Failure::new(Code::Unreachable, message))
    }

    async fn probe(&self, client: &Client) -> Result<Probe, Failure> {
        let response = match client.send_directly(PROBE_MAX, Method::GET, CLUSTER_INFO, Body::empty()).await {
            // A token for a few objects may not ask this. TLS has shown that the cluster is the right one.
            Err(failure) if failure.code == Code::Refused => return Ok(Probe::Current(None)),
            response => response?,
        };
        let is_cut_off = response.headers().contains_key(STORE_OUTAGE);
        let info: ClusterInfo = client.json(response).await?;
        if !self.context.trusts(&info.authority) {
            return Err(Failure::failed(format!("{} belongs to another cluster", client.place())));
        }
        if info.worker {
            return Err(Failure::failed(format!("{} is a worker", client.place())));
        }
        Ok(if is_cut_off { Probe::CutOff } else { Probe::Current(Some(info)) })
    }
}

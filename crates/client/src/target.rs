//! The flags that every command has.

use crate::connection::Client;
use crate::context::{Context, LOCAL};
use crate::credentials::{Access, SYSTEM_DATA, data_folder};
use crate::exit::Failure;
use crate::keys::{CA, Folder, NODE};
use crate::store_target::near;
use clap::Args;
use regrow_model::Name;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

/// The agent that a command talks to, and the credentials for it.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Connection to the agent")]
pub struct Target {
    /// The agent's data folder. Default: ./.regrow. If it does not exist, `up`, `agent`, `init` and `worker` create it; other commands use /var/lib/regrow
    #[arg(long, env = "REGROW_DATA", value_name = "DIR", global = true)]
    pub data: Option<PathBuf>,
    /// URL of the agent: https://10.0.0.11:8500, http://127.0.0.1:8500, ssh://root@HOST or unix:PATH. Default: the current context, else the socket in the data folder
    #[arg(long, env = "REGROW_AGENT", value_name = "URL", global = true)]
    pub agent: Option<String>,
    /// The cluster, as `regrow context ls` names it; goes before the command. Default: the current one, unless ./.regrow exists
    #[arg(long, env = "REGROW_CONTEXT", value_name = "NAME")]
    pub context: Option<Name>,
    /// The credentials.
    #[command(flatten)]
    pub access: Access,
}

impl Target {
    /// The client for that agent. Without other credentials it uses the saved login.
    pub fn client(&self) -> Result<Client, Failure> {
        if let Some(context) = self.context()? {
            return Client::of_context(context, &self.access);
        }
        let data = data_folder(self.data.as_deref(), false);
        let url = self.agent.clone().or_else(|| self.url_on_worker(&data));
        let mut client = Client::find(url.as_deref(), &data, &self.access)?;
        if let Client::Tcp { address, tls: Some(_), token: token @ None, .. } = &mut client
            && self.access.tls_cert.is_none()
        {
            *token = crate::saved_login::token(address);
        }
        Ok(client)
    }

    /// The socket of a worker gives no rights in the cluster. So a user with a token talks to its HTTPS listener.
    fn url_on_worker(&self, data: &Path) -> Option<String> {
        let is_worker = listeners(data)?["worker"] == true;
        let address = https_listener(data).filter(|_| is_worker)?.to_string();
        let has_token = self.access.token_file.is_some() || crate::saved_login::token(&address).is_some();
        has_token.then(|| format!("https://{address}"))
    }

    /// The context that the command uses; `None`: it talks to one agent.
    pub fn context(&self) -> Result<Option<Context>, Failure> {
        let names_agent = self.agent.is_some() || self.data.is_some();
        match &self.context {
            Some(name) if name.as_str() == LOCAL => Ok(None),
            Some(_) if names_agent => Err(Failure::usage("a context cannot be combined with --agent or --data")
                .with_hint("REGROW_CONTEXT, REGROW_AGENT and REGROW_DATA count too")),
            Some(name) => Context::open(name).map(Some),
            None if names_agent || data_folder(None, false) != Path::new(SYSTEM_DATA) => Ok(None),
            None => {
                let current = Context::current()?.filter(|name| name.as_str() != LOCAL);
                // A control node of that cluster asks its own agent.
                let keys = Folder::of(Path::new(SYSTEM_DATA));
                let is_worker = keys.certificate(NODE).is_ok_and(|(_, own)| own.is_of_worker());
                let own = keys.read_if_there(CA).ok().flatten().filter(|_| !is_worker).unwrap_or_default();
                Ok(current.as_ref().map(Context::open).transpose()?.filter(|context| !context.trusts(&own)))
            }
        }
    }

    /// Refuses a command that works only on a node, if it is aimed at a context or through ssh.
    pub fn require_node(&self, command: &str) -> Result<(), Failure> {
        let place = match (self.context()?, &self.agent) {
            (Some(context), _) => format!("the context {}", context.name),
            (None, Some(url)) if url.starts_with("ssh://") => "ssh://".to_owned(),
            (None, _) => return Ok(()),
        };
        Err(Failure::usage(format!("`regrow {command}` does not work through {place}")).with_hint(format!(
            "run it on a node; for this machine itself, write `regrow --context {LOCAL} {command} …`"
        )))
    }
}

/// The HTTP listener of the agent with this data folder, as seen from its machine. `None`: it has none, or no keys.
pub fn https_listener(data: &Path) -> Option<SocketAddr> {
    let listeners = listeners(data).filter(|listeners| listeners["tls"] == true)?;
    near(listeners["http"].as_str()?).parse().ok()
}

fn listeners(data: &Path) -> Option<serde_json::Value> {
    serde_json::from_slice(&std::fs::read(data.join("doors.json")).ok()?).ok()
}

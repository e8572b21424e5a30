//! The flags that every command has.

use crate::connection::Client;
use crate::credentials::{Access, data_folder};
use crate::exit::Failure;
use clap::Args;
use std::path::PathBuf;

/// The agent that a command talks to, and the credentials for it.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Connection to the agent")]
pub struct Target {
    /// The agent's data folder. Default: ./.regrow. If it does not exist, `up`, `agent`, `init` and `worker` create it; other commands use /var/lib/regrow
    #[arg(long, env = "REGROW_DATA", value_name = "DIR", global = true)]
    pub data: Option<PathBuf>,
    /// URL of the agent: https://10.0.0.11:8500, http://127.0.0.1:8500 or unix:PATH. Default: the socket in the data folder
    #[arg(long, env = "REGROW_AGENT", value_name = "URL", global = true)]
    pub agent: Option<String>,
    /// The credentials.
    #[command(flatten)]
    pub access: Access,
}

impl Target {
    /// The client for that agent. Without other credentials it uses the saved login.
    pub fn client(&self) -> Result<Client, Failure> {
        let mut client = Client::find(self.agent.as_deref(), &data_folder(self.data.as_deref(), false), &self.access)?;
        if let Client::Tcp { address, tls: Some(_), token: token @ None } = &mut client
            && self.access.tls_cert.is_none()
        {
            *token = crate::saved_login::token(address);
        }
        Ok(client)
    }
}

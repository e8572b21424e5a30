//! The other server of an import.

use super::client::Server;
use crate::decide::source_settings::{KEPT, SEARCH_PATH};
use crate::manager::error::ManagerError;
use crate::manager::program;
use regrow_model::spec::Engine;
use regrow_text::Secret;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::path::Path;
use tokio::process::Command;
use url::Url;

pub(super) struct Source {
    /// It has the clients.
    local: Server,
    /// Without its password, which must be in no list of processes.
    url: Url,
    password: Secret,
}

#[derive(Deserialize)]
struct Session {
    version: u32,
    settings: BTreeMap<String, String>,
}

impl Source {
    pub(super) fn at(url: &str, local: &Server) -> Result<Source, ManagerError> {
        let mut url = Url::parse(url).map_err(|_| ManagerError::SourceUrl)?;
        let password = regrow_text::url::unescaped(url.password().unwrap_or_default().as_bytes());
        let password = Secret::new(String::from_utf8_lossy(&password.map_err(|_| ManagerError::SourceUrl)?));
        if !url.scheme().starts_with("postgres") || url.set_password(None).is_err() {
            return Err(ManagerError::SourceUrl);
        }
        Ok(Source { local: local.with_newest_clients(), url, password })
    }

    /// The settings of a session there, each as SQL. No dump has those that come from the server's configuration or from a role.
    pub(super) async fn settings(&self) -> Result<BTreeMap<String, String>, ManagerError> {
        let names = KEPT.join(",");
        // "$user" would name another schema here.
        let query = format!(
            "select json_build_object(
                'version', current_setting('server_version_num')::int / 10000,
                'settings', json_object_agg(lower(name), case name when '{SEARCH_PATH}' then coalesce((
                    select string_agg(quote_literal(schema), ', ')
                    from unnest(current_schemas(false)) schema
                ), 'public') else quote_literal(setting) end)
            ) from pg_settings where lower(name) = any ('{{{names}}}')"
        );
        let mut psql = self.command("psql");
        let json = program::output_for(
            psql.args(["--no-psqlrc", "--no-align", "--tuples-only", "--set=ON_ERROR_STOP=1"]),
            &query,
        )
        .await?;
        let Session { version, settings } = serde_json::from_str(&json).map_err(|_| ManagerError::Output("psql"))?;
        let newest = Engine::Postgres.newest_version();
        if version > newest {
            return Err(ManagerError::NewerSource { source_version: version, newest });
        }
        Ok(settings)
    }

    pub(super) async fn dump(&self, to: &Path) -> Result<(), ManagerError> {
        program::output(self.command("pg_dump").args(["--format=custom", "--file"]).arg(to)).await.map(drop)
    }

    fn command(&self, program: &str) -> Command {
        let mut command = self.local.command(program);
        command.env_remove("PGUSER").env_remove("PGDATABASE");
        command.env("PGPASSWORD", self.password.expose()).env("PGCONNECT_TIMEOUT", "20");
        command.env("PGCLIENTENCODING", "UTF8");
        command.args(["--no-password", "--dbname", self.url.as_str()]);
        command
    }
}

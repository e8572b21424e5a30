//! The other server of an import.

use super::client::Server;
use crate::decide::source_settings::{KEPT, SEARCH_PATH};
use crate::manager::error::ManagerError;
use crate::manager::program;
use regrow_model::is_private_address;
use regrow_model::spec::Engine;
use regrow_text::Secret;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::path::Path;
use tokio::process::Command;
use url::Url;

/// The system's authorities, on Debian and on Red Hat. The clients' own OpenSSL does not look there.
const ROOT_FILES: [&str; 2] = ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt"];
/// libpq's words for a certificate that it cannot verify, and for one with another name.
const UNTRUSTED: [&str; 2] = ["certificate verify failed", "does not match host name"];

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
    pub(super) async fn at(url: &str, local: &Server, is_insecure: bool) -> Result<Source, ManagerError> {
        let mut url = Url::parse(url).map_err(|_| ManagerError::SourceUrl)?;
        let password = regrow_text::url::unescaped(url.password().unwrap_or_default().as_bytes());
        let password = Secret::new(String::from_utf8_lossy(&password.map_err(|_| ManagerError::SourceUrl)?));
        if !url.scheme().starts_with("postgres") || url.set_password(None).is_err() {
            return Err(ManagerError::SourceUrl);
        }
        let is_insecure = is_insecure || url.fragment() == Some("insecure");
        url.set_fragment(None);
        if !is_insecure && !chooses_trust(&url) && is_on_internet(&url).await {
            if !url.query_pairs().any(|(key, _)| key == "sslrootcert") {
                let roots = ROOT_FILES.into_iter().find(|file| Path::new(file).exists()).unwrap_or("system");
                url.query_pairs_mut().append_pair("sslrootcert", roots);
            }
            // Of two values, libpq takes the last.
            url.query_pairs_mut().append_pair("sslmode", "verify-full");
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
        .await
        .map_err(explain_distrust)?;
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

/// `require`, which providers put into their URLs, encrypts for whoever answers.
fn chooses_trust(url: &Url) -> bool {
    url.query_pairs().any(|(key, value)| key == "sslmode" && matches!(&*value, "disable" | "verify-ca"))
}

/// A name without an address counts as public, so a failed lookup turns nothing off.
async fn is_on_internet(url: &Url) -> bool {
    let Some(host) = url.host_str().filter(|host| !host.is_empty()) else { return false };
    match tokio::net::lookup_host(format!("{host}:0")).await {
        Ok(mut found) => !found.all(|address| is_private_address(address.ip())),
        Err(_) => true,
    }
}

fn explain_distrust(error: ManagerError) -> ManagerError {
    let text = error.to_string();
    if UNTRUSTED.iter().any(|words| text.contains(words)) { ManagerError::UntrustedSource } else { error }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_server_on_the_internet_is_verified_unless_the_url_chooses() {
        for (url, is_verified) in [
            ("postgres://u@203.0.113.7/db", true),
            ("postgres://u@203.0.113.7/db?sslmode=require", true),
            ("postgres://u@203.0.113.7/db?sslmode=disable", false),
            ("postgres://u@203.0.113.7/db?sslrootcert=/ca.pem", true),
            ("postgres://u@203.0.113.7/db?sslrootcert=/ca.pem&sslmode=verify-ca", false),
            ("postgres://u@10.0.0.7/db", false),
            ("postgres://u@[::1]:5432/db", false),
        ] {
            let parsed = Url::parse(url).expect("a URL");
            assert_eq!(!chooses_trust(&parsed) && is_on_internet(&parsed).await, is_verified, "{url}");
        }
    }
}

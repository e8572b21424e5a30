//! `confd.toml`.

use serde::Deserialize;
use serde::de::IgnoredAny;
use std::collections::BTreeMap;
use std::path::PathBuf;

/// The settings of confd that Regrow follows.
#[derive(Default, Deserialize)]
#[serde(default)]
#[expect(missing_docs, reason = "each is the flag of `regrow template run` with that name")]
pub struct Settings {
    pub confdir: Option<PathBuf>,
    pub backend: Option<String>,
    pub nodes: Vec<String>,
    /// For nodes without one: `http` or `https`.
    pub scheme: Option<String>,
    pub prefix: Option<String>,
    pub interval: Option<u32>,
    pub onetime: bool,
    pub noop: bool,
    pub watch: bool,
    #[serde(rename = "sync-only")]
    pub sync_only: bool,
    pub file: Vec<PathBuf>,
    pub filter: Option<String>,
    pub separator: Option<String>,
    pub secret_keyring: Option<PathBuf>,
    /// As `--tls-ca`.
    pub client_cakeys: Option<PathBuf>,
    /// As `--tls-cert`.
    pub client_cert: Option<PathBuf>,
    /// As `--tls-key`. For Redis, confd takes it as the password.
    pub client_key: Option<String>,
    #[serde(flatten)]
    others: BTreeMap<String, IgnoredAny>,
}

impl Settings {
    /// Errors: it is not TOML, or a value has the wrong type.
    pub fn parse(text: &str) -> Result<Settings, String> {
        super::toml_file::from_toml(text)
    }

    /// The keys of the file that have no effect.
    pub fn ignored(&self) -> impl Iterator<Item = &String> {
        self.others.keys().filter(|key| *key != "log-level")
    }
}

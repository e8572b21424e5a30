//! Where an agent or a store is, and the credentials for it.

use crate::exit::Failure;
use crate::keys::Folder;
use clap::Args;
use regrow_store::tls::Tls;
use regrow_store::{Remote, RemoteOptions};
use regrow_text::Secret;
use regrow_text::url::without_password;
use serde::Deserialize;
use std::path::{Path, PathBuf};
use std::str::FromStr;

/// The data folder of the system's agent.
pub const SYSTEM_DATA: &str = "/var/lib/regrow";

/// Credentials for an external store or another agent.
// Not `deny_unknown_fields`: these are keys among those of `Flags`, which refuses what neither knows.
#[derive(Args, Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct Access {
    /// Certificate authority that signed the server's certificate, PEM. Default: keys/ca.pem in the data folder
    #[arg(long, env = "REGROW_TLS_CA", value_name = "FILE", global = true)]
    pub tls_ca: Option<PathBuf>,
    /// Client certificate for https URLs, PEM
    #[arg(long, env = "REGROW_TLS_CERT", value_name = "FILE", global = true)]
    pub tls_cert: Option<PathBuf>,
    /// Private key of the client certificate, PEM
    #[arg(long, env = "REGROW_TLS_KEY", value_name = "FILE", global = true)]
    pub tls_key: Option<PathBuf>,
    /// File with an API token for https URLs
    #[arg(long, env = "REGROW_TOKEN_FILE", value_name = "FILE", global = true)]
    pub token_file: Option<PathBuf>,
}

impl Access {
    /// Connects to an external store. `flag`: the flag with its URLs, for errors.
    pub fn open(&self, endpoints: &Endpoints, flag: &str) -> Result<Remote, Failure> {
        // The store refuses a token for other URLs than https.
        let options = RemoteOptions { tls: self.tls(), token: self.token()? };
        Remote::with_options(&endpoints.0, &options).map_err(|error| Failure::usage(format!("{flag}: {error}")))
    }

    /// Fills missing values from the keys in a data folder, if it has some.
    pub fn or_of(mut self, data: &Path) -> Access {
        let Some(folder) = Folder::found(data).filter(|_| self.tls_ca.is_none()) else { return self };
        let tls = folder.tls();
        self.tls_ca = tls.ca;
        if !self.has_credentials() {
            (self.tls_cert, self.tls_key) = (tls.cert, tls.key);
        }
        self
    }

    /// Whether it has a certificate or a token.
    pub fn has_credentials(&self) -> bool {
        self.tls_cert.is_some() || self.tls_key.is_some() || self.token_file.is_some()
    }

    /// The files for TLS.
    pub fn tls(&self) -> Tls {
        Tls { ca: self.tls_ca.clone(), cert: self.tls_cert.clone(), key: self.tls_key.clone() }
    }

    /// The token, if a file is given.
    pub fn token(&self) -> Result<Option<Secret>, Failure> {
        let read = |path: &PathBuf| {
            let token = Secret::read(path).map_err(|error| Failure::usage(format!("--token-file: {error}")))?.trimmed();
            if token.is_empty() {
                return Err(Failure::usage(format!("--token-file: {} is empty", path.display())));
            }
            Ok(token)
        };
        self.token_file.as_ref().map(read).transpose()
    }

    /// Fills missing values from `other`.
    pub fn or(self, other: Access) -> Access {
        Access {
            tls_ca: self.tls_ca.or(other.tls_ca),
            tls_cert: self.tls_cert.or(other.tls_cert),
            tls_key: self.tls_key.or(other.tls_key),
            token_file: self.token_file.or(other.token_file),
        }
    }
}

/// URLs of an external store: the members of one cluster.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct Endpoints(pub Vec<String>);

impl FromStr for Endpoints {
    type Err = String;
    fn from_str(text: &str) -> Result<Endpoints, String> {
        let urls: Vec<String> = text.split(',').map(|url| without_password(url.trim())).collect();
        match urls.iter().find(|url| url.is_empty()) {
            Some(_) => Err(format!("`{}` has an empty URL: write URL[,URL]", urls.join(","))),
            None => Ok(Endpoints(urls)),
        }
    }
}

impl TryFrom<String> for Endpoints {
    type Error = String;
    fn try_from(text: String) -> Result<Endpoints, String> {
        text.parse()
    }
}

/// The data folder: `--data` or `REGROW_DATA`, else `.regrow` if it exists or an agent is being started, else the
/// system's.
pub fn data_folder(given: Option<&Path>, starting: bool) -> PathBuf {
    let here = Path::new(".regrow");
    match given {
        Some(path) => path.to_path_buf(),
        None if starting || here.exists() => here.to_path_buf(),
        None => PathBuf::from(SYSTEM_DATA),
    }
}

//! The secrets that a release brings along, from `--env-file` or a Compose file.

use regrow_agent::secrets::wire::SetSecret;
use regrow_client::connection::Client;
use regrow_client::exit::{Failure, say};
use regrow_compose::dotenv;
use regrow_model::Name;
use regrow_model::spec::{EnvironmentSecret, EnvironmentValue};
use serde_json::json;
use std::collections::BTreeMap;
use std::path::Path;

/// Values by the names of their secrets.
pub(super) type SecretValues = BTreeMap<Name, String>;

/// The variables of an environment file.
#[derive(Default)]
pub(super) struct EnvFile {
    pub(super) variables: BTreeMap<String, EnvironmentValue>,
    /// The values of those that are secrets.
    pub(super) secrets: SecretValues,
}

impl EnvFile {
    /// `DB_PASSWORD` becomes the secret `DEPLOY-db_password`. No error quotes the file.
    pub(super) fn read(path: &Path, deploy: &Name) -> Result<EnvFile, Failure> {
        let refuse = |why: &str| Failure::usage(format!("{}: {why}\n  nothing was changed", path.display()));
        let (text, mut file) = (regrow_text::read(path).map_err(Failure::usage)?, EnvFile::default());
        for (variable, value) in dotenv::read_secrets(&text).map_err(|why| refuse(&why))? {
            let name = Name::new(&format!("{deploy}-{}", variable.to_ascii_lowercase().replace('.', "_")));
            let secret = name.map_err(|_| {
                refuse("with the app's name, each name must be at most 63 letters, digits, `-` and `_`")
            })?;
            if !regrow_spec::is_free_variable(&variable) {
                say(format!("Skipped {variable}: Regrow sets it, or it begins with a digit."));
            } else if dotenv::is_common(&value) {
                file.variables.insert(variable, EnvironmentValue::Text(value));
            } else if file.secrets.insert(secret.clone(), value).is_some() {
                return Err(refuse(&format!("two variables would become the secret `{secret}`")));
            } else {
                file.variables.insert(variable, EnvironmentValue::Secret(EnvironmentSecret { secret, as_file: false }));
            }
        }
        Ok(file)
    }
}

/// Sets all of them or none, and names those that change.
pub(super) async fn set(client: &Client, values: &SecretValues, dry_run: bool) -> Result<(), Failure> {
    if values.is_empty() {
        return Ok(());
    }
    let results: Vec<SetSecret> = client.post("/api/secrets", &json!({"values": values, "dry_run": dry_run})).await?;
    let changed: Vec<&str> = results.iter().filter(|it| it.changed).map(|it| it.name.as_str()).collect();
    if !changed.is_empty() {
        say(format!("{} the secrets: {}.", if dry_run { "Would set" } else { "Set" }, changed.join(", ")));
    }
    Ok(())
}

//! `regrow secret import`. No error quotes the file.

use super::set::Options;
use clap::Args;
use regrow_client::connection::Client;
use regrow_client::exit::{Failure, say};
use regrow_compose::Variables;
use regrow_model::Name;
use regrow_text::Secret;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::{Command, Stdio};

const VAULT: &str = "$ANSIBLE_VAULT;";

/// Set secrets from a .env file or a file of Ansible Vault
///
/// DB_PASSWORD becomes the secret db_password. All are set, or none. A .env file is read as Docker Compose reads it. A vault
/// is opened by `ansible-vault`, and must have lines of `name: value`.
#[derive(Args)]
pub(super) struct Import {
    /// The file
    file: PathBuf,
    /// What to put before each name, such as `shop-`
    #[arg(long, default_value = "", hide_default_value = true)]
    prefix: String,
    /// The file with the vault's password. Default: as `ansible-vault` is configured, or it asks
    #[arg(long, value_name = "FILE")]
    vault_password_file: Option<PathBuf>,
    #[command(flatten)]
    options: Options,
}

impl Import {
    pub(super) async fn run(self, client: &Client) -> Result<(), Failure> {
        let text = regrow_text::read(&self.file).map_err(Failure::usage)?;
        let variables = regrow_compose::dotenv::check_decrypted(&text)
            .and_then(|()| if text.contains(VAULT) { self.vault(&text) } else { self.dotenv(&text) });
        let values = variables.and_then(|variables| self.named(variables));
        let values = values.map_err(|why| {
            Failure::usage(format!("{}: {why}", self.file.display())).with_hint("nothing was changed")
        })?;
        self.options.send(client, &values).await
    }

    fn dotenv(&self, text: &str) -> Result<Variables, String> {
        if matches!(self.file.extension().and_then(|it| it.to_str()), Some("yml" | "yaml" | "json")) {
            return yaml(text);
        }
        regrow_compose::dotenv::read_secrets(text)
    }

    /// A whole encrypted file, or one with values that are marked `!vault`.
    fn vault(&self, text: &str) -> Result<Variables, String> {
        if text.starts_with(VAULT) {
            return yaml(&self.decrypt(text)?);
        }
        let encrypted = yaml(&text.replace("!vault ", ""))?.into_iter().filter(|(_, value)| value.starts_with(VAULT));
        encrypted.map(|(name, value)| Ok((name, self.decrypt(&value)?))).collect()
    }

    fn decrypt(&self, text: &str) -> Result<String, String> {
        let run = || {
            let file = tempfile::NamedTempFile::new()?;
            std::fs::write(&file, text)?;
            let mut vault = Command::new("ansible-vault");
            vault.args(["decrypt", "--output", "-"]).arg(file.path()).stdin(Stdio::inherit());
            self.vault_password_file.iter().for_each(|path| _ = vault.arg("--vault-password-file").arg(path));
            vault.output()
        };
        let output = run().map_err(|error| format!("cannot run `ansible-vault`: {error}"))?;
        if !output.status.success() {
            return Err(format!("`ansible-vault` failed: {}", String::from_utf8_lossy(&output.stderr).trim()));
        }
        regrow_text::decode_exact(output.stdout).map_err(|why| why.to_string())
    }

    fn named(&self, variables: Variables) -> Result<BTreeMap<Name, Secret>, String> {
        let mut values = BTreeMap::new();
        for (variable, value) in variables {
            // A line of a key without quotes looks like a name, so that is not quoted either.
            let name = Name::new(&format!("{}{}", self.prefix, variable.to_ascii_lowercase().replace('.', "_")));
            let name =
                name.map_err(|_| "with its prefix, each name must be at most 63 letters, digits, `-` and `_`")?;
            if value.is_empty() {
                say(format!("Skipped {name}: it is empty."));
            } else if values.insert(name.clone(), Secret::new(value)).is_some() {
                return Err(format!("two variables would become the secret `{name}`"));
            }
        }
        if values.is_empty() { Err("it has no values".to_owned()) } else { Ok(values) }
    }
}

/// Numbers stay as they are written: `0123` may be a PIN.
fn yaml(text: &str) -> Result<Variables, String> {
    let read: Result<Option<BTreeMap<String, Option<String>>>, _> = serde_saphyr::from_str(text);
    let line =
        |error: serde_saphyr::Error| error.location().map(|at| format!(" in line {}", at.line())).unwrap_or_default();
    let read = read
        .map_err(|error| format!("expected `name: value`{}; lists and nested maps cannot be imported", line(error)))?;
    Ok(read.into_iter().flatten().map(|(name, value)| (name, value.unwrap_or_default())).collect())
}

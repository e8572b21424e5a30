//! The secrets that a release brings along, from `--env-file` or a Compose file.

use regrow_client::exit::{Failure, say};
use regrow_compose::dotenv;
use regrow_model::Name;
use std::collections::BTreeMap;
use std::path::Path;

/// Values by the names of their secrets.
pub(super) type SecretValues = BTreeMap<Name, String>;

/// The variables of an environment file. No error quotes the file.
pub(super) fn read_variables(path: &Path) -> Result<BTreeMap<String, String>, Failure> {
    let refuse = |why: &str| Failure::usage(format!("{}: {why}", path.display())).with_hint("nothing was changed");
    let text = regrow_text::read(path).map_err(Failure::usage)?;
    // As after a failed `sops --decrypt >FILE`.
    if text.trim().is_empty() {
        return Err(refuse("it is empty; `regrow env unset` removes variables"));
    }
    let mut variables = BTreeMap::new();
    for (variable, value) in dotenv::read_secrets(&text).map_err(|why| refuse(&why))? {
        if regrow_spec::is_free_variable(&variable) {
            variables.insert(variable, value);
        } else {
            let why = if variable.starts_with(char::is_numeric) { "it begins with a digit" } else { "Regrow sets it" };
            say(format!("Skipped {variable}: {why}."));
        }
    }
    Ok(variables)
}

//! Turns the values in a request into secrets of their app.

use regrow_agent::Agent;
use regrow_api::AgentError;
use regrow_app_planner::AppError;
use regrow_compose::dotenv;
use regrow_model::app::{Variables, secret_of};
use regrow_model::key::Record;
use regrow_model::limits::{SECRET_BYTES_MAX, VARIABLES_BYTES_MAX};
use regrow_model::secret::SealedValue;
use regrow_model::spec::{EnvironmentSecret, EnvironmentValue};
use regrow_model::{Name, View};
use regrow_text::Secret;
use std::borrow::Cow;
use std::collections::BTreeMap;

/// Most new values in one request. They are stored in one transaction.
const VALUES_MAX: usize = 500;

/// The values that are not stored yet.
pub(super) struct NewValues<'a> {
    agent: &'a Agent,
    app: &'a Name,
    plain: BTreeMap<Name, Secret>,
}

impl<'a> NewValues<'a> {
    pub(super) fn new(agent: &'a Agent, app: &'a Name) -> NewValues<'a> {
        NewValues { agent, app, plain: BTreeMap::new() }
    }

    pub(super) fn plain(&self) -> &BTreeMap<Name, Secret> {
        &self.plain
    }

    /// A common word stays text: as a secret, it would be masked in every line of the app's log.
    pub(super) async fn variable(
        &mut self,
        name: &str,
        text: &str,
        current: &Variables,
    ) -> Result<EnvironmentValue, AgentError> {
        if !regrow_spec::is_free_variable(name) {
            return Err(AgentError::Usage(
                "one of the names is not that of a variable, or is set by Regrow".to_owned(),
            ));
        }
        if dotenv::is_common(name, text) {
            return Ok(EnvironmentValue::Text(text.to_owned()));
        }
        let secret = self.secret(name, text, current.get(name).and_then(secret_of)).await?;
        Ok(EnvironmentValue::Secret(EnvironmentSecret { secret, as_file: false }))
    }

    /// The secret for a value: the `current` one if that has it, so that nothing restarts.
    pub(super) async fn secret(&mut self, label: &str, text: &str, current: Option<&Name>) -> Result<Name, AgentError> {
        if text.len() > SECRET_BYTES_MAX || text.contains('\0') {
            let limit = SECRET_BYTES_MAX >> 10;
            return Err(AgentError::Usage(format!(
                "the value of {label} must be text of at most {limit} KiB, without a zero byte"
            )));
        }
        if let Some(current) = current
            && self.agent.secret(current).await.map_err(AgentError::Unavailable)?.expose() == text
        {
            return Ok(current.clone());
        }
        if self.plain.len() == VALUES_MAX {
            return Err(AgentError::Usage(format!("set at most {VALUES_MAX} values at a time")));
        }
        if self.plain.values().map(|value| value.expose().len()).sum::<usize>() + text.len() > VARIABLES_BYTES_MAX {
            return Err(AgentError::Usage(AppError::LargeVariables.to_string()));
        }
        let label = label.to_ascii_lowercase().replace(|c: char| !c.is_ascii_alphanumeric() && c != '-', "_");
        // Random, because a digest of a short value would reveal it.
        let unique = regrow_sys::random::random() & 0xff_ffff_ffff;
        let name = Name::shortened(&format!("{}-{label}-{unique:010x}", self.app))
            .expect("it has only the characters of names");
        self.plain.insert(name.clone(), Secret::new(text));
        Ok(name)
    }

    pub(super) fn names(&self) -> Vec<Name> {
        self.plain.keys().cloned().collect()
    }

    pub(super) async fn seal(self) -> Result<BTreeMap<Name, SealedValue>, AgentError> {
        let mut sealed = BTreeMap::new();
        for (name, value) in self.plain {
            let value = self.agent.seal(name.as_str(), value).await.map_err(AgentError::Refused)?;
            sealed.insert(name, value);
        }
        Ok(sealed)
    }
}

/// The view as it will be when these secrets are set.
pub(super) fn with_secrets(view: &View, names: Vec<Name>) -> Cow<'_, View> {
    let mut assumed = Cow::Borrowed(view);
    for name in names.into_iter().filter(|name| !view.secrets.contains_key(name)) {
        assumed.to_mut().put(Record::Secret(name, Default::default()), view.revision);
    }
    assumed
}

//! The keys of one database in the store. Its token reaches only these.
//!
//! | below `/databases/NAME/` | written by | holds |
//! |---|---|---|
//! | `control/settings` | the leader | [`Settings`] |
//! | `control/history` | an operation | [`History`] |
//! | `control/operation` | an operation, with a lease | [`Operation`] |
//! | `control/stopped/INSTANCE` | that instance | the id of the operation for which it has stopped |
//! | `control/collations/GENERATION` | an operation, or the primary | the library of ICU that its indexes are sorted by |
//! | `control/primary` | the primary of a Valkey | its instance |
//! | `reports/primary`, `reports/archive`, `reports/founding`, `reports/loss` | the managers | the types of [`super::report`] |
//! | `reports/free/INSTANCE` | that instance | the free bytes of its disk |
//! | `patroni/GENERATION/…` | Patroni | its own state |

use super::history::{GenerationId, History, Operation};
use super::settings::Settings;
use regrow_model::database::KEYS;
use regrow_model::{InstanceId, Name};
use std::collections::BTreeMap;

#[derive(Clone, Debug)]
pub(crate) struct Keys {
    /// All keys begin with this.
    pub(crate) prefix: String,
}

/// The keys below `control/` at one revision.
#[derive(Clone, Debug, Default)]
pub(crate) struct ControlState {
    pub(crate) settings: Option<Settings>,
    pub(crate) history: Option<History>,
    pub(crate) operation: Option<Operation>,
    pub(crate) stopped: BTreeMap<InstanceId, GenerationId>,
    pub(crate) primary: Option<InstanceId>,
    /// By the name of each generation.
    collations: BTreeMap<String, String>,
}

impl Keys {
    pub(crate) fn of(database: &Name) -> Keys {
        Keys { prefix: format!("{KEYS}{database}/") }
    }

    pub(crate) fn control(&self) -> String {
        self.below("control/")
    }

    pub(crate) fn settings(&self) -> String {
        self.below("control/settings")
    }

    pub(crate) fn history(&self) -> String {
        self.below("control/history")
    }

    pub(crate) fn operation(&self) -> String {
        self.below("control/operation")
    }

    pub(crate) fn stopped(&self, instance: &InstanceId) -> String {
        self.below(&format!("control/stopped/{instance}"))
    }

    pub(crate) fn collations(&self, generation: GenerationId) -> String {
        self.below(&format!("control/collations/{generation}"))
    }

    pub(crate) fn primary(&self) -> String {
        self.below("control/primary")
    }

    pub(crate) fn primary_report(&self) -> String {
        self.below("reports/primary")
    }

    pub(crate) fn archive_report(&self) -> String {
        self.below("reports/archive")
    }

    pub(crate) fn founding_report(&self) -> String {
        self.below("reports/founding")
    }

    pub(crate) fn loss_report(&self) -> String {
        self.below("reports/loss")
    }

    pub(crate) fn free_bytes(&self, instance: &InstanceId) -> String {
        self.below(&format!("reports/free/{instance}"))
    }

    pub(crate) fn patroni_namespace(&self) -> String {
        self.below("patroni/")
    }

    /// One of Patroni's own keys, such as `leader`.
    pub(crate) fn of_patroni(&self, generation: GenerationId, name: &str) -> String {
        self.below(&format!("patroni/{generation}/{name}"))
    }

    fn below(&self, path: &str) -> String {
        format!("{}{path}", self.prefix)
    }
}

impl ControlState {
    /// Takes one key. An unreadable history must not count as a missing one, so that is an error.
    pub(crate) fn add(&mut self, keys: &Keys, key: &str, value: &[u8]) -> serde_json::Result<()> {
        match key.strip_prefix(&keys.control()).unwrap_or_default() {
            "settings" => self.settings = Some(serde_json::from_slice(value)?),
            "history" => self.history = Some(serde_json::from_slice(value)?),
            "operation" => self.operation = Some(serde_json::from_slice(value)?),
            "primary" => self.primary = Some(serde_json::from_slice(value)?),
            other if let Some(generation) = other.strip_prefix("collations/") => {
                self.collations.insert(generation.to_owned(), serde_json::from_slice(value)?);
            }
            other => {
                if let Some(instance) = other.strip_prefix("stopped/").and_then(|name| name.parse().ok()) {
                    self.stopped.insert(instance, serde_json::from_slice(value)?);
                }
            }
        }
        Ok(())
    }

    /// Whether a server with this library of ICU reads the indexes of a generation rightly.
    pub(crate) fn is_sorted_by(&self, generation: GenerationId, library: &str) -> bool {
        self.collations.get(&generation.to_string()).is_some_and(|known| known == library)
    }

    /// The generation that an instance of PostgreSQL is to run now.
    pub(crate) fn generation_for(&self, instance: &InstanceId) -> Option<GenerationId> {
        let is_stopped = self.operation.as_ref().is_some_and(|operation| operation.stops(instance));
        let history = self.history.as_ref().filter(|history| !history.is_lost && !is_stopped)?;
        Some(history.current.id)
    }
}

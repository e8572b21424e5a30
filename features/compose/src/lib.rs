//! Translates a Compose file into a spec.
//!
//! `yaml` parses the file, `merge` adds those that it is merged with, `node` interpolates it, `document` and `service` translate it, and `write` prints the spec.
//!
//! Nothing is dropped silently: each value records whether it was read, and the unread ones become [`Note`]s. Notes name
//! keys and never values, which may be passwords. The spec is loaded once before it is returned.
//!
//! Source: the Compose Specification, and compose-go where that leaves something open.

mod app;
mod app_mounts;
#[cfg(test)]
mod app_tests;
mod backups;
mod command;
mod copy;
mod databases;
mod document;
mod domains;
pub mod dotenv;
mod environment;
mod first_format;
mod health;
mod image_build;
mod limits;
mod merge;
mod networks;
mod node;
mod note;
mod ports;
mod project;
mod service;
mod settings;
mod variables;
mod volumes;
mod write;
mod yaml;

pub use app::App;
pub use note::{Note, Severity, report};
pub use variables::Variables;
pub use write::to_yaml;

use regrow_model::Name;
use regrow_spec::{Diagnostic, SourceFile};
use std::collections::BTreeMap;

/// The usual names of a Compose file, in order of preference.
pub const FILE_NAMES: [&str; 4] = ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];

/// The files that Compose merges into its default one, in order of preference.
pub const OVERRIDE_FILE_NAMES: [&str; 4] =
    ["compose.override.yaml", "compose.override.yml", "docker-compose.override.yml", "docker-compose.override.yaml"];

/// Images that developers run beside an app that is not in a container.
const BACKING_IMAGES: [&str; 13] = [
    "postgres",
    "postgis",
    "pgvector",
    "mysql",
    "mariadb",
    "mongo",
    "redis",
    "valkey",
    "memcached",
    "rabbitmq",
    "minio",
    "mailpit",
    "mailhog",
];

/// A Compose file and its surroundings.
pub struct Input<'a> {
    /// The file's text.
    pub text: &'a str,
    /// The absolute path of its folder.
    pub folder: &'a str,
    /// Whether the spec is saved in the same folder. Otherwise relative paths become absolute.
    pub is_same_folder: bool,
    /// Replaces the project's own name.
    pub project_name: Option<&'a str>,
    /// The node that all groups run on. Default: any.
    pub node: Option<&'a str>,
    /// The active profiles. Default: `COMPOSE_PROFILES`.
    pub profiles: &'a [String],
    /// Files with variables for interpolation; later ones win. Default: `.env`, if it exists.
    pub env_files: &'a [String],
    /// The caller's environment, which wins over these files.
    pub environment: &'a Variables,
    /// Reads a file by its path, absolute or relative to `folder`. `None`: it does not exist.
    pub read: &'a dyn Fn(&str) -> Result<Option<String>, String>,
}

/// The result of a translation.
#[derive(Clone)]
pub struct Translation {
    /// The spec as YAML, with the notes as comments at the top.
    pub spec: String,
    /// The notes: first on settings that are not carried over, then on those that behave differently.
    pub notes: Vec<Note>,
    /// A service writes to a volume, or to a folder of its node.
    pub has_data: bool,
    /// For an app, the values of the secrets that the spec names.
    pub secrets: BTreeMap<Name, String>,
    /// For an app, the confidential arguments and the secrets of its builds.
    pub build_variables: Variables,
    /// The value of `external`, for an app whose names are local.
    pub external: Vec<String>,
}

/// Why there is no spec.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The Compose file, or a file that it names, is not valid. The user's fault.
    #[error("{at}: {why}")]
    Invalid {
        /// A key, a line or a file.
        at: String,
        /// The problem at that place.
        why: String,
    },
    /// [`Input::read`] failed with this message.
    #[error("{0}")]
    Read(String),
    /// The translation breaks a rule of the spec.
    #[error("the resulting spec is not valid; change these settings in the Compose file:{}", listed(.0))]
    Spec(Vec<Diagnostic>),
}

impl Error {
    fn invalid(at: impl Into<String>, why: impl Into<String>) -> Error {
        Error::Invalid { at: at.into(), why: why.into() }
    }
}

/// Translates a Compose file. What has no equivalent in a spec is a note, not an error.
pub fn translate(input: &Input<'_>) -> Result<Translation, Error> {
    checked(document::translate(input, None)?)
}

/// The same for `regrow deploy`. The app has the project's name, with which the names of its groups begin. Its notes are only
/// those on settings that are not carried over.
pub fn translate_app(input: &Input<'_>, app: &App<'_>) -> Result<Translation, Error> {
    checked(document::translate(input, Some(app))?)
}

/// The project's name as its files have it: `COMPOSE_PROJECT_NAME` in the text of `.env`, or else `name`.
pub fn written_name(text: &str, env_text: &str) -> Option<String> {
    let mut variables = Variables::new();
    // The translation reports a file that is not valid.
    let _ = variables::read(".env", env_text, &Variables::new(), &mut variables);
    let in_file = || yaml::parse(text).ok()?.get("name")?.as_str().map(str::to_owned);
    variables.remove("COMPOSE_PROJECT_NAME").filter(|name| !name.is_empty()).or_else(in_file)
}

/// Whether a Compose file has only databases and the like, and so not the app of its folder.
pub fn has_only_backing_services(text: &str) -> bool {
    let is_backing = |service: &serde_json::Value| {
        let name = service["image"]
            .as_str()
            .and_then(|image| regrow_model::image::ImageName::of(image).path.rsplit('/').next());
        service["build"].is_null() && name.is_some_and(|name| BACKING_IMAGES.contains(&name))
    };
    let document = yaml::parse(text).unwrap_or_default();
    document["services"].as_object().is_some_and(|services| services.values().all(is_backing))
}

fn checked(translation: Translation) -> Result<Translation, Error> {
    regrow_spec::load(&[SourceFile { name: String::new(), text: translation.spec.clone() }]).map_err(Error::Spec)?;
    Ok(translation)
}

/// Without the values of secrets.
impl std::fmt::Debug for Translation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Translation").field("spec", &self.spec).field("notes", &self.notes).finish_non_exhaustive()
    }
}

fn listed(errors: &[Diagnostic]) -> String {
    errors.iter().map(|error| format!("\n  {}: {}", error.path, error.message)).collect()
}

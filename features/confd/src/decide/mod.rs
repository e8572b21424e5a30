//! Reads confd's files, and translates them into a spec.

pub(crate) mod import;
pub(crate) mod keys;
pub(crate) mod resource;
pub(crate) mod settings;
mod toml_file;

//! How a spec names secrets.

use crate::Name;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Where a secret is. Exactly one of `secret`, `file`, `env` and `key` says so; it is read each time it is needed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Secret {
    /// The name that `regrow secret set` gave it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret: Option<Name>,
    /// A file on the worker, in UTF-8; a byte-order mark and a line's end at its end are left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// A variable of the worker's environment.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub env: Option<String>,
    /// A key of the store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
}

/// Text, or where a secret is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum TextOrSecret {
    /// Text, which every reader of the cluster can see.
    Text(String),
    /// A secret.
    Secret(Secret),
}

/// The value of an environment variable: text, or `{secret: NAME}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum EnvironmentValue {
    /// Text, which is stored as it is.
    Text(String),
    /// A secret.
    Secret(EnvironmentSecret),
}

/// A secret in an environment variable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EnvironmentSecret {
    /// The name that `regrow secret set` gave it.
    pub secret: Name,
    /// The variable has the path of a file in memory, which has the value.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub as_file: bool,
}

/// A secret in a template.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TemplateSecret {
    /// The name that `regrow secret set` gave it.
    pub secret: Name,
    /// How it is written: `plain`, which is the default, `json`, `url` or `base64`.
    #[serde(default)]
    pub encode: Encoding,
}

/// How a secret is written into a file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Encoding {
    /// As it is.
    #[default]
    Plain,
    /// As a JSON string with its quotes, which YAML and TOML read too.
    Json,
    /// With percent signs, for a part of a URL.
    Url,
    /// In base64.
    Base64,
}

impl TextOrSecret {
    /// Where it is, if it is a secret.
    pub fn secret(&self) -> Option<&Secret> {
        match self {
            TextOrSecret::Text(_) => None,
            TextOrSecret::Secret(secret) => Some(secret),
        }
    }
}

impl super::Group {
    /// Its environment variables that are text.
    pub fn text_variables(&self) -> impl Iterator<Item = (&String, &String)> {
        self.environment.iter().filter_map(|(name, value)| match value {
            EnvironmentValue::Text(text) => Some((name, text)),
            EnvironmentValue::Secret(_) => None,
        })
    }

    /// The secrets inside those texts.
    pub fn inline_secrets(&self) -> impl Iterator<Item = (Name, Encoding)> {
        self.text_variables().flat_map(|(_, text)| super::inline_secret::all(text))
    }

    /// All secrets of its environment.
    pub fn secrets(&self) -> Vec<Name> {
        let whole = self.secret_variables().map(|(_, variable)| variable.secret.clone());
        whole.chain(self.inline_secrets().map(|(name, _)| name)).collect()
    }

    /// Its environment variables that are secrets.
    pub fn secret_variables(&self) -> impl Iterator<Item = (&String, &EnvironmentSecret)> {
        self.environment.iter().filter_map(|(name, value)| match value {
            EnvironmentValue::Text(_) => None,
            EnvironmentValue::Secret(secret) => Some((name, secret)),
        })
    }
}

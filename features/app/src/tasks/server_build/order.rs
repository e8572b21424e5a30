//! All that a node needs to build a tree. A worker can build with this alone, and reads no record of the app.

use super::ServerBuildError;
use crate::client::pipe::blocking;
use crate::context::Context;
use crate::decide::decode;
use crate::decide::server_build::{BuildSettings, OutputRules, filled_in, secrets_in};
use crate::wire::builds::Refresh;
use regrow_app_planner::ReleaseInputs;
use regrow_compose::dotenv;
use regrow_model::app::{BuildRecord, Privileges, Variables};
use regrow_model::limits::SPEC_BYTES_MAX;
use regrow_model::spec::{self, Builder, Firewall};
use regrow_model::{Digest, Name};
use regrow_node::secrets::encoded;
use regrow_text::Secret;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// It has secrets, so it has no `Debug`.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct BuildOrder {
    pub(super) source: Digest,
    pub(super) environment: BuildEnvironment,
    pub(super) firewall: Firewall,
    pub(super) limits: Builder,
    pub(super) output: OutputRules,
    pub(super) previous: BuildRecord,
    pub(super) mirror: Option<String>,
    pub(crate) refresh: Refresh,
}

/// The variables of a build with their values.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct BuildEnvironment {
    pub(super) variables: BTreeMap<String, String>,
    /// The values to mask in its output.
    pub(super) secrets: Vec<String>,
}

/// Fetches a tree, and reads its spec. `allowed`: the privileges of a caller with limits.
pub(crate) async fn read_settings(
    context: &Context,
    inputs: ReleaseInputs,
    allowed: Option<Privileges>,
    source: Digest,
) -> Result<BuildSettings, ServerBuildError> {
    let tree = context.fetch_tree(&inputs.app, source).await?;
    let blobs = context.blobs(&inputs.app);
    let specs = context.specs.clone();
    let read = move |_: &str, content| decode(&blobs.read(content, SPEC_BYTES_MAX)?);
    Ok(blocking(move || Ok(BuildSettings::read(inputs, allowed.as_ref(), &specs, tree, &read))).await??)
}

impl BuildOrder {
    /// `unstored`: the secrets that the cluster gets only with the release.
    pub(crate) async fn new(
        context: &Context,
        source: Digest,
        settings: BuildSettings,
        unstored: &BTreeMap<Name, Secret>,
    ) -> Result<BuildOrder, ServerBuildError> {
        let BuildSettings { variables, firewall, limits, output, previous } = settings;
        let environment = BuildEnvironment::read(context, &variables, unstored).await?;
        let mirror =
            context.agent.inspect(|reconciler| reconciler.view().cluster.as_ref()?.runtimes.mirror.clone()).await?;
        Ok(BuildOrder { source, environment, firewall, limits, output, previous, mirror, refresh: Refresh::default() })
    }
}

impl BuildEnvironment {
    pub(crate) async fn read(
        context: &Context,
        variables: &Variables,
        unstored: &BTreeMap<Name, Secret>,
    ) -> Result<BuildEnvironment, ServerBuildError> {
        let mut values = unstored.clone();
        for name in secrets_in(variables).into_iter().filter(|name| !unstored.contains_key(name)) {
            let stored = spec::Secret { secret: Some(name.clone()), file: None, env: None, key: None };
            let value =
                context.agent.secrets.one(name.as_str(), &stored, "/").await.map_err(ServerBuildError::Secret)?;
            values.insert(name, value);
        }
        let secret = |name: &Name, encoding| encoded(values[name].expose(), encoding);
        let confidential = variables.iter().filter(|(name, _)| !dotenv::is_setting(name));
        let confidential: Variables = confidential.map(|(name, value)| (name.clone(), value.clone())).collect();
        let masked = secrets_in(&confidential);
        let of_settings = secrets_in(variables).into_iter().filter(|name| !masked.contains(name));
        // A URL can have a password, whatever its variable is called.
        let shown: BTreeSet<Name> = of_settings.filter(|name| !values[name].expose().contains(['@', '?'])).collect();
        Ok(BuildEnvironment {
            variables: variables
                .iter()
                .filter_map(|(name, value)| Some((name.clone(), filled_in(value, secret)?)))
                .collect(),
            secrets: values
                .iter()
                .filter(|(name, _)| !shown.contains(*name))
                .map(|(_, value)| value.expose().to_owned())
                .collect(),
        })
    }
}

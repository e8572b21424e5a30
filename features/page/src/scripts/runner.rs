//! The scripts of the spec, for `/cgi-bin`.

use super::client;
use bytes::Bytes;
use regrow_agent::{Agent, OWN_PROGRAM};
use regrow_api::AgentError;
use regrow_model::observed::{WorldError, WorldErrorKind};
use regrow_model::spec::ScriptFolder;
use std::collections::BTreeMap;
use std::path::Path;

/// Lists and runs the scripts.
pub struct ScriptRunner(pub(crate) Agent);

impl ScriptRunner {
    /// The folders of the spec by their URL paths, each with an absolute `folder`.
    pub(crate) async fn folders(&self) -> Result<BTreeMap<String, ScriptFolder>, AgentError> {
        self.0
            .inspect(|it| {
                let Some(cluster) = &it.view().cluster else { return BTreeMap::new() };
                let folders = cluster.scripts.iter().map(|(name, scripts)| {
                    let folder = Path::new(&cluster.root).join(&scripts.folder).display().to_string();
                    (scripts.url_path(name), ScriptFolder { folder, ..scripts.clone() })
                });
                folders.collect()
            })
            .await
    }

    /// The names of the scripts in one of them.
    pub(crate) async fn list(&self, scripts: ScriptFolder) -> Result<Vec<String>, AgentError> {
        Ok(tokio::task::spawn_blocking(move || client::list(scripts.folder.as_ref())).await.unwrap_or_default())
    }

    /// Runs one, and returns what it has printed. Errors: `NotFound`, there is no such script; `Timeout`; it has failed.
    pub(crate) async fn run(
        &self,
        scripts: ScriptFolder,
        name: String,
        variables: Vec<(String, String)>,
        body: Bytes,
    ) -> Result<Vec<u8>, WorldError> {
        let printed = client::run(OWN_PROGRAM.as_ref(), &scripts, &name, &variables, &body).await;
        match &printed {
            Ok(printed) if !printed.errors.is_empty() => {
                tracing::warn!("{}/{name}: {}", scripts.folder, printed.errors)
            }
            Err(error) if error.kind != WorldErrorKind::NotFound => tracing::warn!("{}: {error}", scripts.folder),
            Ok(_) | Err(_) => {}
        }
        printed.map(|printed| printed.output)
    }
}

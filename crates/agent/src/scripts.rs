//! The scripts of the spec, for `/cgi-bin`.

use super::{Handle, OWN_PROGRAM};
use bytes::Bytes;
use regrow_api::scripts::Scripts;
use regrow_api::{Answer, BoxFuture};
use regrow_model::observed::{WorldError, WorldErrorKind};
use regrow_model::spec::ScriptFolder;
use regrow_node::cgi;
use std::collections::BTreeMap;
use std::path::Path;

impl Scripts for Handle {
    fn folders(&self) -> Answer<'_, BTreeMap<String, ScriptFolder>> {
        Box::pin(self.look(|it| {
            let Some(cluster) = &it.view().cluster else { return BTreeMap::new() };
            let folders = cluster.scripts.iter().map(|(name, scripts)| {
                let folder = Path::new(&cluster.root).join(&scripts.folder).display().to_string();
                (scripts.url_path(name), ScriptFolder { folder, ..scripts.clone() })
            });
            folders.collect()
        }))
    }

    fn list(&self, scripts: ScriptFolder) -> Answer<'_, Vec<String>> {
        Box::pin(async {
            Ok(tokio::task::spawn_blocking(move || cgi::list(scripts.folder.as_ref())).await.unwrap_or_default())
        })
    }

    fn run(
        &self,
        scripts: ScriptFolder,
        name: String,
        variables: Vec<(String, String)>,
        body: Bytes,
    ) -> BoxFuture<'_, Result<Vec<u8>, WorldError>> {
        Box::pin(async move {
            let printed = cgi::run(OWN_PROGRAM.as_ref(), &scripts, &name, &variables, &body).await;
            match &printed {
                Ok(printed) if !printed.errors.is_empty() => {
                    tracing::warn!("{}/{name}: {}", scripts.folder, printed.errors)
                }
                Err(error) if error.kind != WorldErrorKind::NotFound => tracing::warn!("{}: {error}", scripts.folder),
                Ok(_) | Err(_) => {}
            }
            printed.map(|printed| printed.output)
        })
    }
}

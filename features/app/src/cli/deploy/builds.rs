//! Sends the files of an app to a node, and follows their builds there.

use super::diff::plain_lines;
use super::hashes::KnownHashes;
use super::ship::Shipment;
use crate::decide::tail::keep_tail;
use crate::wire::builds::{BuildEvent, ImageOrder, PackedImage, Refresh};
use crate::wire::builds::{BuildTarget, NewBuild};
use crate::wire::{BUILD_OUTPUT_BYTES_MAX, NewRelease};
use regrow_build::app::{ImageOptions, Slug, SlugFile};
use regrow_client::connection::Client;
use regrow_client::exit::{Code, Failure, say};
use regrow_model::duration::Span;
use regrow_model::spec::{BuildPlace, ImageSource};
use regrow_model::{Digest, Name};
use regrow_plan::Resolved;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};

/// The builds of one deploy.
pub(super) struct Builds<'a> {
    pub(super) client: &'a Client,
    pub(super) app: &'a Name,
    pub(super) hashes: KnownHashes,
    pub(super) refresh: Refresh,
    /// The names of the app's variables; none if only its spec is printed.
    pub(super) variables: BTreeSet<String>,
    /// Where images are built. `None`: nowhere, in a dry run.
    pub(super) image_place: Option<BuildPlace>,
    pub(super) timeout: Span,
    /// The release to come, with its new variables.
    pub(super) release: NewRelease,
    /// The end of the nodes' output so far.
    pub(super) output: Mutex<String>,
}

impl Builds<'_> {
    /// Returns the id of the tree. With a `spec`, files that it does not need are left out.
    pub(super) async fn send(&self, slug: Slug<'_>, spec: Option<&Resolved>) -> Result<Digest, Failure> {
        let shipment = Shipment::of(slug.files, spec, &self.hashes)?;
        self.hashes.save();
        shipment.send(self.client, self.app).await
    }

    /// Returns the id of the built tree.
    pub(super) async fn build(&self, source: Digest) -> Result<Digest, Failure> {
        self.follow(source, BuildTarget::Plan(self.refresh)).await
    }

    /// `variables`: those of a Compose file.
    pub(super) async fn add_image(
        &self,
        slug: &mut Slug<'_>,
        source: ImageSource,
        variables: &BTreeMap<String, String>,
    ) -> Result<(), Failure> {
        slug.check_image_variables(&source, &self.variables)?;
        let of_shell = source.build.secrets.values().filter_map(|name| Some((name.clone(), std::env::var(name).ok()?)));
        let Refresh { pull, no_cache } = self.refresh;
        let variables = of_shell.chain(variables.clone()).collect();
        let mut options = ImageOptions { variables, pull, no_cache };
        match self.image_place {
            None => {
                say(format!("{} is not built in a dry run.", plain_lines(&source.dockerfile().unwrap_or_default())));
                Ok(slug.add_unbuilt_image(self.app, &source)?)
            }
            Some(BuildPlace::Local) => {
                options.variables.extend(slug.local.variables.clone());
                Ok(slug.add_image(self.app, &source, &options)?)
            }
            Some(BuildPlace::Server) => {
                let context = self.send(slug.image_context(&source)?, None).await?;
                let key = source.key();
                let empty_folders = slug.empty_folders(&source)?;
                let order = ImageOrder { source, options, empty_folders, timeout: self.timeout };
                let PackedImage { entries, facts } = self.follow(context, BuildTarget::Image(Box::new(order))).await?;
                slug.files.extend(entries.into_iter().map(|(path, entry)| (path, SlugFile::OnNode(entry))));
                slug.images.insert(key, facts);
                Ok(())
            }
        }
    }

    pub(super) fn output(&self) -> String {
        self.output.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    async fn follow<T: Serialize + DeserializeOwned + Send + 'static>(
        &self,
        tree: Digest,
        target: BuildTarget,
    ) -> Result<T, Failure> {
        let request = NewBuild { release: NewRelease { tree, ..self.release.clone() }, target };
        let show = |lines: String| {
            say(plain_lines(lines.trim_end()));
            keep_tail(&mut self.output.lock().unwrap_or_else(PoisonError::into_inner), &lines, BUILD_OUTPUT_BYTES_MAX);
        };
        let result = BuildEvent::follow(self.client, &format!("/api/apps/{}/build", self.app), &request, show).await;
        result.map_err(|failure| match failure.code {
            Code::Failed => Failure::failed(format!(
                "{} was not built, and nothing was changed: {}",
                self.app,
                plain_lines(&failure.to_string())
            )),
            _ => failure,
        })
    }
}

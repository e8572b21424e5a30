//! Removes the images of old releases from Docker, and the networks of removed apps.

use crate::context::Context;
use crate::tasks::images;
use regrow_api::AgentError;
use regrow_model::app::BuiltImage;
use regrow_scheduler::image::unused::{ResourceKind, is_unused};
use std::collections::{BTreeMap, BTreeSet};

/// The images that Docker may still have, by the folders of their trees.
#[derive(Default)]
pub(super) struct Images {
    kept: BTreeMap<String, Vec<BuiltImage>>,
    old: BTreeMap<String, Vec<BuiltImage>>,
}

impl Images {
    /// Removes the images that only `old` trees have. An app and its copies can share an image.
    pub(super) async fn remove_old(&mut self, context: &Context, kept: BTreeSet<String>, old: BTreeSet<String>) {
        list(&mut self.kept, kept).await;
        list(&mut self.old, old).await;
        let docker = context.agent.world.containers();
        let kept: BTreeSet<&String> = self.kept.values().flatten().map(|image| &image.name).collect();
        for left in self.old.values_mut() {
            for image in std::mem::take(left) {
                if kept.contains(&image.name) {
                    continue;
                }
                if let Err(error) = docker.remove_built(&image).await {
                    tracing::debug!("{}", error.text);
                    // On a node without Docker, no attempt would ever succeed.
                    if docker.has_loaded(&image.name) {
                        left.push(image);
                    }
                }
            }
        }
    }

    /// Whether an old tree must stay, because it names an image that could not be removed yet.
    pub(super) fn holds(&self, tree: &str) -> bool {
        self.old.get(tree).is_some_and(|left| !left.is_empty())
    }
}

/// Removes the networks that this agent has created and that nothing uses. Docker has addresses for only about 30.
pub(super) async fn remove_networks(context: &Context) -> Result<(), AgentError> {
    let docker = context.agent.world.containers();
    let mut idle = docker.facts().await.map(|facts| facts.idle).unwrap_or_default();
    let unused = context.agent.inspect(|reconciler| {
        idle.retain(|resource| resource.kind == ResourceKind::Network && is_unused(reconciler.view(), resource));
        idle
    });
    for network in unused.await? {
        tracing::debug!("removing the unused network {}", network.name);
        if let Err(error) = docker.remove(&network).await {
            tracing::warn!("{}", error.text);
        }
    }
    Ok(())
}

/// Gives `known` an entry for each of the trees, and for no other.
async fn list(known: &mut BTreeMap<String, Vec<BuiltImage>>, mut trees: BTreeSet<String>) {
    known.retain(|tree, _| trees.remove(tree));
    for tree in trees {
        let images = images::of_tree(tree.clone()).await.unwrap_or_default();
        let built = images
            .into_iter()
            .map(|(image, _)| image)
            .filter(|image| image.name.starts_with(BuiltImage::REPOSITORY_PREFIX));
        known.insert(tree, built.collect());
    }
}

//! Resolves an image's tag when a spec is applied, so that a tag that moves later changes nothing.
//!
//! An image that a node has comes first, as for `docker run`, and this node's before the others'. Otherwise one node asks
//! the registry, once.

use super::DockerApi;
use crate::api::docker::{Addressee, FindImage, FoundImage};
use futures_util::StreamExt;
use regrow_api::AgentError;
use regrow_model::Name;
use regrow_model::image::{ImageName, is_id};
use regrow_model::spec::Registry;
use regrow_plan::Resolved;
use std::collections::BTreeSet;
use std::time::Duration;

/// Nodes that are asked for an image at the same time.
const NODES_AT_ONCE: usize = 32;
/// Longest wait for all of them.
const NODES_WAIT_MAX: Duration = Duration::from_secs(15);
/// Longest delay of an `apply` for the sake of a warning.
const WARNINGS_WAIT_MAX: Duration = Duration::from_secs(3);

impl DockerApi {
    /// Looks up the images of a spec whose names are new for their groups.
    pub async fn pin(&self, resolved: &mut Resolved) -> Result<(), AgentError> {
        for (name, group) in &resolved.spec.groups {
            let Some(image) = group.image.as_ref().filter(|image| !resolved.images.contains_key(*image)) else {
                continue;
            };
            let asked = (name.clone(), image.clone());
            if self.agent.inspect(move |it| regrow_plan::pinned(it.view(), &asked.0, &asked.1).is_none()).await? {
                let registry = group.registry.as_ref().map(|registry| registry.in_folder(&resolved.root));
                // The same `apply` can bring the login.
                let of_spec = resolved.spec.registries.get(ImageName::of(image).host());
                let registry = registry.or(of_spec.map(|registry| registry.in_folder(&resolved.root)));
                let pinned = self.look_up(image, registry, false).await.map_err(|error| of_group(name, error))?;
                resolved.images.insert(image.clone(), pinned);
            }
        }
        Ok(())
    }

    /// Looks up the images of these groups again, in their registries first.
    pub async fn pin_newest(&self, resolved: &mut Resolved, groups: &BTreeSet<Name>) -> Result<(), AgentError> {
        for (name, group) in resolved.spec.groups.iter().filter(|(name, _)| groups.contains(*name)) {
            let Some(image) = group.image.as_ref().filter(|image| !resolved.images.contains_key(*image)) else {
                continue;
            };
            let registry = group.registry.as_ref().map(|registry| registry.in_folder(&resolved.root));
            let pinned = self.look_up(image, registry, true).await.map_err(|error| of_group(name, error))?;
            resolved.images.insert(image.clone(), pinned);
        }
        Ok(())
    }

    /// Resolves a group's image again. `None`: there is no such group; the command itself reports that better.
    pub async fn newest(&self, name: &Name) -> Result<Option<String>, AgentError> {
        let asked = name.clone();
        let Some(group) = self.agent.inspect(move |it| it.view().groups.get(&asked).cloned()).await? else {
            return Ok(None);
        };
        let no_image = || AgentError::Usage(format!("--pull is for containers, and group {name} runs processes"));
        let image = group.spec.image.as_ref().ok_or_else(no_image)?;
        self.look_up(image, group.registry(), true).await.map(Some).map_err(|error| of_group(name, error))
    }

    /// A sentence for each group whose image was built again under the same tag. Registries are not asked.
    pub(crate) async fn moved_tags(&self) -> Vec<String> {
        let built = self.agent.inspect(|it| {
            let groups = it.view().groups.iter();
            let built = groups.filter_map(|(name, group)| {
                let pinned = group.pinned.clone().filter(|pinned| is_id(pinned))?;
                Some((name.clone(), group.spec.image.clone()?, pinned))
            });
            built.collect::<Vec<_>>()
        });
        let warning = |(group, image, pinned): (Name, String, String)| async move {
            let (_, now) = self.on_nodes(&image).await.ok()?;
            let hint = format!("to roll out the new one, run `regrow group replace {group} --pull`");
            now.filter(|now| is_id(&now.pinned) && now.pinned != pinned)
                .map(|_| format!("group {group} keeps running the earlier image of {image}; {hint}"))
        };
        let moved = futures_util::stream::iter(built.await.unwrap_or_default()).filter_map(warning);
        moved.take_until(tokio::time::sleep(WARNINGS_WAIT_MAX)).boxed().collect().await
    }

    /// `newest`: the registry comes first.
    async fn look_up(&self, image: &str, registry: Option<Registry>, newest: bool) -> Result<String, AgentError> {
        let name = ImageName::of(image);
        if let Some(digest) = name.digest {
            return Ok(format!("{}@{digest}", name.repository));
        }
        let (at, local) = self.on_nodes(image).await?;
        // Somebody else may own the name of a locally built image on Docker Hub.
        let is_own = |local: &FoundImage| is_id(&local.pinned) && name.registry.is_none();
        if let Some(local) = local.as_ref().filter(|local| !newest || is_own(local)) {
            return Ok(local.pinned.clone());
        }
        let cluster = self.agent.inspect(|reconciler| reconciler.view().cluster.clone()).await?;
        let registry = registry.or_else(|| cluster?.registry_for(image));
        match (self.find(at, FindImage::Registry { name: image.to_owned(), registry }).await, local) {
            (Ok(Some(found)), _) => Ok(found.pinned),
            (Ok(None), _) => Err(AgentError::NotFound(format!("cannot find image {image} in its registry"))),
            (Err(_), Some(local)) if local.may_be_local_only => Ok(local.pinned),
            (Err(error), Some(_)) => Err(error),
            (Err(error), None) => Err(error.map(|why| {
                format!("{why}\n  no node has it either; if it is from no registry, run `regrow image push {image}`")
            })),
        }
    }

    /// A node whose Docker answers, and the image if some node has it.
    async fn on_nodes(&self, image: &str) -> Result<(Addressee, Option<FoundImage>), AgentError> {
        let ask = async |node: Name| {
            let at = Addressee { node, forwarded: false };
            self.find(at.clone(), FindImage::Node { name: image.to_owned() }).await.map(|found| (at, found))
        };
        let own = self.agent.inspect(|it| it.node().clone()).await?;
        let mut others = self.nodes(Some(image.to_owned())).await?;
        // A node that no push reaches can have an older image under the same tag.
        let may_be_old = !others.contains(&own);
        others.retain(|node| *node != own);
        let mut best = ask(own).await;
        let last_resort = best.as_mut().ok().and_then(|(_, found)| found.take_if(|_| may_be_old));
        let answers = futures_util::stream::iter(others).map(&ask).buffer_unordered(NODES_AT_ONCE);
        let mut answers = answers.take_until(tokio::time::sleep(NODES_WAIT_MAX)).boxed();
        while !matches!(best, Ok((_, Some(_))))
            && let Some(answer) = answers.next().await
        {
            if matches!((&best, &answer), (Err(_), Ok(_)) | (_, Ok((_, Some(_))))) {
                best = answer;
            }
        }
        best.map(|(at, found)| (at, found.or(last_resort)))
            .map_err(|error| error.map(|why| format!("cannot look up image {image}: {why}")))
    }
}

fn of_group(group: &Name, error: AgentError) -> AgentError {
    error.map(|why| format!("group {group}: {why}\n  nothing was changed"))
}

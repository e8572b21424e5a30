//! The Docker of each node, for the API: this node's directly, the others' through their agents.

mod pin;

use super::Agent;
use super::other_agents::{self, OtherAgents, refused};
use crate::api::docker::{Addressee, Archive, FindImage, FoundImage, PushedImage};
use crate::secrets::Secrets;
use regrow_api::AgentError;
use regrow_client::connection::{Client, escaped};
use regrow_control::doctor::{self, Finding};
use regrow_model::Name;
use regrow_model::observed::{WorldError, WorldErrorKind};
use regrow_model::spec::Registry;
use regrow_node::{LocalImage, LocalNode, Login};
use regrow_scheduler::image::push_targets;
use regrow_scheduler::image::unused::{Resource, is_unused};
use std::collections::BTreeSet;

/// Answers requests about the Docker of any node.
pub struct DockerApi {
    pub agent: Agent,
    pub world: LocalNode,
    pub others: OtherAgents,
    pub secrets: Secrets,
}

/// Reads the password for a registry on this node.
pub(super) async fn login(secrets: &Secrets, registry: Option<&Registry>) -> Result<Option<Login>, WorldError> {
    let Some(Registry { user, password }) = registry else { return Ok(None) };
    let password = secrets.one("registry.password", password, "/").await;
    let password = password.map_err(|text| WorldError { kind: WorldErrorKind::Permission, text })?;
    Ok(Some(Login { user: user.clone(), password }))
}

impl Agent {
    /// Gets an image onto this node before an instance needs it. `image`: its pinned name; `name`: as the spec has it.
    pub async fn pull_image(&self, image: &str, name: &str, registry: Option<&Registry>) -> Result<(), WorldError> {
        self.world.containers().pull(image, name, login(&self.secrets, registry)).await
    }
}

impl DockerApi {
    /// The agent that a request is forwarded to, and the path there; `None`: it is for this node.
    async fn forward(&self, at: &Addressee, route: &str) -> Result<Option<(Client, String)>, AgentError> {
        let node = at.node.clone();
        let look = self.agent.inspect(move |it| (it.node().clone(), other_agents::url(it.view(), &node)));
        let (own, url) = look.await?;
        if at.forwarded || at.node == own {
            return other_agents::check_addressee(Some(&at.node), &own).map(|()| None);
        }
        let client = self.others.client(&url.map_err(AgentError::Unavailable)?)?;
        Ok(Some((client, format!("/api/docker/nodes/{}/{route}?forwarded=true", at.node))))
    }

    async fn unused_here(&self) -> Result<Vec<Resource>, AgentError> {
        // An old view may lack a group that uses something.
        self.agent.check_store()?;
        let has_had_docker = self.agent.inspect(|it| it.view().images.contains_key(it.node())).await?;
        let idle = match self.world.containers().facts().await {
            Ok(facts) => facts.idle,
            Err(error) if error.kind == WorldErrorKind::NotFound || !has_had_docker => Vec::new(),
            Err(error) => return Err(failed(error)),
        };
        self.agent.inspect(|it| idle.into_iter().filter(|resource| is_unused(it.view(), resource)).collect()).await
    }
}

impl DockerApi {
    /// The nodes that may need an image, or all nodes.
    pub(crate) async fn nodes(&self, image: Option<String>) -> Result<Vec<Name>, AgentError> {
        self.agent
            .inspect(move |it| match image {
                Some(image) => push_targets(it.view(), &image),
                None => {
                    let with_instances = it.view().active_assignments().map(|(_, assignment)| &assignment.node);
                    let all: BTreeSet<&Name> =
                        it.view().nodes.keys().chain(with_instances).chain([it.node()]).collect();
                    all.into_iter().cloned().collect()
                }
            })
            .await
    }

    /// The findings of `regrow doctor` about Docker there.
    pub(crate) async fn findings(&self, at: Addressee) -> Result<Vec<Finding>, AgentError> {
        if let Some((client, path)) = self.forward(&at, "findings").await? {
            return client.get(&path).await.map_err(refused);
        }
        let facts = self.world.containers().facts().await;
        self.agent.inspect(|it| doctor::docker(it.view(), it.node(), facts)).await
    }

    /// The resources that `regrow prune` can remove there.
    pub(crate) async fn unused(&self, at: Addressee) -> Result<Vec<Resource>, AgentError> {
        let Some((client, path)) = self.forward(&at, "unused").await? else { return self.unused_here().await };
        let mut unused: Vec<Resource> = client.get(&path).await.map_err(refused)?;
        // A worker knows only the groups that run there, so it takes the volume of a stopped database for unused.
        let without_named = self.agent.inspect(|reconciler| {
            unused.retain(|resource| is_unused(reconciler.view(), resource));
            unused
        });
        without_named.await
    }

    /// Removes one of these. Errors: `Refused`, it is not unused any more.
    pub(crate) async fn prune(&self, at: Addressee, resource: Resource) -> Result<(), AgentError> {
        if let Some((client, path)) = self.forward(&at, "prune").await? {
            return client.post(&path, &resource).await.map_err(refused);
        }
        let Resource { kind, id, name, .. } = resource;
        let unused = self.unused_here().await?.into_iter().find(|unused| unused.kind == kind && unused.id == id);
        let in_use = || AgentError::Refused(format!("{} {name} is in use, or is not Regrow's", kind.as_str()));
        self.world.containers().remove(&unused.ok_or_else(in_use)?).await.map_err(failed)
    }

    /// The image that has this name there. Errors: `Unavailable`, the node has no Docker that answers.
    pub(crate) async fn find(&self, at: Addressee, wanted: FindImage) -> Result<Option<FoundImage>, AgentError> {
        if let Some((client, path)) = self.forward(&at, "find").await? {
            return client.post(&path, &wanted).await.map_err(refused);
        }
        let containers = self.world.containers();
        match wanted {
            FindImage::Node { name } => {
                let found = containers.local_image(&name).await.map_err(|error| AgentError::Unavailable(error.text))?;
                Ok(found.map(|LocalImage { pinned, may_be_local_only }| FoundImage { pinned, may_be_local_only }))
            }
            FindImage::Registry { name, registry } => {
                let login = login(&self.secrets, registry.as_ref()).await.map_err(failed)?;
                let pinned = containers.registry_image(&name, login).await.map_err(failed)?;
                Ok(Some(FoundImage { pinned, may_be_local_only: false }))
            }
        }
    }

    /// How many of these layers an archive for the node can leave out.
    pub(crate) async fn layers(&self, at: Addressee, layers: Vec<String>) -> Result<usize, AgentError> {
        match self.forward(&at, "layers").await? {
            Some((client, path)) => client.post(&path, &layers).await.map_err(refused),
            None => self.world.containers().known_layers(&layers).await.map_err(failed),
        }
    }

    /// Loads an image.
    pub(crate) async fn load(
        &self,
        at: Addressee,
        PushedImage { name, digests }: PushedImage,
        archive: Archive,
    ) -> Result<(), AgentError> {
        if let Some((client, path)) = self.forward(&at, "image").await? {
            let path = format!("{path}&name={}&digests={}", escaped(&name), escaped(&digests));
            return client.upload(&path, archive).await.map_err(refused);
        }
        let digests: Vec<&str> = digests.split_terminator(',').collect();
        self.world.containers().load(&name, &digests, archive).await.map_err(failed)
    }
}

fn failed(error: WorldError) -> AgentError {
    match error.kind {
        WorldErrorKind::Unavailable | WorldErrorKind::Timeout => AgentError::Unavailable(error.text),
        WorldErrorKind::NotFound => AgentError::NotFound(error.text),
        _ => AgentError::Refused(error.text),
    }
}

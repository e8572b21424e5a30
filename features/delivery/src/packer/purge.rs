//! Removes old images. Whatever cannot be looked up ends it before anything is removed.

use super::api::{Api, pairs, snapshots, state, text};
use regrow_aws::{Client, Element, IamPolicy, LaunchTemplate};
use regrow_build::error::{Error, Result};
use regrow_ec2_planner::machines::MachineGroupStatus;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

/// The images whose names match a pattern, and which of them stay.
pub struct Purge {
    api: Api,
    /// The newest first.
    pub images: Vec<StoredImage>,
}

/// An image of the account.
#[derive(Serialize)]
pub struct StoredImage {
    /// Its id.
    pub id: String,
    /// Its name.
    pub name: String,
    /// When it was created.
    pub created: String,
    /// Why it stays; `None`: it is removed.
    pub kept: Option<String>,
    #[serde(skip)]
    found: Element,
}

impl Purge {
    /// Only reads. `keep`: so many of the newest stay, beside those in use.
    pub fn plan(
        region: &str,
        pattern: &str,
        keep: usize,
        groups: &[MachineGroupStatus],
        runtime: &tokio::runtime::Handle,
    ) -> Result<Purge> {
        let api = Api { client: Client::new(region), runtime: runtime.clone() };
        let mut found = api.images("name", pattern)?;
        found.sort_by(|one, other| other.text("creationDate").cmp(&one.text("creationDate")));
        let (users, mut available) = (users(&api, region, groups)?, 0);
        let judge = |found: Element| {
            let (id, name, created) = (text(&found, "imageId")?, text(&found, "name")?, text(&found, "creationDate")?);
            available += usize::from(state(&found) == "available");
            let kept = match (users.get(&id), state(&found)) {
                (Some(user), _) => Some(format!("{user} uses it")),
                (None, "available") if available <= keep => Some(format!("among the newest {keep}")),
                _ if found.text("deregistrationProtection").is_some_and(|it| it != "disabled") => {
                    Some("it is protected".to_owned())
                }
                (None, "available" | "failed") => None,
                (None, state) => Some(format!("it is {state}")),
            };
            Ok(StoredImage { id, name, created, kept, found })
        };
        Ok(Purge { images: found.into_iter().map(judge).collect::<Result<_>>()?, api })
    }

    /// The rights that it needs.
    pub fn policy(region: &str) -> IamPolicy {
        let mut policy = IamPolicy::default();
        for action in [
            "DescribeImages",
            "DescribeInstances",
            "DescribeLaunchTemplateVersions",
            "DeregisterImage",
            "DeleteSnapshot",
        ] {
            policy.allow_in(region, &format!("ec2:{action}"));
        }
        policy
    }

    /// Removes the others, the oldest first. A snapshot goes with the last image that has it.
    pub fn run(&self) -> Result<()> {
        let mut left = self.api.images("name", "*")?;
        for image in self.images.iter().rev().filter(|image| image.kept.is_none()) {
            self.api.deregister(&image.found).map_err(|error| error.of(&image.id))?;
            left.retain(|other| other.text("imageId") != Some(&image.id));
            let shared = BTreeSet::from_iter(left.iter().flat_map(snapshots));
            self.api.delete_snapshots(snapshots(&image.found).filter(|id| !shared.contains(id)))?;
        }
        Ok(())
    }
}

/// One user of each image that has any.
fn users(api: &Api, region: &str, groups: &[MachineGroupStatus]) -> Result<BTreeMap<String, String>> {
    const IMAGE: &str = "launchTemplateData/imageId";
    let list = |query: &[_]| api.list("DescribeLaunchTemplateVersions", "launchTemplateVersionSet", query);
    // Resolving takes the right to read the parameters.
    let versions = |query: &[_]| match list(query)? {
        all if all.iter().filter_map(|it| it.text(IMAGE)).all(is_known) => Ok(all),
        _ => list(&[query, &pairs(&[("ResolveAlias", "true")])].concat()),
    };
    let mut users = BTreeMap::new();
    let mut add = |image: Option<&str>, user: String| users.extend(image.map(|id| (id.to_owned(), user)));
    for instance in api.instances(&pairs(&[("MaxResults", "1000")]))?.iter().filter(|it| state(it) != "terminated") {
        add(instance.text("imageId"), text(instance, "instanceId")?);
    }
    for version in versions(&pairs(&[("LaunchTemplateVersion.1", "$Latest"), ("LaunchTemplateVersion.2", "$Default")]))?
    {
        let user = format!("the launch template {}", text(&version, "launchTemplateName")?);
        if !version.text(IMAGE).is_none_or(is_known) {
            return Err(Error::Failed(format!("the image of {user} is not known: EC2 does not resolve its parameter")));
        }
        add(version.text(IMAGE), user);
    }
    for MachineGroupStatus { name, sources, .. } in groups {
        if sources.is_empty() {
            return Err(Error::Failed(format!("the agent does not name the images of group/{name}: upgrade it")));
        }
        for source in sources.iter().filter(|source| source.region == region) {
            let image = match (&source.image, &source.launch_template) {
                (None, Some(template)) => {
                    versions(&LaunchTemplate::of(template).query())?.pop().map(|it| text(&it, IMAGE)).transpose()?
                }
                (image, _) => image.clone(),
            };
            if !image.as_deref().is_some_and(is_known) {
                return Err(Error::Failed(format!(
                    "the image of group/{name} is not known: name it by its id in `ec2.image`"
                )));
            }
            add(image.as_deref(), format!("group/{name}"));
        }
    }
    Ok(users)
}

/// The parameters below `/aws` name Amazon's own images.
fn is_known(image: &str) -> bool {
    image.starts_with("ami-") || image.starts_with("resolve:ssm:/aws/")
}

//! The image of a builder, with its copies in other regions.

use super::Artifact;
use super::api::{Api, numbered, pairs, snapshots, tags, tags_at_creation, text, until_listed};
use super::cleanup::BUILD_TAG;
use super::ec2::ImageBuild;
use regrow_aws::{AwsError, Element};
use regrow_build::error::{Error, Result};
use regrow_build::scratch::Leftover;
use std::collections::BTreeMap;

impl ImageBuild<'_> {
    /// Each image is in `artifact` as soon as it stays, also if a later step fails.
    pub(super) fn run(&self, artifact: &mut Artifact) -> Result<()> {
        let (api, image) = (&self.api, &self.builder.image);
        let older = self.older(api)?;
        let older_copies =
            image.regions.iter().map(|region| self.older(&api.in_region(region))).collect::<Result<Vec<_>>>()?;
        // Only now: with wrong credentials there is nothing to remove, and no way to.
        self.scratch.remove_later_with(&Leftover::Ec2(serde_json::json!(self.resources)), crate::leftovers::remove)?;
        let instance = self.prepare_machine()?;
        // Only now, so that a failed build leaves the older image.
        self.remove_older(api, older)?;
        let id = self.create_image(&instance)?;
        self.log.say(format!("waiting for the image {id}"));
        let found = api.wait(&id, "available")?;
        artifact.image = Some(id.clone());
        self.resources.keep_image()?;
        self.share(api, &found)?;
        for (region, older) in image.regions.iter().zip(older_copies) {
            self.remove_older(&api.in_region(region), older)?;
            artifact.copies.insert(region.clone(), self.copy(&id, region)?);
        }
        artifact.copies.iter().try_for_each(|(region, id)| {
            let api = api.in_region(region);
            self.share(&api, &api.wait(id, "available")?)
        })
    }

    /// The image that has its name.
    fn older(&self, api: &Api) -> Result<Option<Element>> {
        let (name, help) = (&self.builder.image.name, "change `ami_name`, or set `force_deregister`");
        match api.images("name", name)?.pop() {
            Some(older) if !self.builder.image.replaces => Err(Error::Failed(format!(
                "the image {} has the name `{name}` already: {help}",
                text(&older, "imageId")?
            ))),
            older => Ok(older),
        }
    }

    /// A snapshot that stays is no reason to end with no image at all.
    fn remove_older(&self, api: &Api, older: Option<Element>) -> Result<()> {
        let Some(older) = older else { return Ok(()) };
        api.deregister(&older)?;
        if self.builder.image.deletes_snapshots
            && let Err(error) = api.delete_snapshots(snapshots(&older))
        {
            self.log.say(format!("warning: {error}"));
        }
        Ok(())
    }

    /// The name can be taken by an attempt whose answer was lost, and for a moment by the older image.
    fn create_image(&self, instance: &str) -> Result<String> {
        let image = &self.builder.image;
        let names = pairs(&[("InstanceId", instance), ("Name", &image.name)]);
        let parameters = [
            names,
            tags_at_creation(&[("image", &self.tags())]),
            numbered("Description", &image.description),
            image.devices.clone(),
        ];
        let own = || self.api.images(&format!("tag:{BUILD_TAG}"), &self.resources.name);
        let create = || self.create("CreateImage", parameters.concat(), own).map(Vec::from_iter);
        text(
            &until_listed(&format!("`{}` as this build's image: another one has that name", image.name), create)?,
            "imageId",
        )
    }

    fn copy(&self, id: &str, region: &str) -> Result<String> {
        let (api, image) = (self.api.in_region(region), &self.builder.image);
        let source = pairs(&[("SourceImageId", id), ("SourceRegion", &self.builder.region)]);
        let names = pairs(&[("Name", &image.name), ("ClientToken", &self.resources.name)]);
        let parameters = self.completed([source, names, numbered("Description", &image.description)].concat());
        let start = || api.call_unless(AwsError::is_duplicate, "CopyImage", &parameters).map(Vec::from_iter);
        let copy = text(&until_listed(&format!("a copy in {region}: its name is taken"), start)?, "imageId")?;
        self.log.say(format!("copying it to {copy} in {region}"));
        api.call("CreateTags", &self.completed([pairs(&[("ResourceId.1", &copy)]), tags(&self.tags())].concat()))?;
        Ok(copy)
    }

    /// Tags the snapshots, and gives other accounts their rights.
    fn share(&self, api: &Api, found: &Element) -> Result<()> {
        let image = &self.builder.image;
        let snapshot_tags = BTreeMap::from_iter(image.tags.clone().into_iter().chain(image.snapshot_tags.clone()));
        let change = |action, object, change: &[_]| match change {
            [] => Ok(()),
            _ => api.call(action, &self.completed([&pairs(&[object]), change].concat())).map(drop),
        };
        let id = text(found, "imageId")?;
        for snapshot in snapshots(found) {
            change("CreateTags", ("ResourceId.1", snapshot), &tags(&snapshot_tags))?;
            change("ModifySnapshotAttribute", ("SnapshotId", snapshot), &image.snapshot_rights)?;
        }
        change("ModifyImageAttribute", ("ImageId", &id), &image.launch_rights)
    }

    fn tags(&self) -> BTreeMap<String, String> {
        self.builder
            .image
            .tags
            .clone()
            .into_iter()
            .chain([(BUILD_TAG.to_owned(), self.resources.name.clone())])
            .collect()
    }
}

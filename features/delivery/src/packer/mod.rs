//! Machine images on EC2 from Packer's JSON templates.
//!
//! **Flow.** `template` reads the file, and `expand` its `{{…}}`. Each builder then runs in a thread of its own: `ec2` launches
//! a machine, `provision` sets it up over `ssh`, and `image` makes an image of it.
//!
//! **Guarantees.** The machine, its key pair, its security group and an unfinished image have one name or tag, which is written
//! down before they exist. `cleanup` removes them by it after any end. An image that is available is never removed, except by `purge`
//! and by `force_deregister`. No call is outside the policy in Packer's manual.

mod api;
mod builder;
mod cleanup;
mod ec2;
mod expand;
mod fields;
mod image;
mod own_address;
mod policy;
mod provision;
mod provisioner;
mod purge;
mod ssh;
mod template;

pub use builder::checked_region;
pub use cleanup::Removal;
pub(crate) use cleanup::Resources;
pub use purge::{Purge, StoredImage};
pub use template::{Plan, Selection, Summary, Template};

use regrow_aws::Client;
use regrow_build::error::{Error, Result};
use regrow_build::{Scratch, say};
use serde::Serialize;
use std::collections::BTreeMap;
use tokio::runtime::Handle;

/// The result of a builder.
#[derive(Clone, Debug, Serialize)]
pub struct Artifact {
    /// The builder's name.
    pub builder: String,
    /// The region of the image.
    pub region: String,
    /// The image's id, if it was finished.
    pub image: Option<String>,
    /// The ids of its copies, by region.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub copies: BTreeMap<String, String>,
    /// Why it failed.
    pub error: Option<String>,
}

impl Artifact {
    /// Each region with its image.
    pub fn images(&self) -> impl Iterator<Item = (&String, &String)> {
        self.image.iter().map(|id| (&self.region, id)).chain(&self.copies)
    }
}

/// Prints the lines of one builder, without the values of sensitive variables.
struct Log<'a> {
    builder: &'a str,
    plan: &'a Plan,
}

impl Log<'_> {
    fn say(&self, line: impl std::fmt::Display) {
        say(format!("{}: {}", self.builder, self.plan.masked(&line.to_string())));
    }
}

/// Runs all builders at the same time. The failure of one does not stop the others.
pub fn build(scratch: &Scratch, plan: &Plan, runtime: &Handle) -> Result<Vec<Artifact>> {
    let one = |index: usize, builder: &builder::Builder| {
        let api = api::Api {
            client: Client::with_identity(&builder.region, builder.identity.clone()),
            runtime: runtime.clone(),
        };
        let log = Log { builder: &builder.name, plan };
        let resources = Resources::new(format!("regrow-packer-{}-{index}", scratch.id()), builder, scratch.root());
        let (name, region) = (builder.name.clone(), builder.region.clone());
        let mut artifact = Artifact { builder: name, region, image: None, copies: BTreeMap::new(), error: None };
        let built = ec2::source_image(&api, builder)
            .and_then(|source| ec2::ImageBuild { scratch, api, builder, log, resources, source }.run(&mut artifact));
        Artifact { error: built.err().map(|error| plan.masked(&error.to_string())), ..artifact }
    };
    let artifacts = std::thread::scope(|scope| {
        let threads: Vec<_> =
            plan.builders.iter().enumerate().map(|(index, it)| scope.spawn(move || one(index, it))).collect();
        threads.into_iter().map(|thread| thread.join().ok()).collect::<Option<Vec<_>>>()
    });
    artifacts.ok_or_else(|| Error::Failed("a builder has crashed".to_owned()))
}

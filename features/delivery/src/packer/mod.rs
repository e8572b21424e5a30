//! Machine images on EC2 from Packer's JSON templates.
//!
//! **Flow.** `template` reads the file, and `expand` its `{{…}}`. Each builder then runs in a thread of its own: `ec2` launches
//! a machine, `provision` sets it up over `ssh`, and `ec2` makes an image of it.
//!
//! **Guarantees.** The machine, its key pair, its security group and an unfinished image have one name or tag, which is written
//! down before they exist. `cleanup` removes them by it after any end.

mod builder;
mod cleanup;
mod ec2;
mod expand;
mod fields;
mod provision;
mod provisioner;
mod ssh;
mod template;

pub(crate) use cleanup::Resources;
pub use cleanup::remove;
pub use template::{Plan, Summary, Template};

use crate::error::{Error, Result};
use crate::{Scratch, say};
use regrow_ec2::client::aws::Client;
use serde::Serialize;
use tokio::runtime::Handle;

/// The result of a builder.
#[derive(Clone, Debug, Serialize)]
pub struct Artifact {
    /// The builder's name.
    pub builder: String,
    /// The region of the image.
    pub region: String,
    /// The image's id, if the build succeeded.
    pub image: Option<String>,
    /// Why it failed.
    pub error: Option<String>,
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
        let client = match &builder.keys {
            Some(keys) => Client::with_keys(&builder.region, &keys.access, &keys.secret, keys.token.as_deref()),
            None => Client::new(&builder.region),
        };
        let api = ec2::Api { client, runtime: runtime.clone() };
        let log = Log { builder: &builder.name, plan };
        let built = ec2::build(scratch, &api, builder, &format!("regrow-packer-{}-{index}", scratch.id()), &log);
        let error = built.as_ref().err().map(|error| plan.masked(&error.to_string()));
        Artifact { builder: builder.name.clone(), region: builder.region.clone(), image: built.ok(), error }
    };
    let artifacts = std::thread::scope(|scope| {
        let threads: Vec<_> =
            plan.builders.iter().enumerate().map(|(index, it)| scope.spawn(move || one(index, it))).collect();
        threads.into_iter().map(|thread| thread.join().ok()).collect::<Option<Vec<_>>>()
    });
    artifacts.ok_or_else(|| Error::Failed("a builder has crashed".to_owned()))
}

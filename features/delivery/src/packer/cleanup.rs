//! Removes what a build has created in EC2.
//!
//! It runs as a process of its own with the build's `AWS_…` variables, so that it finds the same account and endpoint also when
//! another command cleans up later. They are kept in the build's private folder until then.

use super::builder::{Builder, numbered};
use super::ec2::{Api, filter, pairs, snapshots};
use crate::error::{Error, Result};
use crate::program;
use regrow_ec2::client::aws::{Client, Element};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

/// Marks the machine, and the image until it is complete.
pub(super) const TAG: &str = "regrow:temporary";

const TIMEOUT: Duration = Duration::from_secs(15 * 60);
const POLL: Duration = Duration::from_secs(2);
/// EC2 can take a moment to list what a killed command has just created.
const EMPTY_LOOKS: u32 = 2;
/// Failures in a row after which it gives up. A security group is in use for a moment after its machine has ended.
const FAILURES_MAX: u32 = 90;

/// Where the things of one builder are.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Resources {
    name: String,
    region: String,
    environment: BTreeMap<String, String>,
    /// A file that exists once the image is complete. EC2 can go on listing its tag for a while after that.
    #[serde(default)]
    complete: Option<PathBuf>,
}

impl Resources {
    pub(super) fn new(name: &str, builder: &Builder, complete: PathBuf) -> Resources {
        let mut environment = aws_variables();
        if let Some(keys) = &builder.keys {
            let token = keys.token.clone().unwrap_or_default();
            let given = [
                ("AWS_ACCESS_KEY_ID", &keys.access),
                ("AWS_SECRET_ACCESS_KEY", &keys.secret),
                ("AWS_SESSION_TOKEN", &token),
            ];
            environment.extend(given.map(|(name, value)| (name.to_owned(), value.clone())));
        }
        Resources { name: name.to_owned(), region: builder.region.clone(), environment, complete: Some(complete) }
    }

    /// Runs `regrow packer remove`. `record`: the file that lists these resources.
    pub(crate) fn remove(&self, record: &Path) -> Result<()> {
        crate::say(format!("removing the temporary machine, key pair and security group {}", self.name));
        let mut command = Command::new("/proc/self/exe");
        command.arg0("regrow").args(["packer", "remove", &self.region, &self.name]);
        command.args(self.complete.as_ref().filter(|file| file.exists()).map(|_| "--keep-image"));
        for name in aws_variables().keys() {
            command.env_remove(name);
        }
        let (name, region) = (&self.name, &self.region);
        let help = format!(
            "with other credentials, run `regrow packer remove {region} {name}` and delete {}",
            record.display()
        );
        let left = |_| Error::Failed(format!("{name} may be left in EC2: {help}"));
        program::run(command.envs(&self.environment)).map_err(left)
    }
}

/// Removes the machine, key pair, security group and unfinished image of the build with this name.
pub fn remove(region: &str, name: &str, keeps_image: bool, runtime: &tokio::runtime::Handle) -> Result<()> {
    // Filters take wildcards.
    if !name.starts_with("regrow-packer-") || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-') {
        return Err(Error::Input(format!("`{name}` is not the name of a build: it begins with regrow-packer-")));
    }
    let api = Api { client: Client::new(region), runtime: runtime.clone() };
    let (start, mut empty, mut failures) = (Instant::now(), 0, 0);
    while start.elapsed() < TIMEOUT {
        match remove_some(&api, name, keeps_image) {
            Ok(true) if empty + 1 == EMPTY_LOOKS => return Ok(()),
            Ok(is_empty) => (empty, failures) = (if is_empty { empty + 1 } else { 0 }, 0),
            Err(Removal::InUse(_)) if failures < FAILURES_MAX => failures += 1,
            Err(Removal::InUse(error) | Removal::Failed(error)) => return Err(error),
        }
        std::thread::sleep(POLL);
    }
    Err(Error::Failed(format!("the machine of {name} has not ended after {} minutes", TIMEOUT.as_secs() / 60)))
}

enum Removal {
    /// The security group could not be deleted yet.
    InUse(Error),
    Failed(Error),
}

impl From<Error> for Removal {
    fn from(error: Error) -> Removal {
        Removal::Failed(error)
    }
}

/// Returns whether all is gone.
fn remove_some(api: &Api, name: &str, keeps_image: bool) -> std::result::Result<bool, Removal> {
    let tagged = filter(&format!("tag:{TAG}"), name);
    let living = || {
        let answer = api.call("DescribeInstances", &tagged)?;
        let all = answer.items("reservationSet").flat_map(|reservation| reservation.items("instancesSet"));
        let living = all.filter(|instance| instance.text("instanceState/name") != Some("terminated"));
        Ok::<_, Error>(numbered("InstanceId.{}", living.filter_map(|instance| instance.text("instanceId"))))
    };
    let machines = living()?;
    if !machines.is_empty() {
        api.call("TerminateInstances", &machines)?;
    }
    if !keeps_image {
        let images = api.call("DescribeImages", &[tagged.clone(), pairs(&[("Owner.1", "self")])].concat())?;
        images.items("imagesSet").try_for_each(|image| deregister(api, image, true))?;
    }
    if api.call("DescribeKeyPairs", &filter("key-name", name))?.find("keySet/item").is_some() {
        api.call("DeleteKeyPair", &pairs(&[("KeyName", name)]))?;
    }
    if !machines.is_empty() && !living()?.is_empty() {
        return Ok(false);
    }
    let groups = api.call("DescribeSecurityGroups", &filter("group-name", name))?;
    for id in groups.items("securityGroupInfo").filter_map(|group| group.text("groupId")) {
        api.call("DeleteSecurityGroup", &pairs(&[("GroupId", id)])).map_err(Removal::InUse)?;
    }
    Ok(true)
}

pub(super) fn deregister(api: &Api, image: &Element, with_snapshots: bool) -> Result<()> {
    api.call("DeregisterImage", &numbered("ImageId", image.text("imageId")))?;
    let delete = |snapshot| api.call("DeleteSnapshot", &pairs(&[("SnapshotId", snapshot)])).map(drop);
    snapshots(image).filter(|_| with_snapshots).try_for_each(delete)
}

fn aws_variables() -> BTreeMap<String, String> {
    let all =
        std::env::vars_os().filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
    all.filter(|(name, _)| name.starts_with("AWS_")).collect()
}

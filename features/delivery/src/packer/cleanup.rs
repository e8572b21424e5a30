//! Removes what a build has created in EC2.
//!
//! It runs as a process of its own with the build's `AWS_…` variables, so that it finds the same account and endpoint also when
//! another command cleans up later. They are kept in the build's private folder until then.

use super::api::{Api, LAG_MAX, POLL, filter, numbered, pairs, snapshots, state};
use super::builder::Builder;
use regrow_aws::{AwsError, Client, Identity};
use regrow_build::error::{Cannot, Error, Result};
use regrow_build::{program, say, tree};
use regrow_ec2_planner::machines::CloudErrorKind;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

/// The tags of the machine and of the image. Their value is the name of the build.
pub(super) const TAG: &str = "regrow:temporary";
pub(super) const BUILD_TAG: &str = "regrow:build";

/// The variable that gives the process of the clean-up the credentials of a template.
const IDENTITY: &str = "REGROW_AWS_IDENTITY";

const TIMEOUT: Duration = Duration::from_secs(15 * 60);
/// One answer can come from a server of EC2 that is behind.
const EMPTY_LOOKS: u32 = 2;

/// Where the things of one builder are.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Resources {
    pub(super) name: String,
    region: String,
    environment: BTreeMap<String, String>,
    /// A file that exists once the image is complete. EC2 can go on listing it as pending for a while after that.
    #[serde(default)]
    complete: Option<PathBuf>,
    /// A file that exists while there may be something that EC2 does not list yet.
    #[serde(default)]
    creating: Option<PathBuf>,
}

/// The removal of one build's machine, key pair, security group and unfinished image.
pub struct Removal<'a> {
    /// The build's region.
    pub region: &'a str,
    /// Its name.
    pub name: &'a str,
    /// Also an image that seems unfinished stays.
    pub keeps_image: bool,
    /// It goes on looking for so long.
    pub watches_for: Duration,
}

impl Resources {
    pub(super) fn new(name: String, builder: &Builder, folder: &Path) -> Resources {
        let mut environment = aws_variables();
        environment.insert(IDENTITY.to_owned(), serde_json::json!(builder.identity).to_string());
        let [complete, creating] = ["complete", "creating"].map(|end| Some(folder.join(format!("{name}.{end}"))));
        Resources { name, region: builder.region.clone(), environment, complete, creating }
    }

    pub(super) fn keep_image(&self) -> Result<()> {
        self.complete.as_deref().map_or(Ok(()), touch)
    }

    pub(super) fn set_creating(&self, is_creating: bool) -> Result<()> {
        self.creating.as_deref().map_or(Ok(()), if is_creating { touch } else { tree::remove })
    }

    /// Runs `regrow packer remove`. `record`: the file that lists these resources.
    pub(crate) fn remove(&self, record: &Path) -> Result<()> {
        let (name, region) = (&self.name, &self.region);
        say(format!("removing the temporary machine, key pair and security group {name}"));
        let mut command = Command::new("/proc/self/exe");
        command.arg0("regrow").args(["packer", "remove", region, name]);
        command.args(self.complete.as_ref().filter(|file| file.exists()).map(|_| "--keep-image"));
        command.args(
            self.creating.as_ref().filter(|file| file.exists()).map(|_| format!("--watch={}s", LAG_MAX.as_secs())),
        );
        for name in aws_variables().keys() {
            command.env_remove(name);
        }
        let help = format!(
            "with other credentials, run `regrow packer remove {region} {name}` and delete {}",
            record.display()
        );
        let left = |_| Error::Failed(format!("{name} may be left in EC2: {help}"));
        program::run(command.envs(&self.environment)).map_err(left)
    }
}

impl Removal<'_> {
    /// Returns when all is gone.
    pub fn run(&self, runtime: &tokio::runtime::Handle) -> Result<()> {
        let name = self.name;
        // Filters take wildcards.
        if !name.starts_with("regrow-packer-") || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
        {
            return Err(Error::Input(format!("`{name}` is not the name of a build: it begins with regrow-packer-")));
        }
        let identity = std::env::var(IDENTITY).map_or(Ok(Identity::default()), |text| serde_json::from_str(&text));
        let identity = identity.map_err(|_| Error::Input(format!("{IDENTITY} is not from a build: unset it")))?;
        let api = Api { client: Client::with_identity(self.region, identity), runtime: runtime.clone() };
        let (start, mut empty) = (Instant::now(), 0);
        while start.elapsed() < TIMEOUT + self.watches_for {
            empty = if self.remove_some(&api)? { empty + 1 } else { 0 };
            if empty >= EMPTY_LOOKS && start.elapsed() >= self.watches_for {
                return Ok(());
            }
            std::thread::sleep(POLL);
        }
        Err(Error::Failed(format!("the machine of {name} has not ended after {} minutes", TIMEOUT.as_secs() / 60)))
    }

    /// Returns whether all is gone.
    fn remove_some(&self, api: &Api) -> Result<bool> {
        let living = || {
            let all = api.instances(&filter(&format!("tag:{TAG}"), self.name))?;
            let living = all.iter().filter(|instance| state(instance) != "terminated");
            Ok::<_, Error>(numbered("InstanceId.{}", living.filter_map(|instance| instance.text("instanceId"))))
        };
        let machines = living()?;
        if !machines.is_empty() {
            api.call("TerminateInstances", &machines)?;
        }
        // Whatever goes wrong with the image, the rest is removed.
        let image = if self.keeps_image { Ok(()) } else { self.remove_unfinished_image(api) };
        // Packer's policy cannot list key pairs. A build with the user's own key needs no right to delete one.
        let has_none = |error: &AwsError| error.is_not_found() || error.kind("DeleteKeyPair") == CloudErrorKind::Denied;
        api.call_unless(has_none, "DeleteKeyPair", &pairs(&[("KeyName", self.name)]))?;
        if !machines.is_empty() && !living()?.is_empty() {
            return Ok(false);
        }
        for group in api.security_groups(self.name)? {
            api.call_unless(
                AwsError::is_not_found,
                "DeleteSecurityGroup",
                &numbered("GroupId", group.text("groupId")),
            )?;
        }
        image.map(|()| true)
    }

    fn remove_unfinished_image(&self, api: &Api) -> Result<()> {
        for image in api.images(&format!("tag:{BUILD_TAG}"), self.name)? {
            if matches!(state(&image), "pending" | "failed" | "error" | "invalid") {
                api.deregister(&image)?;
                api.delete_snapshots(snapshots(&image))?;
            }
        }
        Ok(())
    }
}

fn touch(file: &Path) -> Result<()> {
    std::fs::write(file, "").cannot("create", file)
}

fn aws_variables() -> BTreeMap<String, String> {
    let all =
        std::env::vars_os().filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
    all.filter(|(name, _)| name.starts_with("AWS_")).collect()
}

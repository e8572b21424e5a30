//! From a source image to a new one, by the calls of EC2.

use super::builder::{Builder, Parameters, SOURCE, numbered};
use super::cleanup::{Resources, TAG, deregister};
use super::{Log, ssh::Machine};
use crate::error::{Cannot, Error, Result};
use crate::scratch::Leftover;
use crate::{Scratch, program};
use base64::Engine;
use regrow_ec2::client::aws::{AwsError, Client, Element, Service};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Longest wait for a machine or an image. Large volumes take their time.
const STATE_TIMEOUT: Duration = Duration::from_secs(3 * 3600);
/// Longest that a call is repeated.
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_secs(2);

pub(super) struct Api {
    pub(super) client: Client,
    pub(super) runtime: tokio::runtime::Handle,
}

impl Api {
    /// Repeats a call that was throttled, or that names something too new to be known everywhere. After a lost answer it
    /// repeats only questions.
    pub(super) fn call(&self, action: &str, parameters: &[(String, String)]) -> Result<Element> {
        let is_new = |code: &str| {
            matches!(code, "InvalidGroup.NotFound" | "InvalidKeyPair.NotFound") && !action.starts_with("Delete")
        };
        let is_transient = |error: &AwsError| match error {
            AwsError::Unavailable(_) => action.starts_with("Describe"),
            _ => error.is_throttled() || error.code().is_some_and(is_new),
        };
        let (start, mut pause) = (Instant::now(), POLL / 4);
        loop {
            match self.runtime.block_on(self.client.call(Service::Ec2, action, parameters)) {
                Err(error) if is_transient(&error) && start.elapsed() + pause < RETRY_TIMEOUT => {
                    std::thread::sleep(pause)
                }
                answer => return answer.map_err(|error| Error::Failed(format!("{action} failed: {error}"))),
            }
            pause *= 2;
        }
    }

    /// Waits until the object with this id is in the state `wanted`, and returns it.
    fn wait(&self, id: &str, wanted: &str) -> Result<Element> {
        let start = Instant::now();
        // By a filter, an object that is not known yet is no error.
        let (action, field) =
            if id.starts_with("ami-") { ("DescribeImages", "image-id") } else { ("DescribeInstances", "instance-id") };
        while start.elapsed() < STATE_TIMEOUT {
            let answer = self.call(action, &filter(field, id))?;
            if let Some(found) = answer.find("imagesSet/item").or(answer.find("reservationSet/item/instancesSet/item"))
            {
                match found.text("imageState").or(found.text("instanceState/name")).unwrap_or_default() {
                    state if state == wanted => return Ok(found.clone()),
                    state @ ("failed" | "error" | "shutting-down" | "terminated") => {
                        let why = found.text("stateReason/message").unwrap_or("EC2 names no reason");
                        return Err(Error::Failed(format!("{id} is {state}: {why}")));
                    }
                    _ => {}
                }
            }
            std::thread::sleep(POLL);
        }
        Err(Error::Failed(format!("{id} is not {wanted} after {} hours", STATE_TIMEOUT.as_secs() / 3600)))
    }
}

/// Returns the image's id. `name`: of all that is temporary.
pub(super) fn build(scratch: &Scratch, api: &Api, builder: &Builder, name: &str, log: &Log<'_>) -> Result<String> {
    let source = source_image(api, builder)?;
    let older =
        api.call("DescribeImages", &[filter("name", &builder.image.name), pairs(&[("Owner.1", "self")])].concat())?;
    let older = older.find("imagesSet/item");
    if let Some(id) = older.filter(|_| !builder.image.replaces).and_then(|image| image.text("imageId")) {
        let (name, help) = (&builder.image.name, "change `ami_name`, or set `force_deregister`");
        return Err(Error::Failed(format!("the image {id} has the name `{name}` already: {help}")));
    }
    // Only now: with wrong credentials there is nothing to remove, and no way to.
    let complete = scratch.root().join(format!("{name}.complete"));
    scratch.remove_later(&Leftover::Ec2(Resources::new(name, builder, complete.clone())))?;
    let folder = scratch.folder(name)?;
    let mut launch = pairs(&[("ImageId", &source), ("MinCount", "1"), ("MaxCount", "1"), ("ClientToken", name)]);
    let key = match builder.ssh.as_ref().map(|ssh| &ssh.key_file) {
        Some(None) => {
            launch.extend(pairs(&[("KeyName", name)]));
            Some(import_key(scratch, api, name, &folder)?)
        }
        Some(Some(file)) => Some(file.clone()),
        None => None,
    };
    let mut run_tags = BTreeMap::from([("Name".to_owned(), "Packer Builder".to_owned())]);
    run_tags.extend(builder.run_tags.clone().into_iter().chain([(TAG.to_owned(), name.to_owned())]));
    launch.extend(pairs(&[("TagSpecification.1.ResourceType", "instance")]));
    launch.extend(
        [tags("TagSpecification.1.", &run_tags, &source), network(api, builder, name)?, builder.launch.clone()]
            .concat(),
    );
    let id = text(&api.call("RunInstances", &launch)?, "instancesSet/item/instanceId")?;
    log.say(format!("launched {id} from {source}"));
    let instance = api.wait(&id, "running")?;

    if let Some((settings, key)) = builder.ssh.as_ref().zip(key) {
        let address = settings.address_fields.iter().find_map(|field| instance.text(field)).map(str::to_owned);
        let address =
            address.ok_or_else(|| Error::Failed(format!("{id} has no such address: change `ssh_interface`")))?;
        let machine = Machine { scratch, folder: &folder, settings, address, key, log };
        log.say(format!("waiting for ssh at {}", machine.address));
        machine.wait()?;
        for (number, provisioner) in (1..).zip(&builder.provisioners) {
            machine.provision(provisioner).map_err(|error| error.of(format!("provisioner {number}")))?;
        }
    }
    log.say(format!("stopping {id}"));
    api.call("StopInstances", &pairs(&[("InstanceId.1", &id)]))?;
    api.wait(&id, "stopped")?;
    // Only now, so that a failed build leaves the older image.
    older.map(|image| deregister(api, image, builder.image.deletes_snapshots)).transpose()?;
    let image = create_image(api, builder, &id, (name, &source), log)?;
    std::fs::write(&complete, "").cannot("create", &complete)?;
    api.call("DeleteTags", &pairs(&[("ResourceId.1", &image), ("Tag.1.Key", TAG)]))?;
    Ok(image)
}

/// The image has the tag of temporary things.
fn create_image(
    api: &Api,
    builder: &Builder,
    instance: &str,
    (name, source): (&str, &str),
    log: &Log<'_>,
) -> Result<String> {
    let image = &builder.image;
    let create =
        pairs(&[("InstanceId", instance), ("Name", &image.name), ("TagSpecification.1.ResourceType", "image")]);
    let marker = tags("TagSpecification.1.", &[(TAG.to_owned(), name.to_owned())].into(), source);
    let parameters =
        image.parameters.iter().map(|(name, value)| (name.clone(), value.replace(SOURCE, source))).collect();
    let id = text(&api.call("CreateImage", &[create, marker, parameters].concat())?, "imageId")?;
    log.say(format!("waiting for the image {id}"));
    let found = api.wait(&id, "available")?;
    if !image.tags.is_empty() {
        let resources = numbered("ResourceId.{}", [&*id].into_iter().chain(snapshots(&found)));
        api.call("CreateTags", &[resources, tags("", &image.tags, source)].concat())?;
    }
    if !image.users.is_empty() {
        let users = numbered("LaunchPermission.Add.{}.UserId", &image.users);
        api.call("ModifyImageAttribute", &[pairs(&[("ImageId", &id)]), users].concat())?;
    }
    Ok(id)
}

fn source_image(api: &Api, builder: &Builder) -> Result<String> {
    let answer = api.call("DescribeImages", &builder.source)?;
    let (count, newest) =
        (answer.items("imagesSet").count(), answer.items("imagesSet").max_by_key(|it| it.text("creationDate")));
    match newest {
        Some(image) if count == 1 || builder.most_recent => text(image, "imageId"),
        Some(_) => {
            Err(Error::Failed(format!("`source_ami_filter` finds {count} images: narrow it, or set `most_recent`")))
        }
        None => Err(Error::Failed(format!("there is no such source image in {}", builder.region))),
    }
}

/// The private key never leaves this machine.
fn import_key(scratch: &Scratch, api: &Api, name: &str, folder: &Path) -> Result<PathBuf> {
    let key = folder.join("key");
    program::output(
        scratch.command("ssh-keygen").args(["-q", "-t", "ed25519", "-N", "", "-C", name, "-f"]).arg(&key),
        "",
    )?;
    let public = base64::prelude::BASE64_STANDARD.encode(regrow_text::read(&folder.join("key.pub"))?.trim());
    api.call("ImportKeyPair", &pairs(&[("KeyName", name), ("PublicKeyMaterial", &public)]))?;
    Ok(key)
}

/// The parameters for the machine's network, with a temporary security group if the template names none.
fn network(api: &Api, builder: &Builder, name: &str) -> Result<Parameters> {
    let (network, mut groups) = (&builder.network, builder.network.security_groups.clone());
    if let Some(ssh) = builder.ssh.as_ref().filter(|_| groups.is_empty()) {
        let vpc = match (&network.vpc, &network.subnet) {
            (None, Some(subnet)) => {
                Some(text(&api.call("DescribeSubnets", &pairs(&[("SubnetId.1", subnet)]))?, "subnetSet/item/vpcId")?)
            }
            (vpc, _) => vpc.clone(),
        };
        let create = pairs(&[("GroupName", name), ("GroupDescription", "Temporary, for the build of an image")]);
        let group = text(&api.call("CreateSecurityGroup", &[create, numbered("VpcId", vpc)].concat())?, "groupId")?;
        let (port, anywhere) = (ssh.port.to_string(), ["0.0.0.0/0".to_owned()]);
        let rule = [("IpProtocol", "tcp"), ("FromPort", &port), ("ToPort", &port)];
        let rule = rule.map(|(name, value)| (format!("IpPermissions.1.{name}"), value.to_owned())).to_vec();
        let sources = if network.sources.is_empty() { &anywhere[..] } else { &network.sources };
        let sources = numbered("IpPermissions.1.IpRanges.{}.CidrIp", sources);
        api.call("AuthorizeSecurityGroupIngress", &[pairs(&[("GroupId", &group)]), rule, sources].concat())?;
        groups.push(group);
    }
    let Some(is_public) = network.has_public_address else {
        return Ok([numbered("SubnetId", &network.subnet), numbered("SecurityGroupId.{}", groups)].concat());
    };
    let own = pairs(&[
        ("DeviceIndex", "0"),
        ("AssociatePublicIpAddress", &is_public.to_string()),
        ("DeleteOnTermination", "true"),
    ]);
    let all = [own, numbered("SubnetId", &network.subnet), numbered("SecurityGroupId.{}", groups)].concat();
    Ok(all.into_iter().map(|(name, value)| (format!("NetworkInterface.1.{name}"), value)).collect())
}

pub(super) fn snapshots(image: &Element) -> impl Iterator<Item = &str> {
    image.items("blockDeviceMapping").filter_map(|device| device.text("ebs/snapshotId"))
}

pub(super) fn filter(name: &str, value: &str) -> Parameters {
    pairs(&[("Filter.1.Name", name), ("Filter.1.Value.1", value)])
}

pub(super) fn pairs(pairs: &[(&str, &str)]) -> Parameters {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

fn tags(prefix: &str, tags: &BTreeMap<String, String>, source: &str) -> Parameters {
    let values = tags.values().map(|value| value.replace(SOURCE, source));
    [numbered(&format!("{prefix}Tag.{{}}.Key"), tags.keys()), numbered(&format!("{prefix}Tag.{{}}.Value"), values)]
        .concat()
}

fn text(answer: &Element, path: &str) -> Result<String> {
    answer.text(path).map(str::to_owned).ok_or_else(|| Error::Failed(format!("the answer of EC2 has no {path}")))
}

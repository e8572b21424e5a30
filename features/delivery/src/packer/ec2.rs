//! The temporary machine of a builder, from its launch until it is stopped.

use super::api::{Api, Parameters, failed, numbered, pairs, prefixed, tags_at_creation, text, until_listed};
use super::builder::{Builder, SOURCE_FIELDS, Ssh};
use super::cleanup::{Resources, TAG};
use super::{Log, ssh::Machine};
use base64::Engine;
use regrow_aws::{AwsError, Element, Service};
use regrow_build::error::{Cannot, Error, Result};
use regrow_build::{Scratch, program};
use regrow_ec2_planner::machines::CloudErrorKind;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// Attempts to get the answer that has a new private key.
const KEY_ATTEMPTS: u32 = 5;

/// One run of a builder.
pub(super) struct ImageBuild<'a> {
    pub(super) scratch: &'a Scratch,
    pub(super) api: Api,
    pub(super) builder: &'a Builder,
    pub(super) log: Log<'a>,
    pub(super) resources: Resources,
    pub(super) source: Element,
}

pub(super) fn source_image(api: &Api, builder: &Builder) -> Result<Element> {
    let all = api.list("DescribeImages", "imagesSet", &builder.source)?;
    match (all.iter().max_by_key(|it| it.text("creationDate")), all.len()) {
        (Some(image), count) if count == 1 || builder.most_recent => Ok(image.clone()),
        (Some(_), count) => {
            Err(Error::Failed(format!("`source_ami_filter` finds {count} images: narrow it, or set `most_recent`")))
        }
        (None, _) => Err(Error::Failed(format!("there is no such source image in {}", builder.region))),
    }
}

impl ImageBuild<'_> {
    /// Returns the id of the machine, which is provisioned and stopped.
    pub(super) fn prepare_machine(&self) -> Result<String> {
        let ImageBuild { scratch, api, builder, log, .. } = self;
        let folder = scratch.folder(&self.resources.name)?;
        let key = |ssh: &Ssh| ssh.key_file.clone().map_or_else(|| self.create_key(ssh, &folder), Ok);
        let key = builder.ssh.as_ref().map(key).transpose()?;
        let id = self.launch()?;
        let instance = api.wait(&id, "running")?;
        if let Some((settings, key)) = builder.ssh.as_ref().zip(key) {
            let address = settings.address_fields.iter().find_map(|field| instance.text(field)).map(str::to_owned);
            let address =
                address.ok_or_else(|| Error::Failed(format!("{id} has no such address: change `ssh_interface`")))?;
            let machine = Machine { scratch, folder: &folder, settings, address, key, log, is_locked: false.into() };
            log.say(format!("waiting for ssh at {}", machine.address));
            machine.wait()?;
            for (number, provisioner) in (1..).zip(&builder.provisioners) {
                machine.provision(provisioner).map_err(|error| error.of(format!("provisioner {number}")))?;
            }
            if settings.clears_key {
                machine.remove_key(&self.resources.name)?;
            }
        }
        log.say(format!("stopping {id}"));
        api.call("StopInstances", &pairs(&[("InstanceId.1", &id)]))?;
        api.wait(&id, "stopped")?;
        for (name, value) in &builder.attributes {
            api.call("ModifyInstanceAttribute", &pairs(&[("InstanceId", &id), (name, value)]))?;
        }
        Ok(id)
    }

    /// With the facts about the source image filled in.
    pub(super) fn completed(&self, mut parameters: Parameters) -> Parameters {
        for (_, value) in parameters.iter_mut().filter(|(_, value)| value.contains('\0')) {
            for (_, path) in SOURCE_FIELDS {
                *value = value.replace(&format!("\0{path}\0"), self.source.text(path).unwrap_or_default());
            }
        }
        parameters
    }

    /// Creates an object, and waits until `list` shows it, so that the clean-up will find it. `None`: it is a duplicate.
    pub(super) fn create(
        &self,
        action: &str,
        parameters: Parameters,
        list: impl Fn() -> Result<Vec<Element>>,
    ) -> Result<Option<Element>> {
        self.resources.set_creating(true)?;
        let found = match self.api.attempt(action, &self.completed(parameters)) {
            Ok(_) => Ok(Some(until_listed(&format!("the result of {action}"), list)?)),
            Err(error) if error.is_duplicate() => match list()?.pop() {
                Some(own) => Ok(Some(own)),
                None => return Ok(None),
            },
            Err(error) if matches!(error.kind(action), CloudErrorKind::Transient | CloudErrorKind::Internal) => {
                return Err(failed(action, &error));
            }
            Err(error) => Err(failed(action, &error)),
        };
        self.resources.set_creating(false)?;
        found
    }

    fn launch(&self) -> Result<String> {
        let (builder, name, source) = (self.builder, &self.resources.name, text(&self.source, "imageId")?);
        let mut tags = BTreeMap::from([("Name".to_owned(), "Packer Builder".to_owned())]);
        tags.extend(builder.run_tags.clone().into_iter().chain([(TAG.to_owned(), name.clone())]));
        let parameters = [
            pairs(&[("ImageId", &source), ("MinCount", "1"), ("MaxCount", "1"), ("ClientToken", name)]),
            numbered("KeyName", builder.has_temporary_key().then_some(name)),
            tags_at_creation(&[("instance", &tags), ("volume", &builder.run_volume_tags)]),
            self.network()?,
            self.devices(),
            builder.launch.clone(),
        ];
        let instance = self.create("RunInstances", parameters.concat(), || {
            self.api.instances(&super::api::filter(&format!("tag:{TAG}"), name))
        })?;
        let id = text(&instance.unwrap_or_default(), "instanceId")?;
        self.log.say(format!("launched {id} from {source}"));
        Ok(id)
    }

    /// With `encrypt_boot` all volumes are encrypted from the start, so the image needs no copy.
    fn devices(&self) -> Parameters {
        let (mut devices, encryption) = (self.builder.devices.clone(), &self.builder.encryption);
        let volumes =
            self.source.items("blockDeviceMapping").filter(|it| it.find("ebs").is_some() && !encryption.is_empty());
        for (name, size) in
            volumes.filter_map(|device| Some((device.text("deviceName")?, device.text("ebs/volumeSize"))))
        {
            if devices.iter().all(|device| device["DeviceName"] != name) {
                let device = pairs(&[("DeviceName", name), ("Ebs.DeleteOnTermination", "true")]);
                devices.push(device.into_iter().chain(numbered("Ebs.VolumeSize", size)).collect());
            }
        }
        let volumes = devices.iter_mut().filter(|device| device.contains_key("Ebs.DeleteOnTermination"));
        volumes.for_each(|device| device.extend(encryption.clone()));
        super::builder::mappings(devices)
    }

    fn create_key(&self, ssh: &Ssh, folder: &Path) -> Result<PathBuf> {
        const ACTION: &str = "CreateKeyPair";
        let (name, file) = (&self.resources.name, folder.join("key"));
        for _ in 0..KEY_ATTEMPTS {
            match self.api.attempt(ACTION, &pairs(&[("KeyName", name), ("KeyType", &ssh.key_type)])) {
                Ok(answer) => {
                    let key = text(&answer, "keyMaterial")? + "\n";
                    return regrow_sys::file::replace(&file, key.as_bytes(), 0o600)
                        .cannot("write", &file)
                        .map(|()| file);
                }
                Err(error) if error.is_duplicate() => {
                    drop(self.api.call("DeleteKeyPair", &pairs(&[("KeyName", name)]))?)
                }
                Err(error) if error.kind(ACTION) == CloudErrorKind::Denied && self.import_key(ssh, &file).is_ok() => {
                    return Ok(file);
                }
                Err(error) => return Err(failed(ACTION, &error)),
            }
        }
        Err(Error::Failed(format!("{ACTION} failed: its answer was lost {KEY_ATTEMPTS} times")))
    }

    /// For a policy that allows only this.
    fn import_key(&self, ssh: &Ssh, file: &Path) -> Result<()> {
        let (name, mut keygen) = (&self.resources.name, self.scratch.command("ssh-keygen"));
        program::output(keygen.args(["-q", "-t", &ssh.key_type, "-N", "", "-C", name, "-f"]).arg(file), "")?;
        let public = base64::prelude::BASE64_STANDARD.encode(regrow_text::read(&file.with_extension("pub"))?.trim());
        let parameters = pairs(&[("KeyName", name), ("PublicKeyMaterial", &public)]);
        self.api.call_unless(AwsError::is_duplicate, "ImportKeyPair", &parameters).map(drop)
    }

    /// The parameters for the machine's network, with a temporary security group if the template names none.
    fn network(&self) -> Result<Parameters> {
        let network = &self.builder.network;
        let groups = match self.builder.ssh.as_ref().filter(|_| self.builder.has_temporary_group()) {
            Some(ssh) => vec![self.create_security_group(ssh.port)?],
            None => network.security_groups.clone(),
        };
        let place = [numbered("SubnetId", &network.subnet), numbered("SecurityGroupId.{}", groups)].concat();
        let Some(is_public) = network.has_public_address else { return Ok(place) };
        let own = pairs(&[
            ("DeviceIndex", "0"),
            ("AssociatePublicIpAddress", &is_public.to_string()),
            ("DeleteOnTermination", "true"),
        ]);
        Ok(prefixed("NetworkInterface.1", [own, place].concat()))
    }

    /// The addresses that the temporary security group admits.
    fn sources(&self) -> Result<Vec<String>> {
        let network = &self.builder.network;
        if !network.sources.is_empty() {
            return Ok(network.sources.clone());
        }
        // Another endpoint is a private link, or another cloud.
        let has_public_route =
            network.has_public_address != Some(false) && regrow_aws::has_public_endpoint(Service::Ec2);
        let echo = has_public_route.then_some(super::own_address::ECHO);
        self.api.runtime.block_on(super::own_address::sources(echo))
    }

    fn create_security_group(&self, port: u16) -> Result<String> {
        let (api, name, network) = (&self.api, &self.resources.name, &self.builder.network);
        let vpc = match (&network.vpc, &network.subnet) {
            (None, Some(subnet)) => {
                Some(text(&api.call("DescribeSubnets", &pairs(&[("SubnetId.1", subnet)]))?, "subnetSet/item/vpcId")?)
            }
            (vpc, _) => vpc.clone(),
        };
        let about = pairs(&[("GroupName", name), ("GroupDescription", "Temporary, for the build of an image")]);
        let create = || {
            self.create("CreateSecurityGroup", [about.clone(), numbered("VpcId", &vpc)].concat(), || {
                api.security_groups(name)
            })
        };
        let group = text(&until_listed(name, || create().map(Vec::from_iter))?, "groupId")?;
        let port = port.to_string();
        let sources = numbered("IpRanges.{}.CidrIp", &self.sources()?);
        let rule = [pairs(&[("IpProtocol", "tcp"), ("FromPort", &port), ("ToPort", &port)]), sources].concat();
        let parameters = [pairs(&[("GroupId", &group)]), prefixed("IpPermissions.1", rule)].concat();
        api.call_unless(AwsError::is_duplicate, "AuthorizeSecurityGroupIngress", &parameters)?;
        Ok(group)
    }
}

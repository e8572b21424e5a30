//! The settings of an `amazon-ebs` builder.

use super::api::{Parameters, numbered, pairs, prefixed};
use super::expand::Context;
use super::fields::Fields;
use super::provisioner::Provisioner;
use regrow_aws::{Identity, Keys, Role};
use regrow_build::error::{Error, Result};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

/// The fields of the source image. Until that is known, each stands as its path between two NULs.
pub(super) const SOURCE_FIELDS: [(&str, &str); 5] = [
    (".SourceAMI", "imageId"),
    (".SourceAMIName", "name"),
    (".SourceAMIOwner", "imageOwnerId"),
    (".SourceAMIOwnerName", "imageOwnerAlias"),
    (".SourceAMICreationDate", "creationDate"),
];

/// They only tune how Packer waits, repeats and checks.
const WITHOUT_EFFECT: [&str; 7] = [
    "aws_polling",
    "max_retries",
    "skip_credential_validation",
    "skip_profile_validation",
    "skip_region_validation",
    "ssh_handshake_attempts",
    "ssh_keep_alive_interval",
];

/// The parameters of one block device.
pub(super) type Device = BTreeMap<String, String>;

pub(super) struct Builder {
    pub(super) name: String,
    pub(super) region: String,
    pub(super) identity: Identity,
    /// For `DescribeImages`.
    pub(super) source: Parameters,
    pub(super) most_recent: bool,
    /// For `RunInstances`, without the image, the key pair and the network.
    pub(super) launch: Parameters,
    pub(super) run_tags: BTreeMap<String, String>,
    pub(super) run_volume_tags: BTreeMap<String, String>,
    pub(super) devices: Vec<Device>,
    /// For each volume.
    pub(super) encryption: Parameters,
    /// For `ModifyInstanceAttribute`, which takes one at a time.
    pub(super) attributes: Parameters,
    pub(super) network: Network,
    /// `None`: nobody logs in.
    pub(super) ssh: Option<Ssh>,
    pub(super) image: Image,
    pub(super) provisioners: Vec<Provisioner>,
}

pub(super) struct Network {
    pub(super) vpc: Option<String>,
    pub(super) subnet: Option<String>,
    pub(super) has_public_address: Option<bool>,
    /// Without any, a temporary one is created.
    pub(super) security_groups: Vec<String>,
    /// The source CIDRs that the temporary security group admits.
    pub(super) sources: Vec<String>,
}

pub(super) struct Ssh {
    pub(super) user: String,
    pub(super) port: u16,
    pub(super) timeout: Duration,
    pub(super) has_terminal: bool,
    /// The fields of the instance that may have its address, the preferred one first.
    pub(super) address_fields: &'static [&'static str],
    /// The user's private key. Without it a temporary key pair is created.
    pub(super) key_file: Option<PathBuf>,
    /// Of the temporary key pair.
    pub(super) key_type: String,
    /// The image does not admit the temporary key.
    pub(super) clears_key: bool,
}

pub(super) struct Image {
    pub(super) name: String,
    pub(super) description: Option<String>,
    pub(super) devices: Parameters,
    pub(super) tags: BTreeMap<String, String>,
    pub(super) snapshot_tags: BTreeMap<String, String>,
    /// For `ModifyImageAttribute` and `ModifySnapshotAttribute`.
    pub(super) launch_rights: Parameters,
    pub(super) snapshot_rights: Parameters,
    /// Other regions that get a copy.
    pub(super) regions: BTreeSet<String>,
    /// An image of the same name is removed.
    pub(super) replaces: bool,
    /// Its snapshots too.
    pub(super) deletes_snapshots: bool,
}

impl Builder {
    pub(super) fn read(name: &str, written: &Value, context: &Context) -> Result<Builder> {
        let region = context.text(written["region"].as_str().unwrap_or_default())?;
        let regions = ["AWS_REGION", "AWS_DEFAULT_REGION"].into_iter().flat_map(std::env::var);
        let region = [region].into_iter().chain(regions).find(|region| !region.is_empty()).unwrap_or_default();
        let mut context = context.clone();
        context.constants.insert(".BuildRegion", region.clone());
        context.constants.extend(SOURCE_FIELDS.map(|(name, path)| (name, format!("\0{path}\0"))));
        let kind = written["type"].as_str().unwrap_or_default();
        if kind != "amazon-ebs" {
            return Err(Error::Unsupported(format!(
                "the type `{kind}` is not supported: Regrow itself builds only `amazon-ebs`"
            )));
        }
        let region = checked_region(&region)?;
        let mut fields = Fields::of(context.value(written)?)?;
        ["type", "name", "region"].iter().chain(&WITHOUT_EFFECT).for_each(|key| _ = fields.take(key));
        fields.allow_only(&[
            ("ami_virtualization_type", "hvm"),
            ("spot_price", "0"),
            ("ssh_agent_auth", "false"),
            ("skip_create_ami", "false"),
        ])?;
        let (source, most_recent) = source(&mut fields)?;
        let (launch, ssh) = (launch(&mut fields)?, ssh(&mut fields)?);
        let has_key_pair = launch.iter().any(|(name, _)| name == "KeyName");
        if has_key_pair && ssh.as_ref().is_some_and(|ssh| ssh.key_file.is_none()) {
            return Err(Error::Input("`ssh_keypair_name` needs `ssh_private_key_file`".to_owned()));
        }
        let network = Network {
            vpc: fields.text("vpc_id")?,
            subnet: fields.text("subnet_id")?,
            has_public_address: fields.flag("associate_public_ip_address")?,
            security_groups: [fields.ids("security_group_id")?, fields.ids("security_group_ids")?].concat(),
            sources: fields.ids("temporary_security_group_source_cidrs")?,
        };
        let ena = numbered("EnaSupport.Value", fields.flag("ena_support")?);
        let sriov =
            numbered("SriovNetSupport.Value", (fields.flag("sriov_support")? == Some(true)).then_some("simple"));
        let builder = Builder {
            name: name.to_owned(),
            identity: identity(&mut fields)?,
            image: image(&mut fields, &region)?,
            run_tags: fields.map("run_tags")?,
            run_volume_tags: fields.map("run_volume_tags")?,
            devices: devices(&mut fields, "launch_block_device_mappings", true)?,
            encryption: encryption(&mut fields)?,
            attributes: [ena, sriov].concat(),
            provisioners: Vec::new(),
            region,
            source,
            most_recent,
            launch,
            network,
            ssh,
        };
        if !builder.image.regions.is_empty() && builder.encryption.iter().any(|(name, _)| name == "Ebs.KmsKeyId") {
            return Err(Error::Unsupported(
                "copies with `kms_key_id` are not supported: they would get their region's default key".to_owned(),
            ));
        }
        fields.end().map(|()| builder)
    }

    pub(super) fn has_temporary_key(&self) -> bool {
        self.ssh.as_ref().is_some_and(|ssh| ssh.key_file.is_none())
    }

    pub(super) fn has_temporary_group(&self) -> bool {
        self.ssh.is_some() && self.network.security_groups.is_empty()
    }
}

/// A region becomes part of a host name.
pub fn checked_region(region: &str) -> Result<String> {
    if region.is_empty() || !region.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-') {
        return Err(Error::Input(format!("`region` is `{region}`: write one, as eu-central-1")));
    }
    Ok(region.to_owned())
}

pub(super) fn mappings(devices: Vec<Device>) -> Parameters {
    let numbered = (1..).zip(devices.into_iter().map(Parameters::from_iter));
    numbered.flat_map(|(number, device): (u32, _)| prefixed(&format!("BlockDeviceMapping.{number}"), device)).collect()
}

fn identity(fields: &mut Fields) -> Result<Identity> {
    let keys = match (fields.text("access_key")?, fields.text("secret_key")?, fields.text("token")?) {
        (Some(access), Some(secret), token) => Some(Keys { access, secret, token }),
        (None, None, _) => None,
        _ => return Err(Error::Input("it has only one of `access_key` and `secret_key`".to_owned())),
    };
    let mut given = fields.object("assume_role")?;
    let (session, external_id) = (given.text("session_name")?, given.text("external_id")?);
    let role = given.text("role_arn")?.map(|arn| Role { arn, session, external_id });
    given.end()?;
    Ok(Identity { keys, profile: fields.text("profile")?, role })
}

fn encryption(fields: &mut Fields) -> Result<Parameters> {
    match (fields.flag("encrypt_boot")?, fields.text("kms_key_id")?) {
        (Some(true), key) => Ok([pairs(&[("Ebs.Encrypted", "true")]), numbered("Ebs.KmsKeyId", key)].concat()),
        (_, None) => Ok(Parameters::new()),
        (_, Some(_)) => Err(Error::Input("`kms_key_id` needs `encrypt_boot`".to_owned())),
    }
}

/// `keys`: each list of the template, with the field for its entries.
fn rights(fields: &mut Fields, kind: &str, keys: &[(&str, &str)]) -> Result<Parameters> {
    let mut all = Parameters::new();
    for (key, field) in keys {
        fields.ids(key)?.into_iter().for_each(|id| all.push((format!("{kind}.Add.{}.{field}", all.len() + 1), id)));
    }
    Ok(all)
}

fn source(fields: &mut Fields) -> Result<(Parameters, bool)> {
    let id = numbered("ImageId.{}", fields.text("source_ami")?);
    let Some(filter) = fields.take("source_ami_filter") else {
        let missing = Error::Input("it has neither `source_ami` nor `source_ami_filter`".to_owned());
        return if id.is_empty() { Err(missing) } else { Ok((id, false)) };
    };
    let mut filter = Fields::of(filter)?;
    let (filters, owners, most_recent) = (filter.map("filters")?, filter.ids("owners")?, filter.flag("most_recent")?);
    filter.end()?;
    if owners.is_empty() && id.is_empty() {
        return Err(Error::Input(
            "`source_ami_filter` needs `owners`: anybody can publish an image of any name".into(),
        ));
    }
    let (names, values) = (numbered("Filter.{}.Name", filters.keys()), numbered("Filter.{}.Value.1", filters.values()));
    Ok(([id, numbered("Owner.{}", owners), names, values].concat(), most_recent.unwrap_or(false)))
}

fn launch(fields: &mut Fields) -> Result<Parameters> {
    use base64::prelude::{BASE64_STANDARD, Engine};
    fields.allow_only(&[("spot_instance_types", "")])?;
    let mut launch = vec![("InstanceType".to_owned(), fields.required("instance_type")?)];
    for (key, parameter) in [
        ("availability_zone", "Placement.AvailabilityZone"),
        ("iam_instance_profile", "IamInstanceProfile.Name"),
        ("ebs_optimized", "EbsOptimized"),
        ("ssh_keypair_name", "KeyName"),
        ("shutdown_behavior", "InstanceInitiatedShutdownBehavior"),
        ("tenancy", "Placement.Tenancy"),
    ] {
        launch.extend(numbered(parameter, fields.text(key)?));
    }
    let mut metadata = fields.object("metadata_options")?;
    for (key, parameter) in [
        ("http_endpoint", "HttpEndpoint"),
        ("http_tokens", "HttpTokens"),
        ("http_put_response_hop_limit", "HttpPutResponseHopLimit"),
        ("instance_metadata_tags", "InstanceMetadataTags"),
    ] {
        launch.extend(prefixed("MetadataOptions", numbered(parameter, metadata.text(key)?)));
    }
    metadata.end()?;
    let file = fields.text("user_data_file")?.map(|path| regrow_text::read(path.as_ref())).transpose()?;
    // As in Packer, it may be encoded already.
    let encoded = |text: String| match text.replace('\n', "") {
        joined if BASE64_STANDARD.decode(&joined).is_ok() => joined,
        _ => BASE64_STANDARD.encode(text),
    };
    let user_data = fields.text("user_data")?.or(file).map(encoded);
    Ok([launch, numbered("UserData", user_data)].concat())
}

/// `is_temporary`: the volumes go with their machine, unless the template says otherwise.
fn devices(fields: &mut Fields, key: &str, is_temporary: bool) -> Result<Vec<Device>> {
    let mut all = Vec::new();
    for device in fields.values(key) {
        let mut device = Fields::of(device)?;
        let mut own = vec![("DeviceName", device.required("device_name")?)];
        for (key, parameter) in [
            ("virtual_name", "VirtualName"),
            ("volume_size", "Ebs.VolumeSize"),
            ("volume_type", "Ebs.VolumeType"),
            ("iops", "Ebs.Iops"),
            ("throughput", "Ebs.Throughput"),
            ("encrypted", "Ebs.Encrypted"),
            ("kms_key_id", "Ebs.KmsKeyId"),
            ("snapshot_id", "Ebs.SnapshotId"),
        ] {
            own.extend(device.text(key)?.map(|value| (parameter, value)));
        }
        own.extend((device.flag("no_device")? == Some(true)).then(|| ("NoDevice", String::new())));
        let is_volume = own.iter().all(|(name, _)| !matches!(*name, "VirtualName" | "NoDevice"));
        let deletes = device.flag("delete_on_termination")?.or((is_temporary && is_volume).then_some(true));
        own.extend(deletes.map(|deletes| ("Ebs.DeleteOnTermination", deletes.to_string())));
        // Packer leaves out what EC2 would refuse.
        let kind = own.iter().find(|(name, _)| *name == "Ebs.VolumeType").map(|(_, kind)| kind.clone());
        own.retain(|(name, _)| match (*name, kind.as_deref()) {
            _ if !is_volume => !name.starts_with("Ebs."),
            ("Ebs.Iops", Some(kind)) => matches!(kind, "gp3" | "io1" | "io2"),
            ("Ebs.Throughput", Some(kind)) => kind == "gp3",
            _ => true,
        });
        device.end().map_err(|error| error.of(key))?;
        all.push(own.into_iter().map(|(name, value)| (name.to_owned(), value)).collect());
    }
    Ok(all)
}

fn ssh(fields: &mut Fields) -> Result<Option<Ssh>> {
    if fields.has("communicator", "none") {
        let _ = (fields.take("communicator"), fields.take("ssh_username"));
        return Ok(None);
    }
    fields.allow_only(&[("communicator", "ssh")])?;
    if fields.has("ssh_interface", "session_manager") {
        return Err(Error::Unsupported("`session_manager` is not supported".to_owned()));
    }
    let interface = |text: &str| -> Option<&'static [&'static str]> {
        match text {
            "public_ip" => Some(&["ipAddress"]),
            "private_ip" => Some(&["privateIpAddress"]),
            "public_dns" => Some(&["dnsName"]),
            "private_dns" => Some(&["privateDnsName"]),
            _ => None,
        }
    };
    let given = fields.parsed("ssh_interface", "public_ip, private_ip, public_dns or private_dns", interface)?;
    let private = fields.flag("ssh_private_ip")?.filter(|is| *is).and_then(|_| interface("private_ip"));
    let key_file = fields.text("ssh_private_key_file")?.map(PathBuf::from);
    Ok(Some(Ssh {
        user: fields.required("ssh_username")?,
        port: fields.parsed("ssh_port", "a port", |text| text.parse().ok())?.unwrap_or(22),
        timeout: fields
            .duration("ssh_timeout")?
            .or(fields.duration("ssh_wait_timeout")?)
            .unwrap_or(Duration::from_secs(300)),
        key_type: fields.text("temporary_key_pair_type")?.unwrap_or_else(|| "ed25519".to_owned()),
        clears_key: fields.flag("ssh_clear_authorized_keys")?.unwrap_or(false),
        has_terminal: fields.flag("ssh_pty")?.unwrap_or(false),
        address_fields: given.or(private).unwrap_or(&["ipAddress", "privateIpAddress"]),
        key_file: key_file.map(|file| super::provisioner::existing(&file)).transpose()?,
    }))
}

fn image(fields: &mut Fields, region: &str) -> Result<Image> {
    let name = fields.required("ami_name")?;
    if !(3..=128).contains(&name.len()) || !name.chars().all(|c| c.is_ascii_alphanumeric() || "()[] ./-'@_".contains(c))
    {
        let rule = "use 3 to 128 letters, digits and ()[] ./-'@_; `| clean_resource_name` replaces the others";
        return Err(Error::Input(format!("`ami_name` is `{name}`: {rule}")));
    }
    let launchers = [
        ("ami_users", "UserId"),
        ("ami_groups", "Group"),
        ("ami_org_arns", "OrganizationArn"),
        ("ami_ou_arns", "OrganizationalUnitArn"),
    ];
    let regions = fields.ids("ami_regions")?;
    Ok(Image {
        name,
        description: fields.text("ami_description")?,
        devices: mappings(devices(fields, "ami_block_device_mappings", false)?),
        tags: fields.map("tags")?,
        snapshot_tags: fields.map("snapshot_tags")?,
        launch_rights: rights(fields, "LaunchPermission", &launchers)?,
        snapshot_rights: rights(
            fields,
            "CreateVolumePermission",
            &[("snapshot_users", "UserId"), ("snapshot_groups", "Group")],
        )?,
        regions: regions.iter().filter(|it| *it != region).map(|it| checked_region(it)).collect::<Result<_>>()?,
        replaces: fields.flag("force_deregister")?.unwrap_or(false),
        deletes_snapshots: fields.flag("force_delete_snapshot")?.unwrap_or(false),
    })
}

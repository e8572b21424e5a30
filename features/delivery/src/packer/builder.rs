//! The settings of an `amazon-ebs` builder.

use super::expand::Context;
use super::fields::Fields;
use super::provisioner::Provisioner;
use crate::error::{Error, Result};
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

/// Stands for `{{.SourceAMI}}` in tags, until the source is known.
pub(super) const SOURCE: &str = "\0source";

/// Parameters of a call to EC2.
pub(super) type Parameters = Vec<(String, String)>;

pub(super) struct Builder {
    pub(super) name: String,
    pub(super) region: String,
    pub(super) keys: Option<Keys>,
    /// For `DescribeImages`.
    pub(super) source: Parameters,
    pub(super) most_recent: bool,
    /// For `RunInstances`, without the image, the key pair and the network.
    pub(super) launch: Parameters,
    pub(super) run_tags: BTreeMap<String, String>,
    pub(super) network: Network,
    /// `None`: nobody logs in.
    pub(super) ssh: Option<Ssh>,
    pub(super) image: Image,
    pub(super) provisioners: Vec<Provisioner>,
}

pub(super) struct Keys {
    pub(super) access: String,
    pub(super) secret: String,
    pub(super) token: Option<String>,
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
}

pub(super) struct Image {
    pub(super) name: String,
    /// More parameters for `CreateImage`.
    pub(super) parameters: Parameters,
    pub(super) tags: BTreeMap<String, String>,
    /// Accounts that may launch it.
    pub(super) users: Vec<String>,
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
        context.constants.extend([(".BuildRegion", region.clone()), (".SourceAMI", SOURCE.to_owned())]);
        let kind = written["type"].as_str().unwrap_or_default();
        if kind != "amazon-ebs" {
            return Err(Error::Input(format!(
                "the type `{kind}` is not supported: choose `amazon-ebs` ones with --only"
            )));
        }
        // It becomes part of a host name.
        if region.is_empty() || !region.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-') {
            return Err(Error::Input(format!("`region` is `{region}`: write one, as eu-central-1")));
        }
        let mut fields = Fields::of(context.value(written)?)?;
        let _ = (fields.take("type"), fields.take("name"), fields.take("region"));
        let keys = match (fields.text("access_key")?, fields.text("secret_key")?, fields.text("token")?) {
            (Some(access), Some(secret), token) => Some(Keys { access, secret, token }),
            (None, None, _) => None,
            _ => return Err(Error::Input("it has only one of `access_key` and `secret_key`".to_owned())),
        };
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
        let (run_tags, image, name) = (fields.map("run_tags")?, image(&mut fields)?, name.to_owned());
        fields.end()?;
        Ok(Builder {
            name,
            region,
            keys,
            source,
            most_recent,
            launch,
            run_tags,
            network,
            ssh,
            image,
            provisioners: Vec::new(),
        })
    }
}

/// Parameters `NAME.1`, `NAME.2` and so on. `{}` in `name` stands for the number.
pub(super) fn numbered<T: ToString>(name: &str, values: impl IntoIterator<Item = T>) -> Parameters {
    (1..)
        .zip(values)
        .map(|(number, value): (u32, T)| (name.replace("{}", &number.to_string()), value.to_string()))
        .collect()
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
    use base64::Engine;
    let mut launch = vec![("InstanceType".to_owned(), fields.required("instance_type")?)];
    for (key, parameter) in [
        ("availability_zone", "Placement.AvailabilityZone"),
        ("iam_instance_profile", "IamInstanceProfile.Name"),
        ("ebs_optimized", "EbsOptimized"),
        ("ssh_keypair_name", "KeyName"),
    ] {
        launch.extend(numbered(parameter, fields.text(key)?));
    }
    let file = fields.text("user_data_file")?.map(|path| regrow_text::read(path.as_ref())).transpose()?;
    let user_data = fields.text("user_data")?.or(file).map(|text| base64::prelude::BASE64_STANDARD.encode(text));
    Ok([launch, numbered("UserData", user_data), devices(fields, "launch_block_device_mappings", true)?].concat())
}

/// `is_temporary`: the volumes go with their machine, unless the template says otherwise.
fn devices(fields: &mut Fields, key: &str, is_temporary: bool) -> Result<Parameters> {
    let mut all = Parameters::new();
    for (number, device) in (1..).zip(fields.values(key)) {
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
        let is_volume = own.iter().all(|(name, _)| *name != "VirtualName");
        let deletes = device.flag("delete_on_termination")?.or((is_temporary && is_volume).then_some(true));
        own.extend(deletes.map(|deletes| ("Ebs.DeleteOnTermination", deletes.to_string())));
        device.end().map_err(|error| error.of(key))?;
        all.extend(own.into_iter().map(|(name, value)| (format!("BlockDeviceMapping.{number}.{name}"), value)));
    }
    Ok(all)
}

fn ssh(fields: &mut Fields) -> Result<Option<Ssh>> {
    let is_used =
        fields.parsed("communicator", "ssh or none", |text| ["none", "ssh"].iter().position(|it| *it == text))?;
    if is_used == Some(0) {
        return Ok(None);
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
        timeout: fields.duration("ssh_timeout")?.unwrap_or(Duration::from_secs(300)),
        has_terminal: fields.flag("ssh_pty")?.unwrap_or(false),
        address_fields: given.or(private).unwrap_or(&["ipAddress", "privateIpAddress"]),
        key_file: key_file.map(|file| super::provisioner::existing(&file)).transpose()?,
    }))
}

fn image(fields: &mut Fields) -> Result<Image> {
    let name = fields.required("ami_name")?;
    if !(3..=128).contains(&name.len()) || !name.chars().all(|c| c.is_ascii_alphanumeric() || "()[] ./-'@_".contains(c))
    {
        let rule = "use 3 to 128 letters, digits and ()[] ./-'@_; `| clean_resource_name` replaces the others";
        return Err(Error::Input(format!("`ami_name` is `{name}`: {rule}")));
    }
    let description = numbered("Description", fields.text("ami_description")?);
    Ok(Image {
        name,
        parameters: [description, devices(fields, "ami_block_device_mappings", false)?].concat(),
        tags: fields.map("tags")?,
        users: fields.ids("ami_users")?,
        replaces: fields.flag("force_deregister")?.unwrap_or(false),
        deletes_snapshots: fields.flag("force_delete_snapshot")?.unwrap_or(false),
    })
}

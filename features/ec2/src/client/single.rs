//! The calls for single machines. They belong to no group, and EC2's tags are their only record.

use super::instances::{PAGE, with_tags};
use super::launch_template::{with_network, with_template};
use super::{Ec2, Parameters, incomplete};
use crate::policy::CLUSTER_TAG;
use regrow_aws::{AwsError, Element, LaunchTemplate, Service};
use regrow_ec2_planner::machines::{CloudError, CloudErrorKind};
use regrow_model::{Digest, Name};
use serde::Serialize;

const ENVIRONMENT_TAG: &str = "regrow:env";
const NAME_TAG: &str = "regrow:name";
const ROLE_TAG: &str = "regrow:role";

/// A single machine as EC2 lists it.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct SingleMachine {
    pub(crate) name: String,
    pub(crate) role: String,
    pub(crate) id: String,
    /// EC2's word, such as `running`.
    pub(crate) state: String,
    pub(crate) private_address: Option<String>,
    pub(crate) public_address: Option<String>,
}

/// The tags that all machines of an environment have. A name is unique among those machines.
pub(crate) struct EnvironmentTags {
    pub(crate) cluster: Name,
    pub(crate) environment: Name,
}

/// The settings of a launch.
#[derive(clap::Args)]
pub(crate) struct LaunchSettings {
    /// The machine's name in its environment. If that machine exists, no other is launched
    pub(crate) name: Name,
    /// Its role, such as web
    #[arg(long)]
    pub(crate) role: Name,
    /// The id of its subnet
    #[arg(long, value_name = "ID")]
    subnet: String,
    /// A launch template: NAME, lt-… or NAME:VERSION
    #[arg(long, value_name = "TEMPLATE")]
    launch_template: Option<String>,
    /// The id of its image
    #[arg(long, value_name = "ID", required_unless_present = "launch_template")]
    image: Option<String>,
    /// Its instance type, such as t3.small
    #[arg(long = "type", value_name = "TYPE", required_unless_present = "launch_template")]
    instance_type: Option<String>,
    /// The id of a security group; can be repeated
    #[arg(long = "security-group", value_name = "ID")]
    security_groups: Vec<String>,
    /// The key pair for SSH
    #[arg(long, value_name = "NAME")]
    key_pair: Option<String>,
}

impl SingleMachine {
    pub(crate) fn is_terminated(&self) -> bool {
        matches!(self.state.as_str(), "shutting-down" | "terminated")
    }

    fn read(item: &Element) -> Option<SingleMachine> {
        let text = |path| item.text(path).map(str::to_owned);
        let tag = |key| item.items("tagSet").find(|tag| tag.text("key") == Some(key))?.text("value").map(str::to_owned);
        Some(SingleMachine {
            name: tag(NAME_TAG)?,
            role: tag(ROLE_TAG).unwrap_or_default(),
            id: text("instanceId")?,
            state: text("instanceState/name")?,
            private_address: text("privateIpAddress"),
            public_address: text("ipAddress"),
        })
    }
}

impl Ec2 {
    /// RunInstances. The client token comes from the name, so EC2 launches no second machine while its listing lags.
    pub(crate) async fn launch_single(
        &self,
        environment_tags: &EnvironmentTags,
        settings: &LaunchSettings,
    ) -> Result<String, CloudError> {
        let mut parameters = Parameters::default()
            .with(
                "ClientToken",
                Digest::of_json(&(&environment_tags.cluster, &environment_tags.environment, &settings.name)),
            )
            .with("MinCount", 1)
            .with("MaxCount", 1)
            .with_some("InstanceType", settings.instance_type.as_ref())
            .with_some("ImageId", settings.image.as_ref())
            .with_some("KeyName", settings.key_pair.as_ref());
        let mut interfaces = Vec::new();
        if let Some(template) = settings.launch_template.as_deref().map(LaunchTemplate::of) {
            parameters = with_template(parameters, template);
            interfaces = self.interfaces(template).await?;
        }
        let tags = [
            (CLUSTER_TAG, environment_tags.cluster.as_str()),
            (ENVIRONMENT_TAG, environment_tags.environment.as_str()),
            (NAME_TAG, settings.name.as_str()),
            (ROLE_TAG, settings.role.as_str()),
            ("Name", settings.name.as_str()),
        ];
        let parameters = with_network(parameters, &interfaces, &settings.subnet, &settings.security_groups);
        let parameters = with_tags(parameters, &tags);
        let response = self.0.call(Service::Ec2, "RunInstances", &parameters.0).await.map_err(launch_error)?;
        response.text("instancesSet/item/instanceId").map(str::to_owned).ok_or_else(|| incomplete("instance"))
    }

    /// All pages of DescribeInstances. EC2 lists a terminated machine for about an hour.
    pub(crate) async fn single_machines(
        &self,
        environment_tags: &EnvironmentTags,
    ) -> Result<Vec<SingleMachine>, CloudError> {
        let mut machines = Vec::new();
        let mut page = None;
        loop {
            let parameters = Parameters::default()
                .with("MaxResults", PAGE)
                .with_some("NextToken", page)
                .with_filter(1, &format!("tag:{CLUSTER_TAG}"), [&environment_tags.cluster])
                .with_filter(2, &format!("tag:{ENVIRONMENT_TAG}"), [&environment_tags.environment]);
            let response = self.call(Service::Ec2, "DescribeInstances", parameters).await?;
            let items = response.items("reservationSet").flat_map(|reservation| reservation.items("instancesSet"));
            machines.extend(items.filter_map(SingleMachine::read));
            page = response.text("nextToken").map(str::to_owned);
            if page.is_none() {
                return Ok(machines);
            }
        }
    }
}

fn launch_error(error: AwsError) -> CloudError {
    if matches!(error.code(), Some("IdempotentParameterMismatch" | "IdempotentInstanceTerminated")) {
        let why =
            "EC2 remembers an earlier request for this name: see `regrow ec2 ls`, or choose another name".to_owned();
        return CloudError { kind: CloudErrorKind::Invalid, why };
    }
    error.explained(Service::Ec2, "RunInstances")
}

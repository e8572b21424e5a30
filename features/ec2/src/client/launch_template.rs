//! Launch templates.

use super::{Ec2, Parameters};
use regrow_aws::{Element, LaunchTemplate, Service};
use regrow_ec2_planner::machines::{CloudError, CloudErrorKind};

/// The settings of a network interface that hold in any subnet.
const INTERFACE_SETTINGS: [&str; 12] = [
    "associateCarrierIpAddress",
    "associatePublicIpAddress",
    "deleteOnTermination",
    "description",
    "deviceIndex",
    "interfaceType",
    "ipv4PrefixCount",
    "ipv6AddressCount",
    "ipv6PrefixCount",
    "networkCardIndex",
    "primaryIpv6",
    "secondaryPrivateIpAddressCount",
];

pub(super) fn with_template(launch: Parameters, template: LaunchTemplate<'_>) -> Parameters {
    launch
        .with(format!("LaunchTemplate.{}", template.key()), template.name_or_id)
        .with_some("LaunchTemplate.Version", template.version)
}

impl Ec2 {
    /// DescribeLaunchTemplateVersions. A template without network interfaces works without the right to that.
    pub(super) async fn interfaces(&self, template: LaunchTemplate<'_>) -> Result<Vec<Element>, CloudError> {
        const PATH: &str = "launchTemplateVersionSet/item/launchTemplateData/networkInterfaceSet";
        match self.call(Service::Ec2, "DescribeLaunchTemplateVersions", Parameters(template.query())).await {
            Err(error) if error.kind == CloudErrorKind::Denied => Ok(Vec::new()),
            answer => Ok(answer?.items(PATH).cloned().collect()),
        }
    }
}

/// Beside a template's interfaces EC2 refuses a subnet and security groups. So the launch repeats the interfaces with these.
pub(super) fn with_network(
    mut launch: Parameters,
    interfaces: &[Element],
    subnet: &str,
    groups: &[String],
) -> Parameters {
    if interfaces.is_empty() {
        return launch.with("SubnetId", subnet).with_list("SecurityGroupId.#", groups);
    }
    for (number, interface) in (1..).zip(interfaces) {
        let name = |key: &str| format!("NetworkInterface.{number}.{}{}", key[..1].to_uppercase(), &key[1..]);
        for key in INTERFACE_SETTINGS {
            launch = launch.with_some(&name(key), interface.text(key).or((key == "deviceIndex").then_some("0")));
        }
        let is_first = interface.text("deviceIndex").is_none_or(|index| index == "0");
        launch = launch.with(name("subnetId"), interface.text("subnetId").filter(|_| !is_first).unwrap_or(subnet));
        launch = if is_first && !groups.is_empty() {
            launch.with_list(&name("securityGroupId.#"), groups)
        } else {
            launch.with_list(&name("securityGroupId.#"), interface.items("groupSet").map(Element::own_text))
        };
    }
    launch
}

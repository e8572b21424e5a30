//! Launching, listing and terminating instances.

use super::launch_template::{with_network, with_template};
use super::{Ec2, Parameters, incomplete};
use crate::policy::{CLUSTER_TAG, GROUP_TAG};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use regrow_aws::{Element, LaunchTemplate, Service};
use regrow_ec2_planner::machines::{CloudError, Instance, InstanceState, user_data};
use regrow_model::Name;
use regrow_model::machines::{MachineGroupState, Market};
use regrow_text::Secret;

const MACHINE_TAG: &str = "regrow:machine";
/// The largest page that EC2 gives.
pub(super) const PAGE: u32 = 1_000;

impl Ec2 {
    /// RunInstances for a machine of the state, with its name as the client token. Returns the id of the instance.
    pub async fn launch(
        &self,
        group: &Name,
        state: &MachineGroupState,
        name: &Name,
        join_token: Option<&Secret>,
    ) -> Result<String, CloudError> {
        let machine = &state.machines[name];
        let ec2 = &state.spec_of(machine).ec2;
        let (mut parameters, mut interfaces) = (launch_parameters(group, state, name, join_token), Vec::new());
        if let Some(template) = ec2.launch_template.as_deref().map(LaunchTemplate::of) {
            (parameters, interfaces) = (with_template(parameters, template), self.interfaces(template).await?);
        }
        let parameters = with_network(parameters, &interfaces, &machine.pool.subnet, &ec2.security_groups);
        let answer = self.call(Service::Ec2, "RunInstances", parameters).await?;
        let id = answer.items("instancesSet").find_map(|instance| instance.text("instanceId"));
        id.map(str::to_owned).ok_or_else(|| incomplete("instance"))
    }

    /// One page of DescribeInstances by the tags of a group, and the token of the next.
    pub async fn list(
        &self,
        cluster: &Name,
        group: &Name,
        page: Option<&str>,
    ) -> Result<(Vec<Instance>, Option<String>), CloudError> {
        let parameters = (Parameters::default().with("MaxResults", PAGE).with_some("NextToken", page))
            .with_filter(1, &format!("tag:{CLUSTER_TAG}"), [cluster])
            .with_filter(2, &format!("tag:{GROUP_TAG}"), [group]);
        self.describe(parameters).await
    }

    /// TerminateInstances. Returns the state of the instance; `None`: EC2 does not know it, or not yet.
    pub async fn terminate(&self, id: &str) -> Result<Option<InstanceState>, CloudError> {
        const ACTION: &str = "TerminateInstances";
        match self.0.call(Service::Ec2, ACTION, &Parameters::default().with("InstanceId.1", id).0).await {
            Ok(answer) => Ok(Some(state(answer.text("instancesSet/item/currentState/name")))),
            Err(error) if error.code() == Some("InvalidInstanceID.NotFound") => Ok(None),
            Err(error) => Err(error.explained(Service::Ec2, ACTION)),
        }
    }

    pub(super) async fn describe(&self, parameters: Parameters) -> Result<(Vec<Instance>, Option<String>), CloudError> {
        let answer = self.call(Service::Ec2, "DescribeInstances", parameters).await?;
        let instances = answer.items("reservationSet").flat_map(|reservation| reservation.items("instancesSet"));
        Ok((instances.filter_map(instance).collect(), answer.text("nextToken").map(str::to_owned)))
    }
}

fn launch_parameters(group: &Name, state: &MachineGroupState, name: &Name, join_token: Option<&Secret>) -> Parameters {
    let machine = &state.machines[name];
    let (spec, ec2) = (state.spec_of(machine), &state.spec_of(machine).ec2);
    let mut parameters = (Parameters::default().with("ClientToken", name).with("MinCount", 1).with("MaxCount", 1))
        .with("InstanceType", &machine.pool.instance_type)
        .with_some("ImageId", ec2.image.as_ref())
        .with_some("KeyName", ec2.key_pair.as_ref())
        .with_some("IamInstanceProfile.Name", ec2.instance_profile.as_ref())
        .with_some("UserData", user_data(spec, group, name, machine, join_token).map(|text| STANDARD.encode(text)));
    if machine.market == Market::Spot {
        parameters = (parameters.with("InstanceMarketOptions.MarketType", "spot"))
            .with_some("InstanceMarketOptions.SpotOptions.MaxPrice", machine.max_price.map(|price| price.dollars()));
    }
    // In the launch itself, so that no instance ever exists without them.
    let own = [(CLUSTER_TAG, state.cluster.as_str()), (GROUP_TAG, group.as_str()), (MACHINE_TAG, name.as_str())];
    let title = (!ec2.tags.contains_key("Name")).then_some(("Name", name.as_str()));
    let tags: Vec<_> = ec2.tags.iter().map(|(key, value)| (&**key, &**value)).chain(own).chain(title).collect();
    with_tags(parameters, &tags)
}

/// Tags the instance of a launch, and its volumes.
pub(super) fn with_tags(parameters: Parameters, tags: &[(&str, &str)]) -> Parameters {
    (1..).zip(["instance", "volume"]).fold(parameters, |parameters, (number, resource)| {
        (parameters.with(format!("TagSpecification.{number}.ResourceType"), resource))
            .with_list(&format!("TagSpecification.{number}.Tag.#.Key"), tags.iter().map(|(key, _)| key))
            .with_list(&format!("TagSpecification.{number}.Tag.#.Value"), tags.iter().map(|(_, value)| value))
    })
}

fn instance(item: &Element) -> Option<Instance> {
    let tag = item.items("tagSet").find(|tag| tag.text("key") == Some(MACHINE_TAG));
    Some(Instance {
        id: item.text("instanceId")?.to_owned(),
        machine: tag.and_then(|tag| Name::new(tag.text("value")?).ok()),
        state: state(item.text("instanceState/name")),
        address: item.text("privateIpAddress").map(str::to_owned),
        reason: item.text("stateReason/code").map(str::to_owned),
    })
}

/// A state that is not known counts as one that is still changing.
fn state(name: Option<&str>) -> InstanceState {
    match name {
        Some("running") => InstanceState::Running,
        Some("stopping" | "stopped") => InstanceState::Stopped,
        Some("shutting-down") => InstanceState::ShuttingDown,
        Some("terminated") => InstanceState::Terminated,
        _ => InstanceState::Pending,
    }
}

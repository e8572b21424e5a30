//! Elastic IPs.

use super::{Ec2, Parameters};
use regrow_aws::{Element, Service};
use regrow_ec2_planner::machines::CloudError;
use regrow_ec2_planner::pool::{ElasticIp, Step, Survey};
use std::net::IpAddr;

/// Most values of one filter.
const FILTER_VALUES_MAX: usize = 200;

impl Ec2 {
    /// DescribeInstances for these holders, 200 at a time, and then DescribeAddresses.
    pub async fn survey(&self, holders: &[String]) -> Result<Survey, CloudError> {
        let mut survey = Survey { holders: holders.iter().map(|id| (id.clone(), None)).collect(), ..Survey::default() };
        for ids in holders.chunks(FILTER_VALUES_MAX) {
            // As a filter, an id that EC2 does not know is no error.
            let (instances, _) = self.describe(Parameters::default().with_filter(1, "instance-id", ids)).await?;
            survey.holders.extend(instances.into_iter().map(|instance| (instance.id, Some(instance.state))));
        }
        let answer = self.call(Service::Ec2, "DescribeAddresses", Parameters::default()).await?;
        survey.addresses = answer.items("addressesSet").filter_map(address).collect();
        Ok(survey)
    }

    /// AssociateAddress or DisassociateAddress.
    pub async fn change_address(&self, step: &Step) -> Result<(), CloudError> {
        let (action, parameters) = match step {
            // EC2's default would take the address from whatever has it.
            Step::Associate { allocation, instance } => {
                let parameters = Parameters::default().with("AllocationId", allocation).with("InstanceId", instance);
                ("AssociateAddress", parameters.with("AllowReassociation", false))
            }
            Step::Disassociate(id) => ("DisassociateAddress", Parameters::default().with("AssociationId", id)),
        };
        self.call(Service::Ec2, action, parameters).await.map(drop)
    }
}

fn address(item: &Element) -> Option<(IpAddr, ElasticIp)> {
    let user = item.text("instanceId").or(item.text("networkInterfaceId")).unwrap_or("something else");
    let association = item.text("associationId").map(|id| (id.to_owned(), user.to_owned()));
    Some((
        item.text("publicIp")?.parse().ok()?,
        ElasticIp { allocation: item.text("allocationId")?.to_owned(), association },
    ))
}

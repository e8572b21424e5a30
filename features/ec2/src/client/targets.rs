//! Target groups of load balancers.

use super::{Ec2, Parameters};
use regrow_aws::{Element, Service};
use regrow_ec2_planner::machines::{CloudError, TargetHealth};
use std::collections::BTreeMap;

impl Ec2 {
    /// RegisterTargets.
    pub async fn register(&self, target_group: &str, ids: &[String]) -> Result<(), CloudError> {
        self.call(Service::LoadBalancing, "RegisterTargets", targets(target_group, ids)).await.map(drop)
    }

    /// DeregisterTargets. A target group that is gone has no targets.
    pub async fn deregister(&self, target_group: &str, ids: &[String]) -> Result<(), CloudError> {
        const ACTION: &str = "DeregisterTargets";
        match self.0.call(Service::LoadBalancing, ACTION, &targets(target_group, ids).0).await {
            Err(error) if !matches!(error.code(), Some("TargetGroupNotFound" | "InvalidTarget")) => {
                Err(error.explained(Service::LoadBalancing, ACTION))
            }
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// DescribeTargetHealth, by the id of the instance.
    pub async fn health(&self, target_group: &str) -> Result<BTreeMap<String, TargetHealth>, CloudError> {
        let answer = self.call(Service::LoadBalancing, "DescribeTargetHealth", targets(target_group, &[])).await?;
        Ok(answer.items("DescribeTargetHealthResult/TargetHealthDescriptions").filter_map(health).collect())
    }
}

fn targets(target_group: &str, ids: &[String]) -> Parameters {
    Parameters::default().with("TargetGroupArn", target_group).with_list("Targets.member.#.Id", ids)
}

fn health(item: &Element) -> Option<(String, TargetHealth)> {
    let description = item.text("TargetHealth/Description");
    let is_in_unused_zone = description.is_some_and(|text| text.contains("Availability Zone"));
    let health = match (item.text("TargetHealth/State")?, item.text("TargetHealth/Reason")) {
        ("draining", _) => TargetHealth::Draining,
        (_, Some("Target.NotRegistered")) => return None,
        // Nothing is checked while no load balancer uses the group, or checks are off.
        ("healthy", _) | (_, Some("Target.NotInUse" | "Target.HealthCheckDisabled")) if !is_in_unused_zone => {
            TargetHealth::Healthy
        }
        (state, _) => TargetHealth::Unhealthy(description.unwrap_or(state).to_owned()),
    };
    Some((item.text("Target/Id")?.to_owned(), health))
}

//! Status checks and scheduled events.

use super::{Ec2, Parameters};
use regrow_aws::{Element, Service};
use regrow_ec2_planner::machines::{CloudError, InstanceStatus};
use std::collections::BTreeMap;

/// Only `impaired` counts: a check is `initializing` for minutes, and has `insufficient-data` when EC2 itself has trouble.
const CHECKS: [(&str, &str); 3] = [
    ("systemStatus/status", "its host fails EC2's status check"),
    ("instanceStatus/status", "it fails EC2's status check"),
    ("attachedEbsStatus/status", "its volumes fail EC2's status check"),
];

impl Ec2 {
    /// DescribeInstanceStatus, by id. Instances that do not run are left out.
    pub async fn statuses(&self, ids: &[String]) -> Result<BTreeMap<String, InstanceStatus>, CloudError> {
        let parameters = Parameters::default().with_list("InstanceId.#", ids);
        let answer = self.call(Service::Ec2, "DescribeInstanceStatus", parameters).await?;
        Ok(answer.items("instanceStatusSet").filter_map(status).collect())
    }
}

fn status(item: &Element) -> Option<(String, InstanceStatus)> {
    let impairment = CHECKS.iter().find(|(path, _)| item.text(path) == Some("impaired")).map(|(_, why)| *why);
    // An event stays in the list for a week after its end.
    let is_over = |text: &str| text.starts_with("[Completed]") || text.starts_with("[Cancel");
    let open = item.items("eventsSet").filter(|event| !event.text("description").is_some_and(is_over));
    let next = open.filter_map(|event| event.text("notBefore").zip(event.text("code"))).min();
    let maintenance = next.map(|(start, code)| format!("{code} from {start} on"));
    Some((
        item.text("instanceId")?.to_owned(),
        InstanceStatus { is_reachable: item.text("instanceStatus/status") == Some("ok"), impairment, maintenance },
    ))
}

//! IAM policies that allow the calls of a spec, and no others. Source: AWS, "Service Authorization Reference".

use regrow_aws::{IamPolicy, partition};
use regrow_model::spec::{MachineGroup, Spec};
use serde_json::{Value, json};

/// The tags by which a group finds its machines.
pub(crate) const CLUSTER_TAG: &str = "regrow:cluster";
pub(crate) const GROUP_TAG: &str = "regrow:group";

/// `roles`: those of the instance profiles, if their names differ.
pub(crate) fn of_spec(spec: &Spec, roles: &[String]) -> IamPolicy {
    let mut policy = IamPolicy::default();
    for group in spec.machine_groups.values() {
        allow_machines(&mut policy, group, spec.cluster.as_str());
        allow_watching(&mut policy, group);
        let roles = if roles.is_empty() { group.ec2.instance_profile.as_slice() } else { roles };
        roles.iter().for_each(|role| policy.allow_passing(&group.ec2.region, role));
    }
    for region in spec.pools.values().flat_map(|pool| &pool.elastic) {
        // Any instance can claim an address.
        for action in ["DescribeAddresses", "DescribeInstances", "AssociateAddress", "DisassociateAddress"] {
            policy.allow_in(region, &format!("ec2:{action}"));
        }
    }
    policy
}

/// Allows `regrow ec2 launch`, `ls` and `terminate`. Their settings are flags, so any subnet and image are allowed.
pub(crate) fn allow_single_machines(policy: &mut IamPolicy, region: &str, cluster: &str, roles: &[String]) {
    allow_tagged_machines(policy, region, cluster);
    for kind in [
        "capacity-reservation",
        "image",
        "key-pair",
        "launch-template",
        "network-interface",
        "placement-group",
        "security-group",
        "snapshot",
        "spot-instances-request",
        "subnet",
    ] {
        policy.allow("ec2:RunInstances", &ec2_arn(region, kind, "*"), Value::Null);
    }
    policy.allow_in(region, "ec2:DescribeInstances");
    policy.allow_in(region, "ec2:DescribeLaunchTemplateVersions");
    roles.iter().for_each(|role| policy.allow_passing(region, role));
}

/// Allows to launch and to terminate only machines with the cluster's tag.
fn allow_tagged_machines(policy: &mut IamPolicy, region: &str, cluster: &str) {
    let tagged = |source: &str| json!({"StringEquals": {format!("aws:{source}/{CLUSTER_TAG}"): cluster}});
    for kind in ["instance", "volume"] {
        policy.allow("ec2:RunInstances", &ec2_arn(region, kind, "*"), tagged("RequestTag"));
    }
    policy.allow(
        "ec2:CreateTags",
        &ec2_arn(region, "*", "*"),
        json!({"StringEquals": {"ec2:CreateAction": "RunInstances"}}),
    );
    policy.allow("ec2:TerminateInstances", &ec2_arn(region, "instance", "*"), tagged("ResourceTag"));
}

/// Any image and type are allowed, so that a release needs no new policy.
fn allow_machines(policy: &mut IamPolicy, MachineGroup { ec2, capacity, .. }: &MachineGroup, cluster: &str) {
    let region = &ec2.region;
    let partition = partition(region);
    let arn = |kind: &str, id: &str| ec2_arn(region, kind, id);
    allow_tagged_machines(policy, region, cluster);
    let mut used = vec![arn("image", "*"), arn("network-interface", "*")];
    used.extend(ec2.subnets.iter().map(|id| arn("subnet", id)));
    used.extend(ec2.security_groups.iter().map(|id| arn("security-group", id)));
    used.extend(ec2.security_groups.is_empty().then(|| arn("security-group", "*")));
    used.extend(ec2.key_pair.iter().map(|name| arn("key-pair", name)));
    used.extend(capacity.spot.iter().map(|_| arn("spot-instances-request", "*")));
    if ec2.launch_template.is_some() {
        used.push(arn("launch-template", "*"));
        for kind in ["capacity-reservation", "key-pair", "placement-group", "security-group", "snapshot"] {
            policy.allow(
                "ec2:RunInstances",
                &arn(kind, "*"),
                json!({"Bool": {"ec2:IsLaunchTemplateResource": "true"}}),
            );
        }
        policy.allow_in(region, "ec2:DescribeLaunchTemplateVersions");
    }
    used.iter().for_each(|resource| policy.allow("ec2:RunInstances", resource, Value::Null));
    if let Some(parameter) = ec2.image.as_ref().and_then(|image| image.strip_prefix("resolve:ssm:")) {
        let name = parameter.rsplit(":parameter").next().and_then(|it| it.split(':').next()).unwrap_or(parameter);
        let arn = format!("arn:{partition}:ssm:{region}:*:parameter/{}", name.trim_start_matches('/'));
        policy.allow("ssm:GetParameters", &arn, Value::Null);
    }
}

fn allow_watching(policy: &mut IamPolicy, MachineGroup { ec2, capacity, .. }: &MachineGroup) {
    let questions = [
        ("ec2:DescribeInstances", true),
        ("ec2:DescribeInstanceStatus", true),
        ("ec2:DescribeSubnets", capacity.spot.is_some() || ec2.subnets.len() > 1),
        ("ec2:DescribeSpotPriceHistory", capacity.spot.is_some()),
        ("elasticloadbalancing:DescribeTargetHealth", !ec2.target_groups.is_empty()),
    ];
    questions.iter().filter(|(_, is_asked)| *is_asked).for_each(|(action, _)| policy.allow_in(&ec2.region, action));
    for arn in &ec2.target_groups {
        policy.allow("elasticloadbalancing:RegisterTargets", arn, Value::Null);
        policy.allow("elasticloadbalancing:DeregisterTargets", arn, Value::Null);
    }
    if let Some((account, name)) = ec2.queue_parts() {
        let arn = format!("arn:{}:sqs:{}:{account}:{name}", partition(&ec2.region), ec2.region);
        policy.allow("sqs:ReceiveMessage", &arn, Value::Null);
        policy.allow("sqs:DeleteMessage", &arn, Value::Null);
    }
}

fn ec2_arn(region: &str, kind: &str, id: &str) -> String {
    format!("arn:{}:ec2:{region}:*:{kind}/{id}", partition(region))
}

//! The rights that the builders of a template need.

use super::Plan;
use regrow_aws::IamPolicy;

impl Plan {
    /// The least policy for its builds and their clean-up.
    pub fn policy(&self) -> IamPolicy {
        let mut policy = IamPolicy::default();
        for builder in &self.builders {
            let (image, network) = (&builder.image, &builder.network);
            let mut allow = |region: &str, actions: &[(&str, bool)]| {
                let needed = actions.iter().filter(|(_, is_needed)| *is_needed).flat_map(|(all, _)| all.split(' '));
                needed.for_each(|action| policy.allow_in(region, &format!("ec2:{action}")));
            };
            let for_image = [
                ("DescribeImages CreateTags", true),
                ("ModifyImageAttribute", !image.launch_rights.is_empty()),
                ("ModifySnapshotAttribute", !image.snapshot_rights.is_empty()),
            ];
            let for_machine = [
                ("RunInstances DescribeInstances StopInstances TerminateInstances DescribeSecurityGroups", true),
                ("CreateImage DeregisterImage DeleteSnapshot DeleteKeyPair", true),
                ("CreateKeyPair", builder.has_temporary_key()),
                (
                    "CreateSecurityGroup AuthorizeSecurityGroupIngress DeleteSecurityGroup",
                    builder.has_temporary_group(),
                ),
                ("DescribeSubnets", builder.has_temporary_group() && network.subnet.is_some() && network.vpc.is_none()),
                ("ModifyInstanceAttribute", !builder.attributes.is_empty()),
            ];
            let for_copy =
                [("CopyImage", true), ("DeregisterImage", image.replaces), ("DeleteSnapshot", image.deletes_snapshots)];
            allow(&builder.region, &[&for_image[..], &for_machine].concat());
            image.regions.iter().for_each(|region| allow(region, &[for_image, for_copy].concat()));
            let profiles = builder.launch.iter().filter(|(name, _)| name == "IamInstanceProfile.Name");
            profiles.for_each(|(_, role)| policy.allow_passing(&builder.region, role));
        }
        policy
    }
}

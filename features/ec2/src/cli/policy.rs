use clap::Args;
use regrow_client::bundle;
use regrow_client::exit::{Failure, print, say};
use std::path::PathBuf;

/// Print the least IAM policy that the agents need for a spec
#[derive(Args)]
pub(super) struct Policy {
    /// The spec: a file or a folder
    #[arg(default_value = bundle::DEFAULT)]
    spec: PathBuf,
    /// The role in the machines' instance profile; can be repeated. Default: the name in `instance_profile`
    #[arg(long, value_name = "NAME")]
    pass_role: Vec<String>,
    /// Also allow `regrow ec2 launch`, `ls` and `terminate` in this region; can be repeated
    #[arg(long, value_name = "REGION")]
    launch_in: Vec<String>,
}

impl Policy {
    pub(super) fn run(self) -> Result<(), Failure> {
        let Policy { spec: path, pass_role, launch_in } = self;
        let bundle = bundle::read(&path)?;
        let spec = bundle.resolve().map_err(|errors| Failure::usage(errors.render(&bundle.files, false)))?.spec;
        let mut policy = crate::policy::of_spec(&spec, &pass_role);
        for region in &launch_in {
            crate::policy::allow_single_machines(&mut policy, region, spec.cluster.as_str(), &pass_role);
        }
        if policy.is_empty() {
            return Err(Failure::usage(format!("{} has neither machines nor elastic IPs", path.display())));
        }
        if pass_role.is_empty() && spec.machine_groups.values().any(|group| group.ec2.launch_template.is_some()) {
            say("If a launch template has an instance profile, name its role with --pass-role.");
        }
        print(&format!("{policy}\n"))
    }
}

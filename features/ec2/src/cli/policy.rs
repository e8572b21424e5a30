use clap::{Args, Subcommand};
use regrow_client::bundle;
use regrow_client::exit::{Failure, print, say};
use std::path::PathBuf;

/// Set up an account of AWS for groups of machines
///
/// Example:
///   regrow ec2 policy > policy.json
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Ec2Command {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    /// Print the least IAM policy that the agents need for a spec
    Policy {
        /// The spec: a file or a folder
        #[arg(default_value = bundle::DEFAULT)]
        spec: PathBuf,
        /// The role in the machines' instance profile; can be repeated. Default: the name in `instance_profile`
        #[arg(long, value_name = "NAME")]
        pass_role: Vec<String>,
    },
}

impl Ec2Command {
    /// Runs the command.
    pub fn run(self) -> Result<(), Failure> {
        let Verb::Policy { spec: path, pass_role } = self.verb;
        let bundle = bundle::read(&path)?;
        let spec = bundle.resolve().map_err(|errors| Failure::usage(errors.render(&bundle.files, false)))?.spec;
        let policy = crate::policy::of_spec(&spec, &pass_role);
        if policy.is_empty() {
            return Err(Failure::usage(format!("{} has neither machines nor elastic IPs", path.display())));
        }
        if pass_role.is_empty() && spec.machine_groups.values().any(|group| group.ec2.launch_template.is_some()) {
            say("If a launch template has an instance profile, name its role with --pass-role.");
        }
        print(&format!("{policy}\n"))
    }
}

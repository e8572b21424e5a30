//! The command line. One verb, one file; its doc comment is its help.

mod agent;
mod apply;
mod completions;
mod doctor;
mod down;
mod events;
mod example;
mod explain;
mod group;
mod grouped_help;
mod image;
pub mod import;
mod man;
pub mod node;
mod pause;
mod plan;
mod prune;
mod redis;
mod replace_cluster;
pub mod replica;
mod schema;
mod secret;
mod status;
mod up;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use regrow_client::exit::{Failure, report};
use regrow_client::target::Target;
use std::process::ExitCode;

/// Run services on plain Linux servers and keep them running.
///
/// A spec, usually regrow.yaml, describes the services. The agent on each server starts them, checks their health,
/// restarts what fails and keeps the load balancer's configuration up to date. To start, run `regrow up` in a folder
/// with a regrow.yaml.
#[derive(Parser)]
#[command(name = "regrow", version = env!("REGROW_VERSION"), max_term_width = 100, arg_required_else_help = true)]
struct Cli {
    #[command(flatten)]
    target: Target,
    #[command(subcommand)]
    command: Command,
}

/// The order is that of `regrow --help`; `grouped_help` puts headings between.
#[derive(Subcommand)]
enum Command {
    Up(up::Up),
    Apply(apply::Apply),
    Plan(plan::Plan),
    Status(status::Status),
    Logs(regrow_logs::cli::Logs),
    Explain(explain::Explain),
    Events(events::Events),
    Notify(regrow_notify::cli::Notify),
    Down(down::Down),
    Deploy(regrow_deploy::cli::Deploy),
    Group(group::Group),
    Pool(regrow_ec2::cli::Pool),
    Service(regrow_consul::cli::service::Service),
    Dns(regrow_consul::cli::dns::Dns),
    Template(regrow_confd::cli::Template),
    Pause(pause::Pause),
    Resume(pause::Resume),
    Image(image::Image),
    Import(import::Import),
    Doctor(doctor::Doctor),
    Prune(prune::Prune),
    Build(regrow_delivery::cli::Build),
    Package(regrow_delivery::cli::Package),
    Packer(regrow_delivery::cli::Packer),
    Run(regrow_delivery::cli::Run),
    Cache(regrow_delivery::cli::Cache),
    Job(regrow_jobs::cli::job::Job),
    Exec(Box<regrow_hosts::cli::exec::Exec>),
    Worker(regrow_jobs::cli::worker::Worker),
    Inventory(regrow_hosts::cli::inventory::Inventory),
    SshConfig(regrow_hosts::cli::inventory::SshConfig),
    Hosts(regrow_hosts::cli::inventory::Hosts),
    Agent(agent::Agent),
    Init(regrow_access::cli::init::Init),
    Node(node::Node),
    Members(regrow_serf::cli::members::Members),
    Join(regrow_serf::cli::join::Join),
    Leave(regrow_serf::cli::join::Leave),
    ForceLeave(regrow_serf::cli::join::ForceLeave),
    Reachability(regrow_serf::cli::query::Reachability),
    Rtt(regrow_serf::cli::rtt::Rtt),
    Tags(regrow_serf::cli::tags::Tags),
    Event(regrow_serf::cli::event::Event),
    Query(regrow_serf::cli::query::Query),
    Gossip(regrow_serf::cli::gossip::Gossip),
    Monitor(regrow_serf::cli::monitor::Monitor),
    Key(regrow_access::cli::key::Key),
    Token(regrow_access::cli::token::Token),
    Secret(secret::Secret),
    Login(regrow_access::cli::login::Login),
    Logout(regrow_access::cli::login::Logout),
    Access(regrow_access::cli::access::Access),
    Audit(regrow_access::cli::audit::Audit),
    Kv(Box<regrow_etcd_api::cli::kv::Kv>),
    Store(Box<regrow_etcd_api::cli::store::Store>),
    Redis(Box<redis::Redis>),
    Example(example::Example),
    Schema(schema::Schema),
    Completions(completions::Completions),
    #[command(hide = true)]
    Man(man::Man),
}

/// Parses the command line and runs it.
pub(crate) fn main() -> ExitCode {
    // The shim runs beside every instance and the supervisor beside every run of a job. They start before the command
    // line is parsed, because the memory that parsing needs would stay allocated in each of them.
    let mut words = std::env::args_os().skip(1);
    match words.next().as_ref().and_then(|word| word.to_str()) {
        Some("shim") => return regrow_node::shim_main(words),
        Some("supervisor") => return regrow_node::supervisor_main(words),
        _ => {}
    }
    let words = regrow_confd::cli::with_two_dashes(std::env::args_os().collect());
    let cli = match Cli::from_arg_matches(&grouped_help::add(Cli::command()).get_matches_from(words)) {
        Ok(cli) => cli,
        Err(error) => error.exit(),
    };
    let runtime = match regrow_agent::task::runtime() {
        Ok(runtime) => runtime,
        Err(error) => return report(Err(Failure::failed(format!("cannot start the async runtime: {error}")))),
    };
    let code = match cli.command {
        Command::Redis(command) => runtime.block_on(command.run(&cli.target)),
        _ => report(runtime.block_on(run(cli))),
    };
    // Background tasks only read sockets and files, so there is no need to wait for them.
    runtime.shutdown_background();
    code
}

async fn run(cli: Cli) -> Result<(), Failure> {
    let target = cli.target;
    match cli.command {
        Command::Up(command) => command.run(&target).await,
        Command::Agent(command) => command.run(&target).await,
        Command::Worker(command) => command.run(&target).await,
        Command::Down(command) => command.run(&target).await,
        Command::Apply(command) => command.run(&target).await,
        Command::Plan(command) => command.run(&target).await,
        Command::Status(command) => command.run(&target).await,
        Command::Explain(command) => command.run(&target).await,
        Command::Events(command) => command.run(&target).await,
        Command::Notify(command) => command.run(&target).await,
        Command::Logs(command) => command.run(&target).await,
        Command::Exec(command) => command.run(&target).await,
        Command::Inventory(command) => command.run(&target).await,
        Command::SshConfig(command) => command.run(&target).await,
        Command::Hosts(command) => command.run(&target).await,
        Command::Job(command) => command.run(&target).await,
        Command::Deploy(command) => command.run(&target).await,
        Command::Group(command) => command.run(&target).await,
        Command::Pool(command) => command.run(&target).await,
        Command::Dns(command) => command.run(&target),
        Command::Service(command) => command.run(&target).await,
        Command::Template(command) => command.run(&target).await,
        Command::Pause(command) => command.run(&target).await,
        Command::Resume(command) => command.run(&target).await,
        Command::Image(command) => command.run(&target).await,
        Command::Build(command) => command.run(&target),
        Command::Package(command) => command.run(),
        Command::Packer(command) => command.run().await,
        Command::Run(command) => command.run(),
        Command::Cache(command) => command.run(),
        Command::Doctor(command) => command.run(&target).await,
        Command::Prune(command) => command.run(&target).await,
        Command::Login(command) => command.run(&target).await,
        Command::Logout(command) => command.run(&target).await,
        Command::Access(command) => command.run(&target).await,
        Command::Kv(command) => command.run(&target).await,
        Command::Store(command) => command.run(&target).await,
        Command::Token(command) => command.run(&target).await,
        Command::Secret(command) => command.run(&target).await,
        Command::Audit(command) => command.run(&target).await,
        Command::Node(command) => command.run(&target).await,
        Command::Members(command) => command.run(&target).await,
        Command::Join(command) => command.run(&target).await,
        Command::Leave(command) => command.run(&target).await,
        Command::ForceLeave(command) => command.run(&target).await,
        Command::Event(command) => command.run(&target).await,
        Command::Query(command) => command.run(&target).await,
        Command::Reachability(command) => command.run(&target).await,
        Command::Rtt(command) => command.run(&target).await,
        Command::Tags(command) => command.run(&target).await,
        Command::Gossip(command) => command.run(&target).await,
        Command::Init(command) => command.run(&target),
        Command::Key(command) => command.run(&target),
        Command::Monitor(command) => command.run(&target).await,
        Command::Import(command) => command.run(),
        Command::Schema(command) => command.run(),
        Command::Completions(command) => command.run(&mut Cli::command()),
        Command::Example(command) => command.run(),
        Command::Man(command) => command.run(Cli::command()),
        Command::Redis(_) => unreachable!("handled before"),
    }
}

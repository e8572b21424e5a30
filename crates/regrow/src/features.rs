//! The list of features.

use regrow_agent::config::Settings;
use regrow_agent::{Feature, ListeningAgent, Runtime, Setup};
use regrow_client::exit::Failure;
use regrow_client::target::Target;
use std::sync::Arc;

/// The commands of features that the client lacks. `cli::everyday` has the others.
#[derive(clap::Subcommand)]
pub(crate) enum Command {
    Notify(regrow_notify::cli::Notify),
    Pool(regrow_ec2::cli::Pool),
    Ec2(regrow_ec2::cli::Ec2Command),
    Service(regrow_consul::cli::service::Service),
    Dns(regrow_consul::cli::dns::Dns),
    Template(regrow_confd::cli::Template),
    Build(regrow_delivery::cli::Build),
    Bazel(regrow_delivery::cli::Bazel),
    Package(Box<regrow_delivery::cli::Package>),
    #[command(hide = true)]
    Trial(regrow_delivery::cli::Trial),
    Packer(regrow_delivery::cli::Packer),
    Run(regrow_delivery::cli::Run),
    Cache(regrow_delivery::cli::Cache),
    Exec(Box<regrow_hosts::cli::exec::Exec>),
    Worker(regrow_jobs::cli::worker::Worker),
    Inventory(regrow_hosts::cli::inventory::Inventory),
    SshConfig(regrow_hosts::cli::inventory::SshConfig),
    Hosts(regrow_hosts::cli::inventory::Hosts),
    Init(regrow_access::cli::init::Init),
    Key(regrow_access::cli::key::Key),
    Kv(Box<regrow_etcd_api::cli::kv::Kv>),
    Store(Box<regrow_etcd_api::cli::store::Store>),
    Serf(regrow_serf::cli::Serf),
}

impl Command {
    pub(crate) async fn run(self, target: &Target) -> Result<(), Failure> {
        match self {
            Command::Notify(command) => command.run(target).await,
            Command::Pool(command) => command.run(target).await,
            Command::Ec2(command) => command.run(target).await,
            Command::Service(command) => command.run(target).await,
            Command::Dns(command) => command.run(target),
            Command::Template(command) => command.run(target).await,
            Command::Build(command) => command.run(target),
            Command::Package(command) => command.run(),
            Command::Trial(command) => command.run(),
            Command::Bazel(command) => command.run(target).await,
            Command::Packer(command) => command.run(target).await,
            Command::Run(command) => command.run(),
            Command::Cache(command) => command.run(),
            Command::Exec(command) => command.run(target).await,
            Command::Worker(command) => command.run(target).await,
            Command::Inventory(command) => command.run(target).await,
            Command::SshConfig(command) => command.run(target).await,
            Command::Hosts(command) => command.run(target).await,
            Command::Init(command) => command.run(target),
            Command::Key(command) => command.run(target),
            Command::Kv(command) => command.run(target).await,
            Command::Store(command) => command.run(target).await,
            Command::Serf(command) => command.run(target).await,
        }
    }
}

/// Starts an agent with all features.
pub(crate) async fn start_agent(mut settings: Settings) -> Result<Runtime, Failure> {
    regrow_consul::adopt_settings(&mut settings.registry).await;
    let bound = ListeningAgent::new(settings).await?;
    let dns = regrow_consul::serve_dns_early(&bound);
    let mut setup = tokio::select! {
        setup = bound.join() => setup?,
        never = dns => match never {},
    };
    let features = start(&mut setup).await?;
    Ok(setup.serve(features))
}

pub(crate) async fn start(setup: &mut Setup) -> Result<Vec<Feature>, Failure> {
    let agent = &setup.agent.clone();
    let (logs, archive) = regrow_logs::tasks::start(agent)?;
    let (network, routing) = regrow_network::start(agent);
    let (routes, proxy) = regrow_proxy::start(agent, routing);
    let erring = erring_routes(proxy.clone());
    let mut features = vec![logs, network, routes, regrow_ec2::watch_notices(agent)];
    // A worker passes the requests for these on to a control node.
    if let Some(store) = setup.direct.clone() {
        let (access, logins) = regrow_access::start(setup);
        features.extend([
            access,
            setup.accept_workers(),
            regrow_etcd_api::start(setup, store).await?,
            regrow_jobs::start(setup, archive.clone()).await?,
            regrow_serf::start(setup),
            regrow_notify::start(setup),
            regrow_ec2::start(agent),
            regrow_delivery::start(agent),
            regrow_page::start(agent, logins, archive, proxy),
        ]);
    }
    let apps = regrow_app::context::Context::new(agent, Box::new(regrow_database::DatabaseInstaller));
    let repositories = regrow_git::Repositories::new(apps.clone());
    features.extend([
        regrow_consul::start(setup).await,
        regrow_cluster::start(setup),
        regrow_git::start(&repositories),
        regrow_app::start(apps, repositories, erring),
        regrow_shell::start(agent),
        regrow_programs::start(agent),
        regrow_backup::start(agent),
        regrow_database::start(setup),
    ]);
    Ok(features)
}

/// Apps learn from the proxies' traffic which of their sites need a look.
fn erring_routes(proxy: Arc<regrow_proxy::Proxy>) -> regrow_app::tasks::sites::ErringRoutes {
    Arc::new(move || {
        let proxy = proxy.clone();
        Box::pin(async move { Ok(proxy.traffic().await?.erring_routes()) })
    })
}

//! The list of features.

use regrow_agent::config::Settings;
use regrow_agent::{Feature, ListeningAgent, Runtime, Setup};
use regrow_app::cli::AppChoice;
use regrow_backup::cli::ChosenApp;
use regrow_client::exit::{Code, Failure};
use regrow_client::target::Target;

/// The commands of features.
#[derive(clap::Subcommand)]
pub(crate) enum Command {
    Logs {
        #[command(flatten)]
        app: AppChoice,
        #[command(flatten)]
        logs: regrow_logs::cli::Logs,
    },
    Notify(regrow_notify::cli::Notify),
    #[command(flatten)]
    App(regrow_app::cli::Command),
    Shell {
        #[command(flatten)]
        app: AppChoice,
        #[command(flatten)]
        shell: regrow_shell::cli::Shell,
    },
    Backup {
        #[command(flatten)]
        app: AppChoice,
        #[command(flatten)]
        backup: regrow_backup::cli::Backup,
    },
    Db(regrow_database::cli::Db),
    Cluster(regrow_cluster::cli::Cluster),
    Pool(regrow_ec2::cli::Pool),
    Ec2(regrow_ec2::cli::Ec2Command),
    Route(regrow_proxy::cli::Route),
    Proxy(regrow_proxy::cli::Proxy),
    Service(regrow_consul::cli::service::Service),
    Dns(regrow_consul::cli::dns::Dns),
    Template(regrow_confd::cli::Template),
    Build(regrow_delivery::cli::Build),
    Bazel(regrow_delivery::cli::Bazel),
    Package(regrow_delivery::cli::Package),
    #[command(hide = true)]
    Trial(regrow_delivery::cli::Trial),
    Packer(regrow_delivery::cli::Packer),
    Run(regrow_delivery::cli::Run),
    Cache(regrow_delivery::cli::Cache),
    Job(regrow_jobs::cli::job::Job),
    Exec(Box<regrow_hosts::cli::exec::Exec>),
    Worker(regrow_jobs::cli::worker::Worker),
    Inventory(regrow_hosts::cli::inventory::Inventory),
    SshConfig(regrow_hosts::cli::inventory::SshConfig),
    Hosts(regrow_hosts::cli::inventory::Hosts),
    Context(regrow_cluster::cli::Context),
    Init(regrow_access::cli::init::Init),
    Key(regrow_access::cli::key::Key),
    Token(regrow_access::cli::token::Token),
    Login(regrow_access::cli::login::Login),
    Logout(regrow_access::cli::login::Logout),
    Access(regrow_access::cli::access::Access),
    Audit(regrow_access::cli::audit::Audit),
    Kv(Box<regrow_etcd_api::cli::kv::Kv>),
    Store(Box<regrow_etcd_api::cli::store::Store>),
    Serf(regrow_serf::cli::Serf),
    #[command(flatten)]
    OldSerf(regrow_serf::cli::Command),
}

impl Command {
    pub(crate) async fn run(self, target: &Target) -> Result<(), Failure> {
        match self {
            Command::Logs { app, mut logs } => {
                let found =
                    if logs.needs_app() { app.find_if_here(target).await? } else { app.find_if_any(target).await? };
                if let Some(found) = found {
                    logs.limit_to(&found, app.is_binding(&found))?;
                }
                logs.run(target).await
            }
            Command::Notify(command) => command.run(target).await,
            Command::App(command) => command.run(target).await,
            Command::Cluster(command) => command.run(target).await,
            Command::Shell { app, mut shell } => {
                let found =
                    if shell.needs_app() { app.find_if_here(target).await? } else { app.find_if_any(target).await? };
                if let Some(found) = found {
                    shell.limit_to(&found, app.is_binding(&found))?;
                }
                shell.run(target).await
            }
            Command::Backup { app, backup } => {
                let found = if backup.needs_app() { app.find_if_here(target).await } else { Ok(None) };
                let chosen = match (found, app.app) {
                    (Ok(Some(found)), _) => ChosenApp::Deployed(Box::new(found)),
                    (Ok(None), _) => ChosenApp::None,
                    (Err(failure), Some(name)) if failure.code == Code::NotFound => ChosenApp::Removed(name),
                    (Err(failure), None) if failure.code == Code::NotFound => {
                        let hint = "for the backups of a removed app, add `--app NAME`";
                        return Err(Failure::new(failure.code, format!("{failure}\n  {hint}")));
                    }
                    (Err(failure), _) => return Err(failure),
                };
                backup.run(target, chosen).await
            }
            Command::Db(command) => command.run(target).await,
            Command::Pool(command) => command.run(target).await,
            Command::Ec2(command) => command.run(target).await,
            Command::Route(command) => command.run(target).await,
            Command::Proxy(command) => command.run(target).await,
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
            Command::Job(command) => command.run(target).await,
            Command::Exec(command) => command.run(target).await,
            Command::Worker(command) => command.run(target).await,
            Command::Inventory(command) => command.run(target).await,
            Command::SshConfig(command) => command.run(target).await,
            Command::Hosts(command) => command.run(target).await,
            Command::Context(command) => command.run(target),
            Command::Init(command) => command.run(target),
            Command::Key(command) => command.run(target),
            Command::Token(command) => command.run(target).await,
            Command::Login(command) => command.run(target).await,
            Command::Logout(command) => command.run(target).await,
            Command::Access(command) => command.run(target).await,
            Command::Audit(command) => command.run(target).await,
            Command::Kv(command) => command.run(target).await,
            Command::Store(command) => command.run(target).await,
            Command::Serf(command) => command.run(target).await,
            Command::OldSerf(command) => command.run(target).await,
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
    let mut features = vec![logs, network, routes];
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
        regrow_app::start(apps, repositories),
        regrow_shell::start(agent),
        regrow_backup::start(agent),
        regrow_database::start(setup),
    ]);
    Ok(features)
}

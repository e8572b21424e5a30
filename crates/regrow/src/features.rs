//! The list of features.

use regrow_agent::config::Settings;
use regrow_agent::{Bound, Feature, Runtime, Setup};
use regrow_client::exit::Failure;

/// Starts an agent with all features.
pub(crate) async fn start_agent(settings: Settings) -> Result<Runtime, Failure> {
    let bound = Bound::new(settings).await?;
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
    let (access, logins) = regrow_access::start(setup);
    let (logs, archive) = regrow_logs::tasks::start(agent)?;
    Ok(vec![
        access,
        logs,
        regrow_etcd_api::start(setup).await?,
        regrow_jobs::start(setup, archive.clone()).await?,
        regrow_consul::start(setup).await,
        regrow_serf::start(setup),
        regrow_notify::start(setup),
        regrow_deploy::start(agent),
        regrow_ec2::start(agent),
        regrow_delivery::start(agent),
        regrow_page::start(agent, logins, archive),
    ])
}

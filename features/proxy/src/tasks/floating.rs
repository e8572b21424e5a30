//! Runs the command of `proxy.floating`: it attaches the address that this node holds, and detaches the others.

use crate::client::command::{CommandError, UserCommand};
use regrow_agent::{Agent, Ticker};
use regrow_api::AgentError;
use regrow_control::reconcile::Command;
use regrow_ec2_planner::pool::{self, Request};
use regrow_model::pool::{Claim, ClaimPhase};
use regrow_model::spec::FloatingAddresses;
use regrow_model::{Name, Time, View};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

/// The pause after a command has failed.
const RETRY: Duration = Duration::from_secs(5);

/// The floating addresses as one node sees them.
#[derive(Clone)]
struct Wanted {
    settings: FloatingAddresses,
    /// The spec's folder.
    root: String,
    addresses: BTreeSet<IpAddr>,
    own: BTreeMap<IpAddr, Claim>,
    /// Another node has claimed these, and has not attached them yet.
    moving: BTreeSet<IpAddr>,
}

/// The result of the last command for an address.
#[derive(Clone, Copy, PartialEq)]
enum State {
    /// For the claim of this time. Another node may have had the address between two claims.
    Attached(Time),
    Detached,
    /// The command has failed, perhaps after a part of its work.
    Unknown,
}

/// Why the addresses are not as wanted, or are not recorded so.
#[derive(Debug, thiserror::Error)]
enum FloatingError {
    #[error("the command of `proxy.floating` failed for {address}: {error}")]
    Command { address: IpAddr, error: CommandError },
    /// The store did not take the result of a command.
    #[error(transparent)]
    Store(#[from] AgentError),
}

pub(crate) async fn run(agent: Agent, mut ticker: Ticker) {
    // After a start nothing is known, so each address gets one command.
    let mut states = BTreeMap::new();
    ticker.ignore_instances(true);
    while let Ok(wanted) = agent.inspect(|state| Wanted::of(state.view(), state.node())).await {
        let result = match wanted {
            Some(wanted) => converge(&agent, &wanted, &mut states).await,
            None => Ok(()),
        };
        if let Some(why) = ticker.report(&result) {
            tracing::warn!("{why}");
        }
        if result.is_ok() { ticker.tick().await } else { tokio::time::sleep(RETRY).await }
    }
}

impl Wanted {
    fn of(view: &View, node: &Name) -> Option<Wanted> {
        let settings = pool::floating(view).filter(|settings| !settings.command.is_empty())?;
        let addresses = pool::spec_of(view, &settings.pool)?.addresses.iter().copied().collect();
        let claims = view.pools.get(&settings.pool).map(|pool| pool.claims.clone()).unwrap_or_default();
        let (own, others): (BTreeMap<_, _>, BTreeMap<_, _>) =
            claims.into_iter().partition(|(_, claim)| claim.holder == node.as_str());
        let moving = others.iter().filter(|(_, claim)| claim.phase != ClaimPhase::Held).map(|(ip, _)| *ip).collect();
        Some(Wanted { settings: settings.clone(), root: view.cluster.as_ref()?.root.clone(), addresses, own, moving })
    }
}

/// One address that fails holds up no other.
async fn converge(agent: &Agent, wanted: &Wanted, states: &mut BTreeMap<IpAddr, State>) -> Result<(), FloatingError> {
    let addresses: BTreeSet<IpAddr> = wanted.addresses.iter().chain(states.keys()).copied().collect();
    let mut failure = None;
    for address in addresses {
        // This node may be the only one at which the address still works.
        if wanted.moving.contains(&address) && states.get(&address) != Some(&State::Unknown) {
            continue;
        }
        let claim = wanted.own.get(&address);
        let target = claim.map_or(State::Detached, |claim| State::Attached(claim.since));
        let mut result = Ok(());
        if states.get(&address) != Some(&target) {
            result = run_command(agent, wanted, address, target).await;
        }
        let problem = result.as_ref().err().map(ToString::to_string);
        match result {
            Ok(()) => _ = states.insert(address, target),
            Err(error) => {
                states.insert(address, State::Unknown);
                failure = Some(FloatingError::Command { address, error });
            }
        }
        let is_recorded = |claim: &Claim| match &problem {
            Some(_) => claim.problem.is_some(),
            None => claim.phase == ClaimPhase::Held,
        };
        if claim.is_some_and(|claim| !is_recorded(claim)) {
            let request = Request::Attached { address, holder: agent.node.clone(), problem };
            let command = Command::Pool(wanted.settings.pool.clone(), Box::new(request));
            agent.ask(command).await?;
        }
    }
    failure.map_or(Ok(()), Err)
}

async fn run_command(agent: &Agent, wanted: &Wanted, address: IpAddr, target: State) -> Result<(), CommandError> {
    let verb = match target {
        State::Attached(_) => "attach",
        State::Detached | State::Unknown => "detach",
    };
    tracing::debug!("floating address {address}: {verb}");
    let command = UserCommand::new(agent, &wanted.settings.command, &wanted.settings.secrets, &wanted.root).await?;
    command.run(&[verb, &address.to_string()]).await
}

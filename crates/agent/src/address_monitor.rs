//! Watches that the machine keeps the node's address, and gives it that address behind NAT.
//!
//! Behind one-to-one NAT, the node's address is the public one, which no interface has. The agent adds it to the loopback
//! interface. Programs can then bind it, and the node reaches itself without the router.

use crate::Agent;
use crate::background::{Task, Ticker};
use crate::config::Settings;
use regrow_client::exit::Failure;
use regrow_model::condition::Subject;
use regrow_node::program;
use std::io::ErrorKind;
use std::net::{IpAddr, UdpSocket};
use std::time::Duration;

const PERIOD: Duration = Duration::from_secs(5);
/// In the data folder: the node's address, once the machine has had it. An address that it never had was given on purpose.
const SEEN_FILE: &str = "address";

#[derive(Clone)]
struct Monitor {
    agent: Agent,
    address: IpAddr,
    is_behind_nat: bool,
}

/// Behind NAT, adds the node's address to this machine.
pub(super) async fn prepare(settings: &Settings) -> Result<(), Failure> {
    match settings.address {
        _ if !settings.is_behind_nat => Ok(()),
        Some(address) => add_to_loopback(address).await,
        None => Err(Failure::usage("--behind-nat needs the public address as --address IP")),
    }
}

/// Removes a public address that the node no longer has. Otherwise the machine could not reach its next owner until a reboot.
pub async fn remove_from_loopback(address: IpAddr) {
    let mut command = program::command("ip");
    command.args(["address", "delete", &address.to_string(), "dev", "lo"]);
    if let Err(why) = program::output(&mut command, &[], program::LOCAL_TIMEOUT).await {
        tracing::debug!("{address} was not removed from the loopback interface: {why}");
    }
}

/// `None`: the address is chosen at each start.
pub(super) fn task(agent: &Agent, settings: &Settings) -> Option<Task> {
    let monitor = Monitor { agent: agent.clone(), address: settings.address?, is_behind_nat: settings.is_behind_nat };
    Some(Task::new("address", monitor, watch).every(PERIOD))
}

async fn watch(Monitor { agent, address, is_behind_nat }: Monitor, mut ticker: Ticker) {
    let file = agent.data.join(SEEN_FILE);
    let mut was_own = std::fs::read_to_string(&file).is_ok_and(|text| text == address.to_string());
    loop {
        // A restart of the machine's network removes it.
        if is_behind_nat && is_missing(address) {
            ticker.report(&add_to_loopback(address).await);
        }
        let is_own = !is_missing(address);
        if is_own && !was_own {
            was_own = std::fs::write(&file, address.to_string()).is_ok();
        }
        let problem = (was_own && !is_own).then(|| {
            format!(
                "the machine no longer has the node's address {address}; restore it, or run `regrow node add MACHINE --moved`"
            )
        });
        agent.report_condition(Subject::Address, problem).await;
        ticker.tick().await;
    }
}

fn is_missing(address: IpAddr) -> bool {
    UdpSocket::bind((address, 0)).is_err_and(|error| error.kind() == ErrorKind::AddrNotAvailable)
}

async fn add_to_loopback(address: IpAddr) -> Result<(), Failure> {
    tracing::info!("adding the public address {address} to the loopback interface");
    // With this scope, the kernel does not choose it as the source of packets to other machines.
    let mut command = program::command("ip");
    command.args(["address", "replace", &address.to_string(), "dev", "lo", "scope", "host"]);
    let added = program::output(&mut command, &[], program::LOCAL_TIMEOUT).await;
    added.map(drop).map_err(|why| Failure::failed(format!("--behind-nat: cannot add {address} to this machine: {why}")))
}

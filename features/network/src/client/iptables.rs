//! Loads and removes an agent's rules.

use super::run;
use crate::decide::chains::{Rules, SavedRules, removal};
use crate::decide::family::IpFamily;
use crate::decide::firewall::closed_tables;
use crate::error::NetworkError;
use std::collections::BTreeSet;
use std::net::Ipv4Addr;

/// `loaded`: the rules of the last load, if that has succeeded.
pub(crate) async fn load(
    family: IpFamily,
    id: &str,
    rules: &Rules,
    loaded: Option<&Rules>,
) -> Result<(), NetworkError> {
    if let Some(insertions) = loaded.filter(|loaded| *loaded != rules).and_then(|loaded| rules.insertions(id, loaded)) {
        tracing::debug!("inserting rules into the chains REGROW-{id}-… with {}", family.program());
        match restore(family, &insertions).await {
            Ok(()) => return Ok(()),
            Err(error) => tracing::debug!("all rules are loaded instead: {error}"),
        }
    }
    let text = save(family).await?;
    let saved = SavedRules::parse(&text);
    let intact = loaded.filter(|loaded| loaded.seem_loaded(id, &saved));
    if intact == Some(rules) {
        return Ok(());
    }
    if loaded.is_some() && intact.is_none() {
        tracing::info!("iptables has lost some of Regrow's rules, which are loaded again");
    }
    tracing::debug!("loading the chains REGROW-{id}-… with {}", family.program());
    restore(family, &rules.script(id, &saved)).await
}

pub(crate) async fn remove(family: IpFamily, id: &str) -> Result<(), NetworkError> {
    restore(family, &removal(id, &SavedRules::parse(&save(family).await?))).await
}

pub(crate) async fn save(family: IpFamily) -> Result<String, NetworkError> {
    run(&format!("{}-save", family.program()), &[], "").await
}

async fn restore(family: IpFamily, script: &str) -> Result<(), NetworkError> {
    run(&format!("{}-restore", family.program()), &["--noflush", "--wait", "10"], script).await.map(drop)
}

/// The kernel keeps the target of a UDP socket for as long as it sends. Without the program `conntrack`, it stays so.
pub(crate) async fn forget_datagrams(addresses: BTreeSet<Ipv4Addr>) {
    for address in addresses.iter().filter(|_| super::is_installed("conntrack")) {
        // It also fails when there was nothing to forget.
        let _ = run("conntrack", &["-D", "-p", "udp", "--orig-dst", &address.to_string()], "").await;
    }
}

/// The tables of nftables that turn away what they do not know. The rules of iptables cannot overrule them.
pub(crate) async fn other_firewalls() -> BTreeSet<String> {
    closed_tables(&run("nft", &["list", "chains"], "").await.unwrap_or_default())
}

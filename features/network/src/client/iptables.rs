//! Loads and removes an agent's rules.

use super::run;
use crate::decide::firewall::{self, Rules, Saved, closed_tables};
use std::collections::BTreeSet;
use std::net::Ipv4Addr;

/// Loads them, unless `were_loaded` and they are still there.
pub(crate) async fn load(id: &str, rules: &Rules, were_loaded: bool) -> Result<(), String> {
    let text = save().await?;
    let saved = Saved::parse(&text);
    if were_loaded {
        if rules.seem_loaded(id, &saved) {
            return Ok(());
        }
        tracing::info!("iptables has lost some of Regrow's rules, which are loaded again");
    }
    restore(&rules.script(id, &saved)).await
}

pub(crate) async fn remove(id: &str) -> Result<(), String> {
    restore(&firewall::removal(id, &Saved::parse(&save().await?))).await
}

pub(crate) async fn save() -> Result<String, String> {
    run("iptables-save", &[], "").await
}

async fn restore(script: &str) -> Result<(), String> {
    run("iptables-restore", &["--noflush", "--wait", "10"], script).await.map(drop)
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

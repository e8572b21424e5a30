//! Loads and removes an agent's rules.

use super::run;
use crate::decide::firewall::{self, Rules, Saved};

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

//! Prints the changes of behaviour that an upgrade brings to one cluster.

use crate::client::remote::RemoteMachine;
use regrow_client::exit::{Failure, print, say};
use regrow_model::migration::{self, Records};
use serde::Deserialize;

/// A line of `regrow kv get --prefix --json`.
#[derive(Deserialize)]
struct StoredRecord {
    key: String,
    value: String,
}

/// Only a control node has the records.
pub(super) async fn print_all(node: &RemoteMachine) -> Result<(), Failure> {
    match read_records(node).await {
        Ok(records) => {
            let lines = String::from_iter(migration::notices(&records).iter().map(|line| format!("  - {line}\n")));
            if !lines.is_empty() {
                print(&format!("The upgrade affects:\n{lines}"))?;
            }
        }
        Err(failure) => {
            let host = &node.login.host;
            say(format!("Warning: cannot read the store on {host}, so no affected object is named: {failure}"));
        }
    }
    print("All changes and steps: CHANGELOG.md\n")
}

async fn read_records(node: &RemoteMachine) -> Result<Records, Failure> {
    let mut records = Records::new();
    for prefix in migration::PREFIXES {
        let output = node.regrow(&format!("kv get {prefix} --prefix --json"), "").await?;
        for stored in serde_json::Deserializer::from_str(&output).into_iter() {
            let StoredRecord { key, value } = stored.map_err(Failure::failed)?;
            if let Ok(record) = serde_json::from_str(&value) {
                records.insert(key, record);
            }
        }
    }
    Ok(records)
}

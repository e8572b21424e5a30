//! The `galera` check: whether a node should get queries. Source: Galera's manual, "Using Status Variables".

use super::{Endpoint, mysql};
use crate::checks::protocol::connection::Encryption;
use regrow_model::spec::protocol::Galera;
use regrow_text::Secret;
use std::collections::BTreeMap;

const COMPONENT: &str = "wsrep_cluster_status";
const SIZE: &str = "wsrep_cluster_size";
const STATE: &str = "wsrep_local_state";
const STATE_NAME: &str = "wsrep_local_state_comment";
const READY: &str = "wsrep_ready";
const VARIABLES: [&str; 5] = [COMPONENT, SIZE, STATE, STATE_NAME, READY];

// Values of `wsrep_local_state`.
const DONOR: &str = "2";
const SYNCED: &str = "4";

pub(super) async fn check(
    options: &Galera,
    endpoint: Endpoint<'_>,
    password: Option<&Secret>,
) -> Result<String, String> {
    let encryption = Encryption { is_required: options.encrypt, skip_verify: options.skip_verify };
    let session = mysql::log_in(endpoint, &options.user, password, encryption).await;
    let mut session = session.map_err(|error| error.to_string())?;
    let status = session.status(&VARIABLES).await;
    session.close().await;
    judge(options, &status.map_err(|error| error.to_string())?)
}

fn judge(options: &Galera, status: &BTreeMap<String, String>) -> Result<String, String> {
    let [Some(component), Some(size), Some(state), Some(state_name), Some(ready)] =
        VARIABLES.map(|name| status.get(name))
    else {
        return Err("Galera is not enabled on this server".to_owned());
    };
    if component != "Primary" {
        return Err(format!("the node is not in the primary component ({COMPONENT} is {component})"));
    }
    if !(state == SYNCED || (state == DONOR && options.donor)) {
        return Err(format!("the node is {state_name}, not Synced"));
    }
    if ready != "ON" {
        return Err(format!("the node does not accept queries ({READY} is {ready})"));
    }
    match options.min_size.filter(|min_size| size.parse().unwrap_or(0) < *min_size) {
        Some(min_size) => Err(format!("the cluster's size is {size}; `min_size` is {min_size}")),
        None => Ok(format!("the node is {state_name} in a cluster of {size}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Shows the failures that a cluster of one node cannot produce.
    #[test]
    fn failing_states() {
        let options = Galera {
            user: "check".to_owned(),
            password: None,
            min_size: None,
            donor: true,
            encrypt: false,
            skip_verify: false,
        };
        let why = |values: &[&str]| {
            let status = VARIABLES.iter().zip(values).map(|(name, value)| (name.to_string(), value.to_string()));
            judge(&options, &status.collect()).unwrap_err()
        };
        assert!(why(&["non-Primary", "1", "0", "Initialized", "OFF"]).contains("not in the primary component"));
        assert!(why(&["Primary", "3", "3", "Joined", "ON"]).contains("is Joined, not Synced"));
        assert!(why(&["Primary", "3", "4", "Synced", "OFF"]).contains("does not accept queries"));
        assert!(why(&["Disconnected", "0"]).contains("not enabled"));
    }
}

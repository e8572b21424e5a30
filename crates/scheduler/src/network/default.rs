//! The private network as the default of a cluster.

use super::check::{NetworkError, check_range};
use super::wanted;
use regrow_model::event::{Draft, EventKind};
use regrow_model::key::{Change, Record};
use regrow_model::spec::NodeNetwork;
use regrow_model::tunnel::DefaultNetwork;
use regrow_model::{CauseId, Recorded, View};
use regrow_plan::cluster_ref;

/// The settings that a cluster gets with the private network as its default; `None`: it has chosen its network already.
pub fn proposed_default(view: &View) -> Option<NodeNetwork> {
    wanted(view).is_none().then(|| NodeNetwork { private: true, ..NodeNetwork::default() })
}

/// Makes the private network the default of a cluster that has no spec yet.
pub fn make_default(view: &View, cause: &CauseId) -> Result<Recorded, NetworkError> {
    let Some(settings) = proposed_default(view) else { return Ok(Recorded::default()) };
    check_range(view, &settings)?;
    let record = Record::DefaultNetwork(DefaultNetwork { settings, cause: cause.clone() });
    let event = Draft::new(EventKind::NetworkChanged, cluster_ref(view), "the private network is turned on", cause);
    Ok(Recorded { changes: vec![Change::Put(record)], events: vec![event] })
}

//! Prepared queries.

use crate::duration::Span;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A named selection of a service's endpoints: `/regrow/registry/query/<id>`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct PreparedQuery {
    /// Its name; may be empty. Case does not matter.
    pub name: String,
    /// If set, it answers for all names that begin with its own. The value is the pattern for `${match(N)}`.
    pub template: Option<String>,
    /// The service.
    pub service: String,
    /// Tags that an endpoint must have; or, after `!`, must not have.
    pub tags: Vec<String>,
    /// Leave out endpoints with a warning.
    pub only_passing: bool,
    /// The node that the API sorts by if its caller names none; may be empty.
    pub near: String,
    /// Labels that the node must have.
    pub node_meta: BTreeMap<String, String>,
    /// Labels that the endpoint must have.
    pub service_meta: BTreeMap<String, String>,
    /// How long its DNS answers may be cached. Default: as all others.
    pub dns_ttl: Option<Span>,
}

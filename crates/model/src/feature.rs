//! What a spec or a command can use only when every agent knows it. Each agent lists its features in its node's record.
//!
//! The releases called 0.1.0 listed none. A new key of the spec, or a new kind of order, gets a variant.

use crate::key::Record;
use crate::{Definition, observed, spec};
use std::collections::BTreeSet;

/// Something that an earlier release cannot do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Feature {
    /// `headers` of a check.
    CheckHeaders,
    /// `user` of a check.
    CheckUser,
    /// Draining and removing a node.
    NodeGoal,
    /// A store that several nodes keep.
    ReplicatedStore,
    /// A token for some jobs or services.
    TokenNames,
}

impl Feature {
    const ALL: [Feature; 5] =
        [Feature::CheckHeaders, Feature::CheckUser, Feature::NodeGoal, Feature::ReplicatedStore, Feature::TokenNames];

    /// Its name in records and messages.
    pub fn as_str(self) -> &'static str {
        match self {
            Feature::CheckHeaders => "check.headers",
            Feature::CheckUser => "check.user",
            Feature::NodeGoal => "node drain",
            Feature::ReplicatedStore => "store replicate",
            Feature::TokenNames => "token create --job, --service",
        }
    }

    /// Whether the agent of a node has it.
    pub fn is_known_to(self, node: &observed::Node) -> bool {
        match self {
            Feature::CheckHeaders | Feature::CheckUser | Feature::TokenNames => node.features.contains(self.as_str()),
            // These are older than the list.
            Feature::NodeGoal | Feature::ReplicatedStore => !is_of_first_release(node),
        }
    }

    /// The names of all that this release can do.
    pub fn known() -> BTreeSet<String> {
        Feature::ALL.iter().map(|feature| feature.as_str().to_owned()).collect()
    }

    /// What an agent must know to read a record.
    pub fn used_by(record: &Record) -> BTreeSet<Feature> {
        match record {
            Record::DesiredService(_, service) => Feature::of_service(&service.spec).collect(),
            Record::DesiredNode(..) => [Feature::NodeGoal].into(),
            Record::StoreMembers(..) => [Feature::ReplicatedStore].into(),
            Record::Release(_, _, release) => {
                let services = release.objects.values().filter_map(|object| match &object.definition {
                    Definition::Service(service) => Some(service),
                    _ => None,
                });
                services.flat_map(Feature::of_service).collect()
            }
            _ => BTreeSet::new(),
        }
    }

    fn of_service(service: &spec::Service) -> impl Iterator<Item = Feature> {
        Feature::ALL.into_iter().filter(|feature| {
            service.checks.iter().any(|check| match feature {
                Feature::CheckHeaders => !check.headers.is_empty(),
                Feature::CheckUser => check.user.is_some(),
                Feature::NodeGoal | Feature::ReplicatedStore | Feature::TokenNames => false,
            })
        })
    }
}

/// Two releases are called 0.1.0. Only the second one records its listeners and its host keys.
fn is_of_first_release(node: &observed::Node) -> bool {
    let says_more = node.http.is_some() || node.hosts_store || !node.etcd.is_empty() || !node.host_keys.is_empty();
    node.version == "0.1.0" && !says_more
}

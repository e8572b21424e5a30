//! What a spec can use only when every agent knows it. Each agent lists its features in its node's record.
//!
//! Release 0.1.0 listed none, and could do everything that has no name here. A new key of the spec gets a variant.

use crate::key::Record;
use crate::{Definition, spec};
use std::collections::BTreeSet;

/// Something that an earlier release cannot do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Feature {
    /// `headers` of a check.
    CheckHeaders,
    /// `user` of a check.
    CheckUser,
}

impl Feature {
    const ALL: [Feature; 2] = [Feature::CheckHeaders, Feature::CheckUser];

    /// Its name in records and messages.
    pub fn as_str(self) -> &'static str {
        match self {
            Feature::CheckHeaders => "check.headers",
            Feature::CheckUser => "check.user",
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
            })
        })
    }
}

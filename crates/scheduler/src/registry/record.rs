//! The address, labels and checks of an endpoint in the catalog.

use regrow_model::observed::{self, EndpointState};
use regrow_model::registry::{Check, Health, Id, Registration};
use regrow_model::{Entry, Name, Revision};
use std::ops::Deref;
use std::sync::{Arc, OnceLock};

/// Reads as a [`Registration`]. That of an instance is built for its first reader: it takes 1.5 kB, and most have none.
#[derive(Clone, Debug, PartialEq)]
pub struct EndpointRecord {
    /// The revision of its last change.
    pub revision: Revision,
    source: Source,
}

#[derive(Clone, Debug, PartialEq)]
enum Source {
    Registration(Arc<Registration>),
    Instance(Arc<InstanceRecord>),
}

#[derive(Debug)]
struct InstanceRecord {
    service: Name,
    tags: Vec<String>,
    endpoint: Arc<observed::Endpoint>,
    built: OnceLock<Arc<Registration>>,
}

impl EndpointRecord {
    /// `known`: the record in the last catalog, which is kept unless it has changed.
    pub(super) fn of_instance(
        service: &Name,
        tags: &[String],
        endpoint: &Entry<observed::Endpoint>,
        known: Option<&EndpointRecord>,
    ) -> EndpointRecord {
        if let Some(known @ EndpointRecord { revision, source: Source::Instance(old) }) = known
            && *revision == endpoint.revision
            && old.tags == tags
        {
            return known.clone();
        }
        let Entry { revision, value: endpoint } = endpoint.clone();
        let record = InstanceRecord { service: service.clone(), tags: tags.to_vec(), endpoint, built: OnceLock::new() };
        EndpointRecord { revision, source: Source::Instance(Arc::new(record)) }
    }

    /// The state of an instance's endpoint; `None` for any other.
    pub fn instance_state(&self) -> Option<EndpointState> {
        match &self.source {
            Source::Registration(_) => None,
            Source::Instance(record) => Some(record.endpoint.state),
        }
    }

    /// The registration, to share it.
    pub fn registration(&self) -> &Arc<Registration> {
        match &self.source {
            Source::Registration(registration) => registration,
            Source::Instance(record) => record.built.get_or_init(|| Arc::new(record.build())),
        }
    }
}

impl From<Entry<Registration>> for EndpointRecord {
    fn from(Entry { revision, value }: Entry<Registration>) -> EndpointRecord {
        EndpointRecord { revision, source: Source::Registration(value) }
    }
}

impl Deref for EndpointRecord {
    type Target = Registration;

    fn deref(&self) -> &Registration {
        self.registration()
    }
}

impl PartialEq for InstanceRecord {
    fn eq(&self, other: &InstanceRecord) -> bool {
        std::ptr::eq(self, other)
            || (&self.service, &self.tags, &self.endpoint) == (&other.service, &other.tags, &other.endpoint)
    }
}

impl InstanceRecord {
    /// One check stands for the instance's state.
    fn build(&self) -> Registration {
        let InstanceRecord { service, tags, endpoint, .. } = self;
        let (status, state) = match endpoint.state {
            EndpointState::Passing => (Health::Passing, "passing"),
            EndpointState::Starting => (Health::Critical, "starting"),
            EndpointState::Failing => (Health::Critical, "failing"),
            EndpointState::Draining => (Health::Critical, "draining"),
            EndpointState::Down => (Health::Critical, "down"),
        };
        let failing = endpoint.checks.iter().find(|(_, check)| !check.passing);
        let output = failing.map_or(state.to_owned(), |(label, check)| format!("{state}: {label}: {}", check.output));
        let check = Check::fixed(&format!("Service '{service}' check"), status, &output);
        Registration {
            address: Some(endpoint.address.clone()),
            port: endpoint.port,
            tags: tags.clone(),
            meta: [("group".to_owned(), endpoint.instance.group.to_string())].into(),
            checks: [(Id::derived(format_args!("service:{}", endpoint.instance)), Box::new(check))].into(),
            ..Registration::new(service.into())
        }
    }
}

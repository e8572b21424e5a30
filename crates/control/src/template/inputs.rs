//! What a set was rendered from, and whether that has changed: without rendering anything.

use regrow_model::lookup::Lookup;
use regrow_model::observed::Inputs;
use regrow_model::{CauseId, Digest, Entry, Key, Name, Ref, Revision, Time, View, desired, key, observed};
use regrow_render::keys;
use regrow_render::reads::{ALL_SERVICES, LOOKUP, ONE_KEY, REGISTERED, Reads};
use regrow_scheduler::registry::{self, Endpoint};
use std::cell::RefCell;
use std::collections::BTreeMap;

/// What is below folders of users' keys, counted once for all templates of a plan.
#[derive(Debug, Default)]
pub(super) struct Folders(RefCell<BTreeMap<String, (Revision, u64)>>);

impl Folders {
    fn count(&self, view: &View, folder: &str) -> (Revision, u64) {
        if let Some(known) = self.0.borrow().get(folder) {
            return *known;
        }
        let counted = keys::below(view, folder)
            .fold((Revision::ZERO, 0), |(newest, count), (_, entry)| (newest.max(entry.revision), count + 1));
        self.0.borrow_mut().insert(folder.to_owned(), counted);
        counted
    }
}

/// The inputs as they are now. `known` saves counting endpoints of services whose index has not moved since.
pub(super) fn current(
    view: &View,
    template: &Entry<desired::Template>,
    reads: &Reads,
    known: Option<&Inputs>,
    folders: &Folders,
) -> Inputs {
    let mut inputs = Inputs { template: template.revision, ..Inputs::default() };
    for service in reads.services.iter().chain(template.spec.guard.min.keys()) {
        let index = index(view, service);
        let (key, registered) = (format!("{REGISTERED}{service}"), registered(view, service));
        let counted = known.filter(|known| known.keys.get(&key) == registered.as_ref()).and_then(|known| {
            let same = index > Revision::ZERO && known.services.get(service) == Some(&index);
            same.then(|| known.healthy.get(service)).flatten()
        });
        let healthy = counted.copied().unwrap_or_else(|| healthy(view, service));
        inputs.services.insert(service.clone(), index);
        inputs.healthy.insert(service.clone(), healthy);
        inputs.keys.extend(registered.map(|registered| (key, registered)));
    }
    for other in &reads.others {
        inputs.keys.insert(other.clone(), other_input(view, folders, other));
    }
    inputs
}

/// Whether the endpoints of a service are the same in both.
pub(super) fn is_same_service(one: &Inputs, other: &Inputs, service: &Name) -> bool {
    let registered = format!("{REGISTERED}{service}");
    one.services.get(service) == other.services.get(service) && one.keys.get(&registered) == other.keys.get(&registered)
}

/// Makes `inputs` say that a service is still as in `loaded`.
pub(super) fn keep_service(inputs: &mut Inputs, loaded: &Inputs, service: &Name) {
    let registered = format!("{REGISTERED}{service}");
    inputs.services.extend(loaded.services.get(service).map(|index| (service.clone(), *index)));
    inputs.healthy.extend(loaded.healthy.get(service).map(|count| (service.clone(), *count)));
    inputs.keys.remove(&registered);
    inputs.keys.extend(loaded.keys.get(&registered).map(|digest| (registered.clone(), *digest)));
}

/// How many endpoints of a service may be sent traffic.
pub(super) fn healthy(view: &View, service: &Name) -> u32 {
    u32::try_from(registry::in_rotation(view, service)).unwrap_or(u32::MAX)
}

/// A digest of the registered endpoints in rotation, which also change without a write when their node fails.
fn registered(view: &View, service: &Name) -> Option<(Revision, u64)> {
    let all: Vec<Endpoint> = registry::registered(view, service.as_str()).filter(Endpoint::is_in_rotation).collect();
    let read: Vec<_> =
        all.iter().map(|it| (&it.node.name, &it.id, it.address(), it.record.port, &it.record.tags)).collect();
    (!read.is_empty()).then(|| (Revision::ZERO, Digest::of_json(&read).number()))
}

fn index(view: &View, service: &Name) -> Revision {
    view.service_index.get(service).map_or(Revision::ZERO, |index| index.revision)
}

pub(super) fn lookup_of(input: &str) -> Option<Lookup> {
    serde_json::from_str(input.strip_prefix(LOOKUP)?).ok()
}

fn other_input(view: &View, folders: &Folders, other: &str) -> (Revision, u64) {
    if other == ALL_SERVICES {
        let newest = view.services.values().map(|service| service.revision).max();
        return (newest.unwrap_or_default(), view.services.len() as u64);
    }
    if let Some(variable) = other.strip_prefix("env:") {
        return match view.local.environment.get(variable) {
            Some(value) => {
                let hash = Digest::of([value.as_bytes()]).number() >> 1;
                (Revision(i64::try_from(hash).unwrap_or(i64::MAX)), 1)
            }
            None => (Revision::ZERO, 0),
        };
    }
    if let Some(lookup) = lookup_of(other) {
        return (Revision::ZERO, Digest::of_json(&view.local.lookups.get(&lookup)).number());
    }
    if let Some(key) = other.strip_prefix(ONE_KEY) {
        return view.keys.get(key).map_or((Revision::ZERO, 0), |entry| (entry.revision, 1));
    }
    if !other.starts_with(key::ROOT) {
        return folders.count(view, other);
    }
    let revision = Key::parse(other).map_or(Revision::ZERO, |key| view.revision_of(&key));
    (revision, u64::from(revision > Revision::ZERO))
}

/// The newest of the inputs that differ: what is to blame, and what is to be waited for.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Change {
    /// As an object or key: `service/web`, `template/haproxy`, `/proxy`.
    pub(super) input: String,
    /// The chain that it belongs to; `None` for what carries none, such as a user's key.
    pub(super) cause: Option<CauseId>,
    /// When, where that is recorded.
    pub(super) at: Option<Time>,
}

/// What changed last between the inputs of a recorded set and those of now; the template itself when nothing was
/// recorded or the difference has no revision to compare.
pub(super) fn newest_change(
    view: &View,
    name: &Name,
    template: &Entry<desired::Template>,
    before: Option<&Inputs>,
    now: &Inputs,
) -> Change {
    let own = Change {
        input: Ref::new(regrow_model::Kind::Template, name).to_string(),
        cause: Some(template.cause.clone()),
        at: None,
    };
    let Some(before) = before else { return own };
    let mut newest: Option<(Revision, Change)> = None;
    let mut take = |revision: Revision, change: Change| {
        if newest.as_ref().is_none_or(|(known, _)| revision > *known) {
            newest = Some((revision, change));
        }
    };
    if before.template != now.template {
        take(now.template, own.clone());
    }
    for (service, revision) in &now.services {
        if before.services.get(service) != Some(revision) {
            take(*revision, of_service(service, view.service_index.get(service).map(|index| &*index.value)));
        }
        let registered = format!("{REGISTERED}{service}");
        if before.keys.get(&registered) != now.keys.get(&registered) {
            take(Revision::ZERO, of_service(service, None));
        }
    }
    for (key, entry) in &now.keys {
        // These have a hash where others have a revision.
        if before.keys.get(key) != Some(entry) && !key.starts_with("env:") && !key.starts_with(REGISTERED) {
            take(entry.0, of_key(view, key));
        }
    }
    newest.map_or(own, |(_, change)| change)
}

fn of_service(name: &Name, index: Option<&observed::Service>) -> Change {
    Change {
        input: Ref::new(regrow_model::Kind::Service, name).to_string(),
        cause: index.map(|index| index.cause.clone()),
        at: index.map(|index| index.at),
    }
}

fn of_key(view: &View, key: &str) -> Change {
    let named = |input: &str, cause: Option<CauseId>| Change { input: input.to_owned(), cause, at: None };
    match Key::parse(key) {
        Some(Key::DesiredService(name)) => {
            let cause = view.services.get(&name).map(|service| service.cause.clone());
            named(&Ref::new(regrow_model::Kind::Service, &name).to_string(), cause)
        }
        Some(Key::Node(name)) => named(&Ref::new(regrow_model::Kind::Node, &name).to_string(), None),
        Some(Key::Cluster) => named("cluster", view.cluster.as_ref().map(|cluster| cluster.cause.clone())),
        None if key.starts_with(LOOKUP) => named("the result of a lookup", None),
        _ => named(key.trim_prefix(ONE_KEY), None),
    }
}

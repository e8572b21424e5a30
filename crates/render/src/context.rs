//! The data that a source may read, and the record of what it did read.

use super::budget::{Budget, Limits};
use super::error::hint;
use super::keys::{Keys, Pair, literal};
use super::reads::{ALL_SERVICES, LOOKUP, ONE_KEY, Reads};
use super::words::Words;
use regrow_model::lookup::{Answer, Answers, LOOKUPS_MAX, Lookup};
use regrow_model::observed::EndpointState;
use regrow_model::primary::PrimaryState;
use regrow_model::registry::Registration;
use regrow_model::{Entry, Key, Name, Revision, Time, View, desired, observed};
use std::collections::BTreeMap;
use std::sync::Arc;
#[expect(
    clippy::disallowed_types,
    reason = "both engines ask for Send and Sync; the lock never leaves one rendering"
)]
use std::sync::Mutex;

/// One endpoint that may be sent traffic.
#[derive(Clone, Debug)]
pub enum Member {
    /// The endpoint of an instance, its service, and its role.
    Instance(Arc<observed::Endpoint>, Option<Arc<desired::Service>>, Option<observed::Role>),
    #[expect(missing_docs, reason = "the methods below describe them")]
    Registered { id: String, node: String, address: String, record: Arc<Registration> },
}

impl Member {
    /// Its id.
    pub fn id(&self) -> String {
        match self {
            Member::Instance(endpoint, ..) => endpoint.instance.to_string(),
            Member::Registered { id, .. } => id.clone(),
        }
    }

    /// The name of its node.
    pub fn node(&self) -> &str {
        match self {
            Member::Instance(endpoint, ..) => endpoint.node.as_str(),
            Member::Registered { node, .. } => node,
        }
    }

    /// Its address.
    pub fn address(&self) -> &str {
        match self {
            Member::Instance(endpoint, ..) => &endpoint.address,
            Member::Registered { address, .. } => address,
        }
    }

    /// Its port.
    pub fn port(&self) -> u16 {
        match self {
            Member::Instance(endpoint, ..) => endpoint.port,
            Member::Registered { record, .. } => record.port,
        }
    }

    /// Its tags, and its role if it has one.
    pub fn tags(&self) -> impl Iterator<Item = &str> {
        let (tags, role) = match self {
            Member::Instance(_, service, role) => (service.as_ref().map(|service| &service.spec.tags), *role),
            Member::Registered { record, .. } => (Some(&record.tags), None),
        };
        tags.into_iter().flatten().map(String::as_str).chain(role.map(observed::Role::as_str))
    }

    fn of_instances<'a>(
        view: &'a View,
        name: &Name,
        endpoints: impl Iterator<Item = &'a Entry<observed::Endpoint>>,
    ) -> impl Iterator<Item = Member> {
        let service = view.services.get(name).map(|service| service.value.clone());
        let primary = PrimaryState::of(view, name);
        endpoints.map(move |endpoint| {
            let role = primary.as_ref().and_then(|primary| primary.published_role(endpoint));
            Member::Instance(endpoint.value.clone(), service.clone(), role)
        })
    }
}

/// The data that all templates of a node read: the healthy endpoints of the whole view, without the view's lifetime.
/// Records are shared, not copied. It is made once for each plan that renders anything.
#[derive(Debug)]
pub struct TemplateData {
    services: BTreeMap<Name, Arc<[Member]>>,
    environment: BTreeMap<String, String>,
    cluster: String,
    node: Name,
    address: String,
    applied: Time,
    lookups: Arc<Answers>,
}

impl TemplateData {
    /// `registered`: the registered endpoints of a service that are in rotation.
    pub fn new<I: Iterator<Item = Member>>(view: &View, node: &Name, registered: impl Fn(&Name) -> I) -> TemplateData {
        let known = view.services.keys().chain(view.service_index.keys()).chain(view.endpoints.keys());
        let members = |name: &Name| {
            let instances = Member::of_instances(view, name, view.healthy(name).map(|(_, endpoint)| endpoint));
            instances.chain(registered(name)).collect()
        };
        let mut services: BTreeMap<Name, Arc<[Member]>> = BTreeMap::new();
        for name in known {
            services.entry(name.clone()).or_insert_with(|| members(name));
        }
        TemplateData {
            services,
            environment: view.local.environment.clone(),
            cluster: view.cluster.as_ref().map(|cluster| cluster.name.to_string()).unwrap_or_default(),
            node: node.clone(),
            address: view.nodes.get(node).map(|node| node.address.clone()).unwrap_or_default(),
            applied: view.cluster.as_ref().map(|cluster| cluster.at).unwrap_or_default(),
            lookups: view.local.lookups.clone(),
        }
    }

    /// The same with those endpoints of a service too that have left the rotation after revision `since`, and still exist.
    pub fn keeping(
        mut self,
        view: &View,
        name: &Name,
        since: Revision,
        registered: impl Iterator<Item = Member>,
    ) -> TemplateData {
        let is_kept = |endpoint: &&Entry<observed::Endpoint>| match endpoint.state {
            EndpointState::Passing => true,
            EndpointState::Starting => endpoint.revision > since && endpoint.incarnation > 1,
            EndpointState::Failing | EndpointState::Draining | EndpointState::Down => endpoint.revision > since,
        };
        let instances = view.endpoints.get(name).into_iter().flat_map(BTreeMap::values).filter(is_kept);
        let instances = Member::of_instances(view, name, instances);
        self.services.insert(name.clone(), instances.chain(registered).collect());
        self
    }

    /// The same with another time for `datetime`.
    pub fn at(self, applied: Time) -> TemplateData {
        TemplateData { applied, ..self }
    }
}

/// The data that one template's sources read.
#[derive(Debug)]
pub(super) struct Context {
    world: Arc<TemplateData>,
    keys: Arc<Keys>,
    vars: Arc<BTreeMap<String, serde_json::Value>>,
    #[expect(clippy::disallowed_types, reason = "see the import")]
    reads: Mutex<Reads>,
    pub(super) budget: Budget,
    pub(super) words: Words,
    /// Where relative paths start.
    pub(super) root: String,
    /// Every variable of the environment is empty.
    is_preview: bool,
}

impl Context {
    pub(super) fn new(world: Arc<TemplateData>, view: &View, template: &Entry<desired::Template>) -> Context {
        let words = Words::new(template);
        let is_preview = view.local.previews_after.is_some_and(|real| template.revision > real);
        Context {
            world,
            keys: Arc::new(Keys::new(view, &template.spec, words.clone())),
            vars: Arc::new(template.spec.vars.clone()),
            #[expect(clippy::disallowed_types, reason = "see the import")]
            reads: Mutex::new(Reads::default()),
            budget: Budget::new(if is_preview { Limits::DRY_RUN } else { Limits::APPLIED }),
            words,
            root: template.root.clone(),
            is_preview,
        }
    }

    /// The same with more `vars`.
    pub(super) fn with_vars(mut self, vars: impl Iterator<Item = (String, serde_json::Value)>) -> Context {
        Arc::make_mut(&mut self.vars).extend(vars);
        self
    }

    /// The same for another run, with nothing read or spent yet.
    pub(super) fn again(&self) -> Context {
        Context {
            world: self.world.clone(),
            keys: self.keys.clone(),
            vars: self.vars.clone(),
            #[expect(clippy::disallowed_types, reason = "see the import")]
            reads: Mutex::new(Reads::default()),
            budget: Budget::new(self.budget.limits),
            words: self.words.clone(),
            root: self.root.clone(),
            is_preview: self.is_preview,
        }
    }

    /// The healthy endpoints of a service, in the order of their ids.
    pub(super) fn service(&self, name: &str) -> Result<Arc<[Member]>, String> {
        let known = Name::new(name).ok();
        if let Some(name) = &known {
            self.note(|reads| {
                if reads.services.insert(name.clone()) {
                    reads.others.insert(Key::DesiredService(name.clone()).to_string());
                }
            });
        }
        known.and_then(|name| self.world.services.get(&name)).cloned().ok_or_else(|| {
            if !self.words.stands(name) {
                return "there is no service of that name".to_owned();
            }
            let hint = hint(name, self.world.services.keys().map(Name::as_str));
            format!("no service is called `{name}`{hint}")
        })
    }

    /// The names of all services, in order.
    pub(super) fn services(&self) -> Vec<Name> {
        self.note_other(ALL_SERVICES.to_owned());
        self.world.services.keys().cloned().collect()
    }

    pub(super) fn cluster(&self) -> &str {
        self.note_other(Key::Cluster.to_string());
        &self.world.cluster
    }

    pub(super) fn node(&self) -> &Name {
        &self.world.node
    }

    pub(super) fn address(&self) -> &str {
        self.note_other(Key::Node(self.world.node.clone()).to_string());
        &self.world.address
    }

    pub(super) fn vars(&self) -> &BTreeMap<String, serde_json::Value> {
        &self.vars
    }

    /// A variable of the agent's environment.
    pub(super) fn environment(&self, name: &str) -> Option<&str> {
        if self.is_preview {
            return Some("");
        }
        self.note_other(format!("env:{name}"));
        self.world.environment.get(name).map(String::as_str)
    }

    /// When the spec was last applied: `datetime`. The clock would make equal inputs render unequally, and load a new
    /// file for the sake of the time in its header.
    pub(super) fn applied(&self) -> Time {
        self.note_other(Key::Cluster.to_string());
        self.world.applied
    }

    /// `None`: it is not answered yet. The rendering goes on, to find more questions.
    pub(super) fn look_up(&self, lookup: &Lookup) -> Result<Option<&Answer>, String> {
        let mut count = 0;
        self.note(|reads| {
            reads.lookups += usize::from(reads.others.insert(format!("{LOOKUP}{}", serde_json::json!(lookup))));
            count = reads.lookups;
        });
        if count > LOOKUPS_MAX {
            return Err(format!("a template may make {LOOKUPS_MAX} different lookups"));
        }
        self.world.lookups.get(lookup).map(|answer| answer.as_ref().map_err(String::clone)).transpose()
    }

    pub(super) fn value(&self, key: &str) -> Result<Option<String>, String> {
        self.budget.step(1)?;
        self.note_other(format!("{ONE_KEY}{}", self.keys.stored(key)));
        let value = self.keys.value(key)?;
        self.paid(value, |value| value.as_ref().map_or(0, String::len))
    }

    /// One value that must be there.
    pub(super) fn value_or(&self, key: &str, default: Option<&str>) -> Result<String, String> {
        match (self.value(key)?, default) {
            (Some(value), _) => Ok(value),
            (None, Some(default)) => Ok(default.to_owned()),
            (None, None) => {
                let key = self.words.show(key, "that it asks for");
                let prefix = self.keys.stored("");
                let below = if prefix.is_empty() { prefix } else { format!(" below `{prefix}`") };
                Err(format!("the key {key} does not exist{below}: set it, or give a default"))
            }
        }
    }

    pub(super) fn exists(&self, key: &str) -> Result<bool, String> {
        self.budget.step(1)?;
        self.note_other(format!("{ONE_KEY}{}", self.keys.stored(key)));
        self.keys.exists(key)
    }

    pub(super) fn pairs(&self, pattern: &str) -> Result<Vec<Pair>, String> {
        self.search(literal(pattern))?;
        let pairs = self.keys.all(pattern, &self.budget)?;
        self.paid(pairs, |pairs| pairs.iter().map(|(key, value)| key.len() + value.len()).sum())
    }

    pub(super) fn folder(&self, folder: &str) -> Result<Vec<Pair>, String> {
        self.search(&format!("{}/", folder.trim_end_matches('/')))?;
        let pairs = self.keys.folder(folder, &self.budget)?;
        self.paid(pairs, |pairs| pairs.iter().map(|(key, value)| key.len() + value.len()).sum())
    }

    pub(super) fn list(&self, path: &str) -> Result<Vec<String>, String> {
        self.search(path.trim_end_matches('/'))?;
        let names = self.keys.list(path, &self.budget)?;
        self.paid(names, |names| names.iter().map(String::len).sum())
    }

    pub(super) fn list_folders(&self, path: &str) -> Result<Vec<String>, String> {
        self.search(path.trim_end_matches('/'))?;
        let names = self.keys.list_folders(path, &self.budget)?;
        self.paid(names, |names| names.iter().map(String::len).sum())
    }

    /// Notes a search for keys whose names begin with `start`.
    fn search(&self, start: &str) -> Result<(), String> {
        self.budget.step(1)?;
        self.keys.searched(start).into_iter().for_each(|folder| self.note_other(folder));
        Ok(())
    }

    /// The reads recorded so far.
    pub(super) fn reads(&self) -> Reads {
        let mut taken = Reads::default();
        self.note(|reads| taken = reads.clone());
        taken
    }

    fn paid<T>(&self, value: T, bytes: impl Fn(&T) -> usize) -> Result<T, String> {
        self.budget.build(bytes(&value) as u64)?;
        Ok(value)
    }

    fn note_other(&self, other: String) {
        self.note(|reads| {
            reads.others.insert(other);
        });
    }

    fn note(&self, write: impl FnOnce(&mut Reads)) {
        write(&mut self.reads.lock().unwrap_or_else(std::sync::PoisonError::into_inner));
    }
}

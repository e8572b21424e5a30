//! The changes of a database's own record. Only the leader asks for them.

use super::error::DatabaseError;
use regrow_model::database::{DatabasePorts, DatabaseRecord, DatabaseReport, InstallationStep};
use regrow_model::event::{Draft, EventKind};
use regrow_model::key::{Change, Record};
use regrow_model::primary::PrimaryState;
use regrow_model::secret::SealedValue;
use regrow_model::spec::Engine;
use regrow_model::{CauseId, Key, Kind, Name, Recorded, Ref, Time, View};
use regrow_scheduler::secret;
use std::collections::{BTreeMap, BTreeSet};

/// Databases have the ports from here to just below the default range of instances.
pub(super) const FIRST_PORT: u16 = 15_432;
const PORTS_END: u16 = regrow_model::limits::PORTS_DEFAULT.0;

/// A change of one record.
#[derive(Clone, Debug, PartialEq)]
pub enum Request {
    /// Create it, or add a login.
    Register(Registration),
    /// The installation of its programs is at this step, or has ended.
    Install(Option<InstallationStep>),
    /// Its instances have reported this.
    Observe {
        /// The major version of its data, if it has any.
        version: Option<u32>,
        /// Its figures and problems.
        report: DatabaseReport,
    },
    /// The keys of its lost instances are deleted.
    Reset,
    /// It has neither instances nor data any more.
    Forget,
}

/// A database that a release is about to name.
#[derive(Clone, Debug, PartialEq)]
pub struct Registration {
    /// The name of its app's records.
    pub app: Name,
    /// Its program.
    pub engine: Engine,
    /// The login of that release.
    pub login: u32,
    /// See [`DatabaseRecord::is_temporary`].
    pub is_temporary: bool,
    /// See [`DatabaseRecord::has_postgis`].
    pub needs_postgis: bool,
    /// Each is stored unless it exists.
    pub secrets: BTreeMap<Name, SealedValue>,
}

impl Request {
    /// The transaction that carries it out.
    pub fn work_out(&self, view: &View, name: &Name, cause: &CauseId, now: Time) -> Result<Recorded, DatabaseError> {
        let known = view.databases.get(name).map(|record| &*record.value);
        Ok(match (self, known) {
            (Request::Register(registration), _) => registration.work_out(view, name, now)?,
            (Request::Observe { version, report }, Some(old)) => observed(view, name, old, *version, report, cause),
            (Request::Install(step), Some(old)) => put(name, DatabaseRecord { installation: *step, ..old.clone() }),
            (Request::Reset, Some(old)) => put(name, DatabaseRecord { is_lost: false, ..old.clone() }),
            (Request::Forget, Some(_)) => {
                Recorded { changes: vec![Change::Delete(Key::Database(name.clone()))], events: Vec::new() }
            }
            (Request::Install(_) | Request::Observe { .. } | Request::Reset | Request::Forget, None) => {
                Recorded::default()
            }
        })
    }
}

impl Registration {
    fn work_out(&self, view: &View, name: &Name, now: Time) -> Result<Recorded, DatabaseError> {
        let record = self.record(view, name)?;
        let mut new_secrets = self.secrets.clone();
        new_secrets.retain(|secret, _| !view.secrets.contains_key(secret));
        let mut recorded = secret::variables::store(view, &self.app, &new_secrets, now)?;
        recorded.changes.extend(put(name, record).changes);
        Ok(recorded)
    }

    fn record(&self, view: &View, name: &Name) -> Result<DatabaseRecord, DatabaseError> {
        let is_foreign =
            |secret: &&Name| view.secrets.get(*secret).is_some_and(|stored| stored.app.as_ref() != Some(&self.app));
        if let Some(secret) = self.secrets.keys().find(is_foreign) {
            return Err(DatabaseError::NameTaken(secret.clone()));
        }
        match view.databases.get(name) {
            Some(known) if known.app != self.app => Err(DatabaseError::NameTaken(name.clone())),
            Some(known) => Ok(DatabaseRecord {
                login: known.login.max(self.login),
                has_postgis: known.has_postgis || self.needs_postgis,
                ..DatabaseRecord::clone(known)
            }),
            None => Ok(DatabaseRecord {
                app: self.app.clone(),
                engine: self.engine,
                port: free_port(view)?,
                login: self.login,
                is_temporary: self.is_temporary,
                has_postgis: self.needs_postgis,
                installation: None,
                version: None,
                is_lost: false,
                primary: None,
                primary_changes: 0,
                report: DatabaseReport::default(),
            }),
        }
    }
}

fn free_port(view: &View) -> Result<u16, DatabaseError> {
    let of_databases = view.databases.values().map(|record| record.port);
    let of_groups = view.groups.values().filter_map(|group| group.spec.node_ports().fixed());
    let of_routes = view.routes.values().filter_map(|route| route.spec.port);
    let taken = BTreeSet::from_iter(of_databases.chain(of_groups).chain(of_routes));
    let mut candidates = (FIRST_PORT..=PORTS_END - DatabasePorts::COUNT).step_by(DatabasePorts::COUNT.into());
    let is_free = |first: &u16| taken.range(*first..*first + DatabasePorts::COUNT).next().is_none();
    candidates.find(is_free).ok_or(DatabaseError::NoPorts)
}

fn observed(
    view: &View,
    name: &Name,
    old: &DatabaseRecord,
    version: Option<u32>,
    report: &DatabaseReport,
    cause: &CauseId,
) -> Recorded {
    let mut new = DatabaseRecord { version: version.or(old.version), report: report.clone(), ..old.clone() };
    if let Some(PrimaryState::Confirmed(primary)) = PrimaryState::of(view, name) {
        let has_moved = new.primary.replace(primary.clone()).is_some_and(|last| last != *primary);
        new.primary_changes += u32::from(has_moved);
    }
    if new == *old {
        return Recorded::default();
    }
    let event = |kind, message: String| Draft::new(kind, Ref::new(Kind::Group, name), message, cause);
    let begun = report.problems.iter().filter(|(kind, _)| !old.report.problems.contains_key(kind));
    let ended =
        old.report.problems.iter().filter(|(kind, _)| kind.affects_health() && !report.problems.contains_key(kind));
    let mut events = Vec::from_iter(begun.map(|(_, text)| event(EventKind::Failing, text.clone())));
    events.extend(ended.map(|(_, text)| event(EventKind::Passing, format!("this problem has ended: {text}"))));
    Recorded { events, ..put(name, new) }
}

fn put(name: &Name, record: DatabaseRecord) -> Recorded {
    Recorded { changes: vec![Change::Put(Record::Database(name.clone(), Box::new(record)))], events: Vec::new() }
}

//! The settings that the leader writes for the managers of a database. A change restarts none of them.

use super::tuning::Neighbours;
use regrow_model::app::{App, Release};
use regrow_model::database::{AppDatabase, DatabasePorts, DatabaseRecord, archive_group, login_secret};
use regrow_model::desired::Assignment;
use regrow_model::duration::Span;
use regrow_model::spec::Engine;
use regrow_model::{Entry, InstanceId, Name, View};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Settings {
    pub(crate) engine: Engine,
    /// The major version of its first data.
    pub(crate) first_version: u32,
    /// It must not start empty by itself.
    pub(crate) has_had_data: bool,
    pub(crate) size: u32,
    /// It belongs to a copy of an app, and takes little memory.
    pub(crate) is_small: bool,
    pub(crate) first_port: u16,
    /// The address of each instance.
    pub(crate) members: BTreeMap<InstanceId, String>,
    /// The databases on the node of each instance.
    #[serde(default)]
    pub(crate) neighbours: BTreeMap<InstanceId, Neighbours>,
    /// The folder with the generations on each of their nodes.
    pub(crate) members_folder: String,
    pub(crate) archive: Archive,
    pub(crate) verify_every: Span,
    /// The login of the app's current release.
    pub(crate) login: u32,
    /// All logins that must work. The next one is among them, so that it exists before an instance has it.
    pub(crate) logins: BTreeSet<u32>,
    pub(crate) extensions: BTreeSet<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Archive {
    /// The database has no backups by pgBackRest.
    None,
    /// It has no node yet.
    Unplaced,
    At(String),
}

impl Settings {
    /// `None`: no release runs this database.
    pub(crate) fn of(view: &View, name: &Name, record: &DatabaseRecord) -> Option<Settings> {
        let app = App::of(view, &record.app)?;
        let group = &view.groups.get(name)?.spec;
        let coming = app.state.rollout.as_ref().and_then(|rollout| app.release(rollout.release));
        let current = in_release(app.current(), name);
        let newest = coming.and_then(|release| in_release(release, name)).or(current)?;
        let login = current.unwrap_or(newest).login;
        let mut logins = running_logins(app, name, record);
        logins.extend([login, newest.login, record.login + 1]);
        let members = view.assignments_of(name).map(|(id, assignment)| (id.clone(), assignment.address.clone()));
        let on_node = |(id, assignment): (&InstanceId, &Entry<Assignment>)| {
            (id.clone(), neighbours(view, &assignment.node, record.engine))
        };
        Some(Settings {
            engine: record.engine,
            first_version: newest.versions.first().copied()?,
            has_had_data: record.version.is_some(),
            size: group.size,
            is_small: app.wanted.copy().is_some(),
            first_port: record.port,
            members: members.collect(),
            neighbours: view.assignments_of(name).map(on_node).collect(),
            members_folder: group.data.first()?.clone(),
            archive: Archive::of(view, name, record),
            verify_every: regrow_scheduler::data_slot::settings(view).verify_every,
            login,
            logins,
            extensions: newest.declared.extensions.clone(),
        })
    }

    pub(crate) fn ports(&self) -> DatabasePorts {
        DatabasePorts::starting_at(self.first_port)
    }

    pub(crate) fn is_replicated(&self) -> bool {
        self.size > 1
    }
}

impl Archive {
    fn of(view: &View, database: &Name, record: &DatabaseRecord) -> Archive {
        if record.engine != Engine::Postgres || record.is_temporary {
            return Archive::None;
        }
        let group = archive_group(database);
        let assignment = view.assignments_of(&group).next();
        assignment.map_or(Archive::Unplaced, |(_, assignment)| Archive::At(assignment.address.clone()))
    }
}

fn neighbours(view: &View, node: &Name, engine: Engine) -> Neighbours {
    let mut found = Neighbours::default();
    let records = view.assignments.on(node).filter_map(|(id, _)| view.databases.get(&id.group));
    for record in records.filter(|record| record.engine == engine) {
        let is_small = App::of(view, &record.app).is_some_and(|app| app.wanted.copy().is_some());
        if is_small { found.small += 1 } else { found.full += 1 }
    }
    found
}

fn in_release<'a>(release: &'a Release, name: &Name) -> Option<&'a AppDatabase> {
    release.settings.databases.values().find(|database| database.name == *name)
}

/// The newest login, and those that an instance of the app still has.
fn running_logins(app: App<'_>, name: &Name, record: &DatabaseRecord) -> BTreeSet<u32> {
    let groups = BTreeSet::from_iter(app.objects().map(|object| &object.name));
    let assignments = groups.into_iter().flat_map(|group| app.view.assignments_of(group));
    let variables = assignments.flat_map(|(_, assignment)| assignment.value.workload.secrets().values());
    let secrets = BTreeSet::from_iter(variables.map(|variable| &variable.secret.name));
    (1..=record.login).filter(|login| *login == record.login || secrets.contains(&login_secret(name, *login))).collect()
}

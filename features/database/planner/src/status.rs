//! The state of the databases, for `status`, `explain`, `db ls` and metrics.

use super::declare::{REPLICATED_SIZE, usable_nodes};
use regrow_model::app::App;
use regrow_model::database::{AppDatabase, DatabaseOrigin, DatabaseReport, InstallationStep};
use regrow_model::primary::PrimaryState;
use regrow_model::spec::{Engine, EnvironmentValue};
use regrow_model::{InstanceId, Name, Time, View};
use regrow_plan::span;
use regrow_text::{counted, size};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::time::Duration;

/// One database at a glance.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct DatabaseStatus {
    /// Its name in its app.
    pub name: Name,
    /// The group of its instances.
    pub group: Name,
    /// Its program.
    pub engine: Engine,
    /// The major version of its data; `None`: it has none yet.
    pub version: Option<u32>,
    /// The major versions whose programs it has.
    pub installed_versions: BTreeSet<u32>,
    /// Where it was declared.
    pub origin: DatabaseOrigin,
    /// The number of its instances.
    pub size: u32,
    /// The variable that has its URL.
    pub variable: Option<String>,
    /// The instance that gets its connections.
    pub primary: Option<InstanceId>,
    /// Its instances whose nodes respond.
    pub reachable: Vec<InstanceId>,
    /// How often another instance has become the primary.
    pub primary_changes: u32,
    /// Its figures and problems.
    #[serde(flatten)]
    pub report: DatabaseReport,
    /// The limits of its protection.
    pub notes: Vec<String>,
}

impl DatabaseStatus {
    /// Those of an app's applied release.
    pub fn of_app(app: App<'_>) -> Vec<DatabaseStatus> {
        let databases = app.applied().settings.databases.iter();
        databases.map(|(name, database)| DatabaseStatus::of(app, name, database)).collect()
    }

    /// As `postgres 17, 7.5 MiB; primary shop-db-0; lag 0 B; 1 change of the primary`.
    pub fn summary(&self) -> String {
        let version = self.version.map(|version| format!(" {version}")).unwrap_or_default();
        let bytes = self.report.size_bytes.map(|bytes| format!(", {}", size(bytes))).unwrap_or_default();
        let mut parts = vec![format!("{}{version}{bytes}", self.engine)];
        parts.push(self.primary.as_ref().map_or("no primary".to_owned(), |primary| format!("primary {primary}")));
        parts.extend(self.lag_bytes().map(|lag| format!("lag {}", size(lag))));
        parts.extend(self.replica_shortage());
        if self.primary_changes > 0 {
            parts.push(format!("{} of the primary", counted(self.primary_changes as usize, "change")));
        }
        parts.join("; ")
    }

    /// As `last backup 3h ago; verified 3h ago; restorable since 2027-01-04T07:00:00Z`.
    pub fn backup_summary(&self, now: Time) -> Option<String> {
        let ago = |at: Time| format!("{} ago", span(Duration::from_secs(now.since(at).as_secs())));
        // After a switch, only the earlier generations have backups.
        self.report.oldest_backup?;
        let newest = self.report.newest_backup.map_or("under way".to_owned(), ago);
        let verified = self.report.verified.map_or("not yet".to_owned(), ago);
        let mut summary = format!("last backup {newest}; verified {verified}");
        if !self.report.restorable.is_empty() {
            let spans = Vec::from_iter(self.report.restorable.iter().map(ToString::to_string));
            summary += &format!("; restorable {}", spans.join(", and "));
        }
        Some(summary)
    }

    /// That of the slowest replica.
    pub fn lag_bytes(&self) -> Option<u64> {
        self.report.lag_bytes.values().copied().max()
    }

    /// As `1 of 2 replicas connected`; `None`: all are, or there is no primary to connect to.
    fn replica_shortage(&self) -> Option<String> {
        let wanted = self.size.saturating_sub(1) as usize;
        let connected = self.report.lag_bytes.len();
        let is_short = self.primary.is_some() && connected < wanted;
        is_short.then(|| format!("{connected} of {} connected", counted(wanted, "replica")))
    }

    fn of(app: App<'_>, name: &Name, database: &AppDatabase) -> DatabaseStatus {
        let view = app.view;
        let record = view.databases.get(&database.name);
        let responds = |node: &Name| view.nodes.get(node).is_some_and(|node| !node.away) && !view.is_unreachable(node);
        let reachable = view.assignments_of(&database.name).filter(|(_, assignment)| responds(&assignment.node));
        let mut status = DatabaseStatus {
            name: name.clone(),
            group: database.name.clone(),
            engine: database.engine(),
            version: record.and_then(|record| record.version),
            installed_versions: database.versions.clone(),
            origin: database.origin,
            size: database.size,
            variable: database.variable.clone(),
            primary: PrimaryState::of(view, &database.name).and_then(|primary| primary.instance()).cloned(),
            reachable: reachable.map(|(id, _)| id.clone()).collect(),
            primary_changes: record.map_or(0, |record| record.primary_changes),
            report: record.map(|record| record.report.clone()).unwrap_or_default(),
            notes: Vec::from_iter(single_instance(app, database).into_iter().chain(unused(app, name, database))),
        };
        if status.report.former_generations > 0 {
            let copies = counted(status.report.former_generations, "earlier generation");
            status.notes.push(format!("the nodes keep {copies} of its data until `regrow db prune {name}`"));
        }
        status
    }
}

/// A database that an app's next release waits for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DatabaseInstallation {
    /// The group of its instances.
    pub group: Name,
    /// How far the installation of its programs is.
    pub step: InstallationStep,
}

/// Those of all apps.
pub fn statuses(view: &View) -> Vec<DatabaseStatus> {
    if view.databases.is_empty() {
        return Vec::new();
    }
    App::all(view).flat_map(DatabaseStatus::of_app).collect()
}

/// The lines about the database of a group.
pub fn explained(view: &View, group: &Name, now: Time) -> Vec<String> {
    let Some(status) = statuses(view).into_iter().find(|status| status.group == *group) else { return Vec::new() };
    let mut lines = vec![format!("database: {}", status.summary())];
    lines.extend(status.report.lag_bytes.iter().map(|(id, lag)| format!("{id} is {} behind", size(*lag))));
    lines.extend(status.backup_summary(now));
    lines.extend(status.report.problems.into_values());
    lines.extend(status.notes);
    lines
}

fn single_instance(app: App<'_>, database: &AppDatabase) -> Option<String> {
    if database.size > 1 || app.wanted.copy().is_some() {
        return None;
    }
    let remedy = match database.declared.size {
        Some(_) => "its `size` asks for that",
        None if usable_nodes(app, &database.declared) >= REPLICATED_SIZE => "the next deploy makes it three",
        None => "with three nodes, the next deploy makes it three",
    };
    Some(format!("it has one instance, so it is down while that node is; {remedy}"))
}

fn unused(app: App<'_>, name: &Name, database: &AppDatabase) -> Option<String> {
    let url = database.url();
    let has_url = |value: &EnvironmentValue| matches!(value, EnvironmentValue::Text(text) if text.contains(&url));
    if app.applied().own_groups().any(|(_, group)| group.environment.values().any(has_url)) {
        return None;
    }
    Some(match &database.variable {
        Some(variable) => format!("the app does not use it, because it has its own {variable}; unset that to switch"),
        None => format!("the app does not use it; in the spec, `${{database.{name}}}` is its URL"),
    })
}

//! The list of databases in an app's settings: its changes by commands, and by the spec.

use super::error::DatabaseError;
use regrow_model::Name;
use regrow_model::app::App;
use regrow_model::database::{AppDatabase, DatabaseChange, DatabaseOrigin, DatabaseRecord, archive_group};
use regrow_model::limits::GROUP_NAME_LENGTH_MAX;
use regrow_model::spec::{Database, POSTGIS_VERSION, Placement};
use std::collections::{BTreeMap, BTreeSet};

/// The default size from so many nodes on.
pub(super) const REPLICATED_SIZE: u32 = 3;

type Databases = BTreeMap<Name, AppDatabase>;

/// Makes the list agree with the section `databases`. Those from commands stay. It needs the whole view.
pub fn follow_spec(
    app: App<'_>,
    databases: &mut Databases,
    section: &BTreeMap<Name, Database>,
) -> Result<(), DatabaseError> {
    databases.retain(|name, known| known.origin == DatabaseOrigin::Command || section.contains_key(name));
    for (name, declared) in section {
        declare(app, databases, name, declared, DatabaseOrigin::Spec)?;
    }
    for (name, known) in databases.clone().into_iter().filter(|(name, _)| !section.contains_key(name)) {
        // The flag's version was for the day of the command, and the size may grow now.
        declare(app, databases, &name, &Database { version: None, ..known.declared }, known.origin)?;
    }
    Ok(())
}

/// Gives a new copy or preview the databases that commands have added to its app.
pub fn inherit(app: App<'_>, databases: &mut Databases) -> Result<(), DatabaseError> {
    let of_copy = || app.wanted.copy().and_then(|_| Name::new(app.prefix().app()).ok());
    let original = app.wanted.preview_of.clone().or_else(of_copy).and_then(|name| App::of(app.view, &name));
    let Some(original) = original.filter(|_| app.state.current.is_none()) else { return Ok(()) };
    for (name, known) in &original.current().settings.databases {
        if known.origin == DatabaseOrigin::Command && !databases.contains_key(name) {
            let own_version = record(app, &full_name(app, name)?).and_then(|record| record.version);
            let version = own_version.or_else(|| record(original, &known.name)?.version);
            declare(app, databases, name, &Database { version, ..known.declared.clone() }, known.origin)?;
        }
    }
    Ok(())
}

/// Applies the change of a command.
pub fn change(
    app: App<'_>,
    databases: &mut Databases,
    name: &Name,
    change: &DatabaseChange,
) -> Result<(), DatabaseError> {
    let not_found = || DatabaseError::NotFound(name.clone());
    let is_in_spec = databases.get(name).is_some_and(|known| known.origin == DatabaseOrigin::Spec);
    match change {
        DatabaseChange::Declare(_) | DatabaseChange::Remove if is_in_spec => {
            return Err(DatabaseError::InSpec(name.clone()));
        }
        DatabaseChange::Declare(declared) => declare(app, databases, name, declared, DatabaseOrigin::Command)?,
        DatabaseChange::Require(engine) => {
            let of_engine = databases.values_mut().filter(|known| known.engine() == *engine);
            match of_engine.max_by_key(|known| known.variable.is_some()) {
                // It must stay even if this release takes it out of the spec.
                Some(known) => known.origin = DatabaseOrigin::Command,
                None => declare(app, databases, name, &Database::of(*engine), DatabaseOrigin::Command)?,
            }
        }
        DatabaseChange::Remove => _ = databases.remove(name).ok_or_else(not_found)?,
        DatabaseChange::Rotate => {
            let known = databases.get_mut(name).ok_or_else(not_found)?;
            let newest = record(app, &known.name).map_or(known.login, |record| record.login);
            known.login = newest + 1;
        }
        DatabaseChange::Install(further) => {
            let known = databases.get_mut(name).ok_or_else(not_found)?;
            further.map(|version| known.engine().check_version(version)).transpose()?;
            known.versions.extend(further);
            known.runtime = None;
        }
    }
    Ok(())
}

/// The nodes that may run an instance of a database now.
pub(super) fn usable_nodes(app: App<'_>, declared: &Database) -> u32 {
    let view = app.view;
    let placement = Placement { nodes: declared.nodes.clone(), ..Placement::default() };
    let is_allowed = |node: &Name| view.tags(node).is_some_and(|tags| placement.allows(node, tags));
    let usable = view.nodes.keys().filter(|node| is_allowed(node) && !view.node_goals.contains_key(*node));
    usable.count().try_into().unwrap_or(u32::MAX)
}

fn declare(
    app: App<'_>,
    databases: &mut Databases,
    name: &Name,
    declared: &Database,
    origin: DatabaseOrigin,
) -> Result<(), DatabaseError> {
    if let Some(value) = declared.unsupported_values().pop() {
        return Err(value.into());
    }
    let full = full_name(app, name)?;
    if app.view.databases.get(&full).is_some_and(|record| record.app != *app.name) {
        return Err(DatabaseError::NameTaken(full));
    }
    let record = record(app, &full);
    if let Some(record) = record.filter(|record| record.engine != declared.engine) {
        return Err(DatabaseError::OtherEngine { name: name.clone(), engine: record.engine });
    }
    let known = databases.get(name).filter(|known| known.engine() == declared.engine);
    let version = version(name, declared, record, known)?;
    if declared.needs_postgis() && version != POSTGIS_VERSION {
        return Err(DatabaseError::NoPostgis { name: name.clone(), has: version });
    }
    // The files of any other runtime may be gone from the nodes.
    let running = app.current().settings.databases.get(name).and_then(|running| running.runtime);
    let installed = known.filter(|known| known.versions.contains(&version) && known.runtime.or(running) == running);
    let lacks_postgis = declared.needs_postgis() && known.is_none_or(|known| !known.declared.needs_postgis());
    let runtime = if lacks_postgis { None } else { installed.and_then(|known| known.runtime) };
    let database = AppDatabase {
        declared: declared.clone(),
        origin,
        size: size(app, name, declared)?,
        variable: variable(databases, name, declared),
        login: known.map(|known| known.login).or(record.map(|record| record.login)).unwrap_or(1),
        port: record.map(|record| record.port),
        versions: installed.map_or_else(|| BTreeSet::from([version]), |known| known.versions.clone()),
        runtime,
        recipe: installed.and_then(|known| known.recipe),
        name: full,
    };
    databases.insert(name.clone(), database);
    Ok(())
}

fn version(
    name: &Name,
    declared: &Database,
    record: Option<&DatabaseRecord>,
    known: Option<&AppDatabase>,
) -> Result<u32, DatabaseError> {
    let name = name.clone();
    match (record.and_then(|record| record.version), declared.version) {
        (Some(has), Some(wanted)) if wanted > has => Err(DatabaseError::NewerVersion { name, has, wanted }),
        (Some(has), Some(wanted)) if wanted < has => Err(DatabaseError::OlderVersion { name, has, wanted }),
        (Some(version), _) | (None, Some(version)) => Ok(version),
        (None, None) => {
            let earlier = known.and_then(|known| known.versions.first().copied());
            Ok(earlier.unwrap_or(declared.engine.newest_version()))
        }
    }
}

/// Without a `size`, a database grows with its cluster, and does not shrink while a node is away.
fn size(app: App<'_>, name: &Name, declared: &Database) -> Result<u32, DatabaseError> {
    if app.wanted.copy().is_some() {
        return Ok(1);
    }
    let nodes = usable_nodes(app, declared);
    let running = app.current().settings.databases.get(name).map_or(0, |running| running.size);
    let fitting = if nodes >= REPLICATED_SIZE { REPLICATED_SIZE } else { 1 };
    let size = declared.size.unwrap_or(fitting.max(running));
    if size > running.max(nodes) {
        return Err(DatabaseError::TooFewNodes { name: name.clone(), size, nodes });
    }
    Ok(size)
}

/// A variable stays with its database, and never passes to one that the app has already.
fn variable(databases: &Databases, name: &Name, declared: &Database) -> Option<String> {
    if let Some(known) = databases.get(name) {
        return known.variable.clone();
    }
    let variable = declared.engine.variable();
    let is_taken = databases.values().any(|other| other.variable.as_deref() == Some(variable));
    (!is_taken).then(|| variable.to_owned())
}

fn full_name(app: App<'_>, name: &Name) -> Result<Name, DatabaseError> {
    let full = app.prefix().local(name.as_str());
    let fits = |name: &Name| archive_group(name).as_str().len() <= GROUP_NAME_LENGTH_MAX;
    Name::new(&full).ok().filter(fits).ok_or(DatabaseError::LongName(full))
}

fn record<'a>(app: App<'a>, full_name: &Name) -> Option<&'a DatabaseRecord> {
    app.view.databases.get(full_name).map(|record| &*record.value)
}

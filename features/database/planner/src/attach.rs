//! Puts the databases of a release's settings into its objects, and takes them out again.

use super::error::DatabaseError;
use super::objects;
use regrow_model::app::{App, Release, Variables};
use regrow_model::database::AppDatabase;
use regrow_model::spec::{Database, EnvironmentValue, Group, LinkVariable};
use regrow_model::{Definition, Kind, Name, Ref};
use std::borrow::Cow;
use std::collections::BTreeMap;

type Databases = BTreeMap<Name, AppDatabase>;

/// Adds the objects of each database, and gives its URL to the other objects. A variable that they have comes first.
pub fn attach(app: App<'_>, release: &mut Release) -> Result<(), DatabaseError> {
    let databases = release.settings.databases.clone();
    let defaults: Variables =
        databases.iter().filter_map(|(name, database)| default_variable(name, database)).collect();
    for released in release.objects.values_mut().chain(release.commands.values_mut()) {
        give_defaults(&mut released.definition, &defaults);
        for text in texts(&mut released.definition) {
            *text = with_urls(text, &databases)?;
        }
        if let Definition::Group { spec, .. } = &mut released.definition {
            wait_for(spec, &databases);
        }
    }
    for (object, released) in databases.values().flat_map(|database| objects::of(app, database)) {
        if release.get(&object).is_some() {
            return Err(DatabaseError::NameTaken(object.name));
        }
        release.objects.insert(object, released);
    }
    Ok(())
}

/// Refuses a new database that nothing in its release would use, because the app has a value for its variable.
pub fn check_used(release: &Release, known: &Databases) -> Result<(), DatabaseError> {
    let own = release.all().filter(|(object, _)| !objects::is_part(release, object));
    let mut definitions = Vec::from_iter(own.map(|(_, released)| released.definition.clone()));
    let values = Vec::from_iter(definitions.iter_mut().flat_map(texts));
    for (_, database) in release.settings.databases.iter().filter(|(name, _)| !known.contains_key(*name)) {
        let Some(variable) = &database.variable else { continue };
        let is_used = values.iter().any(|text| text.contains(&database.url()));
        if !is_used && release.own_groups().any(|(_, group)| group.environment.contains_key(variable)) {
            return Err(DatabaseError::Hidden { variable: variable.clone(), engine: database.engine() });
        }
    }
    Ok(())
}

/// A release as it was before [`attach`]. Its settings stay.
pub fn detach(release: &Release) -> Cow<'_, Release> {
    let databases = &release.settings.databases;
    if databases.is_empty() {
        return Cow::Borrowed(release);
    }
    let mut detached = release.clone();
    detached.objects.retain(|object, _| !objects::is_part(release, object));
    for released in detached.objects.values_mut().chain(detached.commands.values_mut()) {
        for (name, database) in databases {
            take_out(&mut released.definition, name, database);
        }
    }
    Cow::Owned(detached)
}

fn reference(name: &Name) -> String {
    format!("${{database.{name}}}")
}

fn default_variable(name: &Name, database: &AppDatabase) -> Option<(String, EnvironmentValue)> {
    Some((database.variable.clone()?, EnvironmentValue::Text(reference(name))))
}

fn give_defaults(definition: &mut Definition, defaults: &Variables) {
    match definition {
        // A rotation must not restart a database that the spec runs by itself.
        Definition::Group { spec, .. } if spec.app_sandbox.as_ref().is_some_and(|sandbox| sandbox.is_database) => {}
        Definition::Group { spec, .. } => {
            for (name, value) in defaults {
                spec.environment.entry(name.clone()).or_insert_with(|| value.clone());
            }
        }
        Definition::Job { spec, .. } => spec.add_variables(defaults),
        Definition::Service(_)
        | Definition::Machines { .. }
        | Definition::Template { .. }
        | Definition::Schedule(_)
        | Definition::Route(_) => {}
    }
}

/// The texts of an object's variables.
fn texts(definition: &mut Definition) -> Vec<&mut String> {
    match definition {
        Definition::Group { spec, .. } => {
            let texts = spec.environment.values_mut().filter_map(|value| match value {
                EnvironmentValue::Text(text) => Some(text),
                EnvironmentValue::Secret(_) => None,
            });
            texts.collect()
        }
        Definition::Job { spec, .. } => spec.environment.values_mut().collect(),
        Definition::Service(_)
        | Definition::Machines { .. }
        | Definition::Template { .. }
        | Definition::Schedule(_)
        | Definition::Route(_) => Vec::new(),
    }
}

/// Replaces each `${database.NAME}`, and leaves all else as it is written.
fn with_urls(text: &str, databases: &Databases) -> Result<String, DatabaseError> {
    let mut parts = Vec::new();
    for part in text.split("$$") {
        let variables = part.split("${").skip(1).filter_map(|rest| rest.split_once('}'));
        let mut replaced = part.to_owned();
        for name in variables.filter_map(|(variable, _)| Database::named(variable)) {
            let database = databases.get(&name).ok_or_else(|| DatabaseError::NotFound(name.clone()))?;
            replaced = replaced.replace(&reference(&name), &database.url());
        }
        parts.push(replaced);
    }
    Ok(parts.join("$$"))
}

/// A program that starts before its database would crash, and fail its release.
fn wait_for(group: &mut Group, databases: &Databases) {
    let called = group.link_variables();
    let needed = databases.values().filter(|database| called.contains(&LinkVariable::Service(database.name.clone())));
    group.after.extend(needed.map(|database| Ref::new(Kind::Group, &database.name)));
}

fn take_out(definition: &mut Definition, name: &Name, database: &AppDatabase) {
    let url = database.url();
    let is_default = |variable: &String, text: &String| Some(variable) == database.variable.as_ref() && *text == url;
    if let Definition::Group { spec, .. } = definition {
        spec.after.retain(|first| *first != Ref::new(Kind::Group, &database.name));
        spec.environment
            .retain(|variable, value| !matches!(value, EnvironmentValue::Text(text) if is_default(variable, text)));
    }
    if let Definition::Job { spec, .. } = definition {
        spec.environment.retain(|variable, text| !is_default(variable, text));
    }
    for text in texts(definition) {
        *text = text.replace(&url, &reference(name));
    }
}

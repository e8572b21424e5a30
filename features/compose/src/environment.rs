//! `environment`, `env_file` and `labels`.

use crate::node::Node;
use crate::project::Project;
use crate::{Error, Severity, Variables, dotenv, variables};
use regrow_model::Name;
use serde_json::{Value, json};
use std::collections::BTreeSet;

const BAD_NAME: &str = "A variable is left out: names have letters, digits, `_`, `.` and `-`, begin with a letter or \
                        `_`, and are not `REGROW_NODE`. Rename it.";

pub(crate) fn variables(project: &Project<'_>, service: &Node) -> Result<Value, Error> {
    let mut all = Variables::new();
    // The variables for which a copy has only the value of its app.
    let mut inherited = BTreeSet::new();
    for node in service.list("env_file") {
        read_file(project, node, &mut all, &mut inherited)?;
        if all.extract_if(.., |name, _| !is_allowed(name)).count() > 0 {
            node.note(Severity::Lost, BAD_NAME);
        }
    }
    // The variables whose values the Compose file itself shows.
    let mut public = BTreeSet::new();
    for (name, value, node) in pairs(service, "environment") {
        inherited.remove(name);
        if let Some(copy) = &project.copy {
            copy.check_shell(project, node, value.is_none().then_some(name))?;
        }
        public.extend(value.filter(|_| !node.needs_more_than(&Variables::new())).map(|_| name));
        match value.or(project.variables.get(name).map(String::as_str)) {
            _ if !is_allowed(name) => node.lose(BAD_NAME),
            Some(value) => drop(all.insert(name.to_owned(), value.to_owned())),
            None => {
                all.remove(name);
                node.differs("This variable is not set, so it is left out. Add it to `environment` if it is needed.");
            }
        }
    }
    inherited.retain(|name| all.contains_key(name));
    if !inherited.is_empty() {
        let names = Vec::from_iter(inherited).join(", ");
        return Err(service.invalid(&format!(
            "the copy would get the app's values from `env_file`; add `--env-file FILE` with its own for {names}"
        )));
    }
    let entry = |(name, value): (&String, &String)| {
        let is_secret = project.is_app && !public.contains(name.as_str()) && !dotenv::is_common(name, value);
        Ok((
            name.clone(),
            if is_secret { secret(project, service, name, value)? } else { variables::escape(value).into() },
        ))
    };
    all.iter().map(entry).collect()
}

pub(crate) fn labels(service: &Node) -> Value {
    let mut labels = Value::Null;
    for (name, value, node) in pairs(service, "labels") {
        if name.starts_with("regrow.") {
            node.lose("Labels that begin with `regrow.` are reserved. Rename it.");
        } else {
            labels[name] = value.unwrap_or_default().into();
        }
    }
    labels
}

fn read_file(
    project: &Project<'_>,
    node: &Node,
    all: &mut Variables,
    inherited: &mut BTreeSet<String>,
) -> Result<(), Error> {
    let file = node.as_text().or(node.text("path")).ok_or_else(|| node.invalid("`path` is missing"))?;
    let is_required = node.flag("required") != Some(false);
    // Otherwise a container in production would get the developer's values.
    let named = project.input.env_files.last().filter(|_| project.is_app && file.trim_start_matches("./") == ".env");
    let file = named.map_or(file, String::as_str);
    match (project.input.read)(&project.expand_home(file)).map_err(Error::Read)? {
        None if is_required => return Err(node.invalid(&format!("there is no file {file}"))),
        None => node.differs("This optional file does not exist. If you create it, import again."),
        Some(_) if node.text("format").is_some() => node.lose(crate::note::OTHER_FILE),
        Some(text) => {
            let mut scope = project.variables.clone();
            scope.extend(project.copy.iter().flat_map(|copy| copy.own.clone()));
            let doubts = variables::read(file, &text, &scope, all)?;
            if let Some(copy) = &project.copy {
                let is_own_file = copy.owns_file(project, node, file);
                let mut known = all.clone();
                known.extend(project.variables.clone());
                let mut of_file = Variables::new();
                variables::read(file, &text, &known, &mut of_file)?;
                for name in of_file.into_keys() {
                    match copy.own.get(&name) {
                        _ if is_own_file => _ = inherited.remove(&name),
                        Some(value) => _ = all.insert(name, value.clone()),
                        None => _ = inherited.insert(name),
                    }
                }
            }
            doubts.iter().for_each(|advice| node.note(Severity::Doubtful, advice));
            node.differs("The variables are copied into the spec. Change them there, and keep passwords out of Git.");
        }
    }
    Ok(())
}

/// The names and values of a map, or of a list of `NAME=value` and `NAME`.
pub(crate) fn pairs<'a>(service: &'a Node, key: &str) -> impl Iterator<Item = (&'a str, Option<&'a str>, &'a Node)> {
    service.names(key).into_iter().map(|(text, node)| match text.split_once('=') {
        _ if !node.key.is_empty() => (text, node.as_text(), node),
        Some((name, value)) => (name, Some(value), node),
        None => (text, None, node),
    })
}

fn is_allowed(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "_.-".contains(c))
        && name != "REGROW_NODE"
}

/// Keeps the value of a variable as a secret, and returns what the spec says in its place.
fn secret(project: &Project<'_>, service: &Node, variable: &str, value: &str) -> Result<Value, Error> {
    let name = format!("{}-{}-{variable}", project.name, service.key).to_ascii_lowercase().replace('.', "_");
    let name =
        Name::shortened(&name).map_err(|error| service.invalid(&format!("{variable} needs a secret, and {error}")))?;
    match project.secrets.borrow_mut().insert(name.clone(), value.to_owned()) {
        Some(other) if other != value => {
            Err(service.invalid(&format!("two variables would become the secret `{name}`")))
        }
        Some(_) | None => Ok(json!({"secret": name})),
    }
}

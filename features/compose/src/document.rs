//! The file as a whole: variables, the project's name, and which services are imported.

use crate::copy::CopyVariables;
use crate::node::Node;
use crate::note::{self, Note, Severity};
use crate::project::{Project, is_not_in_names, slug};
use crate::{
    App, Error, Input, OVERRIDE_FILE_NAMES, Translation, Variables, app, health, merge, service, variables, write,
};
use regrow_model::limits::GROUP_NAME_LENGTH_MAX;
use serde_json::{Value, json};

/// While the spec is JSON, null and empty collections stand for defaults.
pub(crate) fn translate(input: &Input<'_>, app: Option<&App<'_>>) -> Result<Translation, Error> {
    let mut notes = Vec::new();
    let overrides = app.map_or(&[][..], |app| &app.overrides);
    let document = merge::load(input, overrides)?;
    let mut variables = variables(input, &mut notes)?;
    let name_in_compose = name(&Input { project_name: None, folder: "", ..*input }, &document, &variables).ok();
    let name = name(input, &document, &variables)?;
    variables.insert("COMPOSE_PROJECT_NAME".to_owned(), name.clone());
    let root = &Node::new(&document, String::new(), "", &variables)?;
    let services = services(input, root, &variables, app.map(|app| (name.as_str(), app)))?;
    let copy = app.filter(|app| app.sets_secrets).and_then(|app| app.copy);
    let copy = copy.map(|name| CopyVariables::read(input, name)).transpose()?;
    let project = Project {
        input,
        name,
        services,
        variables,
        root,
        is_app: app.is_some(),
        build_variables: Default::default(),
        copy,
        secrets: Default::default(),
    };

    let mut spec = json!({if project.is_app { "app" } else { "cluster" }: project.name, "services": {}, "groups": {}});
    let mut bytes = 0;
    for (name, service) in &project.services {
        let mut group = service::translate(&project, name, service)?;
        // Each service has a copy of its `env_file`.
        bytes += group.to_string().len();
        if bytes > variables::EXPANDED_BYTES_MAX {
            return Err(service.invalid(variables::TOO_LARGE));
        }
        if group["once"].is_null()
            && let Some(check) = health::translate(&project, service, &mut group)
        {
            group["service"] = json!(name);
            spec["services"][name] = json!({"checks": [check]});
        }
        if let Some(node) = input.node {
            group["placement"]["nodes"] = json!([node]);
        }
        spec["groups"][name] = group;
    }
    app.map(|settings| app::complete(&project, settings, &mut spec)).transpose()?;
    if app.is_some_and(|app| app.copy.is_none()) {
        app::note_empty_volumes(&project, name_in_compose.as_deref());
    }

    ["name", "version"].into_iter().filter_map(|key| root.get(key)).for_each(Node::skip);
    for section in ["volumes", "networks", "secrets", "configs"].into_iter().filter_map(|key| root.get(key)) {
        for unused in section.entries().iter().filter(|node| node.is_unread()) {
            unused.skip();
            unused.differs("No imported service uses this, so it is left out.");
        }
    }
    for file in OVERRIDE_FILE_NAMES.into_iter().filter(|_| overrides.is_empty() && !project.is_app) {
        if (input.read)(file) != Ok(None) {
            note::add(&mut notes, Severity::Lost, file, note::OTHER_FILE);
        }
    }
    for name in ["COMPOSE_FILE", "COMPOSE_ENV_FILES"].into_iter().filter(|name| project.variables.contains_key(*name)) {
        note::add(&mut notes, Severity::Lost, name, note::OTHER_FILE);
    }
    root.collect(&mut notes);
    notes.sort_by_key(|note| note.severity);
    if project.is_app {
        // Nobody reads the spec before it runs, and an empty password would replace the right one.
        if let Some(note) = notes.iter().find(|note| note.severity == Severity::Doubtful) {
            return Err(Error::invalid(note.places.join(", "), &note.advice));
        }
        notes.retain(|note| note.severity == Severity::Lost);
    }
    let command = if project.is_app { "deploy" } else { "import compose" };
    let groups = spec["groups"].as_object().into_iter().flat_map(|groups| groups.values());
    Ok(Translation {
        has_data: groups.flat_map(crate::volumes::of_group).any(|volume| volume.is_data()),
        spec: write::spec(&spec, &notes, command),
        notes,
        secrets: project.secrets.take(),
        build_variables: project.build_variables.take(),
        external: app::external_names(&project, &spec),
    })
}

fn variables(input: &Input<'_>, notes: &mut Vec<Note>) -> Result<Variables, Error> {
    let mut all = Variables::new();
    let default = input.env_files.is_empty().then_some(".env");
    for file in input.env_files.iter().map(String::as_str).chain(default) {
        let text = (input.read)(file).map_err(Error::Read)?.or(default.map(|_| String::new()));
        let text = text.ok_or_else(|| Error::invalid(file, "there is no such file"))?;
        for advice in variables::read(file, &text, input.environment, &mut all)? {
            note::add(notes, Severity::Doubtful, file, &advice);
        }
    }
    all.extend(input.environment.clone());
    Ok(all)
}

/// Source: compose-go, `NormalizeProjectName`.
fn name(input: &Input<'_>, document: &Value, variables: &Variables) -> Result<String, Error> {
    let written = Node::new(&document["name"], "name".to_owned(), "name", variables)?;
    let variable = variables.get("COMPOSE_PROJECT_NAME").map(String::as_str);
    let names = [input.project_name, variable, written.as_text(), input.folder.rsplit('/').next()];
    let name = names.into_iter().flatten().find(|name| !name.is_empty()).unwrap_or_default();
    let name = slug(&name.replace(is_not_in_names, ""));
    if name.is_empty() {
        Err(written.invalid("the project's name needs Latin letters or digits; give one with --project-name"))
    } else {
        Ok(name)
    }
}

/// `app`: its name, with which those of the groups begin.
fn services<'a>(
    input: &Input<'_>,
    root: &'a Node,
    variables: &Variables,
    app: Option<(&str, &App<'_>)>,
) -> Result<Vec<(String, &'a Node)>, Error> {
    let prefix = app.map(|(name, _)| format!("{name}-")).unwrap_or_default();
    let active: Vec<&str> = match variables.get("COMPOSE_PROFILES") {
        Some(list) if input.profiles.is_empty() => list.split(',').map(str::trim).collect(),
        _ => input.profiles.iter().map(String::as_str).collect(),
    };
    let mut services: Vec<(String, &Node)> = Vec::new();
    for (key, service) in root.names("services") {
        let profiles = service.names("profiles");
        let name: String = prefix.chars().chain(slug(key).chars()).take(GROUP_NAME_LENGTH_MAX).collect();
        let stays = active.is_empty() && app.is_some_and(|(_, app)| app.current_groups.contains(&name));
        if !profiles.is_empty()
            && !stays
            && !active.contains(&"*")
            && !profiles.iter().any(|(name, _)| active.contains(name))
        {
            let why = "This is left out because its profiles are not active.";
            service.skip();
            match app {
                Some(_) => service.lose(&format!("{why} To run it, add `--profile NAME`, or set `COMPOSE_PROFILES`.")),
                None => service.differs(&format!("{why} Add `--profile NAME` to import it.")),
            }
        } else if service.text("image").is_none() && service.get("build").is_none() {
            service.lose("There is no `image` or `build`.");
        } else if services.iter().any(|(other, _)| *other == name) {
            return Err(service.invalid(&format!("another service also becomes the group `{name}`; rename one")));
        } else {
            if name != key {
                service.differs(&format!("This is not a valid group name, so the group is called `{name}`."));
            }
            services.push((name, service));
        }
    }
    if services.is_empty() {
        let why = "no active service has `image` or `build`\n  \
                   choose a profile with COMPOSE_PROFILES; for `include`, import the output of `docker compose config`";
        return Err(Error::invalid("services", why));
    }
    Ok(services)
}

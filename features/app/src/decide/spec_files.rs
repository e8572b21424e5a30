//! The spec of a commit.

use super::error::SourceError;
use super::files::follow;
use super::{ReadText, SpecCache, copy};
use regrow_app_planner::ReleaseInputs;
use regrow_control::apply::{self, ResolveErrors, SizeLimit};
use regrow_model::app::{Prefix, SandboxChoice, Source, Tree, TreeEntry, WantedApp};
use regrow_model::spec::Spec;
use regrow_model::{Kind, Name, Ref};
use regrow_plan::Resolved;
use regrow_spec::names::{Naming, Resolver};
use regrow_spec::{Diagnostic, SourceFile};
use std::collections::BTreeMap;

/// Reads the spec, and takes its files out of the tree: a change of the spec alone needs no new folder.
pub(super) fn take(
    inputs: &mut ReleaseInputs,
    cache: &SpecCache,
    tree: &mut Tree,
    read: ReadText<'_>,
) -> Result<Resolved, SourceError> {
    let source = |name: String| {
        Ok(SourceFile { text: text(tree, &name, read)?.replace("\r\n", "\n").replace('\r', "\n"), name })
    };
    let specs: Vec<SourceFile> =
        names(&inputs.wanted, tree)?.into_iter().map(source).collect::<Result<_, SourceError>>()?;
    let parsed = cache.parse(&specs, inputs.wanted.stage()).map_err(|errors| {
        let has_package = specs.iter().any(|file| file.name == "package.json");
        if has_package { SourceError::PackageJson } else { described(errors.into(), specs.len()) }
    })?;
    let mut spec = parsed.spec.clone();
    if spec.sandbox.is_some() {
        // The spec decides from now on, also by dropping the key.
        inputs.settings.sandbox = SandboxChoice::default();
    }
    inputs.settings.uses_socket_io = regrow_detect::uses_socket_io(|name| text(tree, name, read).ok());
    // A copy that has dropped the app's routes must not get a plain one instead.
    let has_original_routes = parsed.original.as_ref().is_some_and(|original| !original.routes.is_empty());
    inputs.settings.has_had_route |= has_original_routes && inputs.default_domain.is_some();
    let ReleaseInputs { cluster, wanted, settings, .. } = &*inputs;
    check_sections(cluster.as_ref(), wanted.source, &spec)?;
    for (_, group) in spec.groups.iter_mut().filter(|(name, _)| parsed.may_surge.contains(*name)) {
        group.update.max_surge = 1;
    }
    if let Some(original) = &parsed.original {
        copy::make(wanted, inputs.default_domain.as_ref(), original, &parsed.named_keys, &mut spec, tree)?;
    }
    spec.routes.values_mut().for_each(|route| settings.complete_route(route));
    let resolver = Resolver::new(&spec, naming(inputs))?;
    resolver.rename(&mut spec)?;
    check_variable_names(inputs)?;
    add_variables(wanted, &mut spec);
    resolver.link(&mut spec)?;
    let mut sources = BTreeMap::new();
    for (name, template) in &spec.templates {
        for source in template.source.iter().chain(template.files.iter().map(|file| &file.source)) {
            let text = text(tree, source, read).map_err(|why| why.of(&Ref::new(Kind::Template, name)))?;
            resolver.check_template(&text)?;
            sources.insert(source.clone(), text);
        }
    }
    specs.iter().for_each(|file| _ = tree.entries.remove(&file.name));
    apply::with_sources("/", spec, &sources, SizeLimit::FULL).map_err(|errors| described(errors, 1))
}

pub(crate) fn naming(ReleaseInputs { app, wanted, settings, .. }: &ReleaseInputs) -> Naming<'_> {
    Naming { prefix: Prefix::new(app, wanted.copy()), stage: wanted.stage(), settings }
}

pub(super) fn text(tree: &Tree, name: &str, read: ReadText<'_>) -> Result<String, SourceError> {
    let path = follow(tree, name).ok_or_else(|| SourceError::Outside(name.to_owned()))?;
    match tree.entries.get(&path) {
        Some(TreeEntry::Encrypted { .. }) => Err(SourceError::EncryptedSpec(name.to_owned())),
        Some(TreeEntry::File { content, .. }) => {
            read(&path, *content).map_err(|why| SourceError::Unreadable { file: name.to_owned(), error: why })
        }
        Some(TreeEntry::Link(_)) | None => Err(SourceError::NoFile(name.to_owned())),
    }
}

fn names(app: &WantedApp, tree: &Tree) -> Result<Vec<String>, SourceError> {
    let (folder, file) = app.spec_location();
    let plain =
        tree.entries.iter().filter(|(_, entry)| !matches!(entry, TreeEntry::Encrypted { .. })).map(|(path, _)| path);
    let found: Vec<String> =
        plain.filter(|path| !path.contains('/') && regrow_model::spec::is_spec_file(path)).cloned().collect();
    match file {
        // The build has saved the spec under this name.
        _ if app.builds_commits() => Ok(vec!["regrow.yaml".to_owned()]),
        Some(file) => Ok(vec![file.to_owned()]),
        None if found.is_empty() => Err(SourceError::NoSpec(folder)),
        None => Ok(found),
    }
}

/// These names come from a request and not from the spec. A node uses the name of a variable as that of its file.
fn check_variable_names(inputs: &ReleaseInputs) -> Result<(), SourceError> {
    let sets = inputs.settings.variables.iter().chain([inputs.wanted.environment()]);
    match sets.flat_map(BTreeMap::keys).find(|name| !regrow_spec::is_free_variable(name)) {
        Some(name) => Err(SourceError::BadVariable(name.clone())),
        None => Ok(()),
    }
}

/// Those of the spec come first.
fn add_variables(app: &WantedApp, spec: &mut Spec) {
    for (name, value) in app.environment() {
        for group in spec.groups.values_mut() {
            group.environment.entry(name.clone()).or_insert_with(|| value.clone());
        }
    }
    spec.jobs.values_mut().for_each(|job| job.add_variables(app.environment()));
}

/// The settings of the whole cluster stay out of git, so that no commit can disable logins, alerts or its own rollback.
fn check_sections(cluster: Option<&Name>, source: Source, spec: &Spec) -> Result<(), SourceError> {
    const DEPLOYED: [&str; 19] = [
        "app",
        "external",
        "inherited_files",
        "sandbox",
        "firewall",
        "build",
        "builder",
        "packages",
        "databases",
        "services",
        "groups",
        "machine_groups",
        "routes",
        "templates",
        "jobs",
        "schedules",
        "builds",
        "tools",
        "replica",
    ];
    let named = &spec.cluster;
    // An app that names no cluster has its own name there.
    if let Some(cluster) = cluster.filter(|cluster| named != *cluster && Some(named) != spec.app.as_ref()) {
        return Err(SourceError::OtherCluster { named: named.clone(), cluster: cluster.clone() });
    }
    let sections = serde_json::json!(spec);
    let empty = serde_json::json!(Spec::empty(named));
    let mut sections = sections.as_object().into_iter().flatten();
    match sections.find(|(key, value)| !DEPLOYED.contains(&key.as_str()) && empty.get(key) != Some(value)) {
        Some((key, _)) => {
            let origin = if source.is_git() { "git" } else { "an app" };
            Err(SourceError::ClusterSection { key: key.clone(), origin })
        }
        None => Ok(()),
    }
}

/// Without the lines of the spec: the reason goes to the forge and to chat.
fn described(errors: ResolveErrors, files: usize) -> SourceError {
    let line = |Diagnostic { file, line, column, message, help, .. }: Diagnostic| {
        format!("{file}:{line}:{column}: {message}{}", help.map(|help| format!("; {help}")).unwrap_or_default())
    };
    let mut lines: Vec<String> = errors.spec.into_iter().map(line).chain(errors.sources).collect();
    if files > 1 {
        lines.insert(
            lines.len().min(1),
            format!("({files} files were read as one spec; `path` can name a single file)"),
        );
    }
    SourceError::Spec(lines)
}

#[cfg(test)]
mod tests {
    use crate::decide::rollout_tests::{Shop, files};

    #[test]
    fn a_larger_site_gets_an_additional_instance_only_where_it_fits() {
        for (keys, max_surge, max_unavailable) in [
            ("domain: a.test, size: 3", 1, 1),
            ("domain: a.test, size: 3, update: {health_within: 1m}", 1, 1),
            ("domain: a.test, size: 1", 1, 0),
            ("domain: a.test, size: 2", 0, 1),
            ("check: /up, size: 3", 0, 1),
            ("domain: a.test, size: 3, update: {max_surge: 0}", 0, 1),
            ("domain: a.test, size: 3, update: {max_unavailable: 2}", 0, 2),
            ("domain: a.test, size: 3, data: ['db/${SLOT}']", 0, 1),
            ("domain: a.test, size: 3, port: 8000-8002", 0, 1),
            ("domain: a.test, size: 3, placement: {spread: node}", 0, 1),
            ("domain: a.test, size: 3, needs: {memory_mib: 512}", 0, 1),
        ] {
            let spec = format!("app: shop, groups: {{web: {{command: [a], {keys}}}}}");
            let build = Shop::new("").build(&files(&spec, &[])).expect(&spec);
            let update = &build.resolved.spec.groups.values().next().expect("a group").update;
            assert_eq!((update.max_surge, update.max_unavailable), (max_surge, max_unavailable), "{spec}");
        }
    }
}

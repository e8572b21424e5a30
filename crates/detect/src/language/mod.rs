//! The languages, and the order in which they are asked.

mod go;
mod java;
mod node;
mod php;
pub(crate) mod python;
mod ruby;
mod rust;
mod static_site;

pub use node::is_workspace_member;

use crate::commands::Usage;
use crate::{BuildPlan, Commands, Declared, DetectError, Package, Source, Start};
use regrow_model::spec::PackageSpec;
use regrow_text::shell::word;

/// `None`: the app has no file of the language.
type Detected = Result<Option<Start>, DetectError>;

/// Finds the command that starts an app.
pub fn start(source: &Source<'_>) -> Result<Start, DetectError> {
    source.checked(first_start(source))
}

/// Plans the build of an app with these commands. An app can have several languages.
pub fn plan(source: &Source<'_>, commands: &Commands) -> Result<BuildPlan, DetectError> {
    let usage = Usage::of(source, commands);
    let mut plan = BuildPlan { ships_dependencies: !usage.is_static, ..BuildPlan::default() };
    // Node comes first, because the others embed or collect the assets that it builds.
    let languages = [node::plan, python::plan, ruby::plan, php::plan, go::plan, java::plan, rust::plan];
    let languages = if source.member.is_empty() { &languages[..] } else { &languages[..1] };
    source.checked(languages.iter().try_for_each(|add_to| add_to(source, &usage, &mut plan)))?;
    static_site::plan(&usage, &mut plan);
    if usage.has_own_build {
        plan.build.run(Vec::from_iter(commands.build.iter().map(|text| word(text))).join(" "));
    }
    commands.packages.iter().for_each(|package| add_named(package, &mut plan));
    Ok(plan)
}

/// Whether a folder with a file or a folder of this name can be one that [`start`] knows.
pub fn may_be_of_app(name: &str) -> bool {
    const NAMES: &str = "package.json server.js server.mjs requirements.txt pyproject.toml Pipfile Gemfile composer.json go.mod go.work \
        Cargo.toml pom.xml Staticfile index.html public public_html dist build site _site src web webroot www";
    NAMES.split(' ').any(|known| known == name)
        || [".py", ".rb", ".php", ".gradle", ".kts"].iter().any(|ending| name.ends_with(ending))
}

fn first_start(source: &Source<'_>) -> Result<Start, DetectError> {
    if !source.member.is_empty() {
        return node::start(source)?.ok_or(DetectError::Unknown);
    }
    // Apps of all other languages can have a package.json for their assets, and a Node app can have a script in Python.
    let languages = [
        php::start,
        ruby::start,
        python::start,
        go::start,
        java::start,
        rust::start,
        node::start,
        python::start_script,
        ruby::start_script,
    ];
    let mut first_error = None;
    for start_of in languages {
        match start_of(source) {
            Ok(Some(start)) => return Ok(start),
            Ok(None) => {}
            Err(error) => _ = first_error.get_or_insert(error),
        }
    }
    // A server's source code must never be published as a site.
    match first_error {
        Some(error) => Err(error),
        None => static_site::start(source).ok_or(DetectError::Unknown),
    }
}

/// A version in `packages` comes before that of any other file.
fn add_named(PackageSpec { name, version }: &PackageSpec, plan: &mut BuildPlan) {
    let Some(version) = version else { return plan.add_to_runtime(Package::any(name)) };
    for packages in [&mut plan.runtime, &mut plan.install.tools, &mut plan.build.tools] {
        packages.retain(|package| package.name != *name);
    }
    plan.add_to_runtime(Package {
        declared: Declared::in_file("regrow.yaml", Some(version)),
        ..Package::series(name, version)
    });
}

/// The one of several programs that is the web server, by its name.
fn server_among<T: AsRef<str>>(programs: &[T]) -> Option<&T> {
    if let [only] = programs {
        return Some(only);
    }
    let named = |name: &str| programs.iter().find(|program| crate::source::file_name(program.as_ref()) == name);
    ["", "web", "server", "app", "api"].into_iter().find_map(named)
}

//! Where an app is built.

use super::app_folder::AppFolder;
use super::diff::plain_lines;
use crate::decide::default_spec::Settings;
use crate::wire::AppDetails;
use crate::wire::builds::InstallScope;
use crate::wire::builds::{BuildEvent, BuilderFacts, NODE_ROUTES};
use regrow_client::confirm::{can_ask, confirm};
use regrow_client::connection::Client;
use regrow_client::exit::{Failure, plain, say};
use regrow_model::Name;
use regrow_model::spec::{BuildPlace, Provider};
use std::collections::BTreeMap;

/// Variables that name a source of dependencies, each with the manifests that it is for.
const SOURCE_VARIABLES: [(&str, &[&str]); 5] = [
    ("PIP_INDEX_URL", PYTHON),
    ("PIP_EXTRA_INDEX_URL", PYTHON),
    ("PIP_FIND_LINKS", PYTHON),
    ("NPM_CONFIG_REGISTRY", &["package.json"]),
    ("npm_config_registry", &["package.json"]),
];
const PYTHON: &[&str] = &["requirements.txt", "pyproject.toml"];

/// The place that a flag or the spec names.
pub(super) fn asked(folder: &AppFolder<'_>) -> Option<BuildPlace> {
    folder.flags.build.or_else(|| folder.written_spec()?.builder.place)
}

/// Lets the nodes build the folder's processes, if that is their place. `of_file`: the variables of `--env-file`.
pub(super) fn choose(
    folder: &mut AppFolder<'_>,
    running: &AppDetails,
    of_file: Option<&BTreeMap<String, String>>,
) -> Result<(), Failure> {
    if of_processes(folder, &running.settings, running.build.is_some())? == BuildPlace::Local {
        return Ok(());
    }
    let groups = || folder.written_spec().into_iter().flat_map(|spec| spec.groups.values());
    let is_of_app = |name: &str| {
        running.variables.contains(name)
            || groups().any(|group| group.environment.contains_key(name))
            || of_file.is_some_and(|file| file.contains_key(name))
    };
    let may_move = asked(folder).is_none() && running.build.is_none() && !folder.needs_server_build();
    if folder.has_containers() || !needs_this_machine(folder, may_move, is_of_app) {
        folder.build_on_server(&running.settings);
    }
    Ok(())
}

/// The place for its processes. `was_on_server`: the nodes have built its current release.
pub(super) fn of_processes(
    folder: &AppFolder<'_>,
    current: &Settings,
    was_on_server: bool,
) -> Result<BuildPlace, Failure> {
    let flags = folder.flags;
    let is_default =
        !current.builds_locally || was_on_server || folder.written_spec().is_some_and(|spec| !spec.packages.is_empty());
    match asked(folder) {
        Some(BuildPlace::Server) if flags.runtime.is_some() => {
            Err(Failure::usage("`--runtime` is for `--build local`"))
        }
        Some(place) => Ok(place),
        None if !is_default || flags.runtime.is_some() => Ok(BuildPlace::Local),
        None if folder.needs_server_build() => Ok(BuildPlace::Server),
        None if flags.no_install || current.rootless_user.is_some() => Ok(BuildPlace::Local),
        None if let Some(name) = without_sandbox(folder, current) => {
            say(format!(
                "{name} has no sandbox, so the app is built on this machine, and uses the nodes' own interpreters."
            ));
            Ok(BuildPlace::Local)
        }
        None => Ok(BuildPlace::Server),
    }
}

/// Whether the dependencies come from a source that only this machine has. A node would take the same names from the public
/// index, where they can be anybody's. `is_of_app`: whether the app has a variable of this name itself.
fn needs_this_machine(folder: &AppFolder<'_>, may_move: bool, is_of_app: impl Fn(&str) -> bool) -> bool {
    let is_used = |(name, manifests): &(&str, &[&str])| {
        !is_of_app(name) && manifests.iter().any(|file| folder.path.join(file).exists())
    };
    for (name, _) in SOURCE_VARIABLES.into_iter().filter(is_used) {
        let Some(source) = std::env::var(name).ok().filter(|source| !source.is_empty()) else { continue };
        let is_local =
            !source.starts_with("http") || ["localhost", "127.0.0.1", "[::1]"].iter().any(|host| source.contains(host));
        // Otherwise such a folder often only speeds up pip.
        let is_needed = name != "PIP_FIND_LINKS" || std::env::var_os("PIP_NO_INDEX").is_some();
        if is_local && is_needed && may_move {
            say(format!(
                "{name} names a source on this machine, so the app is built here, and uses the nodes' own interpreters."
            ));
            return true;
        }
        say(format!(
            "warning: the build does not get this shell's {name}; if it needs that source, give the app this variable"
        ));
    }
    false
}

/// The place for its images.
pub(super) fn of_images(folder: &AppFolder<'_>, current: &Settings, builder: BuilderFacts) -> BuildPlace {
    let is_on_server = !current.builds_locally && builder.has_docker && builder.may_build_images;
    asked(folder).unwrap_or(if is_on_server { BuildPlace::Server } else { BuildPlace::Local })
}

/// Installs Docker on all nodes if `is_wanted`, or if the user agrees. Returns whether it has.
pub(super) async fn offer_docker(client: &Client, is_wanted: bool) -> Result<bool, Failure> {
    const QUESTION: &str = "The app needs Docker. Install the distribution's package on all nodes that lack it?";
    let is_agreed = is_wanted || can_ask() && confirm(QUESTION).is_ok();
    if !is_agreed {
        say("The nodes seem to have no Docker. `--install-docker` installs it.");
        return Ok(false);
    }
    say("Installing Docker.");
    let show = |lines: String| say(plain_lines(lines.trim_end()));
    let problems: BTreeMap<Name, String> =
        BuildEvent::follow(client, &format!("{NODE_ROUTES}/docker"), &InstallScope::Cluster, show).await?;
    if problems.is_empty() {
        return Ok(true);
    }
    let lines = String::from_iter(problems.iter().map(|(node, why)| format!("\n  node/{node}: {}", plain(why))));
    Err(Failure::failed(format!("cannot install Docker, so nothing was deployed{lines}")))
}

/// The first group of processes that runs outside a sandbox, or the app if it has no spec.
fn without_sandbox(folder: &AppFolder<'_>, current: &Settings) -> Option<String> {
    let Some(spec) = folder.written_spec() else {
        let is_exposed = !current.sandbox.is_on() && !folder.has_containers();
        return is_exposed.then(|| folder.app.to_string());
    };
    let is_default = spec.sandbox.unwrap_or(current.sandbox.is_on());
    let mut processes = spec.groups.iter().filter(|(_, group)| group.provider == Provider::Process);
    processes.find(|(_, group)| !group.sandbox.unwrap_or(is_default)).map(|(name, _)| format!("group/{name}"))
}

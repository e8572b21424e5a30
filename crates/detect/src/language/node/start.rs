//! The start command of a package: its script, that of its framework, or its main file.

use super::frameworks::{Output, framework};
use super::manager::Manager;
use super::manifest::Manifest;
use super::workspace;
use crate::language::Detected;
use crate::language::static_site::serving;
use crate::source::{keys, regex};
use crate::{DetectError, Source, Start};
use regrow_text::shell::word;

/// A `start` script with one of these is for development, or only serves built files.
const NOT_FOR_PRODUCTION: &str = r"(^|[ /])(vite|parcel|eleventy|webpack-dev-server|serve|http-server|live-server|(react-scripts|craco|expo|docusaurus) start|dev|develop|preview)( |$)";
const ENTRY_FILES: [&str; 9] = [
    "server.js",
    "index.js",
    "app.js",
    "main.js",
    "server.mjs",
    "index.mjs",
    "index.ts",
    "src/server.js",
    "src/index.js",
];
const BOT_LIBRARIES: [&str; 3] = ["discord.js", "telegraf", "grammy"];

pub(crate) fn start(source: &Source<'_>) -> Detected {
    if !source.has("package.json") {
        let script = source.first_of(&["server.js", "server.mjs"]);
        return Ok(script.map(|script| Start::web("Node.js", script, format!("node {script}"))));
    }
    let packages = workspace::packages(source);
    let manager = Manager::of(source, &packages[0]);
    let app = workspace::deployed(source, &packages);
    if let Some(start) = of_package(source, app, &manager) {
        let has_base = regex(r#"\bbase\s*:\s*["']/\w"#)
            .is_match(&(app.config(source, "vite.config") + &app.config(source, "astro.config")));
        let advice = has_base.then_some(
            "the site is served at /, so its pages find no scripts with that `base` in its settings: remove it",
        );
        let is_bot = BOT_LIBRARIES.iter().any(|name| app.depends_on(name)) && start.framework == "Node.js";
        return Ok(Some(Start { advice, is_web: !is_bot, ..start }.in_folder(app.folder)));
    }
    // Such a package.json has only tools, such as a formatter or a compiler of styles.
    if source.has("index.html") && keys(&app.json["dependencies"]).next().is_none() {
        return Ok(None);
    }
    match &workspace::apps(source, &packages)[..] {
        apps @ [_, _, ..] => Err(DetectError::SeveralApps(apps.join(", "))),
        _ => Err(DetectError::no_start("Node.js", "package.json has no script `start`", "node server.js")),
    }
}

fn of_package(source: &Source<'_>, app: &Manifest<'_>, manager: &Manager) -> Option<Start> {
    let manifest = app.path("package.json");
    let script = ["start:prod", "start"].into_iter().find_map(|name| Some((name, app.script(name)?)));
    let own_server = script.filter(|(_, line)| !regex(NOT_FOR_PRODUCTION).is_match(line));
    let by_script =
        |framework, name: &str| Start::web(framework, format!("the script `{name}` in {manifest}"), manager.run(name));
    match (framework(source, app), own_server) {
        // The script of the framework's template stays when its settings are changed to a static site.
        (Some((framework, Output::Files(folder))), Some((_, line)))
            if line.starts_with("next start") || line.starts_with("react-router-serve") =>
        {
            Some(serving(framework, manifest, &folder))
        }
        (Some((framework, _)), Some((name, _))) => Some(by_script(framework, name)),
        (Some((framework, Output::Files(folder))), None) => Some(serving(framework, manifest, &folder)),
        (Some((framework, Output::Server(command))), None) => Some(Start::web(framework, manifest, command)),
        (None, _) => {
            let framework = if app.depends_on("express") { "Express" } else { "Node.js" };
            if let Some((name, _)) = script {
                return Some(by_script(framework, name));
            }
            let file = entry_file(source, app)?;
            Some(Start::web(framework, app.path(file), format!("{} {}", manager.interpreter(), word(file))))
        }
    }
}

/// Beside an `index.html`, a script is for the browser unless it opens a port.
fn entry_file<'m>(source: &Source<'_>, app: &'m Manifest<'_>) -> Option<&'m str> {
    let named = ["main", "module"].into_iter().filter_map(|key| app.json[key].as_str());
    let is_built = |file: &str| app.script("build").is_some() && file.trim_start_matches("./").starts_with("dist/");
    let is_server = |file: &str| {
        !source.has(&app.path("index.html")) || regex(r"\.(listen|serve)\(").is_match(&source.code(&app.path(file)))
    };
    named.chain(ENTRY_FILES).find(|file| (source.has(&app.path(file)) || is_built(file)) && is_server(file))
}

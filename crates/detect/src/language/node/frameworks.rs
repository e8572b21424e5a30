//! How the frameworks of JavaScript build and start. Sources: the page on deployment of each.

use super::manager::Manager;
use super::manifest::Manifest;
use crate::Source;
use crate::source::{capture, regex};
use regrow_text::shell::word;

pub(super) const SVELTE_AUTO_ADAPTER: &str = "@sveltejs/adapter-auto";

/// Each dependency with the name of its framework, and the folder of the site that it builds.
const GENERATORS: [(&str, &str, &str); 8] = [
    ("react-scripts", "Create React App", "build"),
    ("@vue/cli-service", "Vue CLI", "dist"),
    ("@docusaurus/core", "Docusaurus", "build"),
    ("gatsby", "Gatsby", "public"),
    ("@11ty/eleventy", "Eleventy", "_site"),
    ("expo", "Expo", "dist"),
    ("parcel", "Parcel", "dist"),
    ("webpack-dev-server", "webpack", "dist"),
];
const NITRO_SERVER: &str = "node .output/server/index.mjs";

/// The result of a framework's build.
pub(super) enum Output {
    /// With the command that starts it.
    Server(String),
    /// With their folder.
    Files(String),
}

pub(super) fn is_app(source: &Source<'_>, package: &Manifest<'_>) -> bool {
    package.script("start").is_some() || framework(source, package).is_some()
}

/// Each is a single command.
pub(super) fn build_commands(source: &Source<'_>, package: &Manifest<'_>, manager: &Manager) -> Vec<String> {
    let mut commands = Vec::new();
    if package.depends_on(SVELTE_AUTO_ADAPTER) && !package.depends_on("@sveltejs/adapter-node") {
        let store = if manager.program == "pnpm" { r#" --store-dir "$XDG_CACHE_HOME/pnpm""# } else { "" };
        commands.push(format!("env NODE_ENV=development {} add -D @sveltejs/adapter-node@5{store}", manager.program));
    }
    match ["heroku-postbuild", "build"].into_iter().find(|name| package.script(name).is_some()) {
        Some(script) => commands.push(manager.run(script)),
        None if !package.config(source, "next.config").is_empty() => commands.push("next build".to_owned()),
        None => {}
    }
    commands
}

pub(super) fn framework(source: &Source<'_>, app: &Manifest<'_>) -> Option<(&'static str, Output)> {
    let server = |command: &str| Output::Server(command.to_owned());
    let files = |folder: &str| Output::Files(folder.to_owned());
    let setting =
        |file: &str, key: &str| capture(&format!(r#"\b{key}\s*:\s*["']([^"']+)["']"#), &app.config(source, file));
    let out_dir = |file: &str| setting(file, "outDir").unwrap_or_else(|| "dist".to_owned());
    let has_pages = || {
        ["app/", "pages/", "src/"].iter().any(|folder| source.paths().any(|path| path.starts_with(&app.path(folder))))
    };
    if app.depends_on("next") && has_pages() {
        let is_export = setting("next.config", "output").is_some_and(|output| output == "export");
        let folder = setting("next.config", "distDir").unwrap_or_else(|| "out".to_owned());
        return Some(("Next.js", if is_export { files(&folder) } else { server("next start") }));
    }
    let build = app.script("build")?;
    if app.depends_on("nuxt") {
        Some((
            "Nuxt",
            if regex("nux[ti] generate").is_match(build) { files(".output/public") } else { server(NITRO_SERVER) },
        ))
    } else if app.depends_on("@sveltejs/kit") {
        let is_static =
            ["svelte.config", "vite.config"].iter().any(|file| app.config(source, file).contains("adapter-static"));
        Some(("SvelteKit", if is_static { files("build") } else { server("node build") }))
    } else if app.depends_on("astro") {
        let has_server = app.config(source, "astro.config").contains("@astrojs/node");
        Some(("Astro", if has_server { server("node dist/server/entry.mjs") } else { files(&out_dir("astro.config")) }))
    } else if app.depends_on("@react-router/dev") {
        let is_static = regex(r"\bssr\s*:\s*false").is_match(&app.config(source, "react-router.config"));
        Some((
            "React Router",
            if is_static { files("build/client") } else { server("react-router-serve build/server/index.js") },
        ))
    } else if app.depends_on("@tanstack/react-start") {
        let has_nitro = app.config(source, "vite.config").contains("nitro");
        Some((
            "TanStack Start",
            server(if has_nitro { NITRO_SERVER } else { "srvx --prod -s ../client dist/server/server.js" }),
        ))
    } else if source.has(&app.path("angular.json")) {
        Some(("Angular", of_angular(source, app)?))
    } else if build.contains("vite") && source.has(&app.path("index.html")) {
        if app.depends_on("express") && source.has(&app.path("server.js")) {
            return Some(("Vite", server("node server.js")));
        }
        Some(("Vite", files(&out_dir("vite.config"))))
    } else {
        GENERATORS
            .iter()
            .find(|(dependency, ..)| app.depends_on(dependency))
            .map(|(_, name, folder)| (*name, files(folder)))
    }
}

fn of_angular(source: &Source<'_>, app: &Manifest<'_>) -> Option<Output> {
    let settings = source.json(&app.path("angular.json"));
    let (name, project) =
        settings["projects"].as_object()?.iter().find(|(_, project)| project["projectType"] != "library")?;
    let build = &project["architect"]["build"];
    let named = &build["options"]["outputPath"];
    let folder = named.as_str().or(named["base"].as_str()).map_or_else(|| format!("dist/{name}"), str::to_owned);
    Some(if build["options"]["ssr"].is_object() {
        Output::Server(format!("node {}", word(&format!("{folder}/server/server.mjs"))))
    } else if build["builder"].as_str()?.ends_with(":application") {
        Output::Files(format!("{folder}/{}", named["browser"].as_str().unwrap_or("browser")))
    } else {
        Output::Files(folder)
    })
}

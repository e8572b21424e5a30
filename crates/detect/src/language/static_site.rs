//! A folder of HTML, and the web server of static sites and PHP.

use crate::commands::Usage;
use crate::launcher::{PHP_SERVER, STATIC_SERVER};
use crate::source::{capture, folder_of};
use crate::{BuildPlan, Package, Source, Start};
use regrow_text::shell::word;

const INDEX_FILES: [&str; 7] = [
    "index.html",
    "public/index.html",
    "dist/index.html",
    "build/index.html",
    "_site/index.html",
    "site/index.html",
    "www/index.html",
];
/// With such a file at the top, an `index.html` belongs to a server or a generator.
const SERVER_ENDINGS: [&str; 9] = [".py", ".rb", ".go", ".java", ".cs", ".csproj", ".exs", "deno.json", "deno.jsonc"];

pub(super) fn start(source: &Source<'_>) -> Option<Start> {
    // Source: Cloud Foundry, "Staticfile buildpack".
    if let Some(root) = capture(r#"^root:\s*["']?([^"'\s]+)"#, &source.text("Staticfile")) {
        return Some(serving("a static site", "Staticfile", &root));
    }
    let is_of_server = |path: &str| !path.contains('/') && SERVER_ENDINGS.iter().any(|ending| path.ends_with(ending));
    let index = source.first_of(&INDEX_FILES).filter(|_| !source.paths().any(is_of_server))?;
    let advice = (index == "index.html")
        .then_some("all files of the folder but dot files become public: name others in .regrowignore");
    Some(Start { advice, ..serving("a static site", index, folder_of(index)) })
}

pub(super) fn serving(framework: &'static str, evidence: impl Into<String>, folder: &str) -> Start {
    let folder = if folder.is_empty() { "." } else { folder };
    Start::web(framework, evidence, format!("{STATIC_SERVER} {}", word(folder)))
}

pub(super) fn plan(usage: &Usage, plan: &mut BuildPlan) {
    if usage.names_any(&[STATIC_SERVER, PHP_SERVER]) {
        plan.add_to_runtime(Package { program: Some("nginx".to_owned()), ..Package::any("nginx") });
    }
}

//! The files that a build adds to an app, so that its commands find their runtime and their servers.

use crate::{BuildPlan, Source};
use regrow_model::app::LAUNCHER;
use regrow_text::shell::quoted;
use std::collections::BTreeMap;

/// Has the first content of each SQLite file that is both shipped and kept as data, under the same path.
pub const SEED_FOLDER: &str = ".regrow-seed";

/// The Python module `regrow_debug_pages`, which keeps Django's debug pages from visitors once it is imported.
pub const DEBUG_PAGES_MODULE: &str = include_str!("scripts/regrow_debug_pages.py");

pub(crate) const STATIC_SERVER: &str = "regrow-static";
pub(crate) const PHP_SERVER: &str = "regrow-php";

/// The launcher is the same for all apps, because a change of it restarts their databases too. It reads this file.
const SETTINGS: &str = ".regrow-env";
const PROGRAMS: [(&str, &str); 7] = [
    (STATIC_SERVER, include_str!("scripts/static.sh")),
    (PHP_SERVER, include_str!("scripts/php.sh")),
    ("regrow-venv-run", include_str!("scripts/venv_run.sh")),
    ("regrow-nginx", include_str!("scripts/nginx.sh")),
    ("regrow-htaccess", include_str!("scripts/htaccess.awk")),
    ("regrow_debug_pages.py", DEBUG_PAGES_MODULE),
    ("regrow_django.py", include_str!("scripts/regrow_django.py")),
];

/// The text of each executable file by its path. `seeded`: the paths in [`SEED_FOLDER`].
pub fn generated_files(plan: &BuildPlan, seeded: &[String]) -> BTreeMap<String, String> {
    let seeds = seeded.iter().map(|path| format!("seed {}", quoted(path)));
    let settings = plan.exports.iter().cloned().chain(seeds).map(|line| line + "\n").collect();
    let mut files = BTreeMap::from(PROGRAMS.map(|(name, text)| (format!(".regrow-bin/{name}"), text.to_owned())));
    files.insert(LAUNCHER.to_owned(), include_str!("scripts/launcher.sh").to_owned());
    files.insert(SETTINGS.to_owned(), settings);
    files
}

/// Whether nothing runs but a server for the app's files.
pub fn is_static_site(source: &Source<'_>) -> bool {
    !source.has("Procfile") && crate::start(source).is_ok_and(|start| start.command.contains(STATIC_SERVER))
}

pub(crate) fn is_part(path: &str) -> bool {
    path == LAUNCHER || path == SETTINGS
}

//! Where the frameworks put an SQLite database.

use crate::Source;
use crate::language::python;
use crate::source::{capture, folder_of, path_in};
use regrow_model::app::join;

/// The paths that must outlive a release. `found`: the databases in the developer's folder, or else a name in the code.
pub fn kept_paths(source: &Source<'_>, found: &[&str]) -> Vec<String> {
    // A database among the files of a static site is a download.
    let is_static = crate::start(source).is_ok_and(|start| start.command.contains(crate::launcher::STATIC_SERVER));
    if is_static && !source.has("Procfile") {
        return Vec::new();
    }
    if source.has("config/application.rb") {
        return Vec::from_iter(of_rails(source));
    }
    if source.has("artisan") {
        let is_default = source.code("config/database.php").contains("'DB_CONNECTION', 'sqlite'");
        return Vec::from_iter(is_default.then(|| "database/database.sqlite".to_owned()));
    }
    let paths = found.iter().filter_map(|path| join("", path)).filter(|path| !path.contains(['$', '{', '%', '*']));
    paths.flat_map(|path| if path.contains('/') { vec![path] } else { places_of(source, path) }).collect()
}

/// The folder for uploads in Django's settings. A fresh clone does not have it yet.
pub fn upload_folder(source: &Source<'_>) -> Option<String> {
    let script = python::manage_script(source)?;
    let mut settings = source.find(|name| name.ends_with(".py")).into_iter().filter(|path| path.contains("settings"));
    let folder = settings.find_map(|path| {
        capture(r#"^MEDIA_ROOT *=[^"'\n]*BASE_DIR[ ,/]+["']([\w/-]+)["']\)?\s*$"#, &source.code(path))
    })?;
    join(folder_of(script), &folder)
}

/// The developer's own files are those of the environment `development`.
fn of_rails(source: &Source<'_>) -> Option<String> {
    let path = capture(r"^[^#\n]*database: *([\w/]*production\.sqlite3)", &source.code("config/database.yml"))?;
    if path.starts_with("storage/") { Some("storage".to_owned()) } else { join("", &path) }
}

/// Some libraries have changed the folder that a bare name means, so both are kept.
fn places_of(source: &Source<'_>, name: String) -> Vec<String> {
    if let Some(script) = python::manage_script(source) {
        vec![path_in(folder_of(script), &name)]
    } else if source.has("prisma/schema.prisma") {
        vec![path_in("prisma", &name), name]
    } else if python::Project::read(source).depends_on("flask") {
        vec![path_in("instance", &name), name]
    } else {
        vec![name]
    }
}

//! Where the frameworks put an SQLite database.

use crate::Source;
use crate::language::python;
use crate::source::{capture, folder_of, path_in, regex};
use regrow_model::app::join;

/// The paths that must outlive a release. `found`: the databases in the developer's folder, and the names in the code.
pub fn kept_paths(source: &Source<'_>, found: &[&str]) -> Vec<String> {
    if source.has("config/application.rb") {
        return Vec::from_iter(of_rails(source));
    }
    if source.has("artisan") {
        let is_default = source.code("config/database.php").contains("'DB_CONNECTION', 'sqlite'");
        return Vec::from_iter(is_default.then(|| "database/database.sqlite".to_owned()));
    }
    let paths = found.iter().filter_map(|path| join("", path)).filter(|path| !path.contains(['$', '{', '%', '*']));
    let of_name = |name: String| ignored_path(source, &name).into_iter().chain(places_of(source, name)).collect();
    paths.flat_map(|path| if path.contains('/') { vec![path] } else { of_name(path) }).collect()
}

/// The settings of a Django project, if they name SQLite and no other database. Such an app ignores `DATABASE_URL`.
pub fn only_database_of_django<'a>(source: &Source<'a>) -> Option<&'a str> {
    python::manage_script(source)?;
    let other =
        regex(r"DATABASE_URL|database_url|\.db(_url)?\(|heroku|postgres|postgis|[\x22']ENGINE[\x22'] *: *[^\x22' ]");
    if python::settings_files(source).any(|path| other.is_match(&source.code(path))) {
        return None;
    }
    python::settings_files(source).find(|path| source.code(path).contains("backends.sqlite3"))
}

/// The commands in Node's script `build` that migrate. There they reach only a copy of the database.
pub fn migration_in_build(source: &Source<'_>) -> Option<String> {
    let manifest = source.json("package.json");
    let is_migration =
        |command: &&str| ["migrat", "db push", "db:push", "drizzle-kit push"].iter().any(|word| command.contains(word));
    let commands =
        Vec::from_iter(manifest["scripts"]["build"].as_str()?.split("&&").map(str::trim).filter(is_migration));
    (!commands.is_empty()).then(|| commands.join(" && "))
}

/// The developer's own files are those of the environment `development`.
fn of_rails(source: &Source<'_>) -> Option<String> {
    let path = capture(r"^[^#\n]*database: *([\w/]*production\.sqlite3)", &source.code("config/database.yml"))?;
    if path.starts_with("storage/") { Some("storage".to_owned()) } else { join("", &path) }
}

/// The code can join a name to any folder, and `.gitignore` often has the whole path.
fn ignored_path(source: &Source<'_>, name: &str) -> Option<String> {
    let pattern = format!(r"^/?((?:[\w.-]+/)+{})\*?\s*$", regex::escape(name));
    join("", &capture(&pattern, &source.code(".gitignore"))?)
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

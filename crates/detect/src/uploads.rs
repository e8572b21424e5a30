//! Where the frameworks save the files that visitors upload. A fresh clone does not have these folders yet.

use crate::Source;
use crate::language::python;
use crate::source::{capture, folder_of, regex};
use regrow_model::app::join;
use std::collections::BTreeSet;

/// The forms in which code puts the app's folder before a path.
const BASE: &str = r"(?:path\.(?:join|resolve)|os\.path\.join)\([\w.()]+, *|\w+ *[+/] *";
/// The rest of a relative path in quotes, if no further part follows it.
const PATH: &str = r#"([\w.][\w./-]*)["'] *(?:[,;)}]|$)"#;
const SCRIPT_EXTENSIONS: [&str; 4] = [".js", ".mjs", ".cjs", ".ts"];

/// Those that the app's code names.
pub fn folders(source: &Source<'_>) -> BTreeSet<String> {
    let found = of_django(source).into_iter().chain(of_rails(source)).chain(of_flask(source)).chain(of_multer(source));
    found.filter(|folder| !folder.is_empty()).collect()
}

fn of_django(source: &Source<'_>) -> Option<String> {
    let script = python::manage_script(source)?;
    let mut settings = source.find(|name| name.ends_with(".py")).into_iter().filter(|path| path.contains("settings"));
    let pattern = r#"^MEDIA_ROOT *=(?:[^"'\n]*BASE_DIR[ ,/]+| *)["']([\w.][\w./-]*)["']\)*\s*(?:#.*)?$"#;
    join(folder_of(script), &settings.find_map(|path| capture(pattern, &source.code(path)))?)
}

/// Every new app has this setting of Active Storage, also one without uploads.
fn of_rails(source: &Source<'_>) -> Option<String> {
    let settings = source.code("config/environments/production.rb");
    let is_local = regex(r"^ *config\.active_storage\.service *= *:local").is_match(&settings);
    let attachment = regex(r"^ *has_(one_attached|many_attached|rich_text)\b");
    let mut models = source.paths().filter(|path| path.starts_with("app/models/"));
    (is_local && models.any(|path| attachment.is_match(&source.code(path)))).then(|| "storage".to_owned())
}

fn of_flask(source: &Source<'_>) -> Vec<String> {
    if !python::Project::read(source).depends_on("flask") {
        return Vec::new();
    }
    let code = source.find(|name| name.ends_with(".py")).into_iter().map(|path| source.code(path));
    named_in(code, r#"^[^#\n]*UPLOAD_(?:FOLDER|DIR|PATH)(?:["']\])? *= *"#)
}

fn of_multer(source: &Source<'_>) -> Vec<String> {
    if !source.code("package.json").contains("\"multer\"") {
        return Vec::new();
    }
    let scripts = source.find(|name| SCRIPT_EXTENSIONS.iter().any(|extension| name.ends_with(extension)));
    let code = scripts.into_iter().map(|path| source.code(path)).filter(|code| code.contains("multer"));
    named_in(code, r"(?:\bdest(?:ination)? *: *|\bdestination\b[^{]*\{[^}]*?\( *null, *)")
}

/// The folders that follow a pattern in some files.
fn named_in(files: impl Iterator<Item = String>, before: &str) -> Vec<String> {
    let pattern = regex(&format!(r#"{before}(?:(?:{BASE})["']/?|["']){PATH}"#));
    files
        .flat_map(|code| Vec::from_iter(pattern.captures_iter(&code).filter_map(|found| join("", &found[1]))))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_code_names_its_folder() {
        let of_django = |code| [("manage.py", "django"), ("site/settings.py", code)];
        let of_flask = |code| [("requirements.txt", "flask"), ("app.py", code)];
        let of_node = |code| [("package.json", r#"{"dependencies": {"multer": "2"}}"#), ("server.js", code)];
        let of_rails = |model, code| [("app/models/user.rb", model), ("config/environments/production.rb", code)];
        for (files, expected) in [
            (of_django("MEDIA_ROOT = BASE_DIR / 'photos'"), "photos"),
            (of_django("MEDIA_ROOT = os.path.join(BASE_DIR, \"var/media/\") # for uploads"), "var/media"),
            (of_django("MEDIA_ROOT = '/srv/media'"), ""),
            (of_flask("app.config['UPLOAD_FOLDER'] = 'static/files'"), "static/files"),
            (of_flask("# UPLOAD_FOLDER = 'files'"), ""),
            (of_node("multer({ dest: 'uploads/' })"), "uploads"),
            (of_node("multer({ dest: path.join(__dirname, '/pictures') })"), "pictures"),
            (
                of_node("multer.diskStorage({\ndestination: (req, file, cb) => {\ncb(null, './public/img')\n}})"),
                "public/img",
            ),
            (of_node("multer({ dest: '/tmp/uploads' })"), ""),
            (of_node("multer({ dest: 'users/' + id })"), ""),
            (of_node("multer({ dest: __basedir + \"/assets/files/\" })"), "assets/files"),
            (of_rails("has_one_attached :a", "config.active_storage.service = :local"), "storage"),
            (of_rails("", "config.active_storage.service = :local"), ""),
            (of_rails("has_one_attached :a", "config.active_storage.service = :amazon"), ""),
        ] {
            let paths = files.iter().map(|(path, _)| (*path).to_owned()).collect();
            let read = |path: &str| Ok(files.iter().filter(|file| file.0 == path).map(|file| file.1).collect());
            assert_eq!(String::from_iter(folders(&Source::new(&paths, &read, ""))), expected, "{files:?}");
        }
    }
}

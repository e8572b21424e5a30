//! PHP, with or without Composer, and Laravel.

use super::Detected;
use crate::commands::Usage;
use crate::launcher::PHP_SERVER;
use crate::source::{folder_of, keys};
use crate::version::Runtime;
use crate::{BuildPlan, Declared, DetectError, InstallInputs, Source, Start};

const PHP: Runtime = Runtime {
    package: "php",
    program: "php-cgi",
    tool_names: &["php"],
    version_files: &[".php-version"],
    default_series: &[8],
};
const INDEX_FILES: [&str; 7] = [
    "public/index.php",
    "web/index.php",
    "webroot/index.php",
    "public_html/index.php",
    "index.php",
    "www/index.php",
    "src/index.php",
];
/// conda-forge has no Composer. Its installer verifies the signature of what it downloads.
const GET_COMPOSER: &str = r#"command -v composer || { mkdir .regrow-php && php -r 'readfile("https://getcomposer.org/installer");' | php -- --2 --install-dir=.regrow-php --filename=composer; }"#;

pub(super) fn start(source: &Source<'_>) -> Detected {
    let beside_html = || {
        source
            .paths()
            .find(|path| path.ends_with(".php"))
            .filter(|_| source.has("index.html") && !source.has("package.json"))
    };
    let (evidence, root) = match source.first_of(&INDEX_FILES) {
        Some(index) => (index, folder_of(index)),
        None if let Some(script) = beside_html() => (script, ""),
        None if source.has("composer.json") => {
            return Err(DetectError::no_start("PHP", "there is no index.php", format!("{PHP_SERVER} public")));
        }
        None => return Ok(None),
    };
    let command = format!("{PHP_SERVER} ./{root}");
    if source.has("artisan") {
        let migration = Some("php artisan migrate --force".to_owned());
        let advice = Some(
            "Laravel needs the variable APP_KEY: put the output of `php artisan key:generate --show` into an --env-file",
        );
        return Ok(Some(Start { migration, advice, ..Start::web("Laravel", "artisan", command) }));
    }
    let has_sessions =
        source.find(|name| name.ends_with(".php")).iter().any(|path| source.code(path).contains("session_start"));
    let advice = has_sessions.then_some("PHP keeps sessions in files, which neither nodes nor releases share: keep them in a database, or run `regrow scale web=1`");
    Ok(Some(Start { advice, ..Start::web("PHP", evidence, command) }))
}

pub(super) fn plan(source: &Source<'_>, usage: &Usage, plan: &mut BuildPlan) -> Result<(), DetectError> {
    if usage.has_heroku_php() {
        return Err(DetectError::HerokuPhp);
    }
    if !usage.names_any(&["php", PHP_SERVER]) {
        return Ok(());
    }
    let manifest = source.json("composer.json");
    // Composer's `~8.1` allows 8.2.
    let required = manifest["require"]["php"].as_str().map(|range| range.replace('~', "~>"));
    plan.add_to_runtime(PHP.package(source, Declared::in_file("composer.json", required))?);
    if source.has("artisan") {
        plan.export(r#"APP_ENV="${APP_ENV:-production}" LOG_CHANNEL="${LOG_CHANNEL:-stderr}""#);
    }
    let needs_composer = keys(&manifest["require"]).any(|name| name.contains('/')) || manifest["autoload"].is_object();
    if !needs_composer || !usage.installs || source.has("vendor/autoload.php") {
        return Ok(());
    }
    plan.export(r#"PATH="$PATH:/app/.regrow-php:/app/vendor/bin" COMPOSER_NO_INTERACTION=1"#);
    plan.install_inputs.add(["composer.json", "composer.lock", "auth.json"]);
    if !manifest["repositories"].is_null() {
        plan.install_inputs = InstallInputs::All;
    }
    plan.install.run(GET_COMPOSER);
    plan.install.run("composer install --no-dev --no-scripts --no-autoloader");
    plan.build.run("composer install --no-dev --optimize-autoloader");
    Ok(())
}

//! Ruby with Bundler: Rails, Sinatra and other Rack apps.

use super::Detected;
use crate::commands::Usage;
use crate::source::{capture, regex};
use crate::version::Runtime;
use crate::{BuildPlan, Declared, DetectError, InstallInputs, Package, Source, Start};

const RUBY: Runtime = Runtime {
    package: "ruby",
    program: "ruby",
    tool_names: &["ruby"],
    version_files: &[".ruby-version"],
    default_series: &[3, 3],
};
const SCRIPTS: [&str; 4] = ["app.rb", "server.rb", "main.rb", "web.rb"];
/// Gems, and the packages with the libraries or programs that they need.
const LIBRARIES: [(&str, &str); 4] =
    [("pg", "libpq"), ("mysql2", "mariadb-connector-c"), ("ruby-vips", "libvips"), ("execjs", "nodejs")];
const ASSET_PIPELINES: [&str; 3] = ["propshaft", "sprockets-rails", "vite_rails"];
/// Bundler refuses any other patch release than the declared one, and conda-forge has only some.
const ACCEPT_PATCH_RELEASE: &str = "sed -i '/^ruby[ (]/d' Gemfile";
const BIND: &str = r#"-o "$ADDRESS" -p "$PORT""#;

/// The text of `Gemfile` and its lock.
struct Bundle(String);

pub(super) fn start(source: &Source<'_>) -> Detected {
    if !source.has("Gemfile") {
        return Ok(None);
    }
    let bundle = Bundle::read(source);
    if source.has("config/application.rb") {
        let migration = source.has("config/database.yml").then(|| "bundle exec rails db:migrate".to_owned());
        let command = r#"bundle exec rails server -b "$ADDRESS" -p "$PORT" --pid /run/rails.pid"#;
        let advice = Some("Rails needs the variable RAILS_MASTER_KEY or SECRET_KEY_BASE: put one into an --env-file");
        return Ok(Some(Start { migration, advice, ..Start::web("Rails", "config/application.rb", command) }));
    }
    if source.has("config.ru") {
        let server =
            if bundle.has("puma") { r#"puma -b "tcp://$ADDRESS:$PORT""#.to_owned() } else { format!("rackup {BIND}") };
        let framework = if bundle.has("sinatra") { "Sinatra" } else { "Rack" };
        return Ok(Some(Start::web(framework, "config.ru", format!("bundle exec {server}"))));
    }
    match source.first_of(&SCRIPTS).filter(|_| bundle.has("sinatra")) {
        Some(script) => Ok(Some(Start::web("Sinatra", script, format!("bundle exec ruby {script} {BIND}")))),
        None => Err(DetectError::no_start("Ruby", "there is no config.ru", "bundle exec ruby app.rb -p $PORT")),
    }
}

pub(super) fn start_script(source: &Source<'_>) -> Detected {
    let Some(script) = source.first_of(&SCRIPTS) else { return Ok(None) };
    let bundler = if source.has("Gemfile") { "bundle exec " } else { "" };
    let is_web = source.code(script).contains("PORT");
    Ok(Some(Start { is_web, ..Start::web("Ruby", script, format!("{bundler}ruby {script}")) }))
}

pub(super) fn plan(source: &Source<'_>, usage: &Usage, plan: &mut BuildPlan) -> Result<(), DetectError> {
    if !source.has("Gemfile") && !usage.names("ruby") {
        return Ok(());
    }
    let bundle = Bundle::read(source);
    let in_gemfile = Declared::in_file("Gemfile", capture(r#"^ruby[ (]+["']([^"'#]+)["']"#, &bundle.0));
    let in_lock = Declared::in_file("Gemfile.lock", capture(r"^ +ruby ([0-9.]+)", &bundle.0));
    plan.add_to_runtime(RUBY.package(source, in_gemfile.or(in_lock))?);
    if !source.has("Gemfile") {
        return Ok(());
    }
    plan.export(
        r#"BUNDLE_PATH=/app/vendor/bundle BUNDLE_WITHOUT="${BUNDLE_WITHOUT-development:test}" BUNDLE_VERSION=system"#,
    );
    plan.export(
        r#"RACK_ENV="${RACK_ENV:-${RAILS_ENV:-production}}" RAILS_ENV="${RAILS_ENV:-${RACK_ENV:-production}}""#,
    );
    plan.export(
        r#"RAILS_LOG_TO_STDOUT="${RAILS_LOG_TO_STDOUT-1}" RAILS_SERVE_STATIC_FILES="${RAILS_SERVE_STATIC_FILES-1}""#,
    );
    plan.exports.push(
        r#"for gems in /app/vendor/bundle/ruby/*; do export PATH="$PATH:$gems/bin" GEM_PATH="$gems:"; done"#.to_owned(),
    );
    LIBRARIES
        .iter()
        .filter(|(gem, _)| bundle.has(gem))
        .for_each(|(_, library)| plan.add_to_runtime(Package::any(library)));
    if usage.installs {
        install(source, &bundle, plan);
    }
    let is_api = regex(r"^\s*config\.api_only\s*=\s*true").is_match(&source.code("config/application.rb"));
    if usage.installs && !usage.has_own_build && !is_api && ASSET_PIPELINES.iter().any(|gem| bundle.has(gem)) {
        plan.build.run(r#"SECRET_KEY_BASE="${SECRET_KEY_BASE:-only-for-assets}" bundle exec rake assets:precompile"#);
        plan.discarded.insert("tmp/cache".to_owned());
    }
    Ok(())
}

fn install(source: &Source<'_>, bundle: &Bundle, plan: &mut BuildPlan) {
    if regex(r"^ruby[ (]").is_match(&bundle.0) {
        plan.install.run(ACCEPT_PATCH_RELEASE);
        plan.build.run(ACCEPT_PATCH_RELEASE);
    }
    let cached = Vec::from_iter(source.paths().filter(|path| path.starts_with("vendor/cache/")));
    plan.install.run(if cached.is_empty() { "bundle install" } else { "bundle install --local || bundle install" });
    plan.install_inputs.add(cached.into_iter().chain(["Gemfile", "Gemfile.lock", ".ruby-version", ".tool-versions"]));
    if regex(r"^[^#\n]*\b(path|gemspec|eval_gemfile|require_relative|File)\b").is_match(&bundle.0) {
        plan.install_inputs = InstallInputs::All;
    }
    if regex(r"^GIT$|^\s*gem .*\bgit(hub)?:").is_match(&bundle.0) {
        plan.add_to_runtime(Package::any("git"));
    }
    if bundle.has("puma") || bundle.has("rails") {
        plan.install.add_compiler();
    }
    // A lock from another platform is completed here, and not by each instance at its start.
    plan.build.run("bundle check || bundle install");
}

impl Bundle {
    fn read(source: &Source<'_>) -> Bundle {
        Bundle(source.text("Gemfile") + "\n" + &source.text("Gemfile.lock"))
    }

    fn has(&self, gem: &str) -> bool {
        regex(&format!(r#"^\s*gem[ (]+["']{gem}["']|^    {gem} \("#)).is_match(&self.0)
    }
}

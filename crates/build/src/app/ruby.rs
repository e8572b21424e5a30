//! The steps of a Ruby app. Source: Heroku, "Ruby Support".

use super::installer::Installer;
use crate::error::Result;
use crate::{program, say, tree};

pub(super) fn install(installer: &Installer<'_>) -> Result<()> {
    let home = installer.home;
    let mut bundle = installer.command("bundle", &["install", "--quiet"]);
    bundle.envs([("BUNDLE_PATH", "vendor/bundle"), ("BUNDLE_WITHOUT", "development:test")]);
    bundle.env("BUNDLE_SILENCE_ROOT_WARNING", "1").env("BUNDLE_FROZEN", home.join("Gemfile.lock").exists().to_string());
    program::run(&mut bundle)?;
    if installer.compiles_assets && installer.has("Rakefile") {
        precompile(installer)?;
    }
    let waste = ["vendor/bundle/ruby/*/cache", "vendor/bundle/ruby/*/extensions/*/*/*/*.log", "gem_make.out"];
    let paths = tree::list_all(home)?.into_keys();
    paths
        .filter(|path| waste.iter().any(|it| tree::matches(it, path)))
        .try_for_each(|path| tree::remove(&home.join(path)))
}

fn precompile(installer: &Installer<'_>) -> Result<()> {
    let rake = |argument| {
        let mut rake = installer.launched(&["bundle", "exec", "rake", argument]);
        // Rails wants a key even for this.
        rake.envs(std::env::var_os("SECRET_KEY_BASE").is_none().then_some(("SECRET_KEY_BASE", "only-for-assets")));
        rake
    };
    match program::output(&mut rake("--prereqs"), "") {
        Ok(tasks) if tasks.lines().any(|line| line == "rake assets:precompile") => {
            if let Err(error) = program::run(&mut rake("assets:precompile")) {
                say(format!("warning: the assets are not compiled: {error}"));
            }
        }
        Ok(_) => {}
        Err(error) => say(format!("warning: no assets are compiled, because rake cannot list its tasks: {error}")),
    }
    ["tmp/cache", "log/production.log"].iter().try_for_each(|path| tree::remove(&installer.home.join(path)))
}

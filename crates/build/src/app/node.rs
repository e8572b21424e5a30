//! The steps of a Node app. Source: Heroku, "Node.js Support".

use super::installer::Installer;
use crate::error::{Error, Result};
use crate::{program, tree};
use serde_json::Value;
use std::path::Path;

/// The folder of Yarn or pnpm.
const MANAGER: &str = "vendor/node";

/// Caches, and notes with times and paths of this machine.
const WASTE: [&str; 5] = [
    "node_modules/.cache",
    "node_modules/.modules.yaml",
    "node_modules/.pnpm-workspace-state.json",
    "node_modules/.pnpm-workspace-state-v1.json",
    ".next/cache",
];

const QUIET: [(&str, &str); 5] = [
    ("npm_config_audit", "false"),
    ("npm_config_fund", "false"),
    ("npm_config_update_notifier", "false"),
    ("npm_config_loglevel", "warn"),
    ("YARN_ENABLE_TELEMETRY", "0"),
];

/// Yarn and pnpm then keep all files in the app, without absolute paths.
const SELF_CONTAINED: [(&str, &str); 4] = [
    ("YARN_ENABLE_GLOBAL_CACHE", "false"),
    ("npm_config_package_import_method", "copy"),
    ("npm_config_extend_node_path", "false"),
    ("npm_config_confirm_modules_purge", "false"),
];

/// A package manager.
struct Manager {
    program: &'static str,
    /// Its package at npm, with the version.
    package: Option<String>,
    /// The arguments that install all dependencies, and those that remove the ones for development.
    install: &'static str,
    prune: &'static str,
}

/// The `package.json` of a folder; `null` if there is none that can be read.
pub(crate) fn manifest(folder: &Path) -> Value {
    regrow_text::read(&folder.join("package.json"))
        .ok()
        .and_then(|text| serde_json::from_str(&text).ok())
        .unwrap_or_default()
}

/// Whether a command starts a version of Next.js that refuses the ports which browsers block, such as 6000.
pub(super) fn refuses_blocked_ports(home: &Path, command: &str) -> bool {
    let manifest = manifest(home);
    let scripts = command.split_whitespace().filter_map(|word| manifest["scripts"][word].as_str());
    scripts.chain([command]).any(|line| line.contains("next start"))
        && home.join("node_modules/next/dist/lib/helpers/get-reserved-port.js").exists()
}

pub(super) fn install(installer: &Installer<'_>) -> Result<()> {
    let manifest = manifest(installer.home);
    let manager = Manager::of(installer, &manifest)?;
    let run = |program: &str, arguments: &[&str]| {
        // npm warns of settings that it does not know.
        let settings = SELF_CONTAINED.into_iter().filter(|_| program != "npm").chain(QUIET);
        program::run(installer.launched(&[program]).args(arguments).envs(settings))
    };
    let step = |arguments: &str| run(manager.program, &Vec::from_iter(arguments.split(' ')));
    let script = |names: &[&str]| {
        let name = names.iter().find(|name| manifest["scripts"][name].is_string());
        name.map_or(Ok(()), |name| run(manager.program, &["run", name]))
    };
    manager
        .package
        .iter()
        .try_for_each(|package| run("npm", &["install", "--global", "--prefix", MANAGER, package]))?;
    script(&["heroku-prebuild"])?;
    step(manager.install)?;
    script(&["heroku-postbuild", "build"])?;
    step(manager.prune)?;
    script(&["heroku-cleanup"])?;
    WASTE.iter().try_for_each(|path| tree::remove(&installer.home.join(path)))
}

impl Manager {
    fn of(installer: &Installer<'_>, manifest: &Value) -> Result<Manager> {
        let package = |name: &str, program: &str, default: &str| {
            let pinned = manifest["packageManager"]
                .as_str()
                .and_then(|it| it.strip_prefix(program)?.strip_prefix('@')?.split('+').next());
            Some(format!("{name}@{}", pinned.or(manifest["engines"][program].as_str()).unwrap_or(default)))
        };
        let lock = |file| {
            std::fs::read(installer.home.join(file)).ok().map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
        };
        let (program, package, install, prune) = match (lock("yarn.lock"), lock("pnpm-lock.yaml")) {
            _ if installer.has("package-lock.json") || installer.has("npm-shrinkwrap.json") => {
                ("npm", None, "ci --include=dev --package-lock", "prune --omit=dev --no-save --package-lock")
            }
            (Some(lock), _) if lock.contains("__metadata:") => (
                "yarn",
                package("@yarnpkg/cli-dist", "yarn", "4"),
                "install --immutable",
                "workspaces focus --all --production",
            ),
            (Some(_), _) => (
                "yarn",
                package("yarn", "yarn", "1"),
                "install --frozen-lockfile --ignore-engines --production=false",
                "install --frozen-lockfile --ignore-engines --production --ignore-scripts --prefer-offline",
            ),
            (None, Some(_)) => (
                "pnpm",
                package("pnpm", "pnpm", "9"),
                "install --frozen-lockfile --prod=false",
                "install --frozen-lockfile --prod --ignore-scripts",
            ),
            (None, None) if installer.has("bun.lock") => {
                return Err(Error::Input(
                    "npm would ignore the versions in bun.lock: install them with Bun, and add --no-install".to_owned(),
                ));
            }
            // npm would write a lock file with the name of the temporary folder.
            (None, None) => {
                ("npm", None, "install --include=dev --no-package-lock", "prune --omit=dev --no-save --no-package-lock")
            }
        };
        Ok(Manager { program, package, install, prune })
    }
}

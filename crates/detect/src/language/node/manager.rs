//! npm, Yarn, pnpm and Bun. All come from npm's registry, which has each version that a project can ask for.

use super::manifest::Manifest;
use crate::Source;
use crate::source::capture;
use regrow_text::shell::word;

/// Where the package managers are installed.
pub(super) const PREFIX: &str = "/app/.regrow-node";

const LOCKS: [(&str, &str); 6] = [
    ("pnpm-lock.yaml", "pnpm"),
    ("package-lock.json", "npm"),
    ("npm-shrinkwrap.json", "npm"),
    ("yarn.lock", "yarn"),
    ("bun.lock", "bun"),
    ("bun.lockb", "bun"),
];

pub(super) struct Manager {
    pub(super) program: &'static str,
    pub(super) lock: Option<&'static str>,
    /// `None`: the npm that comes with Node.
    version: Option<String>,
}

impl Manager {
    pub(super) fn of(source: &Source<'_>, top: &Manifest<'_>) -> Manager {
        let (named, pinned) =
            top.json["packageManager"].as_str().and_then(|text| text.split('+').next()?.split_once('@')).unzip();
        let by_name = LOCKS.iter().find(|(_, program)| Some(*program) == named);
        let by_lock = || LOCKS.iter().find(|(lock, _)| source.has(lock));
        let by_engine = || LOCKS.iter().find(|(_, program)| top.json["engines"][program].is_string());
        let default = if source.has("pnpm-workspace.yaml") { "pnpm" } else { "npm" };
        let program = by_name.or_else(by_lock).or_else(by_engine).map_or(default, |(_, program)| program);
        let lock = LOCKS.iter().find(|(lock, reader)| *reader == program && source.has(lock)).map(|(lock, _)| *lock);
        // An open range would give the newest version, which can need a newer Node or another lock file.
        let in_engines =
            top.json["engines"][program].as_str().filter(|range| !range.starts_with(['>', '*']) && program != "npm");
        let version = pinned.or(in_engines).or_else(|| version_for_lock(source, program));
        Manager { program, lock, version: version.map(str::to_owned) }
    }

    /// Installs this package manager, and the others that the app calls.
    pub(super) fn setup_command(&self, is_called: impl Fn(&str) -> bool) -> Option<String> {
        let package = if self.is_modern_yarn() { "@yarnpkg/cli-dist" } else { self.program };
        let own = self.version.iter().map(|version| word(&format!("{package}@{version}")));
        let others =
            ["bun", "pnpm", "yarn"].into_iter().filter(|program| *program != self.program && is_called(program));
        let packages = Vec::from_iter(own.chain(others.map(str::to_owned))).join(" ");
        (!packages.is_empty()).then(|| format!("npm install --global --prefix {PREFIX} {packages}"))
    }

    /// Each keeps the locked versions, and adds the dependencies that an outdated lock file lacks.
    pub(super) fn install_command(&self) -> &'static str {
        match self.program {
            "yarn" if self.is_modern_yarn() => "yarn install",
            "yarn" => "yarn install --production=false --ignore-engines --non-interactive",
            "pnpm" => r#"NODE_ENV=development pnpm install --store-dir "$XDG_CACHE_HOME/pnpm""#,
            "bun" => "NODE_ENV=development bun install",
            // Before version 7, npm accepted conflicts between peer dependencies.
            _ => "npm install --include=dev --no-save || npm install --include=dev --no-save --legacy-peer-deps",
        }
    }

    pub(super) fn run(&self, script: &str) -> String {
        format!("{} run {script}", self.program)
    }

    /// The program that runs a file with the installed dependencies.
    pub(super) fn interpreter(&self) -> &'static str {
        match self.program {
            "bun" => "bun",
            "yarn" if self.is_modern_yarn() => "yarn node",
            _ => "node",
        }
    }

    fn is_modern_yarn(&self) -> bool {
        self.program == "yarn"
            && self.version.as_ref().is_some_and(|version| !version.trim_start_matches(['^', '~']).starts_with('1'))
    }
}

fn version_for_lock(source: &Source<'_>, program: &str) -> Option<&'static str> {
    let format = |file: &str, pattern: &str| capture(pattern, &source.code(file))?.parse::<u32>().ok();
    match program {
        "yarn" => Some(match format("yarn.lock", r"^__metadata:\s+version: ([0-9]+)") {
            None => "1",
            Some(..=4) => "2",
            Some(5..=6) => "3",
            Some(_) => "4",
        }),
        "pnpm" => Some(match format("pnpm-lock.yaml", r"^lockfileVersion: \D?([0-9]+)") {
            Some(..=5) => "7",
            Some(6) => "8",
            // From version 10 on, the scripts of dependencies run only if this file allows them.
            _ if source.has("pnpm-workspace.yaml") => "10",
            _ => "9",
        }),
        "bun" => Some("1"),
        _ => None,
    }
}

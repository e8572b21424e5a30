//! One `package.json`.

use crate::Source;
use crate::source::path_in;
use serde_json::Value;

const INSTALL_SCRIPTS: [&str; 5] = ["heroku-prebuild", "preinstall", "install", "postinstall", "prepare"];
/// Scripts at installation that read none of the app's code.
const SELF_CONTAINED: [&str; 3] = ["husky", "husky install", "patch-package"];

pub(super) struct Manifest<'a> {
    /// Empty for the top one.
    pub(super) folder: &'a str,
    pub(super) json: Value,
}

impl<'a> Manifest<'a> {
    pub(super) fn read(source: &Source<'_>, folder: &'a str) -> Manifest<'a> {
        Manifest { folder, json: source.json(&path_in(folder, "package.json")) }
    }

    /// The path of one of the package's files, from the top of the app.
    pub(super) fn path(&self, name: &str) -> String {
        path_in(self.folder, name.trim_start_matches("./"))
    }

    pub(super) fn script(&self, name: &str) -> Option<&str> {
        self.json["scripts"][name].as_str()
    }

    pub(super) fn depends_on(&self, name: &str) -> bool {
        self.json["dependencies"][name].is_string() || self.json["devDependencies"][name].is_string()
    }

    pub(super) fn major_version_of(&self, name: &str) -> Option<u32> {
        let range = self.json["dependencies"][name].as_str().or(self.json["devDependencies"][name].as_str())?;
        range.trim_start_matches(['^', '~']).split('.').next()?.parse().ok()
    }

    pub(super) fn node_version(&self) -> Option<&str> {
        self.json["volta"]["node"].as_str().or(self.json["engines"]["node"].as_str())
    }

    /// Whether the scripts that build or start it call a program.
    pub(super) fn calls(&self, program: &str) -> bool {
        let scripts = ["start", "build"].into_iter().chain(INSTALL_SCRIPTS).filter_map(|name| self.script(name));
        scripts.flat_map(str::split_whitespace).any(|word| word == program)
    }

    /// Whether its installation reads more than manifests. A workspace's program is linked only if its file is there.
    pub(super) fn installs_own_code(&self) -> bool {
        let mut scripts = INSTALL_SCRIPTS.into_iter().filter_map(|name| self.script(name));
        let has_programs = !self.folder.is_empty() && !self.json["bin"].is_null();
        has_programs
            || self.has_source(&["file:", "link:", "portal:", "."])
            || scripts.any(|script| !SELF_CONTAINED.contains(&script))
    }

    pub(super) fn needs_git(&self) -> bool {
        self.has_source(&["git"])
    }

    /// The text of its file `NAME.js`, with any ending of JavaScript, without the lines that are comments.
    pub(super) fn config(&self, source: &Source<'_>, name: &str) -> String {
        let text = ["js", "mjs", "cjs", "ts", "mts"]
            .map(|ending| source.code(&self.path(&format!("{name}.{ending}"))))
            .concat();
        text.split_inclusive('\n').filter(|line| !line.trim_start().starts_with(['/', '*'])).collect()
    }

    fn has_source(&self, prefixes: &[&str]) -> bool {
        let sections = ["dependencies", "devDependencies", "optionalDependencies"]
            .into_iter()
            .filter_map(|key| self.json[key].as_object());
        let mut sources = sections.flatten().filter_map(|(_, source)| source.as_str());
        sources.any(|source| prefixes.iter().any(|prefix| source.starts_with(prefix)))
    }
}

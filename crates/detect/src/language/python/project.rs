//! The manifests of a Python project.

use crate::source::{folder_of, keys, regex, texts};
use crate::{Declared, Source};
use regrow_model::app::join;
use serde_json::Value;
use std::collections::BTreeSet;

/// Of several manifests, the first one here counts.
const MANAGERS: [(&str, Manager); 8] = [
    ("requirements.txt", Manager::Pip("requirements.txt")),
    ("uv.lock", Manager::Uv),
    ("poetry.lock", Manager::Poetry),
    ("pdm.lock", Manager::Pdm),
    ("Pipfile", Manager::Pipenv),
    ("requirements/production.txt", Manager::Pip("requirements/production.txt")),
    ("requirements/prod.txt", Manager::Pip("requirements/prod.txt")),
    ("requirements/base.txt", Manager::Pip("requirements/base.txt")),
];
const SETTINGS_FILES: [&str; 4] = ["pyproject.toml", "Pipfile.lock", "uv.toml", "pdm.toml"];

/// The program whose files list the dependencies.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Manager {
    /// With the file of requirements.
    Pip(&'static str),
    Uv,
    Poetry,
    Pdm,
    Pipenv,
    /// The dependencies are known only when the project is built.
    BuildBackend,
}

pub(crate) struct Project<'a> {
    source: &'a Source<'a>,
    /// `None`: the app lists no dependencies.
    pub(super) manager: Option<Manager>,
    /// The manifests, and the files that they include.
    pub(super) files: BTreeSet<String>,
    pyproject: Value,
    /// The lines of those files that name dependencies.
    listed: String,
}

impl<'a> Project<'a> {
    pub(crate) fn read(source: &'a Source<'a>) -> Project<'a> {
        let pyproject = source.toml("pyproject.toml");
        let (file, manager) = MANAGERS
            .into_iter()
            .find(|(file, _)| source.has(file))
            .or_else(|| without_lock(source, &pyproject))
            .unzip();
        let mut files = BTreeSet::new();
        let mut listed = String::new();
        let mut unread = Vec::from_iter(file.map(str::to_owned));
        let include = regex(r"^\s*(?:-[rc]|--requirement|--constraint)[ =]*(\S+)");
        while let Some(file) = unread.pop() {
            if files.insert(file.clone()) {
                let text = source.text(&file);
                unread.extend(include.captures_iter(&text).filter_map(|found| join(folder_of(&file), &found[1])));
                listed.extend(
                    text.lines().filter(|line| !line.trim_start().starts_with('#')).flat_map(|line| [line, "\n"]),
                );
            }
        }
        files.extend(SETTINGS_FILES.map(str::to_owned));
        Project { source, manager, files, pyproject, listed }
    }

    pub(crate) fn depends_on(&self, name: &str) -> bool {
        let name = name.replace('-', r"[-_.\[]");
        // A lock file also lists the extras that the app does not use.
        let has_lock = self.listed.contains("[[package]]");
        let start = if has_lock { r#"^name = ""# } else { r#"(^\s*|["'])"# };
        regex(&format!("(?i){start}{name}([^a-z0-9_.-]|$)")).is_match(&self.listed)
    }

    pub(super) fn declared_version(&self) -> Option<Declared> {
        let of_poetry = self.pyproject["tool"]["poetry"]["dependencies"]["python"].as_str();
        let in_project =
            Declared::in_file("pyproject.toml", self.pyproject["project"]["requires-python"].as_str().or(of_poetry));
        in_project.or_else(|| {
            Declared::in_file("Pipfile", self.source.toml("Pipfile")["requires"]["python_version"].as_str())
        })
    }

    pub(super) fn needs_git(&self) -> bool {
        regex(r#"git\+|\bgit = |type = "git""#).is_match(&self.listed)
    }

    /// Whether the installation reads more of the app than its manifests.
    pub(super) fn has_local_dependencies(&self) -> bool {
        let in_requirements = r"^\s*(-e|--editable|-f|--find-links|\.|[\w.-]+/|\S+\.(whl|tar\.gz)$)|file:";
        let in_toml = r#"\bpath = |workspace = |(editable|directory|virtual) = "[^"]{2}|type = "(directory|file)""#;
        self.manager == Some(Manager::BuildBackend)
            || regex(&format!("{in_requirements}|{in_toml}")).is_match(&self.listed)
    }

    /// Whether the project itself must be installed, because it has commands or its code is not at the top.
    pub(super) fn is_package(&self) -> bool {
        let has_source_folder = self
            .source
            .paths()
            .any(|path| path.starts_with("src/") && path.ends_with("/__init__.py") && path != "src/__init__.py");
        self.pyproject["build-system"].is_object()
            && self.pyproject["tool"]["poetry"]["package-mode"] != false
            && (has_source_folder || !self.commands().is_empty())
    }

    pub(super) fn commands(&self) -> Vec<&str> {
        keys(&self.pyproject["project"]["scripts"]).chain(keys(&self.pyproject["tool"]["poetry"]["scripts"])).collect()
    }
}

impl Manager {
    pub(super) fn install_command(self) -> String {
        const FROM_EXPORT: &str = ">/tmp/requirements.txt && uv pip install -r /tmp/requirements.txt";
        const PDM: &str = "uv tool run 'pdm[locked]<3'";
        match self {
            Manager::Pip(file) => format!("uv pip install -r {file}"),
            Manager::Uv => "uv sync --frozen --no-dev --no-install-project".to_owned(),
            Manager::Poetry => {
                "uv tool run 'poetry<3' install --only main --no-root --compile --no-interaction".to_owned()
            }
            // uv is faster and compiles byte code, but PDM cannot export the lock files of its older versions.
            Manager::Pdm => format!(
                "if {PDM} export --prod --no-hashes >/tmp/requirements.txt; then uv pip install -r /tmp/requirements.txt; \
                 else {PDM} sync --prod --no-self; fi"
            ),
            Manager::Pipenv => {
                format!("[ -e Pipfile.lock ] || uv tool run pipenv lock; uv tool run pipenv requirements {FROM_EXPORT}")
            }
            Manager::BuildBackend => "uv pip install --editable .".to_owned(),
        }
    }
}

fn without_lock(source: &Source<'_>, pyproject: &Value) -> Option<(&'static str, Manager)> {
    if pyproject["tool"]["poetry"]["dependencies"].is_object() {
        Some(("pyproject.toml", Manager::Poetry))
    } else if texts(&pyproject["project"]["dynamic"]).any(|key| key == "dependencies") {
        Some(("pyproject.toml", Manager::BuildBackend))
    } else if pyproject["project"].is_object() {
        Some(("pyproject.toml", Manager::Pip("pyproject.toml")))
    } else {
        source.code("setup.py").contains("install_requires").then_some(("setup.py", Manager::BuildBackend))
    }
}

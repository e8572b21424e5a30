//! Warns of state that an app's spec does not declare, and that its instances would therefore not share.

use regrow_model::Name;
use regrow_model::container::{can_hold_state, escapes_backup};
use regrow_model::spec::{Group, Provider, Spec};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// Files and folders that one deploy warns of.
const WARNINGS_MAX: usize = 3;

/// A sign of state in an app's folder.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum LocalState {
    /// The path of a database.
    Sqlite(String),
    /// The name of a variable or a secret that has the URL of one.
    SqliteUrl(String),
    /// The path of a folder.
    Uploads(String),
}

/// The file in which a user changes the app's groups.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum SpecSource {
    Written,
    Compose,
    /// A Procfile or a Dockerfile, which has no place for sizes and data.
    Derived,
}

/// An app and the state that was found of it.
pub(crate) struct StateSources<'a> {
    pub(crate) spec: &'a Spec,
    pub(crate) source: SpecSource,
    /// The paths of `VOLUME` in each group's image.
    pub(crate) image_volumes: BTreeMap<&'a Name, Vec<String>>,
    pub(crate) local: BTreeSet<LocalState>,
}

impl StateSources<'_> {
    /// Each has a finding and its remedy.
    pub(crate) fn warnings(&self) -> Vec<[String; 2]> {
        let mut warnings = Vec::new();
        for (name, group) in self.spec.groups.iter().filter(|(_, group)| !group.once) {
            warnings.extend(self.undeclared_volumes(name, group).map(|path| self.of_volume(path, name, group)));
        }
        if let Some((name, group)) = self.group_with_local_state() {
            let unkept = self.local.iter().filter(|state| !state.is_kept_by(group));
            warnings.extend(unkept.take(WARNINGS_MAX).map(|state| self.of_local(state, name, group)));
        }
        warnings
    }

    /// A volume of an image that the spec does not name, in a group that does not run yet. Its node would refuse to start it.
    pub(crate) fn new_volume_without_backup(&self, is_running: impl Fn(&Name) -> bool) -> Option<[String; 2]> {
        let is_new = |(name, group): &(&Name, &Group)| !group.once && !is_running(name);
        self.spec.groups.iter().filter(is_new).find_map(|(name, group)| {
            let data = Vec::from_iter(group.volumes.iter().filter(|it| it.is_data()).map(|it| it.target.as_str()));
            let image = group.image.as_deref().unwrap_or_default();
            let path = self.undeclared_volumes(name, group).find(|path| escapes_backup(image, path, &data))?;
            let [finding, remedy] = self.of_volume(path, name, group);
            Some([finding, format!("{remedy}; for a cache, `tmpfs: [{path}]`")])
        })
    }

    /// Whether the nodes keep data for it.
    pub(crate) fn has_data(&self) -> bool {
        self.spec.groups.values().any(Group::has_data)
    }

    fn has_storage(&self) -> bool {
        self.has_data() || self.spec.groups.iter().any(|(name, group)| self.undeclared_volumes(name, group).count() > 0)
    }

    fn undeclared_volumes(&self, name: &Name, group: &Group) -> impl Iterator<Item = &String> {
        self.image_volumes.get(name).into_iter().flatten().filter(|path| {
            let in_memory = group.tmpfs.iter().filter_map(|mount| mount.split(':').next());
            let mut mounted = group.volumes.iter().map(|volume| volume.target.as_str()).chain(in_memory);
            !mounted.any(|target| Path::new(path) == Path::new(target)) && can_hold_state(path)
        })
    }

    /// The largest group that runs the app's code. The author of a spec with any data has chosen where the state is.
    fn group_with_local_state(&self) -> Option<(&Name, &Group)> {
        let groups = self.spec.groups.iter().filter(|(_, group)| !group.once);
        let with_code = groups.filter(|(_, group)| group.provider == Provider::Process || group.has_own_image());
        let is_chosen =
            |group: &Group| self.has_storage() && (self.source != SpecSource::Derived || group.data.is_empty());
        let largest = with_code.max_by_key(|(_, group)| group.size).filter(|(_, group)| !is_chosen(group));
        largest.filter(|(_, group)| self.source == SpecSource::Derived || has_several(group))
    }

    fn of_volume(&self, path: &str, name: &Name, group: &Group) -> [String; 2] {
        let finding = if has_several(group) {
            format!("each instance of group/{name} has its own volume {path}, so its data is split")
        } else {
            format!("the image of group/{name} has a volume {path}, which is empty after a rename or a move")
        };
        [finding, self.remedy(name, group, path)]
    }

    fn of_local(&self, state: &LocalState, name: &Name, group: &Group) -> [String; 2] {
        let (subject, path) = match state {
            LocalState::Sqlite(path) => (format!("the SQLite file {path}"), path.as_str()),
            LocalState::SqliteUrl(name) => (format!("the SQLite file that {name} names"), "FILE"),
            LocalState::Uploads(path) => (format!("the folder {path}"), path.as_str()),
        };
        let finding = format!(
            "if the app writes to {subject}, each instance of group/{name} can have its own copy, and the next release is refused"
        );
        [finding, self.remedy(name, group, if group.provider == Provider::Process { path } else { "/FOLDER" })]
    }

    fn remedy(&self, name: &Name, group: &Group, path: &str) -> String {
        let storage = match group.provider {
            Provider::Process => format!("`data: [{path}]`"),
            Provider::Docker => format!("`volumes: [\"{name}{}:{path}\"]`", path.replace('/', "-").to_lowercase()),
        };
        match self.source {
            SpecSource::Written => format!("to keep one copy, give {name} `size: 1` and {storage}"),
            SpecSource::Compose => format!("to keep one copy, give the service one replica and {storage}"),
            SpecSource::Derived => {
                format!(
                    "to keep one copy, run `regrow deploy --print >regrow.yaml`, and give {name} `size: 1` and {storage}"
                )
            }
        }
    }
}

impl LocalState {
    fn is_kept_by(&self, group: &Group) -> bool {
        let (LocalState::Sqlite(path) | LocalState::Uploads(path)) = self else { return false };
        let path = Path::new(path.trim_start_matches("./"));
        group.data.iter().any(|kept| path.starts_with(kept) || Path::new(kept).ends_with(path))
    }
}

/// Whether a group can run more than one instance.
fn has_several(group: &Group) -> bool {
    group.size > 1 || group.placement.per_node.is_some()
}

/// The path in a URL such as `sqlite:///app.db`, or Prisma's `file:./app.db`.
pub(crate) fn sqlite_file_of_url(url: &str) -> Option<&str> {
    let path = ["sqlite:///", "sqlite3:", "sqlite:", "file:"].iter().find_map(|scheme| url.strip_prefix(scheme))?;
    path.split('?').next()
}

/// The files that source code opens with SQLite.
pub(crate) fn sqlite_files_in(code: &str) -> impl Iterator<Item = &str> {
    let code = if code.to_ascii_lowercase().contains("sqlite") { code } else { "" };
    let lines = code.lines().filter(|line| !line.trim_start().starts_with(['#', '/', '*']));
    // Outside quotes, `self.db` is no file.
    let quoted = lines.flat_map(|line| line.split(['"', '\'']).skip(1).step_by(2));
    let words = quoted.flat_map(|text| text.trim_start_matches("sqlite:///").split([':', '=', '?', ' ', '}']));
    // Django names its driver like a file.
    let files = words.filter(|word| !word.starts_with("django."));
    files.filter(|word| [".sqlite", ".sqlite3", ".db"].iter().any(|end| word.len() > end.len() && word.ends_with(end)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_database_is_found_in_code() {
        for (code, expected) in [
            ("'ENGINE': 'django.db.backends.sqlite3',\n'NAME': BASE_DIR / 'db.sqlite3',", Some("db.sqlite3")),
            ("self.db = sqlite3.connect(\"var/notes.db\")", Some("var/notes.db")),
            ("URI = 'sqlite:///site.db?mode=rwc'", Some("site.db")),
            ("self.db = sqlite3.connect(':memory:')", None),
            ("# 'NAME': 'db.sqlite3'", None),
            ("host = 'orders.db'", None),
        ] {
            assert_eq!(sqlite_files_in(code).next(), expected, "{code}");
        }
    }
}

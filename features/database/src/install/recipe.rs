//! The programs of each engine. `manager::runtime` names the same folders.

use regrow_app::tasks::server_build::programs::INSTALLER;
use regrow_build::conda::Channel;
use regrow_model::Digest;
use regrow_model::database::{AppDatabase, DatabaseRecord};
use regrow_model::sandbox::APP_FOLDER;
use regrow_model::spec::{Engine, POSTGIS_VERSION};
use regrow_programs::{PinnedFile, ProgramSet};
use serde::Serialize;
use std::collections::BTreeMap;

/// All that the runtime of a database is made from.
#[derive(Serialize)]
pub(crate) struct Recipe {
    /// The programs in messages.
    pub(super) title: String,
    /// By the folder that they are installed into.
    sets: BTreeMap<String, ProgramSet>,
    /// A script and its first argument. It runs last, and also gets the files that are not from conda-forge.
    script: Option<[&'static str; 2]>,
}

impl Recipe {
    pub(crate) fn of(database: &AppDatabase, record: &DatabaseRecord) -> Recipe {
        let engine = database.engine();
        let listed = Vec::from_iter(database.versions.iter().map(u32::to_string)).join(" and ");
        let mut sets = BTreeMap::new();
        for version in &database.versions {
            let variant = if record.has_postgis && *version == POSTGIS_VERSION { "-postgis" } else { "" };
            sets.insert(format!("/runtime/{engine}-{version}"), set(&format!("{engine}-{version}{variant}")));
        }
        match engine {
            Engine::Postgres => {
                sets.insert("/runtime/patroni".to_owned(), set("patroni"));
                sets.insert("/tmp/unpackers".to_owned(), set("unpackers"));
                let title = format!("PostgreSQL {listed} with Patroni and pgBackRest");
                Recipe { title, sets, script: Some([include_str!("postgres.sh"), include_str!("launcher.py")]) }
            }
            Engine::Valkey => Recipe { title: format!("Valkey {listed}"), sets, script: None },
        }
    }

    /// See [`AppDatabase::recipe`].
    pub(crate) fn id(&self) -> Digest {
        Digest::of_json(self)
    }

    /// Whether it always gives the same programs.
    pub(super) fn is_pinned(&self) -> bool {
        self.sets.values().all(ProgramSet::is_pinned)
    }

    /// By their names. Most libraries are in several sets.
    pub(super) fn files(&self) -> BTreeMap<String, PinnedFile> {
        self.sets.values().flat_map(ProgramSet::files).map(|file| (file.name().to_owned(), file.clone())).collect()
    }

    /// They find the files in their working folder.
    pub(super) fn commands(&self, channel: &Channel) -> Vec<Vec<String>> {
        let install = |(prefix, set): (&String, &ProgramSet)| {
            set.install_command(INSTALLER, prefix, APP_FOLDER.as_ref(), channel)
        };
        let mut commands = Vec::from_iter(self.sets.iter().map(install));
        if let Some([script, argument]) = self.script {
            let files = self.sets.values().flat_map(ProgramSet::other_files).map(PinnedFile::name);
            commands.push(["sh", "-c", script, "sh", argument].into_iter().chain(files).map(str::to_owned).collect());
        }
        commands
    }
}

fn set(name: &str) -> ProgramSet {
    ProgramSet::named(name).expect("a test checks that each supported version has one")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_supported_version_has_its_programs() {
        for engine in [Engine::Postgres, Engine::Valkey] {
            for version in engine.versions() {
                assert!(ProgramSet::named(&format!("{engine}-{version}")).is_some(), "{engine} {version}");
            }
        }
        assert!(ProgramSet::named(&format!("postgres-{POSTGIS_VERSION}-postgis")).is_some());
    }
}

//! Backups of database servers. Their own programs do the work, in the instance's image.
//!
//! **Flow.** Before a backup, `find` looks for their folders in the data, and `dump` writes a file for each. The snapshot has
//! that file in place of the folder's content. For a restore and for a test restore, `load` makes a folder from it again.
//!
//! **Guarantees.** No backup has the files of a server that ran meanwhile. Without a dump, the backup fails.

pub(crate) mod command;
pub(crate) mod dump;
mod find;
pub(crate) mod load;
pub(crate) mod managed;

use regrow_model::Workload;
use regrow_model::backup::{DatabaseEngine, DatabaseFolder};
use regrow_model::container::Container;
use regrow_scheduler::group::one_off::OneOff;
use std::path::{Path, PathBuf};

const SCRIPT: &str = include_str!("dump.sh");

/// In a snapshot, `dumps/PATH` has these two for the server whose folder is `PATH`. The script knows their names too.
pub(crate) const DUMPS: &str = "dumps";
pub(crate) const DUMP_FILE: &str = "dump.sql";
pub(crate) const SETTINGS: &str = "settings";

/// The container that runs a server.
struct Server {
    one_off: OneOff,
    container: Container,
    engine: DatabaseEngine,
    /// The script's name for the engine.
    kind: &'static str,
    /// Its data directory, as the container sees it.
    folder: PathBuf,
}

impl Server {
    /// The container that mounts the folder most closely. Another one can mount a folder above it for its own files.
    ///
    /// `None` also for a server that the script cannot dump.
    fn among(containers: &[OneOff], location: &str, database: &DatabaseFolder) -> Option<Server> {
        let kind = match database.engine {
            DatabaseEngine::Postgres => "postgres",
            DatabaseEngine::Mysql => "mysql",
            DatabaseEngine::Mongodb | DatabaseEngine::Elasticsearch => return None,
        };
        let on_node = Path::new(location).join(&database.folder);
        let mut candidates = Vec::new();
        for one_off in containers {
            let Workload::Docker(container) = &one_off.workload else { continue };
            for mount in container.mounts.iter().filter(|mount| mount.is_data) {
                let Ok(below) = on_node.strip_prefix(&mount.source) else { continue };
                let folder = Path::new(&mount.target).join(below).components().collect();
                let server = Server {
                    one_off: one_off.clone(),
                    container: Container::clone(container),
                    engine: database.engine,
                    kind,
                    folder,
                };
                candidates.push((below.components().count(), server));
            }
        }
        candidates.into_iter().min_by_key(|(depth, _)| *depth).map(|(_, server)| server)
    }

    /// The words that run the script.
    fn script(&self, action: &str) -> Vec<String> {
        ["sh", "-c", SCRIPT, "regrow-backup", self.kind, action, &self.folder.to_string_lossy()]
            .map(str::to_owned)
            .into()
    }

    fn into_one_off(self) -> OneOff {
        OneOff { workload: Workload::Docker(Box::new(self.container)), ..self.one_off }
    }
}

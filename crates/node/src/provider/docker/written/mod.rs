//! Keeps the files that an app's container has written outside its volumes, because each start creates a new container.
//!
//! **Flow.** The app's feature says when a container has begun to serve. What it writes later is [`save`]d to the slot's [`shelf`]
//! before the container is removed. The slot's next container is [`give`]n those files if it has the same image, or a volume for them.
//!
//! **Guarantees.** No failure here keeps an instance from starting. Files that cannot be handed on stay in an archive, or in
//! their stopped container, and the instance's log says where. No file in a volume is replaced.

mod archive;
mod give;
mod save;
mod shelf;

pub use shelf::WrittenPaths;

use super::{Containers, output, record};
use regrow_model::{InstanceId, Name, Time};
use shelf::{Note, Shelf};
use std::io;
use std::path::PathBuf;

const FOLDER: &str = "container-files";

/// The files that the ended containers of a slot have written.
#[derive(Debug)]
pub struct EarlierFiles {
    /// Their places in a container.
    pub paths: WrittenPaths,
    /// Their archive, unless a container has them.
    pub archive: Option<PathBuf>,
}

impl Containers {
    /// From now on, the files of a running container outlast it. Blocks.
    pub fn keep_written_files(&self, instance: &InstanceId, incarnation: u64, serving_since: Time) -> io::Result<()> {
        let shelf = self.shelf(instance);
        let note = shelf.note();
        if note.serving_since.is_some() || self.watched(instance, incarnation).is_none() {
            return Ok(());
        }
        shelf.write_note(&Note { serving_since: Some(serving_since), ..note })
    }

    /// No later container gets the files of a slot, whose group is gone.
    pub async fn set_written_files_aside(&self, instance: &InstanceId) -> io::Result<()> {
        // Its last container may still be saving them.
        let _slot = self.lock(instance).await;
        self.shelf(instance).close()
    }

    /// Blocks.
    pub fn earlier_files(&self, instance: &InstanceId) -> EarlierFiles {
        let shelf = self.shelf(instance);
        EarlierFiles { paths: shelf.note().paths, archive: shelf.waiting() }
    }

    /// The slots of apps that have served on this node. Blocks.
    pub fn served_slots(&self) -> Vec<InstanceId> {
        crate::provider::process::ids(&self.data.join(FOLDER)).unwrap_or_default()
    }

    /// The same for one group.
    pub fn served_slots_of(&self, group: &Name) -> Vec<InstanceId> {
        self.served_slots().into_iter().filter(|instance| instance.group == *group).collect()
    }

    fn shelf(&self, instance: &InstanceId) -> Shelf {
        Shelf::at(self.data.join(FOLDER).join(instance.to_string()))
    }

    /// Writes a line into an instance's log.
    fn tell(&self, instance: &InstanceId, text: &str) {
        let folder = self.folder(instance);
        if let Ok(Some(state)) = record::read(&folder) {
            output::note(&folder, &state, text);
        }
    }
}

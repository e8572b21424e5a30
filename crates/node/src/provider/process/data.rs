//! Folders with the data of an instance.

use crate::error::{error, io_error};
use crate::owner;
use regrow_model::InstanceId;
use regrow_model::observed::{WorldError, WorldErrorKind};
use regrow_model::process::Process;
use std::path::Path;

/// Makes the folders for an instance that is new on this node. For one that has run here before, a missing folder is an
/// error: it would start without its data, for example because a disk is not mounted.
pub(super) fn prepare(instance: &InstanceId, process: &Process) -> Result<(), WorldError> {
    for folder in &process.data {
        if Path::new(folder).exists() {
            continue;
        }
        if !process.data_is_new {
            let text = format!(
                "cannot start {instance}: its data folder {folder} is missing: mount its disk, or create the folder to start \
                 without the data"
            );
            return Err(error(WorldErrorKind::NotFound, text));
        }
        let what = || format!("cannot start {instance}: cannot create its data folder {folder}");
        std::fs::create_dir_all(folder).map_err(|source| io_error(what(), &source))?;
        if let Some(user) = &process.user {
            let user = owner::user(user)?;
            let owned = std::os::unix::fs::chown(folder, Some(user.uid.as_raw()), Some(user.gid.as_raw()));
            owned.map_err(|source| io_error(what(), &source))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use regrow_model::process::LogKeep;

    /// The first start makes the folder; later ones need it.
    #[test]
    fn data_is_made_once() {
        let folder = tempfile::tempdir().expect("a folder");
        let data = folder.path().join("db/0").to_string_lossy().into_owned();
        let mut process = Process {
            command: vec!["db".to_owned()],
            directory: "/".to_owned(),
            environment: Default::default(),
            user: None,
            limits: Default::default(),
            logs: LogKeep { bytes: 1, files: 1 },
            data: vec![data.clone()],
            data_is_new: false,
            binds_low_ports: false,
            connectivity: Default::default(),
            secrets: Default::default(),
        };
        let instance = "db-0".parse().expect("an instance");
        let refused = prepare(&instance, &process).expect_err("it is missing").text;
        assert!(refused.contains(&format!("its data folder {data} is missing")), "{refused}");
        process.data_is_new = true;
        assert_eq!(prepare(&instance, &process), Ok(()));
        process.data_is_new = false;
        assert_eq!(prepare(&instance, &process), Ok(()));
    }
}

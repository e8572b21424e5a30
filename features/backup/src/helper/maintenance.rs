//! Creates, verifies and prunes a repository.

use super::sqlite::{self, SqliteError};
use super::{RESTORED, keys, scan};
use crate::client::restic::Restic;
use crate::client::room::DiskReserve;
use crate::error::{OrderError, cannot};
use crate::order::{Contents, Outcome};
use regrow_node::sandbox::DataTree;
use std::fs;
use std::path::Path;

/// See [`crate::order::Operation::Prepare`].
pub(super) fn prepare(restic: &Restic, must_exist: bool, worker_password: Option<&str>) -> Result<Outcome, OrderError> {
    let open = || restic.command(["cat", "config", "--no-lock"]);
    match restic.run(&mut open()) {
        Err(OrderError::RepositoryMissing) if !must_exist => create(restic)?,
        opened => drop(opened?),
    }
    // A worker uses only the repositories on control nodes.
    let Some((password, repository)) = worker_password.zip(restic.local_folder()) else { return Ok(Outcome::Done) };
    match restic.run(open().env("RESTIC_PASSWORD", password)) {
        Err(OrderError::WrongKey) => drop(keys::add(restic, repository, "worker", password)?),
        opened => drop(opened?),
    }
    Ok(Outcome::Done)
}

/// It reads nothing from restic's cache, and writes nothing to the repository.
pub(super) fn verify(
    restic: &Restic,
    tree: &DataTree,
    scratch: &Path,
    backup: &str,
    contents: &Contents,
) -> Result<Outcome, OrderError> {
    let bytes = contents.values().fold(0, |sum: u64, content| sum.saturating_add(content.bytes));
    if DiskReserve::Storage.check(scratch, bytes).is_err() {
        // Without room for the files, all their content is still read, decrypted and compared with its hashes.
        restic.run_without_output(&mut restic.command(["dump", "--no-lock", "--no-cache", backup, "/"]))?;
        return Ok(Outcome::OnlyRead);
    }
    let on_disk = scratch.join(RESTORED);
    let restored = fs::create_dir(&on_disk).and_then(|()| tree.add(&on_disk, RESTORED));
    let restored = restored.map_err(cannot("prepare", &on_disk))?;
    let mut command = restic.command(["restore", "--no-lock", "--no-cache", "--quiet", "--verify", backup]);
    // The scratch folder's file system may have no extended attributes.
    restic.run(command.args(["--exclude-xattr=*", "--target"]).arg(&restored))?;
    for (database, metadata) in scan::inventory(&restored).map_err(cannot("read", &on_disk))?.databases {
        if let Err(SqliteError::Corrupt(why)) = sqlite::check(tree, &database, &metadata) {
            let path = database.strip_prefix(&restored).unwrap_or(&database);
            let why = format!("{}: {}", path.display(), why.replace('\n', " "));
            let problem = format!("a SQLite database is corrupt; repair it, or restore an earlier backup: {why}");
            return Ok(Outcome::CorruptDatabase(problem));
        }
    }
    Ok(Outcome::Done)
}

pub(super) fn prune(restic: &mut Restic, expired: &[String]) -> Result<Outcome, OrderError> {
    restic.use_reserve();
    // An interrupted run may have forgotten some already.
    let listed = restic.snapshots(None)?;
    let present = Vec::from_iter(listed.into_iter().map(|snapshot| snapshot.id).filter(|id| expired.contains(id)));
    if !present.is_empty() {
        restic.run(restic.command(["forget", "--quiet"]).args(present))?;
    }
    match restic.run(&mut restic.command(["prune", "--quiet"])) {
        // This deletes only whole files, and so needs almost no room.
        Err(OrderError::Full(_)) => restic.run(&mut restic.command(["prune", "--quiet", "--max-repack-size=0"]))?,
        pruned => pruned?,
    };
    Ok(Outcome::Done)
}

fn create(restic: &Restic) -> Result<(), OrderError> {
    restic.init()?;
    match restic.local_folder() {
        Some(repository) => keys::replace_initial(restic, repository),
        None => Ok(()),
    }
}

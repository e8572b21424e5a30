//! Paths that root may follow for an app.

use super::error::{SandboxError, cannot};
use regrow_sys::file::if_exists;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// The path without links; it need not exist. Only root's links in root's folders are followed, such as an operator's to
/// another disk. An app can create and rename all others.
pub(crate) fn trusted_path(path: &Path) -> Result<PathBuf, SandboxError> {
    let mut real = PathBuf::new();
    let mut folder_is_roots = true;
    for part in path.components() {
        real.push(part);
        let Some(mut found) = if_exists(real.symlink_metadata()).map_err(cannot("read", &real))? else { continue };
        if found.is_symlink() {
            if found.uid() != 0 || !folder_is_roots {
                return Err(SandboxError::UntrustedLink(real));
            }
            real = real.canonicalize().map_err(cannot("follow the link", real.clone()))?;
            found = real.metadata().map_err(cannot("read", &real))?;
        }
        folder_is_roots = found.uid() == 0;
    }
    Ok(real)
}

//! Finds the outputs of a build, and puts them in their places without destroying anything that no build has made.

use super::Builder;
use super::inputs::content_hash;
use crate::tool::WORK;
use regrow_build::cache::{ActionResult, Sha256};
use regrow_build::error::{Cannot, Error, Result};
use regrow_build::say;
use regrow_build::tree::{self, Entry, Listing};
use regrow_model::spec::{Build, inner_path};
use std::path::{Path, PathBuf};

/// Where replaced files are kept, in the spec's folder.
const REPLACED: &str = ".regrow-replaced";

/// All outputs as they are in `folder`. Errors: one is missing.
pub(super) fn list(build: &Build, folder: &Path) -> Result<Listing> {
    let mut listing = Listing::new();
    for output in build.outputs.iter().filter_map(|output| inner_path(output)) {
        if tree::place(folder, &output)?.symlink_metadata().is_err() {
            let output = output.display();
            return Err(Error::Failed(format!("it did not make `{output}`: correct its command or its `outputs`")));
        }
        listing.append(&mut tree::list(folder, &output, &|_| false)?);
    }
    Ok(listing)
}

/// Makes links to the sandbox's folder relative, because outside it they would lead nowhere.
pub(super) fn relink(build: &Build, folder: &Path) -> Result<()> {
    for (path, entry) in list(build, folder)? {
        let Entry::Link(target) = entry else { continue };
        let Ok(inner) = target.strip_prefix(WORK) else { continue };
        let up: PathBuf = std::iter::once(".").chain(path.iter().skip(1).map(|_| "..")).collect();
        let link = folder.join(path);
        tree::remove(&link)?;
        std::os::unix::fs::symlink(up.join(inner), &link).cannot("create", &link)?;
    }
    Ok(())
}

/// Moves the declared outputs from `folder` to the spec's folder.
pub(super) fn install(builder: &Builder<'_>, build: &Build, folder: &Path) -> Result<()> {
    let (root, scratch) = (builder.root, builder.scratch);
    list(build, folder)?;
    for output in build.outputs.iter().filter_map(|output| inner_path(output)) {
        let (target, made) = (tree::place(root, &output)?, marker(folder, &output)?);
        // The cache remembers which contents builds have made. Those can be made again.
        scratch.cache().set_result(&made, &ActionResult::with_file("output", &made, 0).to_bytes())?;
        if target.symlink_metadata().is_ok() && scratch.cache().result(&marker(root, &output)?).is_none() {
            let kept = Path::new(REPLACED).join(scratch.id()).join(&output);
            tree::write(root, &format!("{REPLACED}/.gitignore"), "*\n", false)?;
            tree::rename(&target, &tree::place(root, &kept)?)?;
            say(format!(
                "warning: no build has made what was in {}: it is now in {}",
                output.display(),
                kept.display()
            ));
        }
        scratch.replace(&target, |new| tree::rename(&folder.join(&output), new))?;
    }
    Ok(())
}

fn marker(folder: &Path, output: &Path) -> Result<Sha256> {
    content_hash("output", "", folder, &tree::list(folder, output, &|_| false)?)
}

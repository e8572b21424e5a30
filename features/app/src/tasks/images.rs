//! Gives Docker the images that releases bring along. A rollback loads them again if they were removed.

use crate::client::FileError;
use crate::client::image_archive::ImageArchive;
use crate::client::pipe;
use crate::context::Context;
use regrow_model::Digest;
use regrow_model::app::{BuiltImage, WantedApp};
use std::path::PathBuf;

/// Loads the images of a tree that Docker does not have. A node without Docker runs no containers.
///
/// `listed`: the result of [`of_tree`], which the caller keeps for the next time.
pub(super) async fn load(
    context: &Context,
    deploy: &WantedApp,
    tree: Digest,
    listed: &mut Option<Vec<(BuiltImage, PathBuf)>>,
) -> Result<(), FileError> {
    if listed.is_none() {
        *listed = Some(of_tree(deploy.tree_folder(tree)).await?);
    }
    let docker = context.agent.world.containers();
    for (image, folder) in listed.clone().unwrap_or_default() {
        let lacks_name = matches!(docker.local_image(&image.name).await, Ok(None));
        let lacks_id = matches!(docker.has_pinned_image(&image.id).await, Ok(false));
        if !lacks_name && !lacks_id {
            continue;
        }
        let name = image.name.clone();
        let archive = pipe::blocking(move || ImageArchive::open(&image, &folder)).await.map_err(FileError::Images)?;
        let id = archive.proven_id.clone();
        if lacks_name || id.is_some() {
            docker.load(&name, id.as_deref().as_slice(), pipe::stream(move |to| archive.write(to))).await?;
        }
    }
    Ok(())
}

/// Each image in the folder of a tree, with the folder of its archive.
pub(super) async fn of_tree(folder: String) -> Result<Vec<(BuiltImage, PathBuf)>, FileError> {
    let all = pipe::blocking(move || {
        let files = std::fs::read_dir(folder).into_iter().flatten().flatten();
        let files = files.filter(|file| BuiltImage::is_file(&file.file_name().to_string_lossy()));
        // A link could name any file of the node.
        files
            .filter(|file| !file.path().is_symlink() && !file.path().with_extension("").is_symlink())
            .map(|file| Ok((serde_json::from_slice(&std::fs::read(file.path())?)?, file.path().with_extension(""))))
            .collect()
    });
    all.await.map_err(FileError::Images)
}

//! Gives Docker the images that releases bring along, and takes old ones away. The way back loads them again.

use crate::client::pipe;
use crate::context::Context;
use regrow_model::deploy::BuiltImage;
use regrow_model::{Digest, desired};
use std::collections::BTreeSet;
use std::path::PathBuf;

/// Loads the images of a tree that Docker does not have. A node without Docker runs no containers.
pub(super) async fn load(context: &Context, deploy: &desired::Deploy, tree: Digest) -> Result<(), String> {
    let docker = context.agent.world.containers();
    for (image, folder) in of_tree(deploy, tree).await? {
        if matches!(docker.local_image(&image.name).await, Ok(None)) {
            let archive = pipe::stream(move |to| {
                let mut archive = tar::Builder::new(to);
                archive.follow_symlinks(false);
                archive.sparse(false);
                archive.append_dir_all("", folder).and_then(|()| archive.finish())
            });
            docker.load(&image.name, &[&image.id], archive).await.map_err(|error| error.text)?;
        }
    }
    Ok(())
}

/// Removes the images that only `old` trees have. Docker keeps one that a container still uses.
pub(super) async fn prune(
    context: &Context,
    deploy: &desired::Deploy,
    kept: &BTreeSet<Digest>,
    old: &BTreeSet<Digest>,
) {
    let names = async |trees: &BTreeSet<Digest>| {
        let mut names = BTreeSet::new();
        for tree in trees {
            names.extend(of_tree(deploy, *tree).await.into_iter().flatten().map(|(image, _)| image.name));
        }
        names
    };
    for name in &names(old).await - &names(kept).await {
        if let Err(error) = context.agent.world.containers().untag(&name).await {
            tracing::debug!("{}", error.text);
        }
    }
}

/// Each image with the folder of its archive.
async fn of_tree(deploy: &desired::Deploy, tree: Digest) -> Result<Vec<(BuiltImage, PathBuf)>, String> {
    let folder = deploy.tree_folder(tree);
    let all = pipe::blocking(move || {
        let files = std::fs::read_dir(folder).into_iter().flatten().flatten();
        let files = files.filter(|file| BuiltImage::is_file(&file.file_name().to_string_lossy()));
        files
            .map(|it| Ok((serde_json::from_slice(&std::fs::read(it.path())?)?, it.path().with_extension(""))))
            .collect()
    });
    all.await.map_err(|error| format!("cannot read the images of the release: {error}"))
}

//! Removes the leftovers of builds, and the layers that neither a release nor the last build of an app has.

use super::{CleanupError, Needs, in_folder, names_in};
use crate::client::folder_list::entries;
use crate::context::Context;
use regrow_node::sandbox::BuiltLayers;
use std::path::PathBuf;
use std::sync::Arc;

pub(super) async fn clean(context: &Arc<Context>, needs: &Arc<Needs>) -> Result<(), CleanupError> {
    let mut result = Ok(());
    for app in names_in(&context.build_folders).await?.into_iter().filter(|app| !context.builds.needs_files_of(app)) {
        let folder = context.build_folder(&app);
        let context = context.clone();
        let removed = in_folder(folder.0.clone(), move || {
            // The uploads of an app stay for as long as it may be deployed again.
            let is_gone = !context.blobs(&app).folder.exists();
            for part in if is_gone { vec![folder.0.clone()] } else { folder.leftovers() } {
                let Some(_lock) = context.builds.try_lock_folder(&app) else { break };
                folder.remove(&part)?;
            }
            Ok(())
        });
        result = result.and(removed.await);
    }
    let context = context.clone();
    let needs = needs.clone();
    result.and(in_folder(context.layers.0.clone(), move || sweep_layers(&context, &needs)).await)
}

fn sweep_layers(context: &Context, needs: &Needs) -> std::io::Result<()> {
    if !context.layers.0.exists() {
        return Ok(());
    }
    let apps = needs.deploys.values().map(|deploy| deploy.folder.clone()).chain(context.folder_list().all());
    let mut linked = std::collections::BTreeSet::new();
    for parent in apps.map(|folder| PathBuf::from(folder).join("releases")).chain(entries(&context.build_folders)) {
        // A folder that cannot be read may link to any layer.
        for entry in regrow_sys::file::if_exists(parent.read_dir())?.into_iter().flatten() {
            let path = entry?.path();
            if path.extension().is_some_and(|ending| ending == "layers") {
                linked.extend(BuiltLayers::of(&path).targets()?);
            }
        }
    }
    context.layers.sweep(&linked, needs.at)
}

//! Removes the mirrors of removed deploys, and their files in the store.

use super::{CleanupError, Needs, in_folder, names_in};
use crate::context::Context;
use crate::file_store::deploys_with_files;
use regrow_model::Name;
use std::collections::BTreeSet;

/// `swept_with`: the deploys from git when this leader last searched the store.
pub(super) async fn clean(
    context: &Context,
    needs: &Needs,
    swept_with: &mut Option<BTreeSet<Name>>,
) -> Result<(), CleanupError> {
    let from_git = needs.deploys.iter().filter(|(_, wanted)| wanted.source.is_git());
    let from_git: BTreeSet<Name> = from_git.map(|(name, _)| name.clone()).collect();
    for name in names_in(&context.mirrors).await?.into_iter().filter(|name| !from_git.contains(name)) {
        tracing::debug!("removing the mirror of the removed deploy/{name}");
        let mirror = context.mirrors.join(name.as_str());
        in_folder(mirror.clone(), move || std::fs::remove_dir_all(mirror)).await?;
        *swept_with = None;
    }
    if needs.leads && swept_with.as_ref() != Some(&from_git) {
        for name in deploys_with_files(&*context.agent.store).await? {
            if !from_git.contains(&name) {
                tracing::debug!("removing the files of the removed deploy/{name} from the store");
                context.files(&name).remove_all().await?;
            }
        }
    }
    *swept_with = needs.leads.then_some(from_git);
    Ok(())
}

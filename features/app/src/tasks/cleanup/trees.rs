//! Removes the checkouts of old releases and of removed deploys.

use super::docker::{self, Images};
use super::{CleanupError, Needs, in_folder, with_ages};
use crate::client::folder::{DeployFolder, by_last_use};
use crate::client::folder_list::{FolderList, entries};
use crate::client::working_folders::WorkingFolders;
use crate::context::Context;
use crate::decide::retention::Retention;
use regrow_model::app::WantedApp;
use regrow_model::{CauseId, Digest, Time};
use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;
use std::{fs, io};

/// The plan for the folder of one deploy.
struct FolderPlan {
    /// Of a deploy that is gone, only the folder is known.
    deploy: Arc<WantedApp>,
    is_gone: bool,
    /// The trees whose images stay in Docker.
    loaded: Vec<Digest>,
    /// All other trees.
    old: Vec<Digest>,
    /// The old trees to remove.
    expired: Vec<Digest>,
}

pub(super) async fn clean(context: &Arc<Context>, needs: &Arc<Needs>, images: &mut Images) -> Result<(), CleanupError> {
    let planning = {
        let context = context.clone();
        let needs = needs.clone();
        move || Ok(plans(&context, &needs))
    };
    let plans = in_folder(context.apps_folder(), planning).await?;
    let mut loaded = BTreeSet::new();
    let mut old = BTreeSet::new();
    for plan in &plans {
        loaded.extend(plan.loaded.iter().map(|id| plan.deploy.tree_folder(*id)));
        old.extend(plan.old.iter().map(|id| plan.deploy.tree_folder(*id)));
    }
    images.remove_old(context, loaded, old).await;

    let mut result = Ok(());
    let mut has_cleared_app = false;
    for mut plan in plans {
        plan.expired.retain(|id| !images.holds(&plan.deploy.tree_folder(*id)));
        has_cleared_app |= plan.is_gone && !plan.expired.is_empty();
        let list = context.folder_list();
        let unused_at = needs.at;
        result = result.and(in_folder(plan.deploy.folder.clone(), move || plan.carry_out(&list, unused_at)).await);
    }
    if has_cleared_app && needs.has_docker {
        docker::remove_networks(context).await?;
    }
    result
}

fn plans(context: &Context, needs: &Needs) -> Vec<FolderPlan> {
    let working_folders = LazyCell::new(WorkingFolders::read);
    let plan = |deploy: Arc<WantedApp>, is_gone: bool| {
        let all = by_last_use(&deploy.folder);
        let paths: Vec<&PathBuf> = needs.paths.iter().filter(|path| path.starts_with(&deploy.folder)).collect();
        let mut unused = all.clone();
        unused.retain(|(_, id)| !paths.iter().any(|path| path.starts_with(deploy.tree_folder(*id))));
        let retention = if is_gone { Retention::NONE } else { Retention::CHECKOUTS };
        let mut expired = retention.expired(with_ages(unused.clone(), needs.at));
        // A job or a shell may still run in the tree.
        expired.retain(|id| !working_folders.is_in_use(Path::new(&deploy.tree_folder(*id))));
        let old = if is_gone {
            expired.clone()
        } else {
            // The release before stays loaded, so that a rollback is quick.
            unused.iter().filter(|(last_use, _)| *last_use < needs.at).skip(1).map(|(_, id)| *id).collect()
        };
        // The stamps of a new tree are written before its folder is there.
        let is_loaded = |id: &Digest| !old.contains(id) && Path::new(&deploy.tree_folder(*id)).exists();
        let loaded = all.into_iter().map(|(_, id)| id).filter(is_loaded).collect();
        FolderPlan { deploy, is_gone, loaded, old, expired }
    };
    let mut plans: Vec<FolderPlan> = needs.deploys.values().map(|deploy| plan(deploy.clone(), false)).collect();
    for folder in folders_without_deploy(context, needs) {
        plans.push(plan(Arc::new(WantedApp::of_folder(&folder, CauseId::new(Time(0), 0))), true));
    }
    plans
}

fn folders_without_deploy(context: &Context, needs: &Needs) -> BTreeSet<String> {
    let mut folders = BTreeSet::from_iter(context.folder_list().all());
    // A folder from before the list began is in none.
    for parent in needs.deploys.values().map(|deploy| deploy.previews_folder()).chain([context.apps_folder()]) {
        let with_trees = entries(Path::new(&parent)).filter(|folder| !by_last_use(folder).is_empty());
        folders.extend(with_trees.filter_map(|folder| folder.into_os_string().into_string().ok()));
    }
    let used: BTreeSet<PathBuf> = needs.deploys.values().map(|deploy| real_path(&deploy.folder)).collect();
    folders.retain(|folder| !used.contains(&real_path(folder)));
    folders
}

impl FolderPlan {
    fn carry_out(&self, list: &FolderList, unused_at: SystemTime) -> io::Result<()> {
        let path = &self.deploy.folder;
        // The lock is free between two trees, so that a rollout does not wait for all of them.
        let open = || DeployFolder::open(&self.deploy).map_err(io::Error::other);
        let mut result = Ok(());
        for id in &self.expired {
            tracing::debug!("removing the unused release {}", self.deploy.tree_folder(*id));
            result = result.and(open()?.remove_unused(*id, unused_at));
        }
        result?;
        if !self.is_gone || !by_last_use(path).is_empty() {
            return list.add(path);
        }
        if Path::new(&self.deploy.trees_folder()).exists() {
            let folder = open()?;
            // A new deploy of the same name may have taken the lock first.
            if !folder.trees().is_empty() {
                return Ok(());
            }
            folder.remove_empty_parts();
            if is_named_by_regrow(path) {
                folder.remove_if_empty();
            }
        }
        list.remove(path)
    }
}

/// Whether this is the folder of an app or a preview. An operator may have prepared the `folder` of a deploy from git.
fn is_named_by_regrow(folder: &str) -> bool {
    folder.rsplit_once('/').is_some_and(|(parent, _)| parent.ends_with("-apps") || parent.ends_with(".previews"))
}

fn real_path(path: &str) -> PathBuf {
    fs::canonicalize(path).unwrap_or_else(|_| path.into())
}

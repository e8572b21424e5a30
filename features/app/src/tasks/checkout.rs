//! Keeps the trees of a deploy on this node, and reports the files in them that were edited.

use super::{images, written};
use crate::client::FileError;
use crate::client::carry_over::carry_over;
use crate::client::pipe::blocking;
use crate::client::scan::TreeScan;
use crate::client::working_folders::WorkingFolders;
use crate::client::{DeployFolder, decrypt};
use crate::context::{Context, Task};
use regrow_app_planner::{Deploy, Request};
use regrow_model::Digest;
use regrow_model::app::{BuiltImage, Checkout, FileSearch, Tree, TreeEntry};
use regrow_model::limits::TREE_BYTES_MAX;
use regrow_node::sandbox::{BuiltLayers, Layer};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};
use std::path::PathBuf;
use std::time::Duration;
use tokio::time::Instant;

/// Longest time between two comparisons of the files. A shorter `interval` applies here too.
const SCAN_INTERVAL_MAX: Duration = Duration::from_secs(10);

/// Edited files that a node reports.
const EDITED_MAX: usize = 10;

/// The facts about a needed tree that are kept between two updates.
#[derive(Default)]
struct KnownTree {
    scan: Option<TreeScan>,
    images: Option<Vec<(BuiltImage, PathBuf)>>,
}

pub(crate) async fn run(mut task: Task) -> Option<()> {
    let mut trees = BTreeMap::new();
    let mut due = Instant::now();
    let mut done = None;
    loop {
        let snapshot = task.next().await?;
        let Ok(deploy) = Deploy::of(&snapshot.view, &task.name) else { continue };
        let known = deploy.checkout(&snapshot.node);
        let wanted = (deploy.needed_trees(), deploy.state.restores);
        let has_result = known.is_some_and(|checkout| {
            let has_tree = |id| checkout.trees.contains(id) || checkout.errors.contains_key(id);
            !deploy.awaits_search_on(&snapshot.node) && wanted.0.iter().all(has_tree)
        });
        if has_result && done.as_ref() == Some(&wanted) && Instant::now() < due {
            continue;
        }
        if let Some(corrected) = known.filter(|_| done.is_none()).and_then(|known| without_missing(deploy, known)) {
            task.submit(Request::CheckedOut(snapshot.node.clone(), corrected)).await;
            continue;
        }
        let checkout = match update(&task.context, deploy, known, &mut trees).await {
            Ok(checkout) => checkout,
            Err(error) => {
                task.wait_after(&error.to_string()).await;
                continue;
            }
        };
        if known == Some(&checkout) || task.submit(Request::CheckedOut(snapshot.node.clone(), checkout)).await {
            due = Instant::now()
                + deploy.wanted.git().map_or(SCAN_INTERVAL_MAX, |git| git.interval.0.min(SCAN_INTERVAL_MAX));
            done = Some(wanted);
        }
    }
}

/// The record without the trees that are not on this node, if it has any, as after a restore of the store. Instances then
/// wait for their files, instead of failing to start while those are searched for.
fn without_missing(deploy: Deploy<'_>, known: &Checkout) -> Option<Checkout> {
    let mut corrected = known.clone();
    corrected.trees.retain(|id| std::path::Path::new(&deploy.wanted.tree_folder(*id)).is_dir());
    (corrected != *known).then_some(corrected)
}

/// Checks out a tree, or restores its edited files.
pub(super) async fn install(context: &Context, deploy: Deploy<'_>, id: Digest) -> Result<(), FileError> {
    tracing::debug!("deploy/{}: checking out tree {id}", deploy.name);
    let folders = context.folder_list();
    let folder = deploy.wanted.folder.clone();
    // The clean-up tries this again, and reports a failure.
    let _ = blocking(move || folders.add(&folder)).await;
    if !deploy.is_shipped(id) {
        return install_stored(context, deploy, id).await;
    }
    // The first attempt removes a damaged file, and the second one fetches it again.
    match install_shipped(context, deploy, id).await? {
        Ok(()) => Ok(()),
        Err(_) => install_shipped(context, deploy, id).await?,
    }
}

/// The outer error is that of the fetch.
async fn install_shipped(
    context: &Context,
    deploy: Deploy<'_>,
    id: Digest,
) -> Result<Result<(), FileError>, FileError> {
    let mut tree = context.fetch_tree(deploy.name, id).await?;
    let layers = context.layers.clone();
    let blobs = context.blobs(deploy.name);
    let installed = async {
        let read = |content| blobs.read(content, TREE_BYTES_MAX);
        let plain = decrypted(context, deploy, &tree, read).await?;
        in_folder(deploy, move |folder| {
            let base = folder.newest().and_then(|base| Some((base, blobs.tree(base).ok()?)));
            let links = BuiltLayers::of(&folder.tree(id));
            let installed = layers.link_to(&links, &mut tree, &blobs).and_then(|()| {
                folder.install(id, &tree, base, &|content, file| match plain.get(&content) {
                    Some(bytes) => file.write_all(bytes),
                    None => blobs.copy(content, file),
                })
            });
            if !folder.tree(id).exists() {
                links.remove()?;
            }
            installed
        })
        .await
    };
    Ok(installed.await)
}

async fn install_stored(context: &Context, deploy: Deploy<'_>, id: Digest) -> Result<(), FileError> {
    let files = context.files(deploy.name);
    let tree = files.tree(id).await?;
    let (mut contents, tree) = in_folder(deploy, |folder| Ok((folder.known_contents(&tree), tree))).await?;
    let missing: BTreeSet<Digest> = tree.contents().filter(|content| !contents.contains_key(content)).collect();
    contents.extend(files.get_all(missing).await?);
    let plain = decrypted(context, deploy, &tree, |content| Ok(contents[&content].clone())).await?;
    contents.extend(plain);
    in_folder(deploy, move |folder| {
        folder.install(id, &tree, None, &|content, file| {
            file.write_all(contents.get(&content).ok_or(io::ErrorKind::NotFound)?)
        })
    })
    .await
}

/// The plain bytes of a tree's encrypted files, by the digests of those files.
async fn decrypted(
    context: &Context,
    deploy: Deploy<'_>,
    tree: &Tree,
    read: impl Fn(Digest) -> io::Result<Vec<u8>>,
) -> Result<BTreeMap<Digest, Vec<u8>>, FileError> {
    let mut all = BTreeMap::new();
    for (path, entry) in &tree.entries {
        let TreeEntry::Encrypted { content, encryption, .. } = entry else { continue };
        let key =
            context.secret(deploy.wanted, "age_key", deploy.wanted.git().and_then(|git| git.age_key.as_ref())).await?;
        let key = key.ok_or_else(|| FileError::NoKey(path.clone()))?;
        let bytes = read(*content)?;
        all.insert(*content, decrypt(path, &bytes, *encryption, &key).await?);
    }
    Ok(all)
}

/// Errors: the store does not answer. Other failures are part of the result.
async fn update(
    context: &Context,
    deploy: Deploy<'_>,
    known: Option<&Checkout>,
    trees: &mut BTreeMap<Digest, KnownTree>,
) -> Result<Checkout, FileError> {
    let mut checkout = Checkout { restores: deploy.state.restores, ..Checkout::default() };
    let needed = deploy.needed_trees();
    trees.retain(|id, _| needed.contains(id));
    for id in needed {
        let tree = trees.entry(id).or_default();
        // A tree that returns into use is restored too.
        let restore = known.is_some_and(|known| known.restores != checkout.restores || !known.trees.contains(&id));
        tree.scan = scan(context, deploy, id, tree.scan.take().filter(|_| !restore)).await;
        if tree.scan.as_ref().is_none_or(|scan| restore && !scan.edited.is_empty()) {
            match install(context, deploy, id).await {
                Ok(()) => *tree = KnownTree { scan: scan(context, deploy, id, None).await, images: None },
                Err(error) if error.is_retryable() => return Err(error),
                Err(error) => _ = checkout.errors.insert(id, error.to_string()),
            }
        }
        let Some(scan) = &tree.scan else { continue };
        let is_new = known.is_none_or(|known| !known.trees.contains(&id));
        if is_new && let Err(error) = take_written_files(deploy, id).await {
            checkout.errors.insert(id, error.to_string());
        } else if deploy.is_shipped(id)
            && let Err(error) = images::load(context, deploy.wanted, id, &mut tree.images).await
        {
            checkout.errors.insert(id, error.to_string());
        } else {
            checkout.trees.insert(id);
            checkout.edited.extend(scan.edited.iter().take(EDITED_MAX).cloned());
        }
    }
    checkout.search = known.and_then(|known| known.search.clone());
    if let Some(rollout) = deploy.searched_rollout() {
        let paths = written::search(context, deploy, rollout).await.unwrap_or_else(|error| {
            refuse_coming_trees(deploy, &mut checkout, &format!("cannot look for written files: {error}"));
            BTreeSet::new()
        });
        checkout.search = Some(FileSearch { rollout: rollout.cause.clone(), paths });
    }
    Ok(checkout)
}

fn refuse_coming_trees(deploy: Deploy<'_>, checkout: &mut Checkout, why: &str) {
    let running: BTreeSet<Digest> = deploy.current().trees().collect();
    for id in &deploy.needed_trees() - &running {
        checkout.trees.remove(&id);
        checkout.errors.entry(id).or_insert_with(|| why.to_owned());
    }
}

/// Gives the tree of a rollout the files that the current release has written at the paths of its data.
async fn take_written_files(deploy: Deploy<'_>, id: Digest) -> Result<(), FileError> {
    let running: BTreeSet<Digest> = deploy.current().trees().collect();
    if running.is_empty() || running.contains(&id) {
        return Ok(());
    }
    in_folder(deploy, move |folder| {
        // A rollback gets the tree without the changes of its earlier use.
        let tree = folder.tree(id);
        if Layer::over(&tree).files().exists() && !WorkingFolders::read().is_in_use(&tree) {
            folder.reset_layer(id)?;
        }
        Ok(carry_over(&folder, id, &running)?)
    })
    .await
}

async fn scan(context: &Context, deploy: Deploy<'_>, id: Digest, last: Option<TreeScan>) -> Option<TreeScan> {
    let watcher = context.edit_watcher.clone();
    in_folder(deploy, move |folder| Ok(TreeScan::of(&folder, id, last, &watcher))).await.unwrap_or_default()
}

async fn in_folder<T: Send + 'static>(
    deploy: Deploy<'_>,
    work: impl FnOnce(DeployFolder<'_>) -> Result<T, FileError> + Send + 'static,
) -> Result<T, FileError> {
    let wanted = deploy.wanted.clone();
    let result = tokio::task::spawn_blocking(move || DeployFolder::open(&wanted).and_then(work)).await;
    result.map_err(io::Error::from)?
}

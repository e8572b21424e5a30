//! Refuses a release that would drop files which the app has written outside its `data`. The nodes search for them.

use super::deploy::Deploy;
use super::edit::Edit;
use super::nodes::active_nodes;
use regrow_model::app::Rollout;
use std::collections::BTreeMap;

/// The paths that a verdict names.
const NAMED_MAX: usize = 10;
/// The paths that an app remembers as disposable.
const DISPOSABLE_MAX: usize = 100;

/// Why a rollout must not go on, if the nodes have found such files.
pub(super) fn refusal(edit: &mut Edit<'_>, rollout: &Rollout) -> Option<String> {
    let deploy = edit.deploy;
    let found = nodes_by_path(deploy);
    if found.is_empty() {
        return None;
    }
    let line = |(path, nodes): (&&String, &Vec<&str>)| format!("\n{path} on {}", nodes.join(", "));
    let lines: String = found.iter().take(NAMED_MAX).map(line).collect();
    let drop = if rollout.is_return {
        "run `regrow rollback` with --orphan-data".to_owned()
    } else {
        let paths = found.keys().take(NAMED_MAX).map(|path| (*path).clone());
        edit.state.would_drop = Some((rollout.commit.clone(), paths.collect()));
        // The retry must not lose an earlier confirmation.
        edit.state.unconfirmed = edit.state.confirmed.clone();
        format!("run `regrow deploy retry {}`, which also counts for later releases", deploy.name)
    };
    Some(format!(
        "it would drop files that the app has written{lines}\n\
         to keep them, give the group `size: 1` and name them in `data`, or scale a container to 1 and then name them in `volumes`; \
         `regrow deploy --print >regrow.yaml` writes a spec\n\
         if they are caches, {drop}"
    ))
}

/// A person has retried the head of the branch, after reading its verdict.
pub(super) fn confirm(edit: &mut Edit<'_>) {
    let Some((commit, paths)) = edit.state.would_drop.take() else { return };
    if edit.state.head.as_ref() == Some(&commit) {
        let room = DISPOSABLE_MAX.saturating_sub(edit.state.disposable.len());
        edit.state.disposable.extend(paths.into_iter().take(room));
        edit.state.may_drop = Some(commit);
    }
}

fn nodes_by_path(deploy: Deploy<'_>) -> BTreeMap<&String, Vec<&str>> {
    let mut found = BTreeMap::<_, Vec<_>>::new();
    for node in active_nodes(deploy.view) {
        for path in deploy.written_on(node).into_iter().flatten() {
            found.entry(path).or_default().push(node.as_str());
        }
    }
    found
}

//! The files of an app's release, as the planners of its objects need them.

use regrow_model::app::App;
use regrow_model::{Digest, InstanceId, Kind, Name, Ref, View, desired};

/// The folder of a commit that an object runs in.
pub(crate) fn folder_of(view: &View, object: &Ref) -> Option<String> {
    tree_of(view, object).map(|(deploy, tree)| deploy.wanted.tree_folder(tree))
}

/// Why an object must wait on a node: its files are not there yet, as on a node that has just joined.
pub fn awaited(view: &View, object: &Ref, node: &Name) -> Option<String> {
    let (deploy, tree) = tree_of(view, object)?;
    let checkout = deploy.checkout(node);
    if checkout.is_some_and(|checkout| checkout.trees.contains(&tree)) {
        return None;
    }
    let error = checkout.and_then(|checkout| checkout.errors.get(&tree)).map(|error| format!(": {error}"));
    Some(format!("{node} does not have the files of deploy/{} yet{}", deploy.name, error.unwrap_or_default()))
}

/// The same for an instance.
pub(crate) fn awaited_by_instance(view: &View, id: &InstanceId, assignment: &desired::Assignment) -> Option<String> {
    awaited(view, &Ref::new(Kind::Group, &id.group), &assignment.node)
}

fn tree_of<'a>(view: &'a View, object: &Ref) -> Option<(App<'a>, Digest)> {
    let app = App::owning(view, object)?;
    Some((app, app.written(object)?.files.as_ref()?.tree))
}

//! The mounts of an app's own files. Each release has its own copy of those, so what a container wrote there would be lost.

use crate::node::Node;
use crate::{App, Severity, image_build};
use regrow_model::app::join;
use regrow_model::spec::Volume;
use serde_json::{Value, json};
use std::path::Path;

/// Files that only make git keep an empty folder.
const PLACEHOLDERS: [&str; 3] = [".gitkeep", ".keep", ".gitignore"];

pub(crate) fn adapt(app: &App<'_>, service: &Node, group: &mut Value) {
    let Some(node) = service.get("volumes") else { return };
    let mut volumes = Vec::from_iter(crate::app::volumes(group));
    let context = service.get("build").and_then(image_build::context);
    for mount in volumes.clone().into_iter().filter(|volume| volume.is_path() && !volume.read_only) {
        let Some(path) = join("", &mount.source).filter(|path| is_shipped(app, path)) else { continue };
        let is_inside = |other: &Volume| Path::new(&other.target).starts_with(&mount.target);
        // Such a volume shows the image's dependencies through the mount of its source code.
        let is_for_dependencies =
            |other: &Volume| is_inside(other) && other.target.trim_end_matches('/').ends_with("/node_modules");
        if context.as_ref() == Some(&path)
            && volumes.iter().any(|other| is_inside(other) && other.target != mount.target)
        {
            volumes.retain(|other| other.target != mount.target && !is_for_dependencies(other));
            node.note(Severity::Lost, &format!("{} is not mounted, because the image is built from it.", mount.source));
        } else {
            volumes.iter_mut().filter(|other| other.target == mount.target).for_each(|volume| volume.read_only = true);
            let advice = "is part of each release, so it is mounted read-only. If the service keeps data there, name it in .regrowignore.";
            node.note(Severity::Lost, &format!("{} {advice}", mount.source));
        }
    }
    group["volumes"] = json!(volumes);
}

fn is_shipped(app: &App<'_>, path: &str) -> bool {
    let from_here = app.shipped.range(path.to_owned()..).take_while(|file| file.starts_with(path)).map(Path::new);
    from_here.filter(|file| file.starts_with(path)).any(|file| !PLACEHOLDERS.iter().any(|name| file.ends_with(name)))
}

//! The mounts of an app's own files. Each release has its own copy of those, so what a container wrote there would be lost.

use crate::node::Node;
use crate::project::Project;
use crate::{App, Severity, image_build};
use regrow_model::app::join;
use regrow_model::spec::Volume;
use serde_json::{Value, json};
use std::path::Path;

/// Files that only make git keep an empty folder.
const PLACEHOLDERS: [&str; 3] = [".gitkeep", ".keep", ".gitignore"];

pub(crate) fn adapt(project: &Project<'_>, app: &App<'_>, service: &Node, group: &mut Value) {
    let Some(node) = service.get("volumes") else { return };
    let mut volumes = Vec::from_iter(crate::volumes::of_group(group));
    let context = service.get("build").and_then(image_build::context);
    for mount in volumes.clone().into_iter().filter(|volume| volume.is_path() && !volume.read_only) {
        let Some(path) = join("", &mount.source).filter(|path| is_shipped(app, path)) else { continue };
        // The release is then refused, because a shipped file would hide that data.
        if app.current_data.contains(&path) {
            continue;
        }
        let is_inside = |other: &Volume| Path::new(&other.target).starts_with(&mount.target);
        // Such a volume shows the image's dependencies through the mount of its source code.
        let is_for_dependencies =
            |other: &Volume| is_inside(other) && other.target.trim_end_matches('/').ends_with("/node_modules");
        if context.as_ref() == Some(&path)
            && (volumes.iter().any(is_for_dependencies) || copies_all(project, service, &path))
        {
            volumes.retain(|other| other.target != mount.target && !is_for_dependencies(other));
            node.note(Severity::Lost, &format!("{} is not mounted, because the image is built from it. What the service writes there is lost with its container.", mount.source));
        } else {
            volumes.iter_mut().filter(|other| other.target == mount.target).for_each(|volume| volume.read_only = true);
            let advice = "is part of each release, so it is mounted read-only. If the service keeps data there, name it in .regrowignore.";
            node.note(Severity::Lost, &format!("{} {advice}", mount.source));
        }
    }
    group["volumes"] = json!(volumes);
}

/// Whether the Dockerfile copies its whole context.
fn copies_all(project: &Project<'_>, service: &Node, context: &str) -> bool {
    let dockerfile = join(context, service.text("build.dockerfile").unwrap_or("Dockerfile"));
    let text = dockerfile.and_then(|path| (project.input.read)(&path).ok()?).unwrap_or_default();
    text.lines().any(|line| {
        let mut words = line.split_whitespace().filter(|word| !word.starts_with("--ch"));
        matches!((words.next(), words.next()), (Some("COPY" | "ADD"), Some("." | "./")))
    })
}

fn is_shipped(app: &App<'_>, path: &str) -> bool {
    let from_here = app.shipped.range(path.to_owned()..).take_while(|file| file.starts_with(path)).map(Path::new);
    from_here.filter(|file| file.starts_with(path)).any(|file| !PLACEHOLDERS.iter().any(|name| file.ends_with(name)))
}

//! `volumes`, `secrets` and `configs`.

use crate::Severity;
use crate::node::Node;
use crate::project::{Project, slug};
use crate::variables::escape;
use regrow_model::spec::Volume;
use serde_json::Value;

/// Options of the short form that are translated, or have no effect on Linux.
const OPTIONS: [&str; 6] = ["ro", "rw", "cached", "delegated", "consistent", "rprivate"];

/// The volumes of a group that is translated already.
pub(crate) fn of_group(group: &Value) -> impl Iterator<Item = Volume> {
    group["volumes"].as_array().into_iter().flatten().filter_map(|volume| volume.as_str()?.parse().ok())
}

pub(crate) fn translate(project: &Project<'_>, group: &str, service: &Node) -> Vec<Volume> {
    let mut volumes: Vec<Volume> = Vec::new();
    let mut add = |node: &Node, text: Option<String>, advice| match text.and_then(|text| text.parse::<Volume>().ok()) {
        Some(volume) => {
            // The last mount of a target wins, as in Compose.
            volumes.retain(|other| other.target != volume.target);
            volumes.push(volume);
        }
        None => node.lose(advice),
    };
    for node in service.list("volumes").iter().filter(|node| !crate::settings::is_tmpfs(node)) {
        let advice = "Regrow mounts whole volumes and paths only. Add `NAME:/path` or `./folder:/path` to `volumes`.";
        add(node, volume(project, group, node), advice);
    }
    for (section, folder) in [("secrets", "/run/secrets/"), ("configs", "/")] {
        for node in service.list(section) {
            let advice = "Only secrets and configs with `file` are mounted. Save this one in a file.";
            add(node, file(project, section, folder, node), advice);
        }
    }
    volumes
}

fn volume(project: &Project<'_>, group: &str, node: &Node) -> Option<String> {
    let (source, target, read_only) = match node.as_text().map(|text| text.split(':').collect::<Vec<_>>()).as_deref() {
        Some(&[target]) => (None, target, false),
        Some(&[source, target]) => (Some(source), target, false),
        Some(&[source, target, options]) if !options.starts_with('/') => {
            if !options.split(',').all(|option| OPTIONS.contains(&option)) {
                let advice =
                    "Mount options other than `ro` are left out. For `z` and `Z`, label the folder with `chcon`.";
                node.note(Severity::Lost, advice);
            }
            (Some(source), target, options.split(',').any(|option| option == "ro"))
        }
        None if node.get("volume.subpath").is_none() => {
            node.accept("bind.create_host_path", "true");
            (node.text("source"), node.text("target")?, node.flag("read_only") == Some(true))
        }
        _ => return None,
    };
    let source = match (node.text("type"), source) {
        (_, Some("")) => return None,
        (Some("bind"), Some(source)) => path(project, source)?,
        (None, Some(source)) if source.starts_with(['.', '/', '~']) => path(project, source)?,
        (None | Some("volume"), Some(name)) => {
            node.differs(
                "This is the volume that Compose uses, with its data. Run `docker compose down` without `-v` first, \
                 so that two containers never write to it. In a cluster, name its node in `placement.nodes`.",
            );
            project.docker_name("volumes", name, "local")
        }
        (None | Some("volume"), None) => {
            node.differs("This anonymous volume becomes a new named volume. Copy its data if you need it.");
            format!("{}_{group}_{}_${{SLOT}}", project.name, slug(target))
        }
        _ => return None,
    };
    Some(format!("{source}:{target}{}", if read_only { ":ro" } else { "" }))
}

/// A secret or config. `folder`: where relative targets begin.
fn file(project: &Project<'_>, section: &str, folder: &str, node: &Node) -> Option<String> {
    let name = node.as_text().or(node.text("source"))?;
    let definition = project.root.get(section)?.entry(name)?;
    let Some(file) = definition.text("file") else {
        definition.skip();
        return None;
    };
    definition.get("name").inspect(|name| name.skip());
    let target = node.text("target").unwrap_or(name);
    let folder = if target.starts_with('/') { "" } else { folder };
    Some(format!("{}:{folder}{target}:ro", path(project, file)?))
}

/// A path of the Compose file as the spec needs it.
fn path(project: &Project<'_>, path: &str) -> Option<String> {
    let path = project.expand_home(path);
    let path = match path.split('/').next()? {
        first if first.starts_with('~') => return None,
        "" => path,
        _ if !project.input.is_same_folder => format!("{}/{}", project.input.folder, path.trim_start_matches("./")),
        "." | ".." => path,
        _ => format!("./{path}"),
    };
    Some(escape(&path))
}
